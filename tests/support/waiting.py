"""Waiting for a condition in real time."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

DEADLINE_S = 60.0
"""The limit for every real-time wait. It turns a hang into a failure, and is never a performance requirement."""
POLL_INTERVAL_S = 0.02


def wait_for(condition: Callable[[], T], what: str | Callable[[], str] = "the condition") -> T:
    """Poll `condition` until it returns a true value, and return that value.

    `what` describes the condition in the failure message. Pass a function to include the state at that point.
    """
    deadline = time.monotonic() + DEADLINE_S
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting for {what() if callable(what) else what}")
        time.sleep(POLL_INTERVAL_S)
    return value
