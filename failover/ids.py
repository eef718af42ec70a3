"""Distinct types for the ids and numbers that every package uses, and a decorator for value classes."""

from __future__ import annotations

import base64
from dataclasses import dataclass
from hashlib import blake2s
from typing import NamedTuple, NewType, TypeVar, dataclass_transform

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


@dataclass_transform(frozen_default=True)
def immutable(cls: type[_T]) -> type[_T]:
    """Make a hashable dataclass that only the type checker treats as frozen.

    Use this for values that are created per message or per log entry. A real frozen dataclass sets each field
    through `object.__setattr__`, which makes it about four times slower to create.
    """
    return dataclass(slots=True, unsafe_hash=True)(cls)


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
