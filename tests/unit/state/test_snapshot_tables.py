"""Tests that a snapshot's tables are validated like a message, and that an invalid one changes nothing."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from failover.errors import MalformedBytes
from failover.ids import LogIndex, MemberId
from failover.state.log_records import MemberInfo
from failover.state.replica import Replica
from failover.state.snapshot_format import framed, unframed_untrusted
from tests.support.tally import Tally, new_replica


def tables_of(replica: Replica) -> list[Any]:
    """Return the tables of the replica's snapshot as plain Python values."""
    return unframed_untrusted(iter(replica.snapshot()))[0]


SPOILT: dict[str, Callable[[list[Any]], object]] = {
    "a table is missing": lambda tables: tables.pop(2),
    "the time is text": lambda tables: tables.__setitem__(0, "noon"),
    "a session has no member": lambda tables: tables[1].append([b"", 1, 1, []]),
    "no secrets": lambda tables: tables[2][2].clear(),
    "a key that is too short": lambda tables: tables[2][2][0].__setitem__(1, b"psk"),
    "members in no list": lambda tables: tables[2].__setitem__(4, None),
    "a version of text": lambda tables: tables[2].__setitem__(9, "1"),
    "one value too many": lambda tables: tables[2].append(0),
    "keys of a number": lambda tables: tables.__setitem__(3, 7),
}


@pytest.mark.parametrize("how", SPOILT)
def test_invalid_tables_are_rejected_and_change_nothing(how: str) -> None:
    replica, machine = new_replica()
    tables = tables_of(replica)
    SPOILT[how](tables)
    machine.items.append("before")
    before = replica.cluster_info
    with pytest.raises(MalformedBytes):
        replica.restore(LogIndex(9), framed(tables, b"[]", iter([])))
    assert machine.items == ["before"]
    assert replica.cluster_info is before and replica.applied_index == 1


@pytest.mark.parametrize("content", [b"", b"\1", b"\xff\xff\xff\xff", b"\1\0\0\0\xf6", b"\1\0\0\0\x80"])
def test_data_that_is_not_a_snapshot_is_rejected(content: bytes) -> None:
    with pytest.raises(MalformedBytes):
        Replica(Tally()).restore(LogIndex(9), [content])


def test_snapshot_tables_round_trip() -> None:
    replica, _ = new_replica()
    other = Replica(Tally())
    other.restore(LogIndex(1), replica.snapshot())
    assert other.cluster_info == replica.cluster_info and tables_of(other) == tables_of(replica)


def test_a_removed_member_that_an_older_library_still_lists_as_left_behind_is_dropped() -> None:
    replica, _ = new_replica()
    removed, absent = MemberId(b"r" * 32), MemberId(b"a" * 32)
    former = {member: MemberInfo(member, "", ()) for member in (removed, absent)}
    replica.cluster_info = replace(replica.cluster_info, former=former, departed=(removed,))
    other = Replica(Tally())
    other.restore(LogIndex(1), replica.snapshot())
    assert list(other.cluster_info.former) == [absent]
