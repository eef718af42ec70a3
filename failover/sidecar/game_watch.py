"""When a sidecar is to end: with its game, with the program that started it, or by a signal."""

from __future__ import annotations

import logging
import math
import os
import signal
import stat
from contextlib import suppress

import trio

from failover.node.runtime.portability import shutdown_signals, stdin_is_terminal

log = logging.getLogger("failover")

GRACE_S = 5.0
"""A game that has gone may come back within this time, as a page that is loaded again does."""
FIRST_S = 60.0
"""The first game must come within this time, unless a person started the sidecar at a terminal."""


class GameWatch:
    """Knows whether there is a game."""

    def __init__(self) -> None:
        self.ending = trio.Event()
        """Set when the sidecar is to end."""
        self._changed = trio.Event()
        self._has_game = self._had_game = False
        self._has_starter = True
        self.is_at_terminal = stdin_is_terminal()
        """Whether a person has started the sidecar."""

    def game_came(self) -> None:
        """There is one."""
        self._has_game = self._had_game = True
        self._change()

    def game_went(self) -> None:
        """It has gone, and may come back."""
        self._has_game = False
        self._change()

    def end(self, why: str) -> None:
        """The sidecar is to end now."""
        log.info("ends: %s", why)
        self.ending.set()

    @property
    def _patience_s(self) -> float:
        """How long to wait for a game. The starter may be gone from the beginning: a game has its own input from
        whatever started it."""
        if self._had_game:
            return GRACE_S if self._has_starter else 0.0
        return math.inf if self.is_at_terminal else FIRST_S if self._has_starter else GRACE_S

    def _change(self) -> None:
        self._changed.set()
        self._changed = trio.Event()

    async def watch(self) -> None:
        """End a sidecar that has no game for too long."""
        while True:
            changed = self._changed
            if self._has_game:
                await changed.wait()
                continue
            with trio.move_on_after(self._patience_s):
                await changed.wait()
                continue
            self.end("its game has gone")
            return

    async def watch_starter(self) -> None:
        """Where the standard input is a pipe, it ends with the program that started this: no game follows."""
        try:
            is_pipe = stat.S_ISFIFO(os.fstat(0).st_mode) or stat.S_ISSOCK(os.fstat(0).st_mode)
        except OSError:  # closed from the beginning
            return
        if is_pipe:
            await trio.to_thread.run_sync(_read_to_end, abandon_on_cancel=True)
            self._has_starter = False
            self._change()

    async def hear_signals(self, task_status: trio.TaskStatus[None]) -> None:
        """End in good order when the system asks for it, from `task_status.started` on."""
        with trio.open_signal_receiver(*shutdown_signals()) as signals:
            task_status.started()
            async for number in signals:
                self.end(signal.Signals(number).name)


def _read_to_end() -> None:
    with suppress(OSError):
        while os.read(0, 4096):
            pass  # nobody has anything to say here
