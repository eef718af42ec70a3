"""Warns a game's author about code that runs, but that may behave differently on the next host."""

import inspect
import warnings

from failover.logs import player_logger

log = player_logger()

_INTERNAL = ("failover.", "contextlib", "functools")


class Notices:
    """Issues each warning once. A test gets Python warnings, because pytest hides the log of a passing test."""

    def __init__(self, *, is_test: bool) -> None:
        self._is_test = is_test
        self._issued: set[str] = set()

    def warn(self, message: str) -> None:
        """Issue a warning, unless it has been issued before."""
        if message in self._issued:
            return
        self._issued.add(message)
        if self._is_test:
            warnings.warn(message, stacklevel=_level_of_caller())
        else:
            log.warning("%s", message)


def _level_of_caller() -> int:
    """Return the `stacklevel` of the author's own code."""
    level = 0
    frame = inspect.currentframe()
    while frame is not None and frame.f_globals.get("__name__", "").startswith(_INTERNAL):
        frame = frame.f_back
        level += 1
    return level
