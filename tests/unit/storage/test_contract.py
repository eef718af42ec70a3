"""The `Storage` contract (failover/storage/contract.py), tested against every implementation."""

import pytest

from failover.errors import StorageFailed
from failover.ids import LogIndex, Term
from failover.raft.effects import HardState, Write
from failover.raft.messages import Entry


def test_new_storage_has_no_identity_and_is_empty(kept):
    storage = kept.storage
    assert storage.identity() is None
    assert storage.snapshot_meta() is None
    assert list(storage.read_snapshot()) == []
    assert storage.get_note("address") is None
    stored = storage.load()
    assert (stored.hard_state, stored.snapshot, stored.entries) == (HardState(), None, ())


def test_an_identity_is_written_once_and_kept(kept, samples):
    kept.storage.found(samples.identity, samples.hard_state)
    storage = kept.reopen()
    assert storage.identity() == samples.identity
    assert storage.load().hard_state == samples.hard_state
    with pytest.raises(AssertionError):
        storage.found(samples.identity, HardState())
    assert storage.load().hard_state == samples.hard_state


def test_incarnations_increase_with_every_start(kept):
    assert kept.storage.begin_incarnation(1) == (0, 1)
    assert kept.reopen().begin_incarnation(1) == (1, 2)
    assert kept.reopen().begin_incarnation(1000) == (2, 1000)
    assert kept.reopen().begin_incarnation(5) == (1000, 1001)


def test_hard_state_and_entries_round_trip(kept, samples):
    joint = Entry(LogIndex(3), Term(2), b"", samples.membership)
    no_op = Entry(LogIndex(4), Term(2))
    entries = (*samples.entries(1, 2), joint, no_op, samples.entry(5, 2, b"x" * 70_000))
    kept.storage.write((Write(1, hard_state=samples.hard_state, entries=entries),))
    stored = kept.reopen().load()
    assert stored.hard_state == samples.hard_state
    assert stored.entries == entries


def test_the_last_hard_state_in_a_batch_wins(kept):
    states = [HardState(Term(number)) for number in range(1, 4)]
    kept.storage.write(tuple(Write(number, hard_state=state) for number, state in enumerate(states)))
    assert kept.reopen().load().hard_state == states[-1]


def test_a_write_without_hard_state_keeps_it(kept, samples):
    kept.storage.write((Write(1, hard_state=samples.hard_state),))
    kept.storage.write(samples.append(1, 1))
    assert kept.reopen().load().hard_state == samples.hard_state


def test_one_write_truncates_and_then_appends(kept, samples):
    kept.storage.write(samples.append(1, 5))
    kept.storage.write((Write(2, truncate_from=LogIndex(3), entries=samples.entries(3, 4, term=2)),))
    assert kept.reopen().load().entries == samples.entries(1, 2) + samples.entries(3, 4, term=2)


def test_an_index_overwritten_twice_holds_the_last_entry(kept, samples):
    """The ABA problem: index 3 is written in terms 1, 2 and 3, within and across batches.

    Related bugs: ClickHouse/ClickHouse#102629; openraft cecb5de8.
    """
    kept.storage.write(samples.append(1, 3))
    there = Write(2, truncate_from=LogIndex(3), entries=samples.entries(3, 3, term=2))
    back = Write(3, truncate_from=LogIndex(3), entries=samples.entries(3, 4, term=3))
    kept.storage.write((there, back))
    assert kept.storage.load().entries == samples.entries(1, 2) + samples.entries(3, 4, term=3)
    kept.storage.write((Write(4, truncate_from=LogIndex(2), entries=samples.entries(2, 2, term=4)),))
    assert kept.reopen().load().entries == samples.entries(1, 1) + samples.entries(2, 2, term=4)


def test_truncating_beyond_the_end_drops_nothing(kept, samples):
    kept.storage.write(samples.append(1, 2))
    kept.storage.write((Write(2, truncate_from=LogIndex(9)),))
    assert kept.reopen().load().entries == samples.entries(1, 2)


def test_a_log_may_be_truncated_to_nothing_and_grow_again(kept, samples):
    kept.storage.write(samples.append(1, 3))
    kept.storage.write((Write(2, truncate_from=LogIndex(1)),))
    assert kept.storage.load().entries == ()
    kept.storage.write(samples.append(1, 1, term=2))
    assert kept.reopen().load().entries == samples.entries(1, 1, term=2)


@pytest.mark.parametrize("first", [1, 3, 5])
def test_non_contiguous_entries_are_rejected_atomically(kept, samples, first):
    kept.storage.write(samples.append(1, 3))
    with pytest.raises(AssertionError):
        kept.storage.write((Write(2, hard_state=samples.hard_state), *samples.append(first, first)))
    stored = kept.reopen().load()
    assert stored.entries == samples.entries(1, 3)
    assert stored.hard_state == HardState()


def test_one_invalid_write_rolls_back_the_whole_batch(kept, samples):
    with pytest.raises(AssertionError):
        kept.storage.write((*samples.append(1, 2), *samples.append(4, 4)))
    assert kept.storage.load().entries == ()
    kept.storage.write(samples.append(1, 1))
    assert kept.reopen().load().entries == samples.entries(1, 1)


def test_a_local_snapshot_keeps_the_log_until_compaction(kept, samples):
    storage = kept.storage
    storage.write(samples.append(1, 10))
    storage.save_snapshot(samples.meta(6), [b"the ", b"", b"state"], replaces_log=False)
    assert storage.load().entries == samples.entries(1, 10)
    storage.write((Write(2, compact_to=LogIndex(4)),))
    storage = kept.reopen()
    stored = storage.load()
    assert stored.snapshot == storage.snapshot_meta() == samples.meta(6)
    assert stored.entries == samples.entries(5, 10)
    assert b"".join(storage.read_snapshot()) == b"the state"


def test_compaction_comes_after_the_appends_of_its_write(kept, samples):
    kept.storage.write(samples.append(1, 4))
    kept.storage.save_snapshot(samples.meta(4), [b"s"], replaces_log=False)
    kept.storage.write((Write(2, entries=samples.entries(5, 6), compact_to=LogIndex(4)),))
    assert kept.reopen().load().entries == samples.entries(5, 6)


def test_a_fully_compacted_log_continues_after_the_snapshot(kept, samples):
    kept.storage.write(samples.append(1, 4))
    kept.storage.save_snapshot(samples.meta(4), [b"s"], replaces_log=False)
    kept.storage.write((Write(2, compact_to=LogIndex(4)),))
    storage = kept.reopen()
    assert storage.load().entries == ()
    with pytest.raises(AssertionError):
        storage.write(samples.append(1, 1))
    storage.write(samples.append(5, 5))
    assert kept.reopen().load().entries == samples.entries(5, 5)


def test_entries_beyond_the_snapshot_cannot_be_compacted(kept, samples):
    kept.storage.write(samples.append(1, 4))
    kept.storage.save_snapshot(samples.meta(2), [b"s"], replaces_log=False)
    with pytest.raises(AssertionError):
        kept.storage.write((Write(2, compact_to=LogIndex(3)),))
    assert kept.reopen().load().entries == samples.entries(1, 4)


def test_entries_covered_by_the_snapshot_cannot_be_truncated(kept, samples):
    kept.storage.write(samples.append(1, 4))
    kept.storage.save_snapshot(samples.meta(2), [b"s"], replaces_log=False)
    with pytest.raises(AssertionError):
        kept.storage.write((Write(2, truncate_from=LogIndex(2)),))
    assert kept.reopen().load().entries == samples.entries(1, 4)


def test_a_snapshot_from_another_member_replaces_a_log_that_differs(kept, samples):
    """Saving the snapshot and discarding the log must be one transaction (openraft 674e78aa)."""
    kept.storage.write(samples.append(1, 10))
    kept.storage.save_snapshot(samples.meta(6, last_term=2), [b"theirs"], replaces_log=True)
    storage = kept.reopen()
    assert storage.load().entries == ()
    storage.write(samples.append(7, 7, term=2))
    assert kept.reopen().load().entries == samples.entries(7, 7, term=2)


def test_a_snapshot_from_another_member_keeps_what_follows_a_matching_entry(kept, samples):
    kept.storage.write(samples.append(1, 10))
    kept.storage.save_snapshot(samples.meta(6), [b"theirs"], replaces_log=True)
    assert kept.reopen().load().entries == samples.entries(7, 10)


def test_a_snapshot_at_the_same_index_keeps_the_later_entries(kept, samples):
    kept.storage.save_snapshot(samples.meta(6), [b"one"], replaces_log=True)
    kept.storage.write(samples.append(7, 8))
    kept.storage.save_snapshot(samples.meta(6), [b"again"], replaces_log=True)
    storage = kept.reopen()
    assert storage.load().entries == samples.entries(7, 8)
    assert b"".join(storage.read_snapshot()) == b"again"


def test_a_snapshot_far_ahead_resets_the_log(kept, samples):
    kept.storage.write(samples.append(1, 2))
    kept.storage.save_snapshot(samples.meta(1000, last_term=4), [b"s"], replaces_log=True)
    storage = kept.reopen()
    assert storage.load().entries == ()
    storage.write(samples.append(1001, 1001, term=4))


def test_a_local_snapshot_never_replaces_a_newer_one(kept, samples):
    """A newer snapshot arrives while a local one is still being written (NuRaft#479).

    Raft, figure 13.
    """
    storage = kept.storage
    storage.write(samples.append(1, 4))
    storage.save_snapshot(samples.meta(9, last_term=2), [b"newer"], replaces_log=True)
    storage.save_snapshot(samples.meta(4), [b"older"], replaces_log=False)
    storage = kept.reopen()
    assert storage.snapshot_meta() == samples.meta(9, last_term=2)
    assert b"".join(storage.read_snapshot()) == b"newer"


def test_a_snapshot_that_cannot_be_finished_changes_nothing(kept, samples):
    """Related bug: openraft 674e78aa."""
    storage = kept.storage
    storage.write(samples.append(1, 4))
    storage.save_snapshot(samples.meta(2), [b"old"], replaces_log=False)

    def torn():
        yield b"x" * 600_000
        raise RuntimeError("the state machine failed")

    with pytest.raises(RuntimeError):
        storage.save_snapshot(samples.meta(4), torn(), replaces_log=True)
    storage = kept.reopen()
    assert storage.load().entries == samples.entries(1, 4)
    assert storage.snapshot_meta() == samples.meta(2)
    assert b"".join(storage.read_snapshot()) == b"old"


def test_writes_continue_while_a_snapshot_is_saved_in_chunks(kept, samples):
    """Raft, 7."""
    storage = kept.storage
    storage.write(samples.append(1, 2))
    writer = storage.snapshot_writer()
    for index in range(3, 9):
        writer.add(bytes([index]) * 100_000)
        storage.write(samples.append(index, index))
    writer.finish(samples.meta(2), replaces_log=False)
    storage = kept.reopen()
    assert storage.load().entries == samples.entries(1, 8)
    assert b"".join(storage.read_snapshot()) == b"".join(bytes([index]) * 100_000 for index in range(3, 9))


def test_beginning_a_snapshot_abandons_the_one_before(kept, samples):
    """Raft, figure 13."""
    storage = kept.storage
    storage.write(samples.append(1, 2))
    first = storage.snapshot_writer()
    first.add(b"first")
    second = storage.snapshot_writer()
    with pytest.raises(StorageFailed):
        first.add(b"more")
    with pytest.raises(StorageFailed):
        first.finish(samples.meta(1), replaces_log=False)
    first.abandon()
    second.add(b"second")
    second.finish(samples.meta(2), replaces_log=False)
    second.abandon()
    assert b"".join(kept.reopen().read_snapshot()) == b"second"


def test_reading_a_snapshot_fails_if_it_is_replaced_midway(kept, samples):
    storage = kept.storage
    storage.write(samples.append(1, 4))
    storage.save_snapshot(samples.meta(2), [b"a" * 300_000, b"b" * 300_000], replaces_log=False)
    reading = storage.read_snapshot()
    next(reading)
    storage.save_snapshot(samples.meta(3), [b"c"], replaces_log=False)
    with pytest.raises(StorageFailed):
        next(reading)
    assert b"".join(storage.read_snapshot()) == b"c"


@pytest.mark.parametrize("size", [0, 1, 256 * 1024 - 1, 256 * 1024, 256 * 1024 + 1, 1_000_000])
def test_snapshots_of_any_size_round_trip(kept, samples, size):
    state = (b"0123456789" * (size // 10 + 1))[:size]
    kept.storage.save_snapshot(samples.meta(5), [state], replaces_log=True)
    assert b"".join(kept.reopen().read_snapshot()) == state


def test_metadata_records_are_stored_by_key(kept):
    kept.storage.set_note("address", b"one")
    kept.storage.set_note("secret", b"")
    kept.storage.set_note("address", b"two")
    storage = kept.reopen()
    assert (storage.get_note("address"), storage.get_note("secret")) == (b"two", b"")
    assert storage.get_note("identity") is None


def test_closing_twice_is_harmless(kept):
    kept.storage.close()
    kept.storage.close()


def test_a_reset_keeps_the_identity_and_clears_the_log(kept, samples):
    kept.storage.found(samples.identity, samples.hard_state)
    kept.storage.begin_incarnation(7)
    kept.storage.write(samples.append(1, 5))
    kept.storage.save_snapshot(samples.meta(3), [b"state"], replaces_log=False)
    kept.storage.write((Write(2, compact_to=LogIndex(2)),))
    kept.storage.set_note("kept", b"1")
    kept.storage.set_note("gone", b"2")
    kept.storage.begin_anew(HardState(Term(0), None, 0.5), {"new": b"3", "gone": None, "never": None})
    for look in (lambda: kept.storage, kept.reopen):
        storage = look()
        stored = storage.load()
        assert (stored.hard_state, stored.snapshot, stored.entries) == (HardState(Term(0), None, 0.5), None, ())
        assert list(storage.read_snapshot()) == []
        assert storage.identity() == samples.identity
        assert [storage.get_note(key) for key in ("kept", "gone", "new", "never")] == [b"1", None, b"3", None]
        assert storage.begin_incarnation(1)[0] >= 7
    storage.write(samples.append(1, 2))
    storage.save_snapshot(samples.meta(2), [b"new state"], replaces_log=False)
    again = kept.reopen()
    assert again.load().entries == samples.entries(1, 2)
    assert b"".join(again.read_snapshot()) == b"new state"
