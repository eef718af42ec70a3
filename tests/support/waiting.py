"""Waiting for a condition in real time."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

DEADLINE_S = 60.0
"""The limit for every real-time wait. It turns a hang into a failure, and is never a performance requirement."""
PROGRAM_DEADLINE_S = 5 * DEADLINE_S
"""The limit for a whole game or simulation, which takes ten times as long when other tests share the CPU."""
POLL_INTERVAL_S = 0.02
POLL_INTERVAL_MAX_S = 0.1
"""A long wait polls less often, because a poll can cost more CPU time than the processes that it waits for."""


def wait_for(condition: Callable[[], T], what: str | Callable[[], str] = "the condition") -> T:
    """Poll `condition` until it returns a true value, and return that value.

    `what` describes the condition in the failure message. Pass a function to include the state at that point.
    """
    began = time.monotonic()
    while not (value := condition()):
        waited_s = time.monotonic() - began
        if waited_s > DEADLINE_S:
            raise AssertionError(f"timed out waiting for {what() if callable(what) else what}")
        time.sleep(min(max(POLL_INTERVAL_S, waited_s / 5), POLL_INTERVAL_MAX_S))
    return value
