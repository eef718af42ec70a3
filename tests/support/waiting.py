"""Waits for a condition: `wait_for` blocks, and `until` is the same helper for async code."""

import time
from collections.abc import Callable

import trio

Description = str | Callable[[], str]

DEADLINE_S = 60.0
"""The limit for every real-time wait. It turns a hang into a failure, and is never a performance requirement."""
PROGRAM_DEADLINE_S = 5 * DEADLINE_S
"""The limit for a whole game or simulation."""
VIRTUAL_DEADLINE_S = 20.0
"""The default limit on a virtual clock, which needs no margin for a busy computer."""
POLL_INTERVAL_S = 0.01
POLL_INTERVAL_MAX_S = 0.1
"""A long wait polls less often, because a poll can cost more CPU time than the members that it waits for."""


class TimedOut(AssertionError):
    """A condition did not become true within its limit."""


def wait_for[T](condition: Callable[[], T], what: Description = "the condition", seconds: float = DEADLINE_S) -> T:
    """Poll `condition` until it returns a true value, and return that value. Raises TimedOut after `seconds`.

    `what` describes the condition in the failure message. Pass a function to include the state at that point.
    """
    began = time.monotonic()
    while not (value := condition()):
        time.sleep(_next_pause(time.monotonic() - began, seconds, what))
    return value


async def until[T](
    condition: Callable[[], T], seconds: float | None = None, *, what: Description = "the condition"
) -> T:
    """Like `wait_for`, but on trio's clock, which may be virtual."""
    if seconds is None:
        seconds = VIRTUAL_DEADLINE_S if is_time_virtual() else DEADLINE_S
    began = trio.current_time()
    while not (value := condition()):  # noqa: ASYNC110  # no event signals an arbitrary condition
        await trio.sleep(_next_pause(trio.current_time() - began, seconds, what))
    return value


def is_time_virtual() -> bool:
    """Return whether the current trio run has a mock clock or the clock of a simulator."""
    return not isinstance(trio.lowlevel.current_clock(), trio._core._run.SystemClock)


def _next_pause(waited_s: float, limit_s: float, what: Description) -> float:
    """Return the time until the next poll, or raise TimedOut if that poll would come after the limit."""
    pause_s = min(max(POLL_INTERVAL_S, waited_s / 20), POLL_INTERVAL_MAX_S)
    if waited_s + pause_s > limit_s:
        raise TimedOut(f"timed out after {limit_s:g} s waiting for {what() if callable(what) else what}")
    return pause_s
