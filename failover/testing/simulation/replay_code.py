"""Writes the code that replays a failed `simulate` call."""

import ast
import inspect
import linecache
import math
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import fields, is_dataclass
from enum import Enum
from os import PathLike, fspath
from types import FrameType
from typing import Any

import failover
from failover.testing.simulation.faults import FaultKind


def replay_code(caller: FrameType, code: Mapping[str, object], values: Mapping[str, object]) -> str:
    """Return an import and a call of `simulate` with tracing enabled, to paste in place of the caller's call.

    Args:
        caller: The frame that is calling `simulate`.
        code: The arguments that are classes or functions. They are written as the caller wrote them, because a
            lambda, a bound method or `module.function` cannot be found by its `__name__`.
        values: The other arguments, which are written out in full.
    """
    written = _written_arguments(caller)
    arguments = [
        ("" if name == "machine" else f"{name}=") + written.get(name, _name(value, name))
        for name, value in code.items()
        if value is not None
    ]
    arguments += [f"{name}={_source(value)}" for name, value in values.items() if value is not None]
    return f"import failover.testing\nfailover.testing.simulate({', '.join(arguments)}, trace=print)"


def _written_arguments(caller: FrameType) -> dict[str, str]:
    """Return the source code of each argument in the caller's call, or nothing if the source is unavailable."""
    at = inspect.getframeinfo(caller, context=0).positions
    with suppress(SyntaxError):  # the file may have been edited since it was imported
        for node in ast.walk(ast.parse("".join(linecache.getlines(caller.f_code.co_filename)))):
            if (
                isinstance(node, ast.Call)
                and at is not None
                and (node.end_lineno, node.end_col_offset) == (at.end_lineno, at.end_col_offset)
            ):
                written = {each.arg: ast.unparse(each.value) for each in node.keywords if each.arg}
                if node.args and not isinstance(node.args[0], ast.Starred):
                    written["machine"] = ast.unparse(node.args[0])
                return written
    return {}


def _name(function: object, parameter: str) -> str:
    name = getattr(function, "__name__", "")
    return name if name.isidentifier() else parameter


def _differs(value: object, default: object) -> bool:
    # `Timing` adapts its defaults, which have a type of their own, but keeps an equal value that the user has set.
    return value != default or type(value) is not type(default)


def _source(value: Any) -> str:
    """Return an expression for a value in `Settings` or `Faults`. Fields that have their defaults are omitted."""
    kind = type(value)
    name = f"failover{'' if getattr(failover, kind.__name__, None) is kind else '.testing'}.{kind.__name__}"
    if isinstance(value, Enum):
        return f"{name}.{value.name}"
    if is_dataclass(kind):
        default = kind()
        given = {each.name: getattr(value, each.name) for each in fields(kind) if each.init}
        changed = [
            f"{key}={_source(each)}" for key, each in given.items() if _differs(each, getattr(default, key))
        ]
        return f"{name}({', '.join(changed)})"
    if isinstance(value, set | frozenset):
        if len(value) > len(FaultKind) / 2:
            return f"frozenset(failover.testing.FaultKind) - {_source(set(FaultKind) - value)}"
        return f"frozenset([{', '.join(sorted(map(_source, value)))}])"
    if value == math.inf:
        return 'float("inf")'
    return repr(fspath(value) if isinstance(value, PathLike) else value)
