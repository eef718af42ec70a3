"""Finds out which of the game's functions make up its rules, and which variables those use.

In a running game, drawing code changes globals too, and in another thread. Such a variable is not state, and
can be recognized because the rules never mention it.
"""

import dis
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import lru_cache
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any, NamedTuple

from failover.worlds.catalog.modules import holds_no_state


class Code(NamedTuple):
    """The body of a function, and the globals of its module."""

    body: CodeType
    scope: dict[str, Any]

    @property
    def module_name(self) -> str:
        """The name of the module that defines the function."""
        return str(self.scope.get("__name__"))

    def mentions(self, namespace: Any, name: str) -> bool:
        """Return whether the function may use a variable. `ship.x` does not count for a global named `x`."""
        if name not in self.body.co_names or holds_no_state(self.module_name):
            return False
        if isinstance(namespace, type):  # by the name of the class, or through `self` or `cls`
            owners = {each.__name__ for each in (*namespace.__mro__, *type.__subclasses__(namespace))}
            return not owners.isdisjoint((*self.body.co_names, *self.body.co_qualname.split(".")))
        if self.scope is vars(namespace):
            return name in _global_names(self.body)
        if namespace.__name__.rpartition(".")[2] in self.body.co_names:
            return True
        return any(self.scope.get(each) is namespace for each in _global_names(self.body))

    def assigns_attributes(self) -> bool:
        """Return whether the function sets any attribute or item, unlike one that only draws."""
        return any(each.opname in ("STORE_ATTR", "STORE_SUBSCR") for each in dis.get_instructions(self.body))

    def uses_object(self, value: object) -> bool:
        """Return whether the function uses a global that holds this object, as after `from model import bag`."""
        return any(self.scope.get(each) is value for each in _global_names(self.body))


class Profiler:
    """Records what one thread runs, without replacing anything that the rules could notice.

    Args:
        events_max: Profiling slows the rules down several times, so it ends after this many calls and returns.
        on_native_call: Receives the name of the calling module, and each function that is written in C.
    """

    def __init__(self, events_max: int, on_native_call: Callable[[str, Any], None]) -> None:
        self.code: dict[int, Code] = {}
        """The functions that ran in the latest block, by the `id` of their bodies."""
        self._events_left = events_max
        self._on_native_call = on_native_call

    @contextmanager
    def recording(self) -> Iterator[None]:
        """Surround a call. Nothing is recorded while another profiler is running."""
        self.code = {}
        if self._events_left <= 0 or sys.getprofile() is not None:
            yield
            return
        sys.setprofile(self._on_event)
        try:
            yield
        finally:
            sys.setprofile(None)

    def _on_event(self, frame: FrameType, event: str, function: Any) -> None:
        self._events_left -= 1
        if self._events_left <= 0:
            sys.setprofile(None)
        elif event == "c_call":
            self._on_native_call(frame.f_globals.get("__name__", ""), function)
        elif event == "call" and id(frame.f_code) not in self.code:
            self.code[id(frame.f_code)] = Code(frame.f_code, frame.f_globals)


def with_callees(code: dict[int, Code]) -> dict[int, Code]:
    """Add the functions that these name, such as a `next_level` that is too rare to run during a sample."""
    found = code.copy()
    queue = list(code.values())
    for caller in queue:
        if holds_no_state(caller.module_name):
            continue
        own_class = caller.body.co_qualname.partition(".")[0]
        values = [caller.scope.get(name) for name in (own_class, *_global_names(caller.body))]
        for owner_type in (ModuleType, type):  # in this order, for `model.Bullet()`
            for owner in [each for each in values if issubclass(type(each), owner_type)]:
                values += map(vars(owner).get, ("__init__", *caller.body.co_names))
        for function in values:
            if type(function) is FunctionType and id(function.__code__) not in found:
                callee = found[id(function.__code__)] = Code(function.__code__, function.__globals__)
                queue.append(callee)
    return found


def code_in(namespaces: Iterable[Any]) -> list[Code]:
    """Return the functions of some modules and classes. A server has no calls that a profiler could surround."""
    found = []
    for namespace in namespaces:
        owners = [namespace] if isinstance(namespace, ModuleType) else namespace.__mro__
        for value in [each for owner in owners for each in list(vars(owner).values())]:
            function = value.__func__ if type(value) in (staticmethod, classmethod) else value
            if type(function) is FunctionType:
                found.append(Code(function.__code__, function.__globals__))
    for code in found:
        found += [Code(each, code.scope) for each in code.body.co_consts if type(each) is CodeType]
    return found


@lru_cache(maxsize=4096)
def _global_names(body: CodeType) -> frozenset[str]:
    instructions = dis.get_instructions(body)
    return frozenset(each.argval for each in instructions if each.opname.endswith(("_GLOBAL", "_NAME")))
