"""Bugs that are temporarily patched into the Raft core, and that the core simulator must detect.

Most of these bugs occurred in other Raft implementations, or nearly did in this one. The full-stack simulator and
the model checker plant some of them too.
"""

import math
from collections.abc import Callable
from dataclasses import replace
from hashlib import sha256

from failover.ids import LogIndex
from failover.raft import lease
from failover.raft.apply_progress import ApplyProgress
from failover.raft.core import Core
from failover.raft.disk_progress import DiskProgress
from failover.raft.effects import HardState, StopReason
from failover.raft.election import Election
from failover.raft.follower import FollowerRole
from failover.raft.leader import LeaderRole
from failover.raft.lease import Promise
from failover.raft.log import Log
from failover.raft.member_state import MemberState
from failover.raft.membership import Membership
from failover.raft.messages import AppendResponse, Heartbeat, ReleaseNotice
from failover.raft.quorum import majority
from failover.raft.replication import Replication
from tests.simulation.support.planted import Bug, Plant

CORE_BUGS: list[Bug] = []


def shows_in(kind: str, first_seed: int = 0) -> Callable[[Plant], Plant]:
    """Return a decorator that registers a bug in `CORE_BUGS`, with the kind of run that exposes it."""

    def note(plant: Plant) -> Plant:
        CORE_BUGS.append(Bug(plant, kind, first_seed))
        return plant

    return note


# --- promises and the lease ---


@shows_in("race")
def lease_outlasts_promise(patch):
    patch.setattr(lease, "LEASE_FRACTION", 1.1)


@shows_in("slow answers")
def lease_is_counted_from_the_answer(patch):
    """The lease is measured from the arrival of the response, although the promise started earlier."""
    answered = LeaderRole._on_heartbeat_response

    def count_late(self, sender, progress, message, now):
        if message.round in self.lease._sent:
            self.lease._sent[message.round] = now
        answered(self, sender, progress, message, now)

    patch.setattr(LeaderRole, "_on_heartbeat_response", count_late)


@shows_in("ordinary", first_seed=1)
def heartbeats_sent_are_never_forgotten(patch):
    def begin_round(self, now, asked_s):
        self.round += 1
        self._sent[self.round], self._asked[self.round] = now, asked_s
        return self.round

    patch.setattr(lease.Lease, "begin_round", begin_round)


@shows_in("race")
def restart_forgets_promises(patch):
    """A restarted member does not wait for the promises that it may have made before the restart to expire."""
    born = Promise.__init__

    def forget(self, ceiling_s, term, restarted_at):
        born(self, ceiling_s, term, -math.inf)

    patch.setattr(Promise, "__init__", forget)


@shows_in("race")
def votes_while_promised(patch):
    """A member votes even though its promise has not expired."""
    patch.setattr(Core, "_vote_withheld_until", lambda self, now: -math.inf)


@shows_in("relay", first_seed=5)
def release_voids_all_promises(patch):
    """A delayed release of an old term voids a promise made in a later term."""
    patch.setattr(Promise, "void", lambda self, term: setattr(self, "_until", -math.inf))


@shows_in("ordinary")
def ceiling_is_raised_without_storing_it(patch):
    raise_ceiling = Promise.raise_ceiling

    def forget(self, asked_s, max_s):
        if raise_ceiling(self, asked_s, max_s):
            self.ceiling_s = self.ceiling_written_s
        return False

    patch.setattr(Promise, "raise_ceiling", forget)


# --- exit notices ---


@shows_in("notices")
def any_exit_notice_is_believed(patch):
    """The secret in an exit notice is not checked against the leader's commitment."""
    patch.setattr(FollowerRole, "is_exit_notice", lambda self, secret: True)


@shows_in("notices")
def exit_commitment_outlives_its_term(patch):
    """A replayed exit notice deposes the dead host's successor."""

    def ignoring_the_term(self, secret):
        return self._commitment is not None and self._commitment.digest == sha256(secret).digest()

    patch.setattr(FollowerRole, "is_exit_notice", ignoring_the_term)


@shows_in("notices")
def late_release_notice_ends_the_current_term(patch):
    """A forwarded release notice is applied to the current term instead of its own."""
    on_release = Core._on_release

    def as_if_current(self, notice, now):
        on_release(self, replace(notice, term=max(notice.term, self.term)), now)

    patch.setattr(Core, "_on_release", as_if_current)


@shows_in("notices")
def resignation_is_announced_before_the_host_has_stopped(patch):
    def at_once(self, now):
        if self._resigned_term == self._state.term:
            self._resigned_term = None
            self._release(ReleaseNotice(self.term, crashed=False))

    patch.setattr(Core, "_release_resigned_term", at_once)


# --- votes and terms ---


@shows_in("duel")
def vote_is_not_stored(patch):
    patch.setattr(
        MemberState, "hard_state", lambda self: HardState(self.term, None, self.promise.ceiling_written_s)
    )


@shows_in("ordinary")
def term_is_not_stored_before_an_answer(patch):
    follow = Core._become_follower

    def forget(self, term, leader, now):
        changed = self._state.disk_progress._hard_state_changed
        follow(self, term, leader, now)
        self._state.disk_progress._hard_state_changed = changed

    patch.setattr(Core, "_become_follower", forget)


@shows_in("duel")
def votes_are_counted_per_answer(patch):
    answer, is_won = Election.count, Election.is_won

    def count(self, sender, message, now):
        self.yes = getattr(self, "yes", 1) + message.granted
        answer(self, sender, message, now)

    def miscounted(self, now):
        return getattr(self, "yes", 1) >= majority(len(self._membership.all_voters)) or is_won(self, now)

    patch.setattr(Election, "count", count)
    patch.setattr(Election, "is_won", miscounted)


@shows_in("duel")
def pre_votes_count_as_votes(patch):
    answered = Core._on_vote_response

    def mix(self, stage, sender, message, now):
        election = self._candidate_role.election
        stage = election.stage if election is not None else stage
        answered(self, stage, sender, message, now)

    patch.setattr(Core, "_on_vote_response", mix)


@shows_in("half sent")
def log_is_not_compared(patch):
    """A member grants its vote without checking that the candidate's log is up to date."""
    patch.setattr(Log, "is_up_to_date", lambda self, index, term: True)


@shows_in("half sent")
def logs_are_compared_by_index_alone(patch):
    patch.setattr(Log, "is_up_to_date", lambda self, index, term: index >= self.last_index)


# --- the log ---


@shows_in("half sent")
def old_terms_are_committed_by_counting(patch):
    """The leader commits entries of earlier terms by counting replicas (Raft, figure 8)."""

    def advance(self, now):
        index = LogIndex(int(self._state.log.membership.quorum_value(self.match_index)))
        if index > self._state.commit_index:
            self._state.commit(index)
            self.notice_at = min(self.notice_at, now)

    patch.setattr(Replication, "advance_commit", advance)


@shows_in("race")
def leader_counts_what_its_disk_does_not_hold(patch):
    match_index = Replication.match_index

    def eager(self, member):
        return self._state.log.last_index if member == self._state.me else match_index(self, member)

    patch.setattr(Replication, "match_index", eager)


@shows_in("half sent")
def follower_answers_before_its_disk_holds_it(patch):
    after_store = MemberState.send_after_store

    def at_once(self, to, message):
        (self.send_now if isinstance(message, AppendResponse) else lambda *a: after_store(self, *a))(to, message)

    patch.setattr(MemberState, "send_after_store", at_once)


@shows_in("ordinary", first_seed=2)
def truncates_matching_suffix(patch):
    take = FollowerRole._append

    def eager(self, message):
        log, state = self._state.log, self._state
        matches = log.term_at(message.prev_log_index) == message.prev_log_term
        first = max(message.prev_log_index, state.commit_index) + 1
        if matches and message.entries and first <= log.last_index:
            state.truncate_from(LogIndex(first))
        return take(self, message)

    patch.setattr(FollowerRole, "_append", eager)


@shows_in("half sent")
def durable_index_survives_truncation(patch):
    truncate = DiskProgress.truncate_from

    def keep(self, index):
        durable, pending = self.durable_index, [write.last_index for write in self._pending]
        truncate(self, index)
        self.durable_index = durable
        for write, last in zip(self._pending, pending, strict=True):
            write.last_index = last

    patch.setattr(DiskProgress, "truncate_from", keep)


@shows_in("half sent")
def heartbeats_commit_what_was_not_matched(patch):
    send_now = MemberState.send_now

    def eager(self, to, message):
        if isinstance(message, Heartbeat):
            message = replace(message, commit_index=self.commit_index)
        send_now(self, to, message)

    patch.setattr(MemberState, "send_now", eager)


@shows_in("ordinary")
def applies_what_is_not_committed(patch):
    next_entries = ApplyProgress.next_entries
    patch.setattr(
        ApplyProgress, "next_entries", lambda self, commit_index: next_entries(self, self._log.last_index)
    )


@shows_in("ordinary", first_seed=40)
def early_appends_outlive_their_term(patch):
    patch.setattr(FollowerRole, "_discard_stale_appends", lambda self: None)


# --- membership and snapshots ---


@shows_in("ordinary", first_seed=1)
def membership_counts_when_committed(patch):
    commit, follow_advice = MemberState.commit, LeaderRole._follow_advice

    def update_followers_first(self, now):  # with this bug, a commit can change the membership in force
        self.replication.set_membership(self.membership)
        follow_advice(self, now)

    def remember(self, index):
        commit(self, index)
        self.log.committed = self.commit_index

    def membership(self):
        at = self.membership_at(max(getattr(self, "committed", 0), self.snapshot_index, 1))
        return at.membership if at else None

    patch.setattr(MemberState, "commit", remember)
    patch.setattr(LeaderRole, "_follow_advice", update_followers_first)
    patch.setattr(Log, "membership", property(membership, lambda self, value: None), raising=False)


@shows_in("ordinary", first_seed=13)
def joint_membership_counts_the_new_half_alone(patch):
    patch.setattr(Membership, "voter_sets", lambda self: (self.voters,))


@shows_in("ordinary", first_seed=4)
def snapshot_holds_an_uncommitted_membership(patch):
    patch.setattr(Log, "membership_at", lambda self, index: self._memberships[-1])


@shows_in("ordinary", first_seed=2)
def snapshot_outruns_the_disk(patch):
    is_due = ApplyProgress.begin_snapshot
    patch.setattr(
        ApplyProgress, "begin_snapshot", lambda self, durable_index, now: is_due(self, self.applied_index, now)
    )


# --- the host ---


@shows_in("half sent")
def hosts_before_own_no_op(patch):
    def may_host(self, now):
        ready = not self.has_hosted and self.transfer is None
        return ready and self.lease.usable_until(self.membership) > now

    patch.setattr(LeaderRole, "may_host", may_host)


@shows_in("half sent")
def hosts_before_everything_is_applied(patch):
    def may_host(self, now):
        ready = not self.has_hosted and self.transfer is None and self.has_committed_in_term
        return ready and self.lease.usable_until(self.membership) > now

    patch.setattr(LeaderRole, "may_host", may_host)


@shows_in("ordinary")
def second_tenure_in_a_term(patch):
    step_down = Core._step_down

    def keep_leading(self, now, reason=StopReason.LEASE_LOST):
        if reason is not StopReason.LEASE_LOST or self.host_term is None:
            step_down(self, now, reason)
            return
        self._state.host_term, self._state.out.stop_host = None, reason
        self._leader_role.has_hosted = False
        self._leader_role.lease._held = False
        self._leader_role.lease._first_due = now + 5

    patch.setattr(Core, "_step_down", keep_leading)


@shows_in("relay")
def release_before_the_host_has_stopped(patch):
    is_stopped = property(lambda self: True, lambda self, value: None)
    patch.setattr(MemberState, "host_is_stopped", is_stopped, raising=False)


@shows_in("relay")
def hands_over_to_who_lacks_entries(patch):
    patch.setattr(LeaderRole, "_has_whole_log", lambda self, member: True)


# --- reads ---


@shows_in("race")
def reads_are_answered_after_the_lease(patch):
    def read(self, now):
        return (
            self.commit_index
            if self._leader_role is not None and self._leader_role.has_committed_in_term
            else None
        )

    patch.setattr(Core, "read_index", read)


@shows_in("half sent")
def reads_are_answered_before_the_own_no_op(patch):
    patch.setattr(
        Core, "read_index", lambda self, now: self.commit_index if self._leader_role is not None else None
    )
