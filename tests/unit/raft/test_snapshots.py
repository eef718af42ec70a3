"""Snapshots and log compaction (Raft, 7). A "symptom" cites a bug in another Raft implementation."""

from dataclasses import replace
from itertools import pairwise

import pytest

from failover.ids import LogIndex, Term
from failover.raft.effects import SnapshotMeta
from failover.raft.log import Log
from failover.raft.membership import Membership
from failover.raft.messages import AppendEntries, AppendResponse, CommitNotice, InstallSnapshot
from failover.raft.progress import RETRANSMIT_MAX_S
from failover.raft.timing import Timing
from tests.unit.raft.support.harness import (
    FAR,
    THREE,
    TIMING,
    A,
    B,
    Bench,
    C,
    D,
    append,
    beat,
    entry,
    log_of,
    meta,
    vote,
)

SMALL = replace(TIMING, snapshot_entries=10, kept_entries=3)
NONE_KEPT = replace(TIMING, snapshot_entries=10, kept_entries=0)


def install(term: int, index: int, last_term: int, membership: Membership = THREE, at: int = 1) -> InstallSnapshot:
    return InstallSnapshot(Term(term), LogIndex(index), Term(last_term), membership, LogIndex(at), 0)


def finish_install(bench: Bench) -> Bench:
    bench.core.on_snapshot_installed(bench.now)
    return bench.round()


def compacted_leader(timing: Timing = NONE_KEPT) -> Bench:
    """Return a leader whose log starts after a snapshot, with follower C far behind."""
    leader = Bench(A, timing=timing).lead((B,))
    for _ in range(12):
        leader.propose()
    leader.answer_appends(B)
    take_snapshot(leader)
    assert leader.core.log.base_index > 0
    return leader


def take_snapshot(bench: Bench) -> SnapshotMeta:
    assert bench.snapshots_taken
    log, index = bench.core.log, bench.core.applied_index
    at = log.membership_at(index)
    made = meta(index, log.term_at(index), at.membership, at.index)
    bench.core.on_snapshot_stored(made, bench.now)
    bench.round()
    return made


def refuse(leader: Bench, follower, at: int, hint: tuple[int, int] = (0, 0)) -> Bench:
    term = leader.core.term
    return leader.get(follower, AppendResponse(term, False, LogIndex(at), LogIndex(hint[0]), Term(hint[1])))


def probe_behind(leader: Bench) -> Bench:
    """Have C reject the leader's probe because its log ends at index 1."""
    at = leader.core._leader_role.replication.progress[C].next_index - 1
    return refuse(leader, C, at, (1, 1))


def test_a_follower_behind_the_compacted_log_gets_the_snapshot():
    """Symptom: a follower never catches up with a fully purged log (databendlabs/openraft#1828;
    etcd-io/etcd#10308).

    Raft, 7.
    """
    leader = probe_behind(compacted_leader())
    assert leader.snapshots_sent == [C]


def test_an_unresponsive_follower_is_not_sent_a_snapshot():
    """Otherwise the snapshot would be read and sent about once per second for as long as the follower is
    unreachable.
    """
    leader = compacted_leader()
    leader.keep_lease(3.0, B)
    assert leader.snapshots_sent == []
    assert probe_behind(leader).snapshots_sent == [C], "the follower is responding again"


def test_a_follower_gets_the_entries_that_follow_its_snapshot():
    """Scenario: a later append response confirms the snapshot (etcd-io/etcd#10308)."""
    leader = probe_behind(compacted_leader())
    base = leader.core.log.base_index
    leader.propose()
    leader.sent.clear()
    leader.get(C, AppendResponse(leader.core.term, True, base))
    assert leader.last(AppendEntries, C).prev_log_index == base


def test_the_leader_probes_again_if_the_snapshot_acknowledgment_is_lost():
    """Otherwise the follower stays behind for the rest of the term. Found by simulation seed 44.

    Related bugs: NuRaft#562, #590.
    """
    leader = probe_behind(compacted_leader())
    leader.sent.clear()
    leader.keep_lease(RETRANSMIT_MAX_S + 0.05, B)
    probes = leader.take(AppendEntries, C)
    assert probes and probes[-1].prev_log_index == leader.core.log.base_index
    leader.get(C, AppendResponse(leader.core.term, True, leader.core.log.base_index))
    assert leader.core._leader_role.replication.progress[C].match_index == leader.core.log.base_index


def test_a_snapshot_made_obsolete_by_compaction_is_followed_by_a_newer_one():
    """The log is compacted further during the transfer, so the follower needs more. Found by simulation seed
    593.

    Related bug: tikv/raft-rs#417.
    """
    leader = probe_behind(compacted_leader(replace(NONE_KEPT, kept_bytes=0)))
    first = leader.core.log.base_index
    for _ in range(12):
        leader.propose()
    leader.answer_appends(B)
    take_snapshot(leader)
    assert leader.core.log.base_index > first
    leader.get(C, AppendResponse(leader.core.term, True, first))
    assert leader.snapshots_sent == [C, C]


def test_a_rejection_that_reveals_an_obsolete_snapshot_triggers_a_newer_one():
    """The scenario of seed 593, but the follower's acknowledgment of the snapshot is lost."""
    leader = probe_behind(compacted_leader(replace(NONE_KEPT, kept_bytes=0)))
    first = leader.core.log.base_index
    for _ in range(12):
        leader.propose()
    leader.answer_appends(B)
    take_snapshot(leader)
    refuse(leader, C, leader.core.log.base_index, (first, leader.core.term))
    at = leader.core._leader_role.replication.progress[C].next_index - 1
    refuse(leader, C, at, (first, leader.core.term))
    assert leader.snapshots_sent == [C, C]


def test_a_follower_that_was_busy_with_an_older_snapshot_gets_the_new_one_afterwards():
    """The follower ignores the newer snapshot while it installs the older one, so the leader must send it
    again.
    """
    leader = probe_behind(compacted_leader())
    leader.core.on_snapshot_sent(C, leader.now, arrived=True)
    leader.get(C, AppendResponse(leader.core.term, True, LogIndex(leader.core.log.base_index - 1)))
    probe_behind(leader)
    assert leader.snapshots_sent == [C, C]


def test_a_late_response_does_not_restart_a_snapshot_that_is_in_transit():
    leader = probe_behind(compacted_leader())
    leader.get(C, AppendResponse(leader.core.term, True, LogIndex(leader.core.log.base_index - 1)))
    probe_behind(leader)
    assert leader.snapshots_sent == [C]


def test_a_failed_transfer_is_tried_again():
    leader = probe_behind(compacted_leader())
    leader.core.on_snapshot_sent(C, leader.now, arrived=False)
    leader.round()
    probe_behind(leader)
    assert leader.snapshots_sent == [C, C]


def test_a_follower_that_crashed_before_the_snapshot_was_stored_gets_it_again():
    """The transfer itself succeeded, so the leader could otherwise wait forever for the acknowledgment."""
    leader = probe_behind(compacted_leader())
    leader.core.on_snapshot_sent(C, leader.now, arrived=True)
    base = leader.core.log.base_index
    refuse(leader, C, base, (1, 1))
    assert leader.snapshots_sent == [C], "the rejected probe was sent before the transfer ended"
    leader.keep_lease(RETRANSMIT_MAX_S + 0.05, B)
    refuse(leader, C, base, (1, 1))
    probe_behind(leader)
    assert leader.snapshots_sent == [C, C]


def test_a_rejection_during_a_snapshot_transfer_does_not_start_another():
    leader = probe_behind(compacted_leader())
    for _ in range(5):
        leader.keep_lease(RETRANSMIT_MAX_S + 0.05, B)
        refuse(leader, C, leader.core.log.base_index, (1, 1))
    assert leader.snapshots_sent == [C]


def test_failing_snapshot_transfers_back_off():
    """Each attempt reads a whole snapshot, so a follower that cannot receive it must not keep the leader's disk
    busy.
    """
    leader = probe_behind(compacted_leader())
    began, failed_at = leader.now, []
    while leader.now < began + 30:
        if len(leader.snapshots_sent) > len(failed_at):
            failed_at.append(leader.now)
            leader.core.on_snapshot_sent(C, leader.now, arrived=False)
            leader.round()
        leader.keep_lease(0.02, B, C)
        for probe in leader.take(AppendEntries, C):
            leader.get(C, AppendResponse(leader.core.term, False, probe.prev_log_index))
    assert 8 <= len(failed_at) <= 12
    pauses = [later - earlier for earlier, later in pairwise(failed_at)]
    assert pauses[0] < 0.1 and pauses == sorted(pauses) and pauses[-1] > 5


def test_responses_from_before_the_snapshot_do_not_end_its_transfer():
    """Symptom: a follower is considered ready while its snapshot is still in flight (etcd-io/raft#31)."""
    leader = probe_behind(compacted_leader())
    leader.core._leader_role.replication.progress[C].match_index = LogIndex(1)
    leader.sent.clear()
    leader.get(C, AppendResponse(leader.core.term, True, LogIndex(1)))
    assert not leader.take(AppendEntries, C) and leader.snapshots_sent == [C]


def test_a_compacted_index_never_matches():
    """Symptom: a message with term 0 "matches" a missing entry (etcd-io/raft#31).

    Related bug: openraft#1795.
    """
    log = Log(meta(10, 3), [])
    assert log.term_at(LogIndex(9)) is None
    assert log.term_at(LogIndex(11)) is None
    assert log.term_at(LogIndex(10)) == 3


def test_a_tail_is_kept_so_that_a_short_absence_needs_no_snapshot():
    """Raft, 7."""
    leader = compacted_leader(SMALL)
    assert leader.core.log.snapshot_index - leader.core.log.base_index == 3
    assert leader.writes[-1].compact_to == leader.core.log.base_index


def test_a_snapshot_compacts_nothing_if_all_entries_fit_in_the_kept_tail():
    bench = Bench(A, timing=replace(TIMING, snapshot_entries=10, kept_entries=10)).lead((B,))
    while not bench.snapshots_taken:
        bench.propose()
        bench.answer_appends(B)
    writes, made = len(bench.writes), take_snapshot(bench)
    assert bench.core.log.snapshot_index == made.last_index == 10
    assert bench.core.log.base_index == 0 and len(bench.writes) == writes


def test_a_snapshot_waits_until_the_entries_it_covers_are_durable():
    """The applied index may run ahead of the durable index, but stored snapshots and compaction may not."""
    leader = Bench(A, timing=SMALL).lead()
    leader.disk_is_slow = True
    for _ in range(12):
        leader.propose()
    leader.answer_appends(B, C)
    assert (
        leader.core.applied_index > leader.core._state.disk_progress.durable_index and not leader.snapshots_taken
    )
    leader.finish_writes()
    assert leader.snapshots_taken == 1


def test_a_failed_snapshot_is_requested_again():
    """Symptom: snapshots stop forever after a request is dropped but recorded as attempted
    (databendlabs/openraft#1829).
    """
    leader = Bench(A, timing=SMALL).lead((B,))
    for _ in range(12):
        leader.propose()
    leader.answer_appends(B)
    leader.core.on_snapshot_stored(None, leader.now)
    leader.round()
    assert leader.snapshots_taken == 2


def test_a_snapshot_has_the_committed_membership_and_not_a_newer_one():
    """Symptoms: canonical/raft#250, #323; ClickHouse#105784; matrixone#23281; openraft#1808.

    Raft, 7.
    """
    joint = THREE.enter_joint((A, B), ())
    log = Log(None, [*log_of(1, 1, 1), entry(4, 1, membership=joint), entry(5, 1)])
    assert log.membership == joint
    at = log.membership_at(LogIndex(3))
    assert at is not None and (at.membership, at.index) == (THREE, 1)


def test_a_joint_membership_survives_a_snapshot_and_a_restart():
    """Symptoms: the joint membership is lost on restore (etcd-io/raft e515a67); a restart during it loses data
    (openraft 6c0ccaf3).
    """
    joint = THREE.enter_joint((A,), ())
    member = Bench(A, log=[], term=5, snapshot=meta(10, 3, joint, 7)).at(FAR)
    assert member.core.log.membership == joint and member.core.log.membership_index == 7
    assert not member.hosted, "the member alone is not a quorum of the outgoing voters"


def test_a_needed_snapshot_is_installed_and_acknowledged():
    follower = Bench(B).at(FAR).get(A, install(3, 50, 2))
    assert follower.installs == [meta(50, 2)]
    finish_install(follower)
    assert follower.last(AppendResponse, A) == AppendResponse(Term(3), True, LogIndex(50))
    core = follower.core
    assert core.log.base_index == core.log.last_index == core.commit_index == core.applied_index == 50
    assert core._state.disk_progress.durable_index == 50


def test_a_snapshot_that_arrives_late_changes_nothing():
    """Symptoms: applied index goes backwards (openraft eed681d5); conflicting snapshot at a committed index
    (openraft#1892); two outstanding ones (tikv/raft-rs#417).
    """
    follower = Bench(B, log=log_of(1, 1, 1, 1, 1)).at(FAR).get(A, append(2, (5, 1), 2, commit=6))
    follower.get(A, install(2, 4, 1))
    assert not follower.installs
    assert follower.last(AppendResponse, A).index == 6 and follower.core.applied_index == 6


def test_a_second_snapshot_waits_for_the_first():
    """Related bug: tikv/raft-rs#417."""
    follower = Bench(B).at(FAR).get(A, install(3, 50, 2), install(3, 60, 2))
    assert follower.installs == [meta(50, 2)]


def test_a_suffix_that_agrees_with_the_snapshot_is_kept():
    """Raft, figure 13, step 6."""
    follower = Bench(B, log=log_of(1, 1, 1, 1, 1)).at(FAR).get(A, install(2, 3, 1))
    finish_install(follower)
    assert (follower.core.log.base_index, follower.core.log.last_index) == (3, 5)


def test_a_suffix_that_conflicts_with_the_snapshot_is_discarded():
    """Symptom: conflicting logs after the install (openraft 674e78aa).

    Raft, figure 13.
    """
    follower = Bench(B, log=log_of(1, 1, 1, 1, 1)).at(FAR).get(A, install(3, 3, 2))
    finish_install(follower)
    assert (follower.core.log.base_index, follower.core.log.last_index) == (3, 3)
    assert follower.core.log.last_term == 2


def test_nothing_is_applied_or_appended_while_a_snapshot_is_installed():
    """Symptom: a snapshot installed concurrently with applying (openraft eed681d5, openraft#1761)."""
    follower = Bench(B, log=log_of(1, 1, 1, 1, 1)).at(FAR).get(A, beat(3)).get(A, install(3, 4, 1))
    follower.get(A, append(3, (5, 1), 3, commit=6), CommitNotice(Term(3), LogIndex(5)))
    assert not follower.applied and follower.core.log.last_index == 5
    finish_install(follower)
    assert follower.core.applied_index >= 4 and [e.index for e in follower.applied] == [5]


def test_a_candidate_installs_a_snapshot_that_it_needs():
    """Symptom: a candidate rejects the snapshot and loops for ever (vesoft-inc/nebula#1769)."""
    member = Bench(B).at(FAR).stand()
    member.get(A, install(member.core.term, 50, 2))
    assert member.installs and member.core.role.value == "follower"


def test_a_snapshot_of_an_old_leader_is_refused():
    """Raft, figure 13."""
    follower = Bench(B, term=7).at(FAR).get(A, install(3, 50, 2))
    assert not follower.installs and follower.last(AppendResponse).term == 7


def test_an_installed_snapshot_is_acknowledged_to_a_later_leader():
    """Symptom: the joiner stalls for ever after a change during its snapshot (NuRaft#562, #590)."""
    follower = Bench(B).at(FAR).get(A, install(3, 50, 2)).get(C, beat(4))
    finish_install(follower)
    assert follower.last(AppendResponse, C) == AppendResponse(Term(4), True, LogIndex(50))


def test_a_late_local_snapshot_does_not_replace_a_newer_one_from_the_leader():
    """Symptom: the snapshot index goes backward when two snapshots race (NuRaft#479)."""
    follower = Bench(B, timing=SMALL).at(FAR)
    follower.get(A, append(2, (1, 1), *[2] * 12, commit=13))
    assert follower.snapshots_taken == 1
    finish_install(follower.get(A, install(2, 50, 2)))
    follower.core.on_snapshot_stored(meta(13, 2), follower.now)
    follower.round()
    assert follower.core.log.snapshot_index == 50 and follower.core.log.base_index == 50


def test_the_first_no_op_after_a_restart_commits_what_the_snapshot_does_not_cover():
    """Symptom: reads return nothing after a restart because no no-op is appended (RedisLabs/redisraft#43, #18,
    #22).
    """
    lone = Membership(frozenset((A,)))
    member = Bench(A, log=[entry(11, 3, "x")], term=3, snapshot=meta(10, 3, lone)).at(FAR)
    assert [e.index for e in member.applied] == [11, 12] and member.hosted == [4]


def test_a_restart_works_with_entries_kept_from_before_the_snapshot():
    """Symptom: a gap between log and snapshot at restart (RedisLabs/redisraft#43)."""
    tail = [entry(index, 2 if index < 9 else 3, str(index)) for index in range(7, 13)]
    member = Bench(B, log=tail, term=3, snapshot=meta(10, 3)).at(FAR)
    log = member.core.log
    assert (log.base_index, log.base_term, log.last_index, log.snapshot_index) == (7, 2, 12, 10)
    assert member.core.applied_index == 10
    member.get(A, append(4, (12, 3), 4, commit=13))
    assert [e.index for e in member.applied] == [11, 12, 13]


def test_a_conflict_at_the_base_index_is_reported_with_the_base_index():
    follower = Bench(B, log=[], term=3, snapshot=meta(10, 3)).at(FAR)
    follower.get(A, append(4, (12, 4), 4))
    refusal = follower.last(AppendResponse)
    assert (refusal.success, refusal.hint_index, refusal.hint_term) == (False, 10, 3)


def test_an_append_that_overlaps_the_snapshot_adds_only_its_new_entries():
    """The follower lacks only the last entry, and the append starts before its base index."""
    follower = Bench(B, log=[], term=3, snapshot=meta(10, 3)).at(FAR)
    follower.get(A, append(4, (7, 2), 3, 3, 3, 4))
    assert follower.last(AppendResponse).index == 11 and follower.terms == [4]


@pytest.mark.parametrize("upto", [3, 4, 5])
def test_compaction_keeps_the_membership_that_is_in_force(upto):
    """Symptom: rollback of a membership whose predecessor was compacted (canonical/raft#354).

    Related bugs: openraft#1808; dragonboat, matrixorigin/matrixone#24966.
    """
    joint = THREE.enter_joint((A, B), ())
    log = Log(None, [*log_of(1, 1, 1, 1, 1), entry(6, 1, membership=joint)])
    log.snapshot = meta(5, 1)
    log.compact_to(LogIndex(upto))
    log.truncate_from(LogIndex(6))
    assert log.membership == THREE


def test_the_tail_kept_after_a_snapshot_is_bounded_in_bytes():
    """Keeping 5,000 entries of 64 KiB would take 320 MB of memory and disk. A follower that far behind gets the
    snapshot.
    """
    timing = replace(TIMING, snapshot_entries=10, kept_entries=8, kept_bytes=5_000)
    leader = Bench(A, timing=timing).lead()
    while not leader.snapshots_taken:
        leader.propose("x" * 1_000)
        leader.answer_appends(B, C)
    index = leader.core.applied_index
    leader.core.on_snapshot_stored(meta(index, leader.core.term), leader.now)
    leader.round()
    assert index - leader.core.log.base_index == 4


def commit_and_compact(leader: Bench) -> None:
    """Commit ten entries without follower C, and store a snapshot of them."""
    for _ in range(10):
        leader.propose()
    leader.answer_appends(B)
    take_snapshot(leader)


def acknowledge(leader: Bench, index: int) -> None:
    leader.get(C, AppendResponse(leader.core.term, True, LogIndex(index)))


def slow_download(timing: Timing = NONE_KEPT) -> tuple[Bench, LogIndex]:
    """Return a leader that has compacted three times while sending C a snapshot, and that snapshot's index."""
    leader = probe_behind(compacted_leader(timing))
    index = leader.core.log.snapshot_index
    for _ in range(3):
        commit_and_compact(leader)
    assert leader.core.log.base_index == index
    return leader, index


def test_a_follower_that_gains_on_the_log_needs_only_one_snapshot():
    leader, index = slow_download()
    while index < leader.core.log.last_index:
        acknowledge(leader, index)
        commit_and_compact(leader)
        assert leader.core.log.base_index == index
        index += 12
    assert leader.snapshots_sent == [C]


@pytest.mark.parametrize("pace", [0, 5], ids=["dead", "too slow"])
def test_no_entries_are_retained_for_a_follower_that_keeps_falling_behind(pace):
    leader, index = slow_download()
    for step in range(6):
        acknowledge(leader, index + pace * step)
        commit_and_compact(leader)
    assert leader.core.log.base_index == leader.core.log.snapshot_index


@pytest.mark.parametrize(("silence_s", "is_retained"), [(3, True), (16, False)])
def test_entries_are_retained_through_a_brief_outage_during_the_download_only(silence_s, is_retained):
    leader, index = slow_download()
    leader.keep_lease(silence_s, B)
    commit_and_compact(leader)
    assert leader.core.log.base_index == (index if is_retained else leader.core.log.snapshot_index)


def test_a_download_that_never_ends_retains_at_most_kept_bytes():
    leader, _ = slow_download(replace(NONE_KEPT, kept_bytes=3_000))
    log = leader.core.log
    for _ in range(5):
        commit_and_compact(leader)
        assert log.size_between(log.base_index, log.snapshot_index) <= 3_000
    assert log.base_index == log.snapshot_index


def test_a_snapshot_is_installed_but_not_acknowledged_if_its_leader_was_deposed_meanwhile():
    bench = Bench(B).oversleep(FAR).get(A, install(2, 9, 2))
    bench.oversleep(2 * FAR).get(C, vote(3)).sent.clear()
    assert finish_install(bench).core.commit_index == 9
    assert bench.take(AppendResponse) == []


@pytest.mark.parametrize("arrived", [False, True])
def test_a_transfer_that_outlives_its_leader_or_its_recipient_is_ignored(arrived):
    deposed = probe_behind(compacted_leader()).get(B, beat(9))
    for bench, recipient in ((deposed, C), (compacted_leader(), D)):
        bench.sent.clear()
        bench.snapshots_sent.clear()
        bench.core.on_snapshot_sent(recipient, bench.now, arrived=arrived)
        assert bench.round().sent == bench.snapshots_sent == []
