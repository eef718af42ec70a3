"""The leader's role: heartbeats and the lease, membership changes, reads, and leadership transfer.

A member creates a new `LeaderRole` each time it is elected, so no state in this object can affect a later term.

The leader is not automatically the host, which is the member that runs the application's server function. A leader
becomes the host at most once per term, and only when three conditions hold:

- The no-op entry that the leader appended after its election is committed and applied.
- The leader holds the lease.
- This member's previous server function, if any, has exited.

A leadership transfer (Raft dissertation, §3.10) has three phases:

    waiting    The host keeps running. The phase ends once the target is nearly caught up and no membership change
               is in progress. Until then, the transfer can be abandoned without any effect.
    stopped    The host has stopped. Its server function exits, any reserved lease runs out, and the target
               receives the last entries. There is no way back, so a slow target can be replaced by any voter that
               has the whole log.
    released   The voters are freed from their promises not to vote, and the target has been asked to campaign.

In a busy game, the fittest voter often loses the election because it lacks the latest entry. The winner then
*yields*: it sends that voter the missing entries, and transfers leadership without having hosted. If the voter is
not ready within a few round trips, the winner hosts after all. It commits nothing meanwhile, for two reasons:

- A member reports a new host when it applies an entry from that host's term, so the game sees one migration.
- The uncommitted no-op shows the next winner that a leader has already come and gone. That winner does not yield,
  so a fitter voter that cannot win an election does not keep the game without a host.
"""

import math

from failover.ids import LogIndex, MemberId, mutable
from failover.raft.effects import StopReason
from failover.raft.lease import Lease
from failover.raft.member_state import MemberState
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendResponse,
    Entry,
    ExitCommitment,
    FitnessHandover,
    HandOver,
    Heartbeat,
    HeartbeatResponse,
    RankingNotice,
    Release,
)
from failover.raft.policy.leader_policy import SUCCESSOR_ROUND_TRIPS, SUCCESSOR_WAIT_S, LeaderPolicy
from failover.raft.progress import Progress
from failover.raft.reads import PendingReads
from failover.raft.replication import Replication
from failover.raft.status import HeldAppends
from failover.raft.timing import LEASE_FRACTION

ABSENT_LEARNER_INTERVAL_S = 0.25
"""The heartbeat interval for unresponsive learners.

It is longer than usual because there may be many such learners: a member that has closed stays in the membership.
"""
HEARTBEAT_ATTEMPTS = 4
"""The maximum number of retransmissions of an unanswered heartbeat between two regular heartbeats."""
COMMITMENT_ACKS = 3
"""The leader stops resending `ExitCommitment` once a member has answered this many heartbeats.

`ExitCommitment` carries the hash with which a member verifies a report that the leader has crashed. The message is
never acknowledged, so the leader repeats it.
"""


@mutable
class Transfer:
    """A leadership transfer in progress."""

    target: MemberId
    expires_at: float
    to_any: bool
    """Whether the leader is free to switch to a different voter as the target of this transfer."""
    is_for_fitness: bool = False
    stopped: bool = False
    released: bool = False
    release_at: float = math.inf
    """The time at which the stopped host's lease ends.

    After this time, the leader may ask the target to campaign even if the old server function is still running.
    """
    to_any_at: float = math.inf
    """When the stopped host gives up waiting for the target, or inf once it has."""
    retransmit_at: float = math.inf


class LeaderRole:
    """The leader's state and behavior for one term. `Core` steps down if `tick` or `flush` returns False."""

    def __init__(self, state: MemberState, now: float) -> None:
        self._state = state
        self.replication = Replication(state)
        first_promise_s = state.policy.promise_length.seconds(state.election_round_trip_s, now)
        self.lease = Lease(state.me, state.timing, now + first_promise_s)
        progress = self.replication.progress
        self.policy = LeaderPolicy(state.me, state.timing, state.log, progress, state.policy, state.survivor, now)
        self.reads = PendingReads(state.me, state.out)
        self.transfer: Transfer | None = None
        self.has_hosted = False
        self._is_witness = state.is_witness
        self._next_round = now
        self._yield_until = math.inf
        """When this leader stops waiting for a fitter voter, or inf if it is not waiting for one."""
        has_predecessor_committed = state.log.term_at(state.commit_index) == state.log.last_term
        if has_predecessor_committed and not self.is_changing_membership and self.policy.fitter_voters(now):
            self.replication.is_commit_held = True
        self._noop_index = self._append(b"", None).index
        """The index of the no-op entry that this leader appended when it was elected.

        Until that entry is committed, the leader does not know the true commit index (Raft paper, §5.4.2 and 8).
        """
        state.deadline = -math.inf

    @property
    def membership(self) -> Membership:
        """The membership in force."""
        membership = self._state.log.membership
        assert membership is not None
        return membership

    @property
    def has_released(self) -> bool:
        """Whether this leader, during a leadership transfer, has freed the voters to elect its successor."""
        return self.transfer is not None and self.transfer.released

    @property
    def has_committed_in_term(self) -> bool:
        """Whether the no-op entry that this leader appended at the start of its term is committed."""
        return self._state.commit_index >= self._noop_index

    @property
    def is_changing_membership(self) -> bool:
        return self._state.log.membership_index > self._state.commit_index or self.membership.is_joint

    @property
    def _is_caretaker(self) -> bool:
        """Whether this leader may not host, and leads only to bring a successor up to date.

        That applies to a witness, and to a member that was elected during a membership change that demotes it.
        """
        return self._is_witness or self._state.me not in self.membership.all_voters

    def may_host(self, now: float) -> bool:
        return (
            not self.has_hosted
            and not self._is_caretaker
            and self.transfer is None
            and self._state.apply_progress.applied_index >= self._noop_index
            and self.lease.usable_until(self.membership) > now
        )

    def reserve_lease(self, now: float) -> float:
        """Reserve the rest of the lease for work outside this process, and return when the reservation ends."""
        state, promise = self._state, self._state.promise
        # This member is part of the quorum behind its lease. A crash would erase the reservation, so it must end
        # within the time for which a restarted member withholds its vote.
        if promise.raise_ceiling(self.promise_s(now), state.timing.promise_max_s):
            state.disk_progress.on_ceiling_changed()
        until = min(self.lease.until(self.membership), now + LEASE_FRACTION * promise.ceiling_s)
        promise.reserved_until = max(promise.reserved_until, until)
        return until

    # --- timers ---

    def expires_at(self, now: float) -> float:
        """Return the time at which this leader must step down, unless heartbeat responses renew its lease."""
        if self.transfer is not None and self.transfer.released:
            return self.transfer.expires_at
        return self.lease.expires_at(self.membership, now)

    def on_expired(self, now: float) -> None:
        """Record why this leader timed out: its successor did not take over, or it lost its lease."""
        if self.transfer is not None and self.transfer.released:
            self._state.policy.failed_transfers.add(self.transfer.target, now)
        else:
            self._state.policy.promise_length.on_lease_lost(now)

    def deadline(self, now: float) -> float:
        """Return the next time at which `tick` or `flush` has work to do."""
        transfer, sends_heartbeats = self.transfer, not self.has_released
        due = min(self.expires_at(now), self.replication.notice_at, self._yield_until)
        # This is a hot loop, and `<` is three times as fast as `min`.
        for each in self.replication.progress.values():
            if each.retransmit_at < due:  # noqa: PLR1730
                due = each.retransmit_at
            if each.heartbeat_due < due and sends_heartbeats:
                due = each.heartbeat_due
        if transfer is not None:
            due = min(due, transfer.expires_at, transfer.release_at, transfer.to_any_at, transfer.retransmit_at)
        return min(due, self._next_round) if sends_heartbeats else due

    def tick(self, now: float, held: HeldAppends) -> bool:
        """Send the heartbeats and retransmissions that are due."""
        state, progress = self._state, self.replication.progress
        if self.policy.check_stalled(state.commit_index, now):
            return False
        self.replication.tick(now, held)
        self._consider_transfer(now)
        if self.has_released:
            # Send no heartbeats. Each one would stop its receiver from voting, which would delay the election of
            # the successor.
            return True
        if now >= self._next_round:
            # Keep to the heartbeat schedule when a tick is slightly late. After a longer stall, skip the missed
            # heartbeats instead of sending them in a burst.
            self._next_round += state.timing.heartbeat_s
            if self._next_round <= now:
                self._next_round = now + state.timing.heartbeat_s
            self._follow_advice(now)
            for each in progress.values():
                each.heartbeat_attempts = 0
            self._send_heartbeats(progress, now)
        elif unanswered := {member: each for member, each in progress.items() if each.heartbeat_due <= now}:
            self._send_heartbeats(unanswered, now)
        return True

    def flush(self, now: float) -> bool:
        """Act on the inputs since the last call, and send the resulting messages.

        Returns False if this leader must step down.
        """
        state = self._state
        if self.membership.is_joint and state.log.membership_index <= state.commit_index:
            self._leave_joint()
        self._follow_advice(now)
        if self.replication.is_commit_held and not self.has_released:
            self._consider_yielding(now)
        if self._is_caretaker:
            self._consider_transfer(now)
        if self.transfer is not None and not self._advance_transfer(self.transfer, now):
            return False
        if self.reads.waiting:
            self.reads.confirm(self.membership)
            if self.reads.needs_round(self.lease.round):
                self._send_heartbeats(self.replication.progress, now)
        self.replication.flush(now)
        return True

    def is_idle(self, now: float) -> bool:
        """Return True if `flush` certainly has nothing to do, and this leader is not waiting to host."""
        if not self.has_hosted or self.transfer is not None or self.reads.waiting or now >= self.policy.review_at:
            return False
        membership = self.membership
        return not membership.is_joint and self._state.me in membership.voters and self.replication.is_idle()

    def _follow_advice(self, now: float) -> None:
        if now < self.policy.review_at:
            return
        state, members = self._state, self.membership.members
        advice = self.policy.review(now, is_leaving=state.is_leaving, is_host=state.host_term is not None)
        if advice.ranking is not None:
            notice = RankingNotice(state.term, advice.ranking)
            for member in self.replication.progress:
                state.send_now(member, notice)
        if advice.voters and self.change_membership(advice.voters, members - advice.voters, b"", now) is None:
            self.policy.retry_soon(now)
        if advice.successor is not None:
            self.begin_transfer(advice.successor, now, is_for_fitness=True)

    # --- heartbeats ---

    def on_response(self, sender: MemberId, message: AppendResponse | HeartbeatResponse, now: float) -> None:
        progress = self.replication.progress.get(sender)
        if progress is None:
            return  # the sender was removed from the cluster while its response was in flight
        if isinstance(message, AppendResponse):
            self.replication.on_response(sender, progress, message, now)
        else:
            self._on_heartbeat_response(sender, progress, message, now)

    def _on_heartbeat_response(
        self, sender: MemberId, progress: Progress, message: HeartbeatResponse, now: float
    ) -> None:
        if progress.record_report(message, self.lease.round):
            self.policy.review_at = -math.inf  # review the voters now, so that a closing member need not wait
        if self._owes_commitment(progress) and message.round >= progress.first_commitment_round:
            progress.commitment_acks += 1
        if message.round <= self.lease.round:
            self.reads.record_response(sender, message.round)
        # In its response, a follower promises not to vote for some time. That time is capped by a limit on the
        # follower's disk. Until the follower has stored a higher limit, the time can be so short that the lease
        # would expire before the next heartbeat. Ignore such a promise, and retransmit the heartbeat.
        is_too_short = 0 < message.promise_s < self._state.timing.promise_s / 2
        sent_at = self.lease.record_promise(sender, message.round, 0.0 if is_too_short else message.promise_s)
        if sent_at is not None:
            progress.heartbeat_round_trip.add(now - sent_at)
        progress.record_contact(now)
        self._state.send_commitment(sender, is_heartbeat=True)
        if not is_too_short:
            progress.heartbeat_due, progress.heartbeat_attempts = math.inf, 0
        if message.round == 0 and self._may_dismiss(sender, progress) and not self.has_released:
            self._send_heartbeats({sender: progress}, now)

    def _send_heartbeats(self, to: dict[MemberId, Progress], now: float) -> None:
        state, learners = self._state, self.membership.learners
        promises = {member: self._promise_s(member, progress, now) for member, progress in to.items()}
        round_ = self.lease.begin_round(now, max(promises.values(), default=0.0))
        is_new_leader = self.policy.is_new_leader(now)
        includes_absent = round_ % max(1, round(ABSENT_LEARNER_INTERVAL_S / state.timing.heartbeat_s)) == 0
        for member, progress in to.items():
            is_reachable = is_new_leader or progress.is_reachable(now)
            if member in learners and not is_reachable and not includes_absent:
                continue
            commit_index = min(state.commit_index, progress.match_index)
            progress.commit_sent = max(progress.commit_sent, commit_index)
            rank = self.policy.ranking.rank(member)
            state.send_now(member, Heartbeat(state.term, round_, promises[member], commit_index, rank))
            if state.exit_commitment is not None and self._owes_commitment(progress):
                state.send_now(member, ExitCommitment(state.term, state.exit_commitment))
            timeout_s = progress.heartbeat_round_trip.timeout_s(state.timing.repeat_min_s)
            may_retransmit = is_reachable and progress.heartbeat_attempts < HEARTBEAT_ATTEMPTS
            progress.heartbeat_due = now + timeout_s if may_retransmit else math.inf
            progress.heartbeat_attempts += 1

    def promise_s(self, now: float) -> float:
        """Return the longest election timeout, in seconds, that this leader asks any voter to use."""
        voters = self.membership.all_voters
        asked = [self._promise_s(m, each, now) for m, each in self.replication.progress.items() if m in voters]
        return max(asked, default=self._state.policy.promise_length.seconds(0.0, now))

    def _promise_s(self, member: MemberId, progress: Progress, now: float) -> float:
        if self._may_dismiss(member, progress):
            return 0.0
        return self._state.policy.promise_length.seconds(self._round_trip_s(progress), now)

    def _round_trip_s(self, progress: Progress) -> float:
        round_trip = progress.heartbeat_round_trip
        return round_trip.smoothed_s if round_trip.is_measured else self._state.election_round_trip_s

    def _may_dismiss(self, member: MemberId, progress: Progress) -> bool:
        """Return whether `member` wants to close, and its vote is no longer needed.

        A vote is needed as long as the member is a voter in any membership that might still be in force.
        """
        state = self._state
        return progress.is_leaving and not any(
            member in each.all_voters for each in state.log.possible_memberships(state.commit_index)
        )

    def _owes_commitment(self, progress: Progress) -> bool:
        return self._state.exit_commitment is not None and progress.commitment_acks < COMMITMENT_ACKS

    def resend_commitment(self, member: MemberId) -> None:
        """Send `ExitCommitment` to `member` again, along with the next heartbeats.

        That message carries the hash with which `member` verifies a report that this leader has crashed.
        """
        if (progress := self.replication.progress.get(member)) is not None:
            progress.commitment_acks, progress.first_commitment_round = 0, self.lease.round + 1

    # --- reads ---

    def read_index(self, now: float) -> LogIndex | None:
        """Return the commit index for a linearizable read, or None if the read is not safe right now.

        The read relies on this leader's lease, and needs no confirmation from a quorum.
        """
        return self._state.commit_index if self._may_read() and self.lease.until(self.membership) > now else None

    def begin_read(self) -> int | None:
        """Queue a linearizable read, which the next round of heartbeats will confirm.

        Returns a number that identifies the read, or None if the read is refused.
        """
        state = self._state
        if not self._may_read() or self.reads.is_full:
            return None
        state.last_read_number += 1
        self.reads.add(state.last_read_number, state.commit_index, self.lease.round + 1)
        return state.last_read_number

    def _may_read(self) -> bool:
        return self.has_committed_in_term and not self.has_released

    # --- membership changes ---

    def change_membership(
        self,
        voters: frozenset[MemberId],
        learners: frozenset[MemberId],
        command: bytes,
        now: float,
        new_witnesses: frozenset[MemberId] = frozenset(),
    ) -> Entry | None:
        """Begin a membership change that results in these voters and learners.

        Returns the first log entry of the change, or None if the change cannot begin now. The main rules are:

        - Only one change can be in progress at a time.
        - This leader must first have committed an entry in its own term. This rule fixes a bug that was found in
          Raft's single-server changes in 2015. The same bug affects joint consensus.
        - This leader must still have a valid lease under the new voters.
        """
        current = self.membership
        if not self.has_committed_in_term or self.is_changing_membership or self.transfer is not None:
            return None
        if self._state.me not in voters or not voters - current.witnesses - (new_witnesses - current.members):
            return None  # this leader must stay a voter, and at least one voter must not be a witness
        if voters == current.voters:
            return self._append(command, current.with_learners(learners, new_witnesses))
        joint = current.enter_joint(voters, learners, new_witnesses)
        return self._append(command, joint) if self.lease.usable_until(joint) > now else None

    def on_member_exited(self) -> bool:
        """Continue as the only voter if the other of two has crashed, and otherwise review the voters now.

        Returns False if this leader must step down and continue as a candidate instead, because it has stopped for
        a leadership transfer and cannot host again in its term.
        """
        self.policy.review_at = -math.inf
        if (alone := self._state.membership_alone()) is not None:
            if self.transfer is not None and self.transfer.stopped:
                return False
            self.replication.commit_min = self._append(b"", alone).index
        return True

    def _leave_joint(self) -> None:
        """Complete a membership change, once the promises of the new voters alone cover the reserved lease."""
        final = self.membership.leave_joint()
        if self.lease.until(final) >= self._state.promise.reserved_until:
            self._append(b"", final)

    def _append(self, command: bytes, membership: Membership | None) -> Entry:
        state = self._state
        entry = Entry(LogIndex(state.log.last_index + 1), state.term, command, membership)
        state.log.append(entry)
        if membership is not None:
            self.replication.set_membership(membership)
            state.deadline = -math.inf  # the lease may end sooner under the new quorum
        return entry

    # --- leadership transfer ---

    def begin_transfer(self, target: MemberId | None, now: float, *, is_for_fitness: bool = False) -> bool:
        """Begin a leadership transfer to `target`, or to the best-suited voter if `target` is None.

        Returns False if no such member can take over.
        """
        if self.transfer is not None:
            return target in (None, self.transfer.target)
        successors = self.policy.successors(now)
        chosen = self.policy.best(successors, now) if target is None else target
        if chosen is None or chosen not in successors:
            return False
        expires_at = now + self._state.timing.hand_over_s
        self.transfer = Transfer(chosen, expires_at, to_any=target is None, is_for_fitness=is_for_fitness)
        return True

    def _consider_yielding(self, now: float) -> None:
        """Yield to a fitter voter, keep waiting for one, or proceed to become the host."""
        fitter = self.policy.fitter_voters(now) if self.transfer is None else {}
        ready = [voter for voter in fitter if self._can_take_over(voter)]
        target = max(ready, key=lambda voter: fitter[voter], default=None)
        awaited = [voter for voter in fitter if target is None or fitter[voter] > fitter[target]]
        if awaited:
            self._yield_until = self.policy.elected_at + max(self._wait_s(voter, now) for voter in awaited)
            if now < self._yield_until:
                return
        self._yield_until = math.inf
        if target is None:
            self.replication.is_commit_held = False
            self.replication.advance_commit(now)
        else:
            self.transfer = Transfer(target, now, to_any=False)
            self._stop_for_transfer(self.transfer, now)

    def _can_take_over(self, voter: MemberId) -> bool:
        progress = self.replication.progress[voter]
        has_reported = progress.hint is not None
        return has_reported and not progress.has_backlog and self._has_whole_log(voter)

    def _wait_s(self, successor: MemberId, now: float) -> float:
        """Return how long the game may stay without a host for the sake of a fitter successor."""
        round_trip_s = self._round_trip_s(self.replication.progress[successor])
        return min(SUCCESSOR_WAIT_S + SUCCESSOR_ROUND_TRIPS * round_trip_s, self.promise_s(now))

    def _consider_transfer(self, now: float) -> None:
        """Begin a leadership transfer if this leader cannot host, or if its disk is stalled."""
        state = self._state
        if self.transfer is not None:
            return
        if self._is_caretaker:
            must_transfer = self.has_committed_in_term
        else:  # this leader cannot host until its previous server function exits, so limit that wait
            is_unwinding = not state.host_is_stopped and state.host_term is None
            must_transfer = is_unwinding and now > self.policy.elected_at + state.timing.hand_over_s
        if must_transfer:
            self.begin_transfer(None, now)
        elif (
            state.disk_progress.is_stalled(now, state.policy.disk_timeout.seconds(now))
            and self.policy.can_commit_without_disk(state.disk_progress.durable_index, now)
            and self.begin_transfer(None, now)
        ):
            state.policy.disk_timeout.back_off(now)

    def _advance_transfer(self, transfer: Transfer, now: float) -> bool:
        """Advance the leadership transfer. Return False if it failed and this leader must step down."""
        state = self._state
        if not transfer.stopped and transfer.to_any:
            transfer.target = self.policy.best(self.policy.successors(now), now) or transfer.target
        is_ineligible = not transfer.stopped and transfer.target not in self.membership.voters_that_may_host
        if is_ineligible or (now >= transfer.expires_at and not transfer.released):
            state.policy.failed_transfers.add(transfer.target, now)
            self.transfer = None
            # A witness stays leader, so that it can try another target.
            return not transfer.stopped or self._is_witness
        if not transfer.stopped and self._may_stop_for(transfer, now):
            self._stop_for_transfer(transfer, now)
        if transfer.stopped and not transfer.released:
            self._release_for_transfer(transfer, now)
        if transfer.released and now >= transfer.retransmit_at:
            state.send_now(transfer.target, HandOver(state.term, Release(state.me, state.term)))
            round_trip = self.replication.progress[transfer.target].heartbeat_round_trip
            transfer.retransmit_at = now + round_trip.timeout_s(state.timing.repeat_min_s)
        return True

    def _may_stop_for(self, transfer: Transfer, now: float) -> bool:
        substitutes = self.policy.successors(now) if transfer.to_any else []
        last_index = self._state.log.last_index
        progress = self.replication.progress
        is_caught_up = any(progress[each].is_caught_up(last_index) for each in (transfer.target, *substitutes))
        return is_caught_up and self.has_committed_in_term and not self.is_changing_membership

    def _stop_for_transfer(self, transfer: Transfer, now: float) -> None:
        state = self._state
        transfer.stopped = True
        transfer.expires_at = max(now, state.promise.reserved_until) + state.timing.hand_over_s
        wait_s = self._wait_s(transfer.target, now) if transfer.to_any else self.promise_s(now)
        transfer.to_any_at = now + wait_s
        transfer.release_at = now if state.host_term is None else self.lease.until(self.membership)
        self.has_hosted = True  # prevents this leader from becoming the host later in this term
        state.stop_hosting(StopReason.HANDED_OVER, transfer.release_at, now)
        if transfer.is_for_fitness:
            self._announce_fitness_handover(transfer.target)

    def _announce_fitness_handover(self, successor: MemberId) -> None:
        state = self._state
        ranking = self.policy.ranking
        handover = FitnessHandover(state.term, successor, ranking.hint(successor), ranking.hint(state.me))
        state.policy.fitness.handover = handover
        for member in self.replication.progress:
            state.send_now(member, handover)

    def _release_for_transfer(self, transfer: Transfer, now: float) -> None:
        state = self._state
        if now >= transfer.to_any_at:
            transfer.to_any_at, transfer.to_any = math.inf, True
        if not state.may_release(now) and now < transfer.release_at:
            return
        transfer.release_at = math.inf
        if transfer.to_any and not self._has_whole_log(transfer.target):
            transfer.target = self._substitute(transfer, now) or transfer.target
        if self._has_whole_log(transfer.target):
            self.reads.refuse_all()
            transfer.released, transfer.to_any_at, transfer.retransmit_at = True, math.inf, now
            transfer.expires_at = now + 2 * state.timing.promise_s

    def _substitute(self, transfer: Transfer, now: float) -> MemberId | None:
        """Return a voter that can take over at once, unless the transfer's target is worth waiting for."""
        policy = self.policy
        successors = policy.successors(now)
        substitute = policy.best([member for member in successors if self._has_whole_log(member)], now)
        if substitute is None or transfer.target not in successors or transfer.to_any_at == math.inf:
            return substitute
        is_as_suitable = policy.suitability(substitute, now) >= policy.suitability(transfer.target, now)
        return substitute if is_as_suitable else None

    def _has_whole_log(self, member: MemberId) -> bool:
        return self.replication.match_index(member) == self._state.log.last_index
