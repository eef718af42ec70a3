"""Notices in tests when the rules put a reading of this computer's clock in the state."""

from __future__ import annotations

import datetime
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from failover.worlds.advice.suggestions import Suggester
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.format import values_in_untrusted
from failover.worlds.graph.writer import Written
from failover.worlds.notices import Notices

_CLOCKS = {
    "time": 1,
    "monotonic": 1,
    "perf_counter": 1,
    "time_ns": 1e9,
    "monotonic_ns": 1e9,
    "perf_counter_ns": 1e9,
    "get_ticks": 1e3,
}
"""The units per second of each function in `time` and `pygame.time`."""
_DATETIME_CLOCKS = ("now", "utcnow")
_EVENTS_MAX = 2_000_000
"""Profiling slows the rules down, so it ends after this many calls and returns."""


class ClockWatch:
    """Warns if a call reads a clock, and leaves a similar value in the state. Timing a search is thus allowed."""

    def __init__(self, catalog: Catalog, notices: Notices) -> None:
        self._catalog = catalog
        self._notices = notices
        self._modules = catalog.find_modules().own
        self._reads: dict[tuple[str, str], Callable[[], Any]] = {}
        """The clocks that the latest call has read, by the names of the reading module and of the function."""
        self._event_count = 0

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Surround a call. A profiler sees the reads without replacing anything that the rules could notice."""
        self._reads.clear()
        if self._event_count > _EVENTS_MAX or sys.getprofile() is not None:
            yield
            return
        sys.setprofile(self._on_event)
        try:
            yield
        finally:
            sys.setprofile(None)

    def check(self, written: Written) -> None:
        """Inspect the state that the latest call has left."""
        for (name, function), clock in self._reads.items():
            if _holds_reading(written, clock):
                package = sys.modules.get(name.partition(".")[0])
                module = package if package in self._catalog.namespaces else self._modules[name]
                entry = Suggester(self._catalog.home).room_clock(module)
                self._notices.warn(
                    f"{name} calls {function}() and seems to store the result, but that clock differs on the "
                    "next host, keeps running during a pause, and ignores LocalRoom.advance; if the rules depend "
                    f"on it, use ctx.time, or add {entry.text} to state_types{entry.imports_note()}"
                )

    def _on_event(self, frame: FrameType, event: str, function: Any) -> None:
        self._event_count += 1
        if self._event_count > _EVENTS_MAX:
            sys.setprofile(None)
        elif event == "c_call" and _is_clock(function):
            module = frame.f_globals.get("__name__")
            if module in self._modules:
                self._reads[module, function.__name__] = function


def _is_clock(function: Any) -> bool:
    if function.__name__ in _CLOCKS:
        return function.__module__ in ("time", "pygame.time")
    return function.__name__ in _DATETIME_CLOCKS and function.__self__ is datetime.datetime


def _holds_reading(written: Written, clock: Callable[[], Any]) -> bool:
    if clock.__name__ in _DATETIME_CLOCKS:
        if datetime.datetime in map(type, written.all_objects.values()):
            return True
        now = clock().timestamp()
    else:
        now = clock() / _CLOCKS[clock.__name__]
    numbers = [each for each in values_in_untrusted(written.data) if type(each) in (int, float)]
    if now > 1e9:  # a date is recognizable in any unit, and from far away
        return any(_has_near(numbers, now * unit, 86_400 * unit) for unit in (1, 1e3, 1e9))
    unit = _CLOCKS[clock.__name__]
    if unit == 1:  # an uptime can be as small as a score
        numbers = [each for each in numbers if type(each) is float and not each.is_integer()]
    return _has_near(numbers, now * unit, 60 * unit)


def _has_near(numbers: list[float], target: float, margin: float) -> bool:
    return any(target - margin < each < target + margin for each in numbers)
