"""Distinct types for the ids and numbers that every package uses, and a decorator for value classes."""

from __future__ import annotations

import base64
import dataclasses
from functools import cache
from hashlib import blake2s
from operator import attrgetter
from types import CodeType, FunctionType
from typing import Any, NamedTuple, NewType, TypeVar, cast, dataclass_transform

_T = TypeVar("_T")

MemberId = NewType("MemberId", bytes)
"""One running copy with one storage: the 32 raw bytes of its public key, drawn with the storage, never reused."""

ClusterId = NewType("ClusterId", bytes)
"""16 random bytes, drawn when a cluster is founded."""

Generation = NewType("Generation", bytes)
"""16 random bytes for one line of history, from the founding or from a `continue_alone()` on."""

Term = NewType("Term", int)
"""A term of Raft; 0 = none yet."""

LogIndex = NewType("LogIndex", int)
"""A place in the log, 1-based; 0 = before the first entry."""

SecretKey = NewType("SecretKey", bytes)
"""32 random bytes that members share."""

MEMBER_ID_SIZE = 32
CLUSTER_ID_SIZE = 16
GENERATION_SIZE = 16
SECRET_KEY_SIZE = 32

NO_GENERATION = Generation(bytes(GENERATION_SIZE))
"""Of a newcomer that has yet to join."""


@dataclass_transform(frozen_default=True, field_specifiers=(dataclasses.field,))
def immutable(cls: type[_T]) -> type[_T]:
    """Make a hashable dataclass that only the type checker treats as frozen.

    Use this for internal values. A real frozen dataclass sets each field through `object.__setattr__`, which makes
    it about four times slower to create, and it compiles six methods at import time.
    """
    return cast(type[_T], _define(cls, is_hashable=True))


@dataclass_transform(field_specifiers=(dataclasses.field,))
def mutable(cls: type[_T]) -> type[_T]:
    """Make the equivalent of `dataclass(slots=True)` for internal use, at a fraction of its import time."""
    return cast(type[_T], _define(cls, is_hashable=False))


def _define(cls: Any, *, is_hashable: bool) -> Any:
    """Make a slotted dataclass whose methods come from shared code, because `dataclass` compiles each one."""
    cls.__doc__ = cls.__doc__ or cls.__name__  # or `dataclass` derives one from the signature, which is slow
    is_plain = (
        cls.__bases__ == (object,)
        and not {"__init__", "__post_init__"} & vars(cls).keys()
        and "_" not in cls.__annotations__  # the marker for keyword-only fields
        and not any(isinstance(value, dataclasses.Field) for value in vars(cls).values())
    )
    cls = dataclasses.dataclass(slots=True, init=not is_plain, eq=False, repr=False)(cls)
    if is_plain:
        cls.__init__ = _plain_init(cls)
    names = [field.name for field in dataclasses.fields(cls) if field.compare]
    values: Any = attrgetter(*names) if len(names) > 1 else lambda self: tuple(getattr(self, n) for n in names)

    def equals(self: object, other: object) -> Any:
        return values(self) == values(other) if other.__class__ is self.__class__ else NotImplemented

    hash_method = (lambda self: hash(values(self))) if is_hashable else None
    for name, method in {"__eq__": equals, "__hash__": hash_method, "__repr__": _repr}.items():
        if vars(cls).get(name) is None:
            setattr(cls, name, method)
    return cls


def _plain_init(cls: type) -> FunctionType:
    """Return an `__init__` that only assigns its arguments, by renaming the variables of a compiled template."""
    fields = dataclasses.fields(cls)
    names = tuple(field.name for field in fields)
    defaults = tuple(field.default for field in fields if field.default is not dataclasses.MISSING)
    code = _init_template(len(names)).replace(
        co_varnames=("self", *names), co_names=names, co_qualname=f"{cls.__qualname__}.__init__"
    )
    return FunctionType(code, globals(), argdefs=defaults)


@cache
def _init_template(count: int) -> CodeType:
    names = [f"field{number}" for number in range(count)]
    body = "; ".join(f"self.{name} = {name}" for name in names) or "pass"
    module = compile(f"def __init__(self, {', '.join(names)}): {body}", "<failover init>", "exec")
    return next(constant for constant in module.co_consts if isinstance(constant, CodeType))


def _repr(self: Any) -> str:
    shown = (f"{field.name}={getattr(self, field.name)!r}" for field in dataclasses.fields(self) if field.repr)
    return f"{type(self).__qualname__}({', '.join(shown)})"


class Epoch(NamedTuple):
    """The fencing token of one tenure. Within a generation a larger term is a later tenure."""

    generation: Generation
    term: Term

    def __str__(self) -> str:
        return f"{self.generation.hex()[:6]}/{self.term}"


def short(member: MemberId) -> str:
    """The first 8 hex digits of a member's id: for people and logs, never for comparing."""
    return member.hex()[:8]


def fingerprint(member: MemberId) -> str:
    """A member's key in 16 letters and digits, for two people to compare by voice.

    They are 80 bits of a hash of the key: nobody can make a key that has the fingerprint of another.
    """
    digest = blake2s(b"failover member" + member, digest_size=10).digest()
    letters = base64.b32encode(digest).decode()
    return "-".join(letters[at : at + 4] for at in range(0, len(letters), 4))
