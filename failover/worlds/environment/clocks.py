"""Implements `room_clock`: replaces the clocks that a module has imported with the room's clock.

The real `time` module is untouched. Only the game's own references to it change, for good, to stand-ins that
choose a clock on each reading: that of the current call, which is a context variable and so belongs to one thread,
or else that of the room which the program last read, or else the system's.

Replacing references can never be complete. Those that are visible but out of reach get a warning here, and
`checks/clock_watch.py` notices the others when they are used.
"""

import dataclasses
import datetime
import sys
import time
import weakref
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Any

from failover import UsageError
from failover.worlds.catalog.classes import fields_of
from failover.worlds.catalog.modules import classes_in, with_submodules
from failover.worlds.notices import Notices

Clock = Callable[[], float]

UNPATCHED_ADVICE = (
    "room_clock cannot replace a clock that is imported inside a function, or that an object has "
    "captured; import it at the top of the module, and look it up on each call, as in `lambda: time.time()`"
)

_YEAR_S = 365 * 86_400
_ORIGIN = datetime.datetime(2000, 1, 1, tzinfo=datetime.UTC)
_call_clock: ContextVar[Clock | None] = ContextVar("call_clock", default=None)
_shown: weakref.WeakKeyDictionary[ModuleType, weakref.WeakMethod[Clock]] = weakref.WeakKeyDictionary()
"""For each module, the clock of the room that the program last read."""
_patched: weakref.WeakSet[ModuleType] = weakref.WeakSet()


@contextmanager
def using_clock(clock: Clock) -> Iterator[None]:
    """Set the clock for the game's code that runs in this block."""
    token = _call_clock.set(clock)
    try:
        yield
    finally:
        _call_clock.reset(token)


def show_clock(modules: Iterable[ModuleType], clock: Clock) -> None:
    """Set the clock for drawing code. It is a bound method, and applies for as long as its object exists."""
    for module in modules:
        _shown[module] = weakref.WeakMethod(clock)


def install_clock(package: ModuleType, notices: Notices) -> None:
    """Replace the clocks in a module or a package. Raises UsageError if it has none."""
    replacements = _replacements(package)
    modules = with_submodules(package)
    for module in modules:
        if not replacements.keys().isdisjoint(map(id, vars(module).values())):
            _patched.add(module)
        namespaces: list[Any] = [module, *classes_in(module)]
        for namespace in namespaces:
            for name in _unreachable_clocks(namespace, replacements):
                notices.warn(f"{namespace.__name__}.{name} uses the system's clock, because {UNPATCHED_ADVICE}")
            for name, value in list(vars(namespace).items()):
                target = value.__func__ if type(value) in (staticmethod, classmethod) else value
                if (replacement := replacements.get(id(target))) is not None:
                    setattr(namespace, name, replacement if namespace is module else staticmethod(replacement))
                elif type(target) is FunctionType and target.__module__ == module.__name__:
                    _replace_captured(target, replacements)
                elif _is_timestamp(value):
                    notices.warn(
                        f"{namespace.__name__}.{name} holds the system's time, but room_clock starts near zero; "
                        "set it to 0 before the game opens, or store it and set it to ctx.time in setup"
                    )
    if not any(each in _patched for each in modules):
        raise UsageError(
            f"room_clock({package.__name__}) found no clock to replace; pass the module that reads the time, "
            "which must import time, datetime or pygame at its top"
        )


def warn_of_saved_times(values: list[Any], notices: Notices) -> None:
    """Warn if the values of a stored state predate `room_clock`."""
    if any(map(_is_timestamp, values)):
        notices.warn(
            "the state holds a reading of time.time(), but room_clock starts near zero; if the game was saved "
            "without that entry, convert such readings in migrate, where the model has the room's clock"
        )


def is_room_moment(value: object) -> bool:
    """Return whether a value looks like a result of the replaced `datetime.now()`, which has no time zone."""
    return type(value) is datetime.datetime and value.tzinfo is None and value.year == _ORIGIN.year


def _unreachable_clocks(namespace: Any, replacements: dict[int, Any]) -> Iterator[str]:
    """Yield the fields of attrs and pydantic, and the functions compiled by Nuitka, that default to a clock."""
    defaults = []
    if isinstance(namespace, type) and not dataclasses.is_dataclass(namespace):
        defaults += [(name, each.default_factory) for name, each in fields_of(namespace).items()]
    for name, value in list(vars(namespace).items()):
        if type(value).__name__ == "compiled_function":
            defaults += [
                (name, each) for each in (*(value.__defaults__ or ()), *(value.__kwdefaults__ or {}).values())
            ]
    for name, default in defaults:
        if id(default) in replacements or _is_datetime_method(default):
            yield name


def _is_datetime_method(value: object) -> bool:
    return type(value) is BuiltinFunctionType and value.__self__ is datetime.datetime


def _is_timestamp(value: object) -> bool:
    return type(value) is float and abs(value - time.time()) < _YEAR_S


class _Overlay(ModuleType):
    """A module with some of its attributes replaced."""

    def __init__(self, module: ModuleType, **replaced: object) -> None:
        super().__init__(module.__name__)
        vars(self).update(replaced, __getattr__=lambda name: getattr(module, name))


def _read(package: ModuleType) -> float | None:
    clock = _call_clock.get()
    if clock is None and (reference := _shown.get(package)) is not None:
        clock = reference()
    return None if clock is None else clock()


def _replacements(package: ModuleType) -> dict[int, Any]:
    """Return the replacement for each module, class and function that reads a clock, by the original's `id`."""
    found: dict[int, Any] = {}

    def replace(original: Clock, convert: Callable[[float], float]) -> Clock:
        def read() -> float:
            seconds = _read(package)
            return original() if seconds is None else convert(seconds)

        found[id(original)] = read
        return read

    functions = {}
    for name in ("time", "monotonic", "perf_counter"):
        functions[name] = replace(getattr(time, name), float)
        functions[f"{name}_ns"] = replace(getattr(time, f"{name}_ns"), lambda seconds: round(seconds * 1e9))
    found[id(time)] = _Overlay(time, **functions)
    found[id(datetime.datetime)] = _datetime_class(package)
    found[id(datetime)] = _Overlay(datetime, datetime=found[id(datetime.datetime)])
    if (pygame := sys.modules.get("pygame")) is not None:
        get_ticks = replace(pygame.time.get_ticks, lambda seconds: round(seconds * 1000))
        found[id(pygame.time)] = _Overlay(pygame.time, get_ticks=get_ticks)
        found[id(pygame)] = _Overlay(pygame, time=found[id(pygame.time)])
    return found


class _LikeDatetime(type):
    def __instancecheck__(cls, value: object) -> bool:
        return isinstance(value, datetime.datetime)


def _datetime_class(package: ModuleType) -> type:
    class RoomDatetime(datetime.datetime, metaclass=_LikeDatetime):
        """Creates only ordinary datetimes, which a state can hold. Local time is UTC, on every computer."""

        def __new__(cls, *args: Any, **kwargs: Any) -> Any:
            return datetime.datetime(*args, **kwargs)

        @classmethod
        def now(cls, tz: datetime.tzinfo | None = None) -> Any:
            seconds = _read(package)
            if seconds is None:
                return datetime.datetime.now(tz)
            moment = _ORIGIN + datetime.timedelta(seconds=seconds)
            return moment.replace(tzinfo=None) if tz is None else moment.astimezone(tz)

        @classmethod
        def utcnow(cls) -> Any:
            return cls.now(datetime.UTC).replace(tzinfo=None)

    return RoomDatetime


def _replace_captured(function: FunctionType, replacements: dict[int, Any]) -> None:
    """Handle `clock=time.time`, and a dataclass's `default_factory`, which is in the closure of its `__init__`."""

    def replaced(value: Any) -> Any:
        if _is_datetime_method(value):
            return getattr(replacements[id(datetime.datetime)], value.__name__)
        return replacements.get(id(value), value)

    if function.__defaults__:
        function.__defaults__ = tuple(map(replaced, function.__defaults__))
    if function.__kwdefaults__:
        function.__kwdefaults__ = {name: replaced(each) for name, each in function.__kwdefaults__.items()}
    for cell in function.__closure__ or ():
        with suppress(ValueError):  # the cell is empty
            cell.cell_contents = replaced(cell.cell_contents)
