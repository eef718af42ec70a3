"""Runs the checks of `failover doctor` for a game's screens, and writes a report for the game's author."""

import os
import platform
import sys
import threading
from collections.abc import Sequence
from typing import TYPE_CHECKING

import trio

import failover
from failover.logs import RECENT_MAX, recent_lines
from failover.net.relay import names
from failover.ui.redaction import redacted

if TYPE_CHECKING:
    from failover.doctor.checks import Findings

SWITCH = "Play with friends in other homes"


class NetworkCheck:
    """Finds out whether this player can host friends in other homes. Show `notice` before you call `start`.

    Args:
        relay: The game's relays, as for `create_room`.
        port: The game's UDP port, if it is fixed.
        port_mapping: Pass False if the game never asks the router for a port, so that the check does not either.
    """

    def __init__(
        self, *, relay: str | Sequence[str] | None = None, port: int = 0, port_mapping: bool = True
    ) -> None:
        self._relay = relay
        self._port = port
        self._may_map = port_mapping
        self._thread: threading.Thread | None = None
        self._result: Findings | str | None = None
        """A string explains why there are no findings. The check's thread assigns this once, when it is done."""

    @property
    def notice(self) -> str:
        """A sentence on what the check does to the router, or "" if it does nothing to it."""
        return "It briefly opens a port in your router." if self._may_map else ""

    @property
    def is_running(self) -> bool:
        """Whether the result is pending, which takes a few seconds."""
        return self._thread is not None and self._thread.is_alive()

    def start(self) -> None:
        """Start the check in a thread, unless it is running."""
        if not self.is_running:
            self._result = None
            # The program waits for this thread when it exits, so that the router's port is closed again.
            self._thread = threading.Thread(target=self._run, name="failover network check", daemon=False)
            self._thread.start()

    def wait(self) -> None:
        """Block while the check is running."""
        if self._thread is not None:
            self._thread.join()

    def verdict(self, *, is_switched_on: bool) -> list[str]:
        """Return the result as short paragraphs for the player, or an empty list if there is none yet.

        Unless `is_switched_on`, they advise turning on "Play with friends in other homes" if that would help.
        """
        result = self._result
        if result is None:
            return []
        if isinstance(result, str):
            return [result]
        from failover.doctor.verdict import verdict  # noqa: PLC0415  # deferred for a faster startup

        return verdict(result, "" if is_switched_on else f'turn on "{SWITCH}"')

    def report(self, game: str, *, is_switched_on: bool, earlier_log: Sequence[str] = ()) -> str:
        """Return the result and the library's recent log, for the author of `game`.

        The text has no code, ticket, key, public address or path, and none of a server's output.
        """
        from failover.doctor.report import lines  # noqa: PLC0415  # deferred for a faster startup

        result = self._result
        checks = [] if result is None or isinstance(result, str) else lines(result)
        packed = ", packed" if getattr(sys, "frozen", False) else ""
        body = [
            f"failover {failover.__version__}, Python {platform.python_version()}, {platform.system()}{packed}",
            f"The game {'asks' if is_switched_on and self._may_map else 'does not ask'} the router for a port.",
            "",
            *self.verdict(is_switched_on=is_switched_on),
            "",
            *(f"{grade.value:<4}  {check:<13}  {text}" for grade, check, text in checks),
            "",
            "Recent log:",
            *([*earlier_log, *recent_lines.copy()][-RECENT_MAX:] or ["(empty)"]),
        ]
        return "\n".join([f"Network check for {game}", *map(redacted, body)])

    def _run(self) -> None:
        from failover.doctor.checks import examine  # noqa: PLC0415  # deferred for a faster startup

        try:
            relays = names.from_environment(os.environ) if self._relay is None else names.parse_list(self._relay)
            self._result = trio.run(lambda: examine(relays, self._port, may_map=self._may_map))
        except (failover.FailoverError, OSError) as error:
            self._result = f"The check could not run: {str(error).rstrip('.')}."
