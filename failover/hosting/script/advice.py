"""Logs a script's failures and its author's common mistakes. The next run of the script does not repeat them."""

from __future__ import annotations

import logging

from failover.hosting.availability import STEP_S
from failover.hosting.script.command import Command
from failover.hosting.script.output import log_for_author
from failover.hosting.script.phases import FAILURES_MAX
from failover.hosting.script.server import Server
from failover.rooms import is_tryout
from failover.worlds import NO_WORLD

UNSAVED_S = 8.0
"""An author who tests a migration kills the host after about ten seconds."""


class Advice:
    """Outlives the script's processes."""

    def __init__(self, command: Command) -> None:
        self._command = command
        self._name = command.name
        self._warned: set[str] = set()
        self._failure = ""
        self._unsaved_s = 0.0

    def on_failure(self, failure: str, *, is_printed: bool) -> None:
        """Log why a run has failed, unless the previous one failed in the same way."""
        if failure != self._failure:
            self._failure = failure
            log_for_author(logging.INFO if is_printed else logging.ERROR, failure)

    def on_exit(self) -> None:
        """Record that a server has exited without ending the game."""
        self._warn("exit", 'a server that exits is started again; to end the game, call host.end("Ada wins.")')

    def on_given_up(self) -> None:
        """See `Life.has_given_up`."""
        verdict = f"after {FAILURES_MAX} failures, this computer will not run it again"
        if self._command.path is not None:
            verdict += " until it is edited"
        self._warn("given up", f"{self._name} keeps failing; {verdict}")

    def on_edit(self) -> None:
        """Report the next failure again, because the author is waiting to see whether the edit has helped."""
        self._failure = ""

    def review(self, server: Server, world: bytes | None, player_count: int) -> None:
        """Warn about a running server. Call this in every step."""
        for mistake in server.process.mistakes.values():
            if mistake.kind != "child":  # a helper may simply be faster, so this only explains a timeout
                self._warn(mistake.kind, f"{self._name} {mistake.text}")
        # A server whose only player is waiting for an opponent may have nothing to save.
        if server.end is not None and (self._unsaved_s or (server.end.has_had_players and player_count > 1)):
            self._unsaved_s += STEP_S
        if self._unsaved_s >= UNSAVED_S and world == NO_WORLD and not server.has_saved:
            self._warn("unsaved", self._describe_missing_save())
        path = self._command.path
        if is_tryout() and path and self._command.read_stamps().get(path) != server.process.stamps.get(path):
            self._warn("edit", f"{self._name} has changed, but the game runs the old one; press e to restart")

    def _describe_missing_save(self) -> str:
        problem = (
            f"{self._name} has had players for {UNSAVED_S:.0f} seconds without calling host.save(world), so the "
            "next host would start a new game"
        )
        if not is_tryout():
            return problem
        return (
            f"{problem}. Under `failover try`, the players share one folder, so files and databases seem to "
            "survive a migration; on separate computers, they do not"
        )

    def _warn(self, kind: str, message: str) -> None:
        if kind not in self._warned:
            self._warned.add(kind)
            log_for_author(logging.WARNING, message)
