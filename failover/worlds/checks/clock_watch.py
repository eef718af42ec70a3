"""Notices when the rules put a reading of this computer's clock in the state."""

import datetime
import sys
from collections.abc import Callable, Iterable
from types import BuiltinFunctionType, ModuleType
from typing import Any

from failover.worlds.advice.suggestions import Suggester
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.modules import with_submodules
from failover.worlds.checks.game_code import Code
from failover.worlds.environment.clocks import UNPATCHED_ADVICE, is_room_moment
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
_CALENDAR_CLOCKS = ("time", "time_ns", *_DATETIME_CLOCKS)
"""The clocks whose readings cannot be mistaken for a score or a position."""
_MISUSES = {
    "today": "which room_clock does not replace, so it differs on the next host; if the rules depend on it, call "
    "datetime.now() instead",
    "timestamp": "which applies this computer's time zone to a naive datetime from room_clock, so the result can "
    "jump by hours on the next host; call time.time() or datetime.now(timezone.utc).timestamp() instead",
}
"""Methods of `datetime` that go wrong under `room_clock`. Correcting them would shift saved games' readings."""


class ClockWatch:
    """Warns if a call reads a clock, and leaves a similar value in the state. Timing a search is thus allowed."""

    def __init__(self, catalog: Catalog, notices: Notices, *, is_live: bool, is_annotated: bool) -> None:
        self._is_annotated = is_annotated
        self._catalog = catalog
        self._notices = notices
        self._is_live = is_live
        self._clocked = {each.__name__ for package in catalog.clocked for each in with_submodules(package)}
        self._modules = catalog.find_modules().own
        self._reads: dict[tuple[str, str], Callable[[], Any]] = {}
        """The clocks that the latest call has read, by the names of the reading module and of the function."""
        self._misuses: set[tuple[str, str]] = set()

    def forget_reads(self) -> None:
        """Start a new call."""
        self._reads.clear()
        self._misuses.clear()

    def on_native_call(self, module: str, function: Any) -> None:
        """Record a call that a `Profiler` has seen. It does not see the game read a clock that was replaced."""
        if module not in self._modules:
            return
        if _is_clock(function):
            self._reads[module, function.__name__] = function
        elif module in self._clocked and _is_misuse(function):
            self._misuses.add((module, function.__name__))

    def assume_reads(self, model_code: Iterable[Code], all_code: Iterable[Code]) -> None:
        """Record the clocks that a server's code mentions. Outside the model, most only pace its loop."""
        self.forget_reads()
        for code in model_code:
            self._assume_reads(code, _CALENDAR_CLOCKS)
            if code.assigns_attributes():
                self._assume_reads(code, _CLOCKS)
        if not self._reads:
            for code in all_code:
                self._assume_reads(code, _CALENDAR_CLOCKS)

    def check(self, list_values: Callable[[], list[Any]]) -> None:
        """Inspect the state that the latest call has left, given a function that returns all values in it."""
        for name, method in self._misuses:
            self._notices.warn(f"{name} calls {method}(), {_MISUSES[method]}")
        for (name, function), clock in self._reads.items():
            if _holds_reading(list_values(), clock):
                self._notices.warn(
                    f"{name} calls {function}() and seems to store the result, but that clock differs on the "
                    f"next host, and keeps running during a pause; {self._remedy(name)}"
                )

    def _assume_reads(self, code: Code, clocks: Iterable[str]) -> None:
        module = code.module_name
        names = set(code.body.co_names)
        if module not in self._modules:
            return
        values = [code.scope.get(name) for name in names]
        for value in values:  # follows `pygame.time.get_ticks`, but not a module that `room_clock` has replaced
            if value is datetime.datetime:
                values += [getattr(value, name) for name in names.intersection(_DATETIME_CLOCKS)]
            elif type(value) is ModuleType and value.__name__ in ("time", "datetime", "pygame", "pygame.time"):
                values += [vars(value).get(name) for name in names - {"pygame"}]
            elif type(value) is BuiltinFunctionType and value.__name__ in clocks and _is_clock(value):
                self._reads[module, value.__name__] = value
        if module in self._clocked and "datetime" in names:
            if "today" in names:
                self._misuses.add((module, "today"))
            if {"now", "timestamp"} <= names and names.isdisjoint(("UTC", "utc")):
                self._misuses.add((module, "timestamp"))

    def _remedy(self, name: str) -> str:
        if self._is_annotated:
            return "if the rules depend on it, use ctx.time"
        if name in self._clocked:
            return UNPATCHED_ADVICE
        package = sys.modules.get(name.partition(".")[0])
        module = package if package in self._catalog.namespaces else self._modules[name]
        entry = Suggester(self._catalog.home).room_clock(module)
        alternative = "" if self._is_live else "use ctx.time, or "
        return f"if the rules depend on it, {alternative}add {entry.text} to state_types{entry.imports_note()}"


def _is_misuse(function: Any) -> bool:
    if function.__name__ == "today":
        return isinstance(function.__self__, type) and issubclass(function.__self__, datetime.datetime)
    return function.__name__ == "timestamp" and is_room_moment(function.__self__)


def _is_clock(function: Any) -> bool:
    if function.__name__ in _CLOCKS:
        return function.__module__ in ("time", "pygame.time")
    return function.__name__ in _DATETIME_CLOCKS and function.__self__ is datetime.datetime


def _holds_reading(values: list[Any], clock: Callable[[], Any]) -> bool:
    if clock.__name__ in _DATETIME_CLOCKS:
        moments = [each for each in values if type(each) is datetime.datetime]
        if not all(map(is_room_moment, moments)):
            return True
        now = clock().timestamp()
    else:
        now = clock() / _CLOCKS[clock.__name__]
    numbers = [each for each in values if type(each) in (int, float)]
    if now > 1e9:  # a date is recognizable in any unit, and from far away
        return any(_has_near(numbers, now * unit, 86_400 * unit) for unit in (1, 1e3, 1e9))
    unit = _CLOCKS[clock.__name__]
    if unit == 1:  # an uptime can be as small as a score
        numbers = [each for each in numbers if type(each) is float and not each.is_integer()]
    return _has_near(numbers, now * unit, 60 * unit)


def _has_near(numbers: list[float], target: float, margin: float) -> bool:
    return any(target - margin < each < target + margin for each in numbers)
