"""Kills the two Windows players of a room in turn. Only the watchdog's exit notice lets the other continue."""

import subprocess
import tempfile
from pathlib import Path
from typing import Any

from tests.support.waiting import DEADLINE_S
from tests.system.support.children import Child, ChildFailed
from tests.system.support.room_party import Party
from tests.tools.wine.environment import Windows, windows_path

ROUNDS = 6


class _WindowsParty(Party):
    def __init__(self, windows: Windows, folder: Path) -> None:
        super().__init__(folder, launch=self._launch_on_windows, bind="127.0.0.1")
        self._python, self._environment = windows.command("python"), windows.environment
        self._pids: dict[str, int] = {}

    def _launch_on_windows(self, program: str, options: dict[str, Any]) -> Child:
        options = options | {"folder": windows_path(Path(options["folder"]))}
        player = Child(program, options, python=self._python, environment=self._environment)
        self._pids[options["name"]] = player.ask("pid")["pid"]  # later, a pending move may block the player
        return player

    def kill(self, name: str) -> None:
        """End a player with TerminateProcess, from another Windows process.

        A SIGKILL from Linux would leave the port open in Wine's server, and a process that terminates itself can
        hang under Wine.
        """
        player = self.running.pop(name)
        command = ["wine", "taskkill", "/f", "/pid", str(self._pids[name])]
        subprocess.run(command, env=self._environment, capture_output=True, timeout=DEADLINE_S, check=True)
        player.wait_for_end()


def run(windows: Windows) -> None:
    with (
        tempfile.TemporaryDirectory(prefix="failover-wine-") as folder,
        _WindowsParty(windows, Path(folder)) as party,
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
