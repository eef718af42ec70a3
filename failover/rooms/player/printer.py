"""Prints pauses and splits for a program that is not polling for events, so that no player waits in silence."""

from collections.abc import Callable

import trio

from failover.rooms.events import Paused, RoomEvent
from failover.rooms.player.notifier import Notifier

POLL_S = 0.25
IDLE_S = 2.0
"""A program counts as not polling after this long. It may also be blocked in `input` or in `Reply.result`."""
ADVICE = "Ask them to check their network and open the game, or continue alone if the game offers that."


class Printer:
    """Passes the announcements that the program does not read to its screen, or else to an output."""

    def __init__(self, notifier: Notifier) -> None:
        self._notifier = notifier
        self._output: Callable[[str], None] | None = None
        self._polls = 0
        self._idle_s = 0.0
        """Counted in steps, because a program cannot poll while the whole process is frozen."""
        self._printed = ""

    async def run(self, output: Callable[[str], None]) -> None:
        """Print until the room is closed."""
        self._output = output
        self._polls = self._notifier.polls
        while not self._notifier.is_closed:
            with trio.move_on_after(POLL_S) as step:
                await self._notifier.announced.wait()
            self.step(POLL_S if step.cancelled_caught else 0.0)

    def step(self, elapsed_s: float) -> None:
        """Print what is due. While the event loop is blocked, its thread must call this in place of `run`."""
        notifier = self._notifier
        if notifier.polls != self._polls:
            self._polls = notifier.polls
            self._printed = ""
            self._idle_s = 0.0
        else:
            self._idle_s += elapsed_s
        if self._output is None or self._idle_s < IDLE_S or not (events := notifier.take_announcements()):
            return
        if screen := notifier.screen:
            screen(events)
            return
        for event in events:
            text = _with_advice(event)
            if text != self._printed or not isinstance(event, Paused):  # the text does not mention a new choice
                self._output(text)
            self._printed = text


def _with_advice(event: RoomEvent) -> str:
    if not isinstance(event, Paused):
        return str(event)
    is_explained = event.is_offline or event.continue_after_s or event.problem or event.advice
    return str(event) if is_explained else f"{event} {ADVICE}"
