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
"""A member's identity: its 32-byte public key. It is generated with the member's storage and never reused."""

ClusterId = NewType("ClusterId", bytes)
"""Identifies a cluster: 16 random bytes, generated when the cluster is created."""

Generation = NewType("Generation", bytes)
"""Identifies one branch of a cluster's history: 16 random bytes, generated when the cluster is created and by each
`continue_alone()`.
"""

Term = NewType("Term", int)
"""A Raft term number; 0 means that there has been no term yet."""

LogIndex = NewType("LogIndex", int)
"""A position in the log, starting at 1; 0 is the position before the first entry."""

SecretKey = NewType("SecretKey", bytes)
"""A 32-byte random key that the members of a cluster share."""

MEMBER_ID_SIZE = 32
CLUSTER_ID_SIZE = 16
GENERATION_SIZE = 16
SECRET_KEY_SIZE = 32

NO_GENERATION = Generation(bytes(GENERATION_SIZE))
"""The placeholder generation of a member that has not joined yet."""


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
    # Otherwise `dataclass` derives one from the signature, which is slow.
    cls.__doc__ = cls.__doc__ or cls.__name__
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
    """Identifies one member's uninterrupted period as host. Use it as a fencing token.

    Within one generation, an epoch with a higher term is later.
    """

    # Do not rename this class or its fields: their `repr` seeds `Context.random`.
    generation: Generation
    """The generation (branch of the cluster's history) that the host belonged to."""
    term: Term
    """The Raft term in which the host was elected."""

    def __str__(self) -> str:
        return f"{self.generation.hex()[:6]}/{self.term}"


def short(member: MemberId) -> str:
    """Return the first 8 hex digits of a member id, for display only. Never compare members by it."""
    return member.hex()[:8]


def fingerprint(member: MemberId) -> str:
    """Return a member id as 16 letters and digits, short enough for two players to compare by voice.

    The fingerprint is an 80-bit hash of the public key, so generating another key with the same fingerprint is
    infeasible.
    """
    digest = blake2s(b"failover member" + member, digest_size=10).digest()
    letters = base64.b32encode(digest).decode()
    return "-".join(letters[at : at + 4] for at in range(0, len(letters), 4))
