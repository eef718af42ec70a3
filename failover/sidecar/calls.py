"""From a message to the method that carries it out: the type is its name, the fields are its parameters."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import failover

ID_MAX = 2**53 - 1
_KINDS: dict[str, tuple[tuple[type, ...], str]] = {
    "Any": ((object,), "any value"),
    "Object": ((dict,), "an object"),
    "bool": ((bool,), "true or false"),
    "float": ((int, float), "a number"),
    "int": ((int,), "a whole number"),
    "str": ((str,), "a text"),
}
"""What a field may be, by the annotation of the parameter that takes it."""

Object = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Call:
    """One type of message."""

    function: Callable[..., Any]
    parameters: Mapping[str, str]
    """Their annotations."""
    needed: frozenset[str]
    """Those without a default."""
    waits: bool
    """Whether it is a coroutine function."""


def calls_of(methods: object) -> dict[str, Call]:
    """All public methods of an object by their names."""
    found = {}
    for name, function in inspect.getmembers(methods, inspect.ismethod):
        if not name.startswith("_"):
            parameters = inspect.signature(function).parameters
            annotations = {each: str(parameter.annotation) for each, parameter in parameters.items()}
            needed = frozenset(
                each for each, parameter in parameters.items() if parameter.default is parameter.empty
            )
            found[name] = Call(function, annotations, needed, inspect.iscoroutinefunction(function))
    return found


def is_id(value: object) -> bool:
    """Whether a game may give this to a message."""
    return type(value) is int and 0 <= value <= ID_MAX


def read_untrusted(calls: Mapping[str, Call], message: Any) -> tuple[Call, dict[str, Any]]:
    """Whom to call for a message, and with what. UsageError: it is none of these, or has other fields."""
    kind = message.get("type") if isinstance(message, dict) else None
    call = calls.get(kind) if isinstance(kind, str) else None
    if call is None:
        raise failover.UsageError(f"a message is an object, and its type one of {', '.join(calls)}")
    if "id" in message and not is_id(message["id"]):
        raise failover.UsageError(f"an id is a whole number from 0 to {ID_MAX}")
    fields = {name: value for name, value in message.items() if name != "type"}
    if "id" not in call.parameters:
        fields.pop("id", None)
    if missing := call.needed - fields.keys():
        raise failover.UsageError(f"{kind} needs {' and '.join(sorted(missing))}")
    for name, value in fields.items():
        if name not in call.parameters:
            raise failover.UsageError(
                f"{kind} has no {name!r:.40}, but {', '.join(call.parameters) or 'no fields'}"
            )
        annotation = call.parameters[name]
        types, words = _KINDS[annotation.removesuffix(" | None")]
        if value is None and annotation.endswith(" | None"):
            continue
        if not isinstance(value, types) or (isinstance(value, bool) and int in types):
            raise failover.UsageError(f"{name} of {kind} is {words}")
    return call, fields
