"""Tests `IdempotencyTable`: lookups, eviction, and that an evicted key is never mistaken for a new one."""

from dataclasses import dataclass, field

import cbor2
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from failover.ids import LogIndex, MemberId, Term
from failover.raft.messages import Entry
from failover.state.deduplication import KEPT_BYTES_MAX, KEYS_MAX, IdempotencyTable, KeyStatus, digest_of
from failover.state.log_records import RECORDS, AppCommand, Caller, IdempotencyKey, KeyedCommand
from failover.state.replica import Replica
from tests.support.tally import new_replica
from tests.support.tiers import examples

A, B, C = (MemberId(letter * 32) for letter in (b"a", b"b", b"c"))


def mark(key: bytes, body: bytes = b"body") -> IdempotencyKey:
    return IdempotencyKey(key, digest_of(body))


def number(at: int) -> bytes:
    return at.to_bytes(8, "big")


def test_a_key_is_new_until_its_request_is_applied():
    table = IdempotencyTable()
    assert table.status(A, mark(b"k")) is KeyStatus.NEW
    table.add(A, mark(b"k"), b"reply")
    assert table.status(A, mark(b"k")) is KeyStatus.DONE
    assert table.reply(A, b"k") == b"reply"


def test_reusing_a_key_with_a_different_body_is_misuse():
    table = IdempotencyTable()
    table.add(A, mark(b"k"), b"reply")
    assert table.status(A, mark(b"k", b"another body")) is KeyStatus.MISUSED


def test_a_key_belongs_to_the_member_that_used_it():
    table = IdempotencyTable()
    table.add(A, mark(b"k"), b"reply")
    assert table.status(B, mark(b"k")) is KeyStatus.NEW


def test_a_key_at_or_below_the_highest_evicted_key_is_never_new_again():
    table = IdempotencyTable()
    for at in range(KEYS_MAX + 10):
        table.add(A, mark(number(2 * at)), b"")
    assert table.status(A, mark(number(0))) is KeyStatus.UNKNOWN
    assert table.status(A, mark(number(17))) is KeyStatus.UNKNOWN, "this key may have been evicted"
    assert table.status(A, mark(number(18))) is KeyStatus.UNKNOWN
    assert table.status(A, mark(number(19))) is KeyStatus.NEW, "this key is unused and above every evicted key"
    assert table.status(A, mark(number(20))) is KeyStatus.DONE
    assert table.status(A, mark(number(10_000))) is KeyStatus.NEW


def test_forgetting_a_member_removes_all_its_keys():
    table = IdempotencyTable()
    table.add(A, mark(b"k"), b"reply")
    table.forget(A)
    table.forget(A)
    assert table.size == 0
    assert table.dump() == []


def test_the_table_stays_within_its_size_limit_with_the_largest_replies():
    table, reply = IdempotencyTable(), bytes(65_536)
    for at in range(1, 300):
        for member in (MemberId(bytes([which]) * 32) for which in range(1, 21)):
            table.add(member, mark(number(at)), reply)
            assert table.size <= KEPT_BYTES_MAX
    assert len(cbor2.dumps(table.dump())) <= KEPT_BYTES_MAX
    kept = sum(len(row[2]) for row in table.dump())
    assert kept == KEPT_BYTES_MAX // (65_536 + 8 + 16 + 200), "the table must keep as many keys as fit"


def test_a_member_that_fills_the_table_evicts_only_its_own_keys():
    table = IdempotencyTable()
    for at in range(1, 11):
        table.add(A, mark(number(at)), b"small")
    for at in range(1, 1000):
        table.add(B, mark(number(at)), bytes(65_536))
    assert all(table.status(A, mark(number(at))) is KeyStatus.DONE for at in range(1, 11))
    assert table.status(B, mark(number(1))) is KeyStatus.UNKNOWN
    assert table.status(B, mark(number(999))) is KeyStatus.DONE


def test_a_low_key_added_to_a_full_table_is_evicted_and_reported_as_unknown():
    table = IdempotencyTable()
    for at in range(KEYS_MAX):
        table.add(A, mark(number(100 + at)), b"")
    table.add(A, mark(number(5)), b"late")
    assert table.status(A, mark(number(5))) is KeyStatus.UNKNOWN


# Comparison with a reference model that never evicts.

keys = st.integers(0, 700).map(number) | st.binary(min_size=1, max_size=64)
members = st.sampled_from((A, B, C))


@dataclass
class Everything:
    """The reference model, which keeps the body and reply of every request."""

    replies: dict[tuple[MemberId, bytes], tuple[bytes, bytes]] = field(default_factory=dict)


class TableBesideOracle(RuleBasedStateMachine):
    """The table may evict keys, but it must never report an applied key as new or return a different reply."""

    def __init__(self) -> None:
        super().__init__()
        self.table, self.all = IdempotencyTable(), Everything()
        self.at = 0

    @rule(
        member=members, key=keys, body=st.sampled_from((b"x", b"y")), size=st.sampled_from((0, 9, 30_000, 65_536))
    )
    def ask(self, member, key, body, size):
        self.carry_out(member, key, body, size)

    @rule(
        member=members, first=st.integers(0, 600), count=st.integers(1, 300), size=st.sampled_from((0, 3, 65_536))
    )
    def ask_many(self, member, first, count, size):
        for at in range(first, first + count):
            self.carry_out(member, number(at), b"x", size)

    def carry_out(self, member, key, body, size):
        fate, known = self.table.status(member, mark(key, body)), self.all.replies.get((member, key))
        if fate is KeyStatus.NEW:
            assert known is None, "an applied key was reported as new"
            self.at += 1
            reply = self.at.to_bytes(8, "big") + bytes(size)
            reply = reply[:65_536]
            self.all.replies[member, key] = (body, reply)
            self.table.add(member, mark(key, body), reply)
        elif fate is KeyStatus.DONE:
            assert known == (body, self.table.reply(member, key))
        elif fate is KeyStatus.MISUSED:
            assert known is not None
            assert known[0] != body

    @rule(member=members)
    def newer_keys_are_always_taken(self, member):
        used = [key for who, key in self.all.replies if who == member]
        above = max(used, default=b"")[:63] + b"\xff"
        if above > max(used, default=b""):
            assert self.table.status(member, mark(above)) is KeyStatus.NEW

    @rule()
    def another_member_takes_it_over(self):
        self.table.load(cbor2.loads(cbor2.dumps(before := self.table.dump())))
        assert self.table.dump() == before

    @invariant()
    def it_is_bounded(self):
        assert self.table.size <= KEPT_BYTES_MAX
        assert all(len(row[2]) <= KEYS_MAX for row in self.table.dump())


TestTableBesideOracle = TableBesideOracle.TestCase
TestTableBesideOracle.settings = settings(max_examples=examples(30), stateful_step_count=30)


# Keyed commands applied by a `Replica`.


def apply(
    replica: Replica, index: int, session: int, at: int, key: bytes, body: bytes, asked: bytes | None = None
):
    record = KeyedCommand(index, Caller(A, session, at, at), mark(key, body if asked is None else asked), body)
    return replica.apply(Entry(LogIndex(index), Term(1), RECORDS.encode(record)))


def test_a_later_session_gets_the_original_reply_without_reapplying():
    replica, machine = new_replica()
    assert apply(replica, 2, 1, 1, b"k", b"once") == b"1"
    assert apply(replica, 3, 2, 1, b"k", b"once") == b"1"
    assert apply(replica, 4, 2, 1, b"k", b"once") == b"1", "a duplicate of the later request gets the same reply"
    assert machine.items == ["once"]


def test_two_log_entries_with_the_same_key_are_applied_once():
    replica, machine = new_replica()
    assert apply(replica, 2, 1, 1, b"k", b"once") == b"1"
    assert apply(replica, 3, 1, 2, b"k", b"once") == b"1"
    assert machine.items == ["once"]


def test_a_different_body_under_the_same_key_is_not_applied():
    replica, machine = new_replica()
    apply(replica, 2, 1, 1, b"k", b"once")
    assert apply(replica, 3, 2, 1, b"k", b"other") is None
    assert machine.items == ["once"]


def test_the_host_may_propose_a_command_that_differs_from_the_request():
    replica, machine = new_replica()
    assert apply(replica, 2, 1, 1, b"k", b"proposed", b"asked") == b"1"
    assert apply(replica, 3, 2, 1, b"k", b"proposed now", b"asked") == b"1"
    assert machine.items == ["proposed"]


def test_an_entry_from_an_earlier_session_is_skipped_after_a_later_session():
    replica, machine = new_replica()
    apply(replica, 2, 2, 1, b"other", b"later")
    assert apply(replica, 3, 1, 1, b"k", b"earlier") is None
    assert machine.items == ["later"]


def test_keys_survive_a_snapshot():
    replica, machine = new_replica()
    apply(replica, 2, 1, 1, b"k", b"once")
    fresh, same = new_replica()
    fresh.restore(LogIndex(2), replica.snapshot())
    assert apply(fresh, 3, 2, 1, b"k", b"once") == b"1"
    assert same.items == machine.items == ["once"]


def test_a_snapshot_from_a_version_without_keys_can_be_restored():
    replica, _ = new_replica()
    replica.apply(Entry(LogIndex(2), Term(1), RECORDS.encode(AppCommand(7, None, b"a"))))
    whole = b"".join(replica.snapshot())
    size = int.from_bytes(whole[:4], "little")
    head = cbor2.dumps(cbor2.loads(whole[4 : 4 + size])[:3])
    fresh, machine = new_replica()
    fresh.restore(LogIndex(2), iter([len(head).to_bytes(4, "little") + head + whole[4 + size :]]))
    assert machine.items == ["a"]
    assert fresh.idempotency_table.dump() == []


@given(st.lists(st.tuples(st.integers(1, 4), st.integers(1, 6), st.integers(0, 3)), max_size=40))
@settings(deadline=None)
def test_for_any_log_each_key_is_applied_once_and_has_one_reply(calls):
    """Sessions and sequence numbers appear in any order, as they can in a log written by several hosts."""
    replica, machine = new_replica()
    heard: dict[int, bytes] = {}
    for index, (session, at, key) in enumerate(calls, start=2):
        reply = apply(replica, index, session, 10 * key + at, number(key), b"%d" % key)
        if reply is not None:
            assert heard.setdefault(key, reply) == reply
    assert len(machine.items) == len(set(machine.items)) == len(heard)


@pytest.mark.parametrize("count", [2, 3, 5])
def test_eviction_is_deterministic(count):
    tables = [IdempotencyTable() for _ in range(count)]
    for at in range(2 * KEYS_MAX):
        for member, size in ((A, 9), (B, 30_000)):
            for table in tables:
                table.add(member, mark(number(at)), bytes(size))
    assert all(table.dump() == tables[0].dump() for table in tables)
