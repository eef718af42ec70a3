"""Decides when a sidecar exits: after its game disconnects, after its parent process exits, or on a signal."""

import logging
import math
import os
import signal
import stat
from collections.abc import Callable
from contextlib import suppress

import trio

from failover.util.portability import shutdown_signals, stdin_is_terminal

log = logging.getLogger("failover")

GRACE_S = 5.0
"""Seconds that a disconnected game has to reconnect, for example while a browser page reloads."""
FIRST_CONNECT_TIMEOUT_S = 60.0
"""Seconds to wait for the first game to connect. There is no limit if the sidecar was started from a terminal."""
PARENT_POLL_INTERVAL_S = 0.5


class GameWatch:
    """Tracks whether a game is connected, and requests shutdown if the sidecar is without a game for too long."""

    def __init__(self) -> None:
        self.ending = trio.Event()
        """Set when the sidecar should shut down."""
        self._changed = trio.Event()
        self._has_game = self._had_game = False
        self._has_parent = True
        self.is_at_terminal = stdin_is_terminal()
        """Whether standard input is a terminal, which suggests that a person started the sidecar."""

    def on_connect(self) -> None:
        self._has_game = self._had_game = True
        self._change()

    def on_disconnect(self) -> None:
        """Record that the game has disconnected. It may still reconnect."""
        self._has_game = False
        self._change()

    def end(self, why: str) -> None:
        """Log the reason and request shutdown."""
        log.info("shutting down: %s", why)
        self.ending.set()

    @property
    def _timeout_s(self) -> float:
        """Return how many seconds the sidecar keeps running while no game is connected.

        EOF on standard input normally means that the parent process has exited, so the sidecar stops waiting. The
        exception is when no game has connected yet. Standard input might then have been closed from the start, so
        the sidecar still waits for `GRACE_S`.
        """
        if self._had_game:
            return GRACE_S if self._has_parent else 0.0
        if not self._has_parent:
            return GRACE_S
        return math.inf if self.is_at_terminal else FIRST_CONNECT_TIMEOUT_S

    def _change(self) -> None:
        self._changed.set()
        self._changed = trio.Event()

    async def watch(self) -> None:
        """Wait until the sidecar has been without a connected game for too long, then request shutdown."""
        while True:
            changed = self._changed
            if self._has_game:
                await changed.wait()
                continue
            with trio.move_on_after(self._timeout_s):
                await changed.wait()
                continue
            self.end("no game is connected")
            return

    async def watch_parent(self, is_running: Callable[[], bool] | None) -> None:
        """Wait until the parent process has exited.

        Without `is_running` to poll, the end of standard input is the sign, if it is a pipe or a socket.
        """
        if is_running is not None:
            while is_running():  # noqa: ASYNC110 - there is no portable event for a process's exit
                await trio.sleep(PARENT_POLL_INTERVAL_S)
        elif _stdin_is_pipe():
            await trio.to_thread.run_sync(_read_to_end, abandon_on_cancel=True)
        else:
            return
        self._has_parent = False
        self._change()

    async def handle_signals(self, task_status: trio.TaskStatus[None]) -> None:
        """Request a graceful shutdown when the process receives a termination signal.

        Calls `task_status.started()` once the signal handlers are installed.
        """
        with trio.open_signal_receiver(*shutdown_signals()) as signals:
            task_status.started()
            async for number in signals:
                self.end(signal.Signals(number).name)


def _stdin_is_pipe() -> bool:
    try:
        return stat.S_ISFIFO(os.fstat(0).st_mode) or stat.S_ISSOCK(os.fstat(0).st_mode)
    except OSError:  # standard input is closed
        return False


def _read_to_end() -> None:
    with suppress(OSError):
        while os.read(0, 4096):
            pass  # discard the input; only EOF matters
