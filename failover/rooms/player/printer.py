"""Prints pauses and splits for a program that is not polling for events, so that no player waits in silence."""

from collections.abc import Callable

import trio

from failover.rooms.events import Paused, RoomEvent
from failover.rooms.player.notifier import Notifier

POLL_S = 0.25
IDLE_S = 2.0
"""A program counts as not polling after this long. It may also be blocked in `input` or in `Reply.result`."""
ADVICE = "Ask them to check their network and open the game, or continue alone if the game offers that."


async def print_unread(notifier: Notifier, output: Callable[[str], None]) -> None:
    """Pass the announcements that the program does not read to `output`, until the room is closed."""
    polls = notifier.polls
    idle_s = 0.0  # counted in steps, because a program cannot poll while the whole process is frozen
    printed = ""
    while not notifier.is_closed:
        with trio.move_on_after(POLL_S) as step:
            await notifier.announced.wait()
        if notifier.polls != polls:
            polls = notifier.polls
            printed = ""
            idle_s = 0.0
        elif step.cancelled_caught:
            idle_s += POLL_S
        if idle_s < IDLE_S or not (events := notifier.take_announcements()):
            continue
        if screen := notifier.screen:
            screen(events)
        else:
            for event in events:
                text = _with_advice(event)
                if text != printed or not isinstance(event, Paused):  # the text does not mention a new choice
                    output(text)
                printed = text


def _with_advice(event: RoomEvent) -> str:
    if not isinstance(event, Paused):
        return str(event)
    is_explained = event.is_offline or event.continue_after_s or event.problem or event.advice
    return str(event) if is_explained else f"{event} {ADVICE}"
