"""Logs a script's failures and its author's common mistakes. The next run of the script does not repeat them."""

import logging
import re
import sys
from collections import deque

from failover.hosting.availability import STEP_S
from failover.hosting.children.command import Command, main_file
from failover.hosting.children.output import log_file, log_for_author
from failover.hosting.player.phases import FAILURES_MAX
from failover.hosting.player.server import Server
from failover.rooms import is_tryout
from failover.util.sources import game_files
from failover.worlds import NO_WORLD

UNSAVED_S = 8.0
"""An author who tests a migration kills the host after about ten seconds."""
STALE_S = 20.0
ACTIVE_SECONDS_MIN = 5
"""A save is stale if the game has advanced in this many of the last `STALE_S` seconds. Heartbeats are rarer."""
REPLIES_KEPT = 1_000

_WEBSOCKET_HEARTBEATS = (b"\x89", b"\x8a")
_HTTP_DATE = re.compile(rb"\r\n[Dd]ate: [^\r]*")


class UnsavedPlay:
    """Notices that a game advances while its saved world stays the same.

    Many clients poll, so their messages alone prove nothing. A server whose game has changed also sends something
    that it has not sent before.
    """

    def __init__(self) -> None:
        self._world: bytes | None = None
        self._time = 0.0
        self._saved_at = 0.0
        self._has_request = False
        self._replies: dict[int, None] = {}
        self._active_seconds: deque[int] = deque(maxlen=ACTIVE_SECONDS_MIN)

    def on_request(self) -> None:
        """Record a player's message."""
        self._has_request = True

    def on_reply(self, data: bytes) -> None:
        """Record a message from the server."""
        key = hash(_HTTP_DATE.sub(b"", data))
        if key in self._replies or data.startswith(_WEBSOCKET_HEARTBEATS):
            return
        self._replies[key] = None
        if len(self._replies) > REPLIES_KEPT:
            del self._replies[next(iter(self._replies))]
        if self._has_request and int(self._time) not in self._active_seconds:
            self._active_seconds.append(int(self._time))
        self._has_request = False

    def step(self, world: bytes | None) -> bool:
        """Advance by one step, and return whether the save is stale."""
        self._time += STEP_S
        if world != self._world:
            self._world = world
            self._saved_at = self._time
            self._active_seconds.clear()
        start = self._time - STALE_S
        is_active = len(self._active_seconds) == ACTIVE_SECONDS_MIN and self._active_seconds[0] >= int(start)
        return is_active and self._saved_at <= start


class Advice:
    """Outlives the script's processes."""

    def __init__(self, command: Command) -> None:
        self._command = command
        self._name = command.name
        self._warned: set[str] = set()
        self._failure = ""
        self._match = 0
        self._unsaved_s = 0.0
        self._play: tuple[Server, UnsavedPlay] | None = None

    def on_failure(self, failure: str, *, is_printed: bool) -> None:
        """Log why a run has failed, unless the previous one failed in the same way."""
        if failure != self._failure:
            self._failure = failure
            log_for_author(logging.INFO if is_printed else logging.ERROR, failure)

    def on_hidden_failure(self) -> None:
        """Record that a script has printed its failure while a client was running; see `open_pipes`."""
        if sys.stderr is not None and sys.stderr.isatty():
            self._warn("hidden", f"{self._name} has failed; its output is in {log_file()}")

    def on_exit(self) -> None:
        """Record that a server has exited without ending the game."""
        self._warn("exit", 'a server that exits is started again; to end the game, call host.end("Ada wins.")')

    def on_given_up(self) -> None:
        verdict = f"after {FAILURES_MAX} failures, this computer will not run it again until a player asks"
        if self._command.path is not None:
            verdict += ", or it is edited"
        self._warn("given up", f"{self._name} keeps failing; {verdict}")

    def on_retry(self) -> None:
        """Report the next failure again, because the author is waiting to see whether an edit has helped."""
        self._failure = ""

    def review(self, server: Server, world: bytes | None, player_count: int) -> None:
        """Warn about a running server. Call this in every step."""
        for mistake in server.process.mistakes.values():
            if mistake.kind != "child":  # a helper may simply be faster, so this only explains a timeout
                self._warn(mistake.kind, f"{self._name} {mistake.text}")
        if server.match != self._match:
            self._match = server.match
            self._unsaved_s = 0.0
        # A server whose only player is waiting for an opponent may have nothing to save.
        if server.end is not None and (self._unsaved_s or (server.end.has_had_players and player_count > 1)):
            self._unsaved_s += STEP_S
        if self._unsaved_s >= UNSAVED_S and world == NO_WORLD and not server.has_saved and not server.ending:
            self._warn("unsaved", self._describe_missing_save())
        if is_tryout() and self._is_save_stale(server, world):
            self._warn(
                "unsaved",
                f"{self._name} has been answering its players for {STALE_S:.0f} seconds since it last saved a "
                "change, so the next host would go back that far; call host.save(world) after each change",
            )
        if is_tryout() and self._command.path and (stamps := self._command.read_stamps()) != server.process.stamps:
            for path in game_files(main_file(self._command.path)):
                if stamps.get(path) != server.process.stamps.get(path):
                    self._warn(
                        "edit", f"{path.name} has changed, but the game runs the old one; press e to restart"
                    )

    def _is_save_stale(self, server: Server, world: bytes | None) -> bool:
        if server.end is None or world == NO_WORLD or server.ending:
            return False
        if self._play is None or self._play[0] is not server:
            self._play = server, UnsavedPlay()
        _, play = self._play
        server.on_request = play.on_request
        server.end.on_reply = play.on_reply
        return play.step(world)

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
