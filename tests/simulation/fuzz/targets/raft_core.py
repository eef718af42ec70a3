"""Fuzz target for the Raft core: any Raft message, with boundary values in its fields, from any peer.

Members trust each other, so a malicious one can win an election or corrupt a log. However, its messages must not
crash another member: the core must raise nothing except the assertions in `CONTRADICTIONS`.
"""

import types
import typing
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NewType

from failover.encoding.bounds import INT_MAX
from failover.encoding.codec import Codec
from failover.encoding.compiler import fields_of
from failover.ids import MemberId
from failover.messages import CORE_KINDS
from failover.raft.membership import Membership
from tests.simulation.fuzz.support.feed import Feed
from tests.simulation.fuzz.support.values import SIZES
from tests.unit.raft.support.harness import THREE, A, B, Bench, C, D, log_of

NUMBERS = (0, 1, 2, 3, 4, 5, 6, 9, 1 << 20, INT_MAX)
SECONDS = (0.0, 0.01, 0.075, 0.5, 1.0, 1e9, 1.7e308)
TEXTS = ("", "text", "[::1]:7", "192.0.2.7:7777", "\x1b[2J", "\u202e")
WAITS_S = (0.0, 0.005, 0.03, 0.1, 0.3, 2.0)
CORE = Codec(CORE_KINDS)
KINDS = tuple(CORE_KINDS.values())


CONTRADICTIONS = ("two leaders in one term", "a committed entry would be replaced", "an entry is out of place")
"""Assertions with which the core deliberately stops when a peer violates Raft's rules. Continuing could lose
committed entries.
"""


@dataclass
class Known:
    """The pools of values from which fuzzed messages are built."""

    members: Sequence[MemberId]
    memberships: Sequence[Membership]
    numbers: Sequence[int] = NUMBERS
    bodies: Sequence[bytes] = (b"", b"c", b"command")
    keys: Sequence[bytes] = (b"n" * 16, b"o" * 16, b"n" * 32, b"o" * 32)
    """Values for fixed-size fields, such as keys and generations."""


def value(feed: Feed, known: Known, hint: Any) -> Any:
    """Choose a small or extreme value for a field with this type hint."""
    if typing.get_origin(hint) is typing.Annotated:
        return value(feed, known, typing.get_args(hint)[0])
    if hint is MemberId:
        return feed.choice(known.members)
    if hint in SIZES:
        return feed.choice([key for key in known.keys if len(key) == SIZES[hint]])
    if isinstance(hint, NewType):
        return value(feed, known, hint.__supertype__)
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin in (types.UnionType, typing.Union):
        other = next(each for each in arguments if each is not type(None))
        return value(feed, known, other) if feed.byte() % 3 else None
    if origin is tuple:
        return tuple(value(feed, known, arguments[0]) for _ in range(feed.byte() % 4))
    choices = {
        Membership: known.memberships, int: known.numbers, bytes: known.bodies, float: SECONDS, str: TEXTS,
        bool: (False, True),
    }  # fmt: skip
    return feed.choice(choices[hint]) if hint in choices else message_of(feed, known, hint)


def message_of(feed: Feed, known: Known, cls: type) -> Any:
    """Build a message of class `cls` from values chosen by the input."""
    hints = typing.get_type_hints(cls, include_extras=True)
    return cls(*(value(feed, known, hints[name]) for name in fields_of(cls)))


BENCH = Known(
    (A, B, C, D),
    (
        THREE,
        Membership(frozenset((A, B))),
        Membership(frozenset((B, C, D)), outgoing=frozenset((A, B, C))),
        Membership(frozenset((B, C)), learners=frozenset((A,))),
        Membership(frozenset((A, B, C)), witnesses=frozenset((A,))),
    ),
)


def read_message(feed: Feed) -> Any | None:
    """Build a Raft message, or return None if its class rejects the values, as it would when decoding."""
    try:
        return message_of(feed, BENCH, feed.choice(KINDS))
    except AssertionError, ValueError:
        return None


def core(data: bytes) -> None:
    """Deliver fuzzed messages from two peers and a non-member to one core, between timer ticks and proposals."""
    feed = Feed(data)
    bench = Bench(log=log_of(*(1, 1, 1, 2)[: feed.byte() % 5] or (1,)), disk_is_slow=bool(feed.byte() & 1))
    for _ in range(80):
        if feed.is_over:
            break
        what = feed.byte() % 8
        if what == 0:
            bench.at(bench.now + feed.choice(WAITS_S))
        elif what == 1:
            bench.finish_writes()
        elif what == 2:
            bench.propose()
        else:
            message = read_message(feed)
            if message is not None and not is_believed(bench, feed.choice((B, C, B, D)), message):
                return
        check(bench)
    bench.finish_writes()
    bench.at(bench.now + 0.5)


def is_believed(bench: Bench, sender: MemberId, message: Any) -> bool:
    """Deliver a message, and return False if the core deliberately stops because of a contradiction."""
    try:
        bench.get(sender, message)
    except AssertionError as error:
        if str(error).startswith(CONTRADICTIONS):
            return False
        raise
    return True


def check(bench: Bench) -> None:
    """Check that the core's indexes are consistent, and that the messages that it sent can be encoded."""
    log, now = bench.core.log, bench.core
    assert log.snapshot_index <= now.commit_index <= log.last_index
    for _, message in bench.sent[-20:]:
        CORE.encode(message)


def seeds() -> list[bytes]:
    """Return seeds that deliver every kind of message, both to a follower and after an election."""
    tour = b"".join(bytes([3, kind, *([1, 1, 1, 1] * 3), 0]) for kind in range(len(KINDS)))
    grants = bytes([0, 5, 3, 1, 2, 2, 1, 0, 0, 0, 3, 3, 2, 2, 1, 0, 0])
    return [bytes([1, 0]) + tour, bytes([3, 0]) + grants + tour, bytes([4, 1]) + tour + bytes([1, 2, 0, 4]) + tour]
