"""Maps a game's messages to handler methods: `type` names the method, and the other fields are its arguments."""

import annotationlib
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
    "int": ((int,), "an integer"),
    "str": ((str,), "a string"),
}
"""The type annotations that the parameters of a message handler can have.

Each annotation maps to the Python types that it accepts and to a description for error messages.
"""

Object = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Call:
    """The handler for one message type, and its parameters.

    The fields of each incoming message are validated against those parameters.
    """

    function: Callable[..., Any]
    parameters: Mapping[str, str]
    """Maps each parameter name to its annotation."""
    required: frozenset[str]
    """Names of the parameters that have no default."""
    is_async: bool
    """Whether the handler is a coroutine function."""


def calls_of(methods: object) -> dict[str, Call]:
    """Return a handler for each public method of `methods`, keyed by the method's name."""
    found = {}
    for name, function in inspect.getmembers(methods, inspect.ismethod):
        if not name.startswith("_"):
            parameters = inspect.signature(function, annotation_format=annotationlib.Format.STRING).parameters
            annotations = {each: parameter.annotation for each, parameter in parameters.items()}
            needed = frozenset(
                each for each, parameter in parameters.items() if parameter.default is parameter.empty
            )
            found[name] = Call(function, annotations, needed, inspect.iscoroutinefunction(function))
    return found


def is_id(value: object) -> bool:
    """Return whether `value` is a valid message ID: an integer from 0 to `ID_MAX`."""
    return type(value) is int and 0 <= value <= ID_MAX


def error_message(number: object, error: failover.FailoverError) -> Object:
    """Return the report of `error`: an `answer` if `number` is a valid ID, and otherwise an `error` message."""
    fields = {"error": type(error).__name__, "words": str(error)}
    if is_id(number):
        return {"type": "answer", "id": number, **fields}
    return {"type": "error", **fields}


def read_untrusted(calls: Mapping[str, Call], message: Any) -> tuple[Call, dict[str, Any]]:
    """Validate a message and return its handler and keyword arguments.

    Raises UsageError if the type is unknown, or if a field is missing, unknown or of the wrong type.
    """
    kind = message.get("type") if isinstance(message, dict) else None
    call = calls.get(kind) if isinstance(kind, str) else None
    if call is None:
        raise failover.UsageError(
            f"a message must be a JSON object whose `type` field is one of {', '.join(calls)}"
        )
    if "id" in message and not is_id(message["id"]):
        raise failover.UsageError(f'field "id" must be an integer from 0 to {ID_MAX}')
    fields = {name: value for name, value in message.items() if name != "type"}
    if "id" not in call.parameters:
        fields.pop("id", None)
    if missing := call.required - fields.keys():
        raise failover.UsageError(f"the {kind} message is missing required fields: {', '.join(sorted(missing))}")
    for name, value in fields.items():
        if name not in call.parameters:
            raise failover.UsageError(
                f"the {kind} message has no field {name!r:.40}; it accepts "
                f"{', '.join(call.parameters) or 'no fields'}"
            )
        annotation = call.parameters[name]
        types, expected = _KINDS[annotation.removesuffix(" | None")]
        if value is None and annotation.endswith(" | None"):
            continue
        if not isinstance(value, types) or (isinstance(value, bool) and int in types):
            raise failover.UsageError(f'field "{name}" of the {kind} message must be {expected}')
    return call, fields
