"""Kills the two Windows players of a room in turn. Only the watchdog's exit notice lets the other continue."""

from __future__ import annotations

import tempfile
from pathlib import Path
from typing import Any

from tests.benchmarks.children import Child, ChildFailed
from tests.processes.support.room_party import Party
from tests.wine.environment import Windows, windows_path

ROUNDS = 6


class _WindowsParty(Party):
    def kill(self, name: str) -> None:
        """End a player with TerminateProcess. A SIGKILL from Linux would leave its port open in Wine's server."""
        player = self.running.pop(name)
        player.send("terminate")
        player.wait_for_end()


def run(windows: Windows) -> None:
    def launch(program: str, options: dict[str, Any]) -> Child:
        options = options | {"folder": windows_path(Path(options["folder"]))}
        return Child(program, options, python=windows.command("python"), environment=windows.environment)

    with (
        tempfile.TemporaryDirectory(prefix="failover-wine-") as folder,
        _WindowsParty(Path(folder), launch=launch, bind="127.0.0.1") as party,
    ):
        try:
            party.start_match("Ada", "Ben")
            party.kill_in_turn(ROUNDS)
            print(f"Killed a player {ROUNDS} times. None of {party.check_history()} moves was lost or repeated.")
        except ChildFailed as error:
            raise ChildFailed(f"{error}; the players reported {party.alarms()}") from error
        finally:
            for name, player in list(party.running.items()):
                if player.is_running():
                    party.kill(name)
