"""Distinct types for the ids and numbers that every package uses, and a decorator for value classes."""

import annotationlib
import base64
import dataclasses
from functools import cache
from hashlib import blake2s
from operator import attrgetter
from types import CodeType, FunctionType
from typing import Any, NamedTuple, NewType, cast, dataclass_transform

MemberId = NewType("MemberId", bytes)
"""A member's identity: its 32-byte public key. It is generated with the member's storage and never reused."""

ClusterId = NewType("ClusterId", bytes)
"""Identifies a cluster: 16 random bytes, generated when the cluster is created."""

Generation = NewType("Generation", bytes)
"""A 16-byte random id for one branch of a cluster's history.

A new cluster starts with one generation. Each call to `continue_alone()` forks the history, which starts another
generation with a new id.
"""

Term = NewType("Term", int)
"""A Raft term number; 0 means that there has been no term yet."""

LogIndex = NewType("LogIndex", int)
"""A position in the log, starting at 1; 0 is the position before the first entry."""

SecretKey = NewType("SecretKey", bytes)
"""A random 32-byte key that all members of a cluster share, and that is used in their handshakes."""

MEMBER_ID_SIZE = 32
CLUSTER_ID_SIZE = 16
GENERATION_SIZE = 16
SECRET_KEY_SIZE = 32

NO_GENERATION = Generation(bytes(GENERATION_SIZE))
"""The placeholder for the generation id of a member that has not joined a cluster yet."""


@dataclass_transform(frozen_default=True, field_specifiers=(dataclasses.field,))
def immutable[T](cls: type[T]) -> type[T]:
    """Turn a class into a hashable dataclass whose immutability is enforced only by the type checker.

    Use this for internal values. A real frozen dataclass sets each field through `object.__setattr__`, which makes
    instances about four times slower to create, and it compiles six methods at import time.
    """
    return cast(type[T], _define(cls, is_hashable=True))


@dataclass_transform(field_specifiers=(dataclasses.field,))
def mutable[T](cls: type[T]) -> type[T]:
    """Turn an internal class into a slotted dataclass, like `dataclass(slots=True)` but faster at import."""
    return cast(type[T], _define(cls, is_hashable=False))


def _define(cls: Any, *, is_hashable: bool) -> Any:
    """Turn a class into a slotted dataclass with shared implementations of its special methods.

    By itself, `dataclass` would compile each method separately for every class, which slows down imports.
    """
    # Make sure that the class has a docstring. Otherwise, `dataclass` generates one from the signature, which is
    # slow.
    cls.__doc__ = cls.__doc__ or cls.__name__
    is_plain = (
        cls.__bases__ == (object,)
        and not {"__init__", "__post_init__"} & vars(cls).keys()
        # `_: dataclasses.KW_ONLY` declares keyword-only fields, which `_plain_init` does not support.
        and "_" not in annotationlib.get_annotations(cls, format=annotationlib.Format.FORWARDREF)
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
    """Return an `__init__` method that assigns each argument to the field of the same name.

    To avoid compiling code for every class, this copies a precompiled template and renames its variables.
    """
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
    """Identifies the period during which one member is the host.

    Every host migration starts a new epoch. If two epochs have the same `generation`, the epoch with the higher
    `term` is the newer one. An external system can therefore use the epoch as a fencing token, to reject writes
    from a former host.
    """

    # Do not rename this class or its fields. `Context.random` is seeded with the `repr` of an epoch, which
    # contains those names. After a rename, stored games would replay with different random numbers.
    generation: Generation
    """The id of the branch of the cluster's history in which the host was elected."""
    term: Term
    """The Raft term in which the host was elected."""

    def __str__(self) -> str:
        return f"{self.generation.hex()[:6]}/{self.term}"


@immutable
class LogEnd:
    """Identifies everything that one member's log held at some moment, by its last entry."""

    member: MemberId
    """The member whose log this describes."""
    generation: Generation
    """The generation that the member was in."""
    term: Term
    """The Raft term of the last entry."""
    index: LogIndex
    """The index of the last entry."""


def short(member: MemberId) -> str:
    """Return the first 8 hex digits of a member id, for display. They are not unique, so never compare them."""
    return member.hex()[:8]


def fingerprint(member: MemberId) -> str:
    """Return a 16-character fingerprint of a member id, short enough for players to read aloud and compare.

    The fingerprint is an 80-bit hash of the public key, so generating another key with the same fingerprint is
    infeasible.
    """
    digest = blake2s(b"failover member" + member, digest_size=10).digest()
    letters = base64.b32encode(digest).decode()
    return "-".join(letters[at : at + 4] for at in range(0, len(letters), 4))
