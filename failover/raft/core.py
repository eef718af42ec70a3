"""One member's Raft: inputs in, one `Effects` value out.

The main loop calls any number of inputs (`receive`, `tick`, `propose`, `stored`, ...) and then `take_effects`,
which is a round. Every input first looks whether the lease has run out, so that a member that was paused stops
being host before it does anything else. What a role knows lives in an object that dies with the role:

    FOLLOWER       neither `election` nor `leader_role`
    PRE_CANDIDATE  `election`, first stage: would you vote for me?
    CANDIDATE      `election`, second stage: vote for me
    LEADER         `leader_role`

Same state and same inputs give the same effects: the time comes with each call, and randomness from outside.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from typing import assert_never

from failover.ids import LogIndex, MemberId, Term
from failover.raft.candidate import CandidateRole
from failover.raft.effects import Effects, HardState, SnapshotMeta, StopReason
from failover.raft.election import Election, Stage
from failover.raft.follower import FollowerRole
from failover.raft.leader import LeaderRole
from failover.raft.member_state import MemberState, Role
from failover.raft.messages import (
    AppendEntries,
    AppendResponse,
    CommitNotice,
    Entry,
    ExitCommitment,
    HandOver,
    Heartbeat,
    HeartbeatResponse,
    InstallSnapshot,
    Message,
    PreVoteRequest,
    PreVoteResponse,
    RankingNotice,
    ReleaseNotice,
    VoteRequest,
    VoteResponse,
)
from failover.raft.timing import Timing


class Core(MemberState):
    """One member's Raft. Not thread-safe, never blocks, does no I/O."""

    def __init__(
        self,
        me: MemberId,
        *,
        timing: Timing,
        hard_state: HardState,
        snapshot: SnapshotMeta | None,
        entries: Iterable[Entry],
        dice: Callable[[], float],
        now: float,
    ) -> None:
        """Start from what the storage holds.

        Args:
            me: this member.
            timing: durations and bounds.
            hard_state: as stored last.
            snapshot: where the stored snapshot stands, if there is one; the machine is restored from it.
            entries: as stored, consecutive.
            dice: draws uniformly from [0, 1).
            now: seconds on the member's clock, which counts suspend; no later call gives a smaller value.
        """
        super().__init__(me, timing, hard_state, snapshot, entries, now)
        self.candidate_role = CandidateRole(self, dice)
        self.follower_role = FollowerRole(self, self.candidate_role)
        self.leader_role: LeaderRole | None = None
        self._now = now
        self._resigned_term: Term | None = None
        """A term that this member gave up, and releases as soon as its server function has stopped."""
        self.candidate_role.wait(now)

    # --- what others may look at ---

    @property
    def election(self) -> Election | None:
        """The candidacy under way, if there is one."""
        return self.candidate_role.election

    @property
    def role(self) -> Role:
        """This member's role of the moment."""
        if self.leader_role is not None:
            return Role.LEADER
        if self.election is None:
            return Role.FOLLOWER
        return Role.PRE_CANDIDATE if self.election.stage is Stage.PRE_VOTE else Role.CANDIDATE

    @property
    def lease_until(self) -> float:
        """Until when the tenure may act, on this member's clock; -inf without a tenure.

        The margin is for hearing `StopHost` in time; a check at use may go up to the true end of the lease.
        """
        if self.tenure is None or self.leader_role is None:
            return -math.inf
        return self.leader_role.lease.until(self.leader_role.membership)

    # --- inputs ---

    def receive(self, sender: MemberId, message: Message, now: float) -> None:
        """Take in a message from another member, authenticated and in its bounds; nothing else is believed."""
        self.wake(now)
        match message:
            case (
                Heartbeat()
                | AppendEntries()
                | CommitNotice()
                | InstallSnapshot()
                | RankingNotice()
                | ExitCommitment()
            ):
                self.follower_role.receive(sender, message, now)
            case HeartbeatResponse():
                if self._is_current(message.term, now) and self.leader_role:
                    self.leader_role.heartbeat_answered(sender, message, now)
            case AppendResponse():
                if self._is_current(message.term, now) and self.leader_role:
                    self.leader_role.append_answered(sender, message, now)
            case PreVoteRequest():
                self.candidate_role.on_pre_vote_request(sender, message, now)
            case VoteRequest():
                self.candidate_role.on_vote_request(sender, message, now)
            case PreVoteResponse():
                self.candidate_role.answered(Stage.PRE_VOTE, sender, message, now)
            case VoteResponse():
                self.candidate_role.answered(Stage.VOTE, sender, message, now)
            case HandOver():
                self.candidate_role.take_hand_over(sender, message, now)
            case ReleaseNotice():
                self._on_release(message, now)
            case _:
                assert_never(message)

    def set_exit_commitment(self, digest: bytes) -> None:
        """Set the SHA-256 hash of the secret that a watchdog reveals once this process has died."""
        self.exit_commitment = digest
        if self.leader_role is not None:
            for member in self.leader_role.replication.progress:
                self.leader_role.resend_commitment(member)

    def receive_exit_notice(self, secret: bytes, now: float) -> bool:
        """Handle an unauthenticated exit notice, and return whether it is that of the current term's leader."""
        self.wake(now)
        is_valid = self.follower_role.is_exit_notice(secret)
        if is_valid:
            self._on_release(ReleaseNotice(self.term, crashed=True), now)
        return is_valid

    def _on_release(self, notice: ReleaseNotice, now: float) -> None:
        if notice.crashed and notice.term <= self.term:
            self.crashed_term = max(self.crashed_term, notice.term)  # for `HostChanged`, even if it comes late
        is_current = self._is_current(notice.term, now) and self.leader_role is None
        if is_current and self.promise.released_term != notice.term:
            self._release(notice)
            self.candidate_role.on_release(now, crashed=notice.crashed)

    def _release(self, notice: ReleaseNotice) -> None:
        """Void this member's promises, and tell the others: some may have no direct path to the old leader."""
        self.promise.void(notice.term)
        members = self.log.membership.members if self.log.membership is not None else frozenset()
        for member in sorted(members - {self.me, self.leader}):
            self.send_now(member, notice)

    def _release_resigned_term(self) -> None:
        if self._resigned_term == self.term and self.host_is_stopped:
            self._resigned_term = None
            self._release(ReleaseNotice(self.term, crashed=False))

    def tick(self, now: float) -> None:
        """Do what is due. Early and repeated calls do no harm."""
        self.wake(now)
        if self.leader_role is not None:
            self.leader_role.tick(now)
        else:
            self.candidate_role.tick(now)

    def propose(self, command: bytes, now: float) -> Entry | None:
        """Append a command of the running tenure.

        Returns:
            The entry, appended in memory and neither stored nor committed yet; None when there is no tenure
            (any more) or too much is uncommitted: then nothing happened.
        """
        self.wake(now)
        if self.tenure is None or self.leader_role is None:
            return None
        if self.apply_progress.uncommitted_bytes > self.timing.uncommitted_bytes:
            return None
        return self.leader_role.propose(command)

    def change_membership(
        self,
        voters: Iterable[MemberId],
        learners: Iterable[MemberId],
        command: bytes,
        now: float,
        new_witnesses: Iterable[MemberId] = (),
    ) -> Entry | None:
        """Append a change to exactly these voters and learners, with a command for the layer above.

        Those among `new_witnesses` that were no members are witnesses from now on.

        Returns:
            The entry that begins the change; None if it cannot begin now: this member does not lead, another
            change is in progress, the lease would not hold, or this member itself would stop being a voter
            (it hands over first).
        """
        self.wake(now)
        if self.leader_role is None:
            return None
        return self.leader_role.change_voters(
            frozenset(voters), frozenset(learners), command, now, frozenset(new_witnesses)
        )

    def hand_over(self, target: MemberId | None, now: float) -> bool:
        """Begin to hand over to `target`, or to whoever is best; False if nobody could take over.

        Until the target is ready and no change of membership is in progress the tenure goes on; if that takes too
        long, it goes on as if nothing had been asked.
        """
        self.wake(now)
        return self.leader_role is not None and self.leader_role.succession.begin(target, now)

    def resign(self, now: float, stand_again_after_s: float = 0.0, reason: StopReason = StopReason.CLOSED) -> None:
        """Stop leading at once, without a successor. The term is released when the server function has stopped."""
        self.wake(now)
        if self.leader_role is not None:
            self.step_down(now, reason)
            self.candidate_role.back_off(now, stand_again_after_s)
            self._resigned_term = self.term
            self._release_resigned_term()

    def close(self, now: float) -> None:
        """The last input: stop leading, or tell the leader that this member closes."""
        self.resign(now)
        self.follower_role.tell_of_closing()

    def read_index(self, now: float) -> LogIndex | None:
        """The index that a linearizable read must wait for, by the lease; None if this member cannot say.

        Never before the own no-op is committed: until then the true commit index is not known (Raft, 8).
        """
        self.wake(now)
        return self.leader_role.reads.index_by_lease(now) if self.leader_role is not None else None

    def read(self, now: float) -> int | None:
        """Ask for an index to read at by a round of the quorum, whatever the clocks do.

        Returns:
            The number under which `Effects.reads` will have the answer, also a refusal; None: refused at once.
        """
        self.wake(now)
        return self.leader_role.reads.ask() if self.leader_role is not None else None

    def stored(self, number: int, now: float) -> bool:
        """Write `number` is durable, and so is every earlier one; returns whether a round should follow."""
        self.wake(now)
        was_candidate, commit_index = self.election is not None, self.commit_index
        self.disk_progress.stored(number)
        if self.disk_progress.hard_state_is_durable:
            self.promise.ceiling_is_durable()
            self.candidate_role.own_vote_is_durable(now)
        if self.leader_role is not None and self.durable_index > commit_index:
            self.leader_role.replication.advance_commit(now)
        return was_candidate or self.commit_index > commit_index or self.apply_progress.has_grown

    def applied(self, index: LogIndex, now: float) -> bool:
        """The state machine has applied everything up to `index`; returns whether a round should follow."""
        self.wake(now)
        self.apply_progress.applied(index)
        may_host_now = self.leader_role is not None and not self.leader_role.has_hosted
        return may_host_now or self.apply_progress.has_grown or self.apply_progress.has_more(self.commit_index)

    def application_went_on(self, now: float) -> None:
        """The application was busy, and is not any more: commit what waited for it."""
        self.wake(now)
        self.application_busy_since = math.inf
        if self.leader_role is not None:
            self.leader_role.replication.advance_commit(now)

    def member_restarted(self, member: MemberId) -> None:
        """Record that `member` is a new process, which does not know this leader's exit commitment."""
        if self.leader_role is not None:
            self.leader_role.resend_commitment(member)

    def host_stopped(self, now: float) -> None:
        """The server function has unwound completely."""
        self.wake(now)
        self.host_is_stopped = self.tenure is None
        self.promise.unwinding_until = -math.inf
        self._release_resigned_term()

    def snapshot_stored(self, meta: SnapshotMeta | None, now: float) -> None:
        """The snapshot that was asked for is durable (None: it failed, and is asked for again later)."""
        self.wake(now)
        self.keeping = None
        if (upto := self.apply_progress.snapshot_stored(meta)) is not None:
            self.disk_progress.compact_to(upto)

    def snapshot_installed(self, now: float) -> None:
        """The snapshot of `install_snapshot` is stored and restored."""
        self.wake(now)
        self.follower_role.installed()

    def snapshot_refused(self, now: float) -> None:
        """The snapshot of `install_snapshot` cannot be read: all is as if it had never come."""
        self.wake(now)
        self.installing = None

    def transfer_ended(self, member: MemberId, now: float, *, arrived: bool) -> None:
        """The transfer of a snapshot to `member` has ended; what arrived may still be lost there, in a crash."""
        self.wake(now)
        if self.leader_role is not None:
            self.leader_role.replication.transfer_ended(member, now, arrived=arrived)

    def _hard_state(self) -> HardState:
        return HardState(self.term, self.voted_for, self.promise.ceiling_written_s)

    # --- the round ---

    def take_effects(self, now: float) -> Effects:
        """Return everything decided since the last call, and forget it."""
        if self.leader_role is not None:
            self.leader_role.conclude(now)
        become_host = self._begin_tenure_if_permitted(now)
        write = self.disk_progress.next_write(self._hard_state, now)
        apply = () if self.installing else self.apply_progress.next_entries(self.commit_index)
        self.deadline = self._next_deadline()
        may_take = self.apply_progress.has_grown and not self.is_witness
        may_take = may_take and not self._applied_is_joint()
        take_snapshot = may_take and self.apply_progress.snapshot_is_due(self.disk_progress.durable_index)
        return self.out.take(write, apply, take_snapshot, become_host, self.deadline)

    def _applied_is_joint(self) -> bool:
        """Such a membership names some members twice, and a snapshot is announced in one datagram."""
        at = self.log.membership_at(self.applied_index)
        return at is not None and at.membership.is_joint

    def rest(self, now: float) -> float | None:
        """When to call `tick`, if there is nothing else to do; None: call `take_effects`.

        Most of what comes in changes what the core knows, and nothing that it decides: of five idle members, the
        leader takes in four answers to each round of heartbeats; of a commit among three, the second answer comes
        when all is done. A round for each of these would cost more than the answer itself.
        """
        if not self._may_rest(now):
            return None
        self.deadline = self._next_deadline()
        return self.deadline

    def _may_rest(self, now: float) -> bool:
        """Whether `take_effects` would have nothing to hand out but the next deadline.

        It may say no where that is so; never yes where it is not.
        """
        if self.out or self.disk_progress.has_news or self.apply_progress.has_grown:
            return False
        if self.apply_progress.has_more(self.commit_index) and self.installing is None:
            return False
        if self.leader_role is None:
            return self.leader is not None  # without one every little thing may be of interest
        return self.leader_role.may_rest(now)

    def _next_deadline(self) -> float:
        if self.apply_progress.has_more(self.commit_index) and not self.installing:
            return self._now
        if self.leader_role is not None:
            return min(self.leader_role.deadline, self.leader_role.lost_at(self._now))
        return self.candidate_role.deadline

    def wake(self, now: float) -> None:
        """Before anything else: a lease that has run out ends the tenure."""
        self._now = now
        if now < self.deadline:
            return  # nothing is due, and so the lease has not run out either: most calls end here
        self.deadline = math.inf  # until the next round says what is due
        if self.leader_role is not None:
            self.deadline = self.leader_role.lost_at(now)
            if now >= self.deadline:
                self.leader_role.lease_ran_out(now)
                self.step_down(now)
                self.deadline = math.inf

    # --- host ---

    def _begin_tenure_if_permitted(self, now: float) -> Term | None:
        leader_role = self.leader_role
        if leader_role is None or not self.host_is_stopped or not leader_role.may_host(now):
            return None
        leader_role.has_hosted = True
        self.tenure, self.host_is_stopped = self.term, False
        self.candidate_role.leader_is_known()
        return self.term

    # --- roles ---

    def become_follower(self, term: Term, leader: MemberId | None, now: float) -> None:
        """Follow in `term`, which is this member's own or a higher one."""
        assert term >= self.term
        self.end_tenure(StopReason.HIGHER_TERM, self.lease_until, now)
        if self.leader_role is not None:
            self.leader_role.reads.refuse_all()
            self.leader_heard_at = now  # it was this member itself
        self.candidate_role.election = self.leader_role = None
        if term > self.term:
            self.begin_term(term, None)
        self.leader = leader
        self.candidate_role.wait(now)

    def follow(self, leader: MemberId, term: Term, now: float) -> None:
        """Take in that `leader` leads `term`."""
        assert term > self.term or self.leader_role is None, "two leaders in one term"
        if term > self.term or self.election is not None or self.leader != leader:
            self.become_follower(term, leader, now)
            self.promise_length.on_leader_known(now)
        self.leader_heard_at = now
        self.candidate_role.leader_is_known()

    def step_down(self, now: float, reason: StopReason = StopReason.LEASE_LOST) -> None:
        """Stop leading and let the others elect."""
        assert self.leader_role is not None
        self.leader_role.reads.refuse_all()
        self.leader_heard_at = now
        self.end_tenure(reason, self.lease_until, now)
        self.candidate_role.election = self.leader_role = None
        self.leader = None
        self.candidate_role.back_off(now)

    def begin_term(self, term: Term, voted_for: MemberId | None) -> None:
        """Enter a higher term, with this vote in it."""
        self.term, self.voted_for = term, voted_for
        self.disk_progress.hard_state_changed()
        self.follower_role.forget_early()

    def lead(self, now: float) -> None:
        """A quorum voted for this member."""
        self.candidate_role.election = None
        self.leader = self.me
        self.promise_length.on_leader_known(now)
        self.leader_role = LeaderRole(self, now)
        self.look_at_next_input()
        self.leader_role.append_noop()
        self.leader_role.tick(now)

    def barred_until(self, now: float) -> float:
        """Until when this member may help nobody to lead."""
        if self.leader_role is not None and not self.leader_role.has_released:
            return now + self.timing.promise_s  # a leader with a lease; asked again, it may have lost it
        return self.promise.bars_until()

    def _is_current(self, term: Term, now: float) -> bool:
        """Whether an answer belongs to this term; a higher term ends this member's leading."""
        if term > self.term:
            self.become_follower(term, None, now)
        return term == self.term
