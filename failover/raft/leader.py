"""The leader's role: one object per term led, gone with the role, so that nothing of it can act later.

Leading is not hosting. A tenure begins only when the leader's own no-op is committed and applied, the lease is
held, and no earlier server function of this member still runs; it ends for good with the first doubt.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from failover.ids import LogIndex, MemberId
from failover.raft.hand_over import PendingHandOver, Succession
from failover.raft.lease import Lease
from failover.raft.membership import Membership
from failover.raft.messages import AppendResponse, Entry, ExitCommitment, Heartbeat, HeartbeatResponse
from failover.raft.progress import Progress, Sending
from failover.raft.reads import Reads
from failover.raft.replication import Replication
from failover.raft.stuck_leader import StuckCheck
from failover.raft.voter_care import VoterCare

if TYPE_CHECKING:
    from failover.raft.member_state import MemberState

AWAY_S = 0.25
"""Members without a vote that are away are asked no more often. Closing ends no membership: there may be many."""
HEARTBEAT_REPEATS = 4
"""How often an unanswered heartbeat is sent before the next round."""
COMMITMENT_ACKS = 3
"""The exit commitment accompanies a member's heartbeats until it has answered this many. It has no acknowledgement
of its own and is not repeated forever, because members of older versions log it as unknown."""


class LeaderRole:
    """What a leader knows and does in its one term."""

    def __init__(self, state: MemberState, now: float) -> None:
        self._state = state
        self.replication = Replication(state)
        first_promise_s = state.promise_length.seconds(state.election_round_trip_s, now)
        self.lease = Lease(state.me, state.timing, now + first_promise_s)
        self.voter_care = VoterCare(state, self, now)
        self.first_index = LogIndex(state.log.last_index + 1)
        """The own no-op: before it is committed nothing of earlier terms is known to be (Raft, 5.4.2 and 8)."""
        self.has_hosted = False
        self.is_witness = state.is_witness
        """Whether this leader has no application: it only brings another up to date, and hands over."""
        self.succession = Succession(state, self, now)
        self.reads = Reads(state, self)
        self.stuck_check = StuckCheck(state, self, now)
        self._next_round = now

    @property
    def membership(self) -> Membership:
        """The membership in force."""
        membership = self._state.log.membership
        assert membership is not None
        return membership

    @property
    def pending_hand_over(self) -> PendingHandOver | None:
        """The hand-over under way."""
        return self.succession.under_way

    @property
    def has_released(self) -> bool:
        """Whether the promises made to this leader in this term are void."""
        return self.succession.has_released

    @property
    def is_settled(self) -> bool:
        """Whether the own no-op is committed."""
        return self._state.commit_index >= self.first_index

    @property
    def is_outgoing(self) -> bool:
        """Whether this leader has no vote any more: it won in a joint membership that takes its vote away."""
        membership = self.membership
        return self._state.me not in membership.voters and not membership.is_joint

    @property
    def is_changing(self) -> bool:
        """Whether a change of membership is in progress."""
        return self._state.log.membership_index > self._state.commit_index or self.membership.is_joint

    def lost_at(self, now: float) -> float:
        """When this leader must step down unless more promises come in."""
        handing = self.succession.under_way
        if handing is not None and handing.released:
            return handing.give_up_at
        return self.lease.lost_at(self.membership, now)

    def may_host(self, now: float) -> bool:
        """Whether a tenure may begin now, as far as the leader's role goes."""
        return (
            not self.has_hosted
            and not self.is_witness
            and self._state.me in self.membership.all_voters
            and self.pending_hand_over is None
            and self._state.applied_index >= self.first_index
            and self.lease.usable_until(self.membership) > now
        )

    @property
    def deadline(self) -> float:
        """When `tick` has something to do (stepping down is the core's to watch)."""
        due = min(self.replication.deadline, self.succession.deadline)
        if self.has_released:
            return due  # heartbeats have ended
        return min(due, self._next_round, *[each.heartbeat_due for each in self.replication.progress.values()])

    def tick(self, now: float) -> None:
        """Send what is due."""
        if self.stuck_check.is_hopeless(now):
            self.stuck_check.make_way(now)
            return
        self.replication.tick(now)
        self.succession.consider(now)
        if self.has_released:
            return  # no new promises: the others must be free for the target, or for an election
        if now >= self._next_round:
            # Anchored to the schedule, not to the wake-up, but never in a burst after a stall.
            self._next_round = max(self._next_round + self._state.timing.heartbeat_s, now)
            if self._next_round <= now:
                self._next_round = now + self._state.timing.heartbeat_s
            self.voter_care.look(now)
            for progress in self.replication.progress.values():
                progress.heartbeat_repeats = 0
            self._send_heartbeats(self.replication.progress, now)
            return
        unanswered = {m: p for m, p in self.replication.progress.items() if p.heartbeat_due <= now}
        if unanswered:
            self._send_heartbeats(unanswered, now)

    def conclude(self, now: float) -> None:
        """Once a round: decide what follows from all that came in, then send what there is to send."""
        if self.membership.is_joint:
            self.leave_joint()
        self.voter_care.look(now)
        if self.succession.under_way is not None or self.is_witness or self.is_outgoing:
            self.succession.go_on(now)
            if not self._state.is_leader:
                return  # it has just given up
        self.reads.confirm()
        if self.reads.needs_round():
            self._send_heartbeats(self.replication.progress, now)
        self.replication.flush(now)

    def heartbeat_answered(self, sender: MemberId, message: HeartbeatResponse, now: float) -> None:
        """Count a promise towards the lease."""
        progress = self.replication.progress.get(sender)
        if progress is None:
            return
        timing = self._state.timing
        self.voter_care.heard(progress, message)
        progress.log_reaches = message.last_log_index
        if self._owes_commitment(progress) and message.round >= progress.first_commitment_round:
            progress.commitment_acks += 1
        self.reads.heard(sender, message.round)
        # A member grants very little until it has stored a higher ceiling. A lease that began with such a promise
        # would expire before the next heartbeat, so ignore it and ask again.
        is_too_short = 0 < message.promise_s < timing.promise_s / 2
        sent = self.lease.answered(sender, message.round, 0.0 if is_too_short else message.promise_s)
        if sent is not None:
            progress.heartbeat_round_trip.add(now - sent)
        progress.is_alive_again(now)
        if not is_too_short:
            progress.heartbeat_due, progress.heartbeat_repeats = math.inf, 0
        if message.round == 0 and self._may_dismiss(sender, progress) and not self.has_released:
            self._send_heartbeats({sender: progress}, now)

    def _owes_commitment(self, progress: Progress) -> bool:
        return self._state.exit_commitment is not None and progress.commitment_acks < COMMITMENT_ACKS

    def resend_commitment(self, member: MemberId) -> None:
        """Send the exit commitment with the member's next heartbeats."""
        if (progress := self.replication.progress.get(member)) is not None:
            progress.commitment_acks, progress.first_commitment_round = 0, self.lease.round + 1

    def has_closed(self, member: MemberId) -> bool:
        """Whether the last that it said was that it closes."""
        progress = self.replication.progress.get(member)
        return progress is not None and progress.is_leaving

    def may_rest(self, now: float) -> bool:
        """Whether `conclude` and the beginning of a tenure have nothing to do; it may say no where that is so."""
        if not self.has_hosted or self.succession.under_way is not None or self.reads.is_asked:
            return False
        membership = self.membership
        if membership.is_joint or self._state.me not in membership.voters or self.voter_care.is_due(now):
            return False
        last_index = self._state.log.last_index
        return all(
            progress.next_index > last_index and progress.sending is not Sending.PROBE
            for progress in self.replication.progress.values()
        )

    def append_answered(self, sender: MemberId, message: AppendResponse, now: float) -> None:
        """Take in how far a log has come."""
        self.replication.answered(sender, message, now)

    def promise_s(self, now: float) -> float:
        """Return the longest promise that a voter is asked for."""
        voters = self.membership.all_voters
        asked = [self._promise_s(m, each, now) for m, each in self.replication.progress.items() if m in voters]
        return max(asked, default=self._state.promise_length.seconds(0.0, now))

    def _promise_s(self, member: MemberId, progress: Progress, now: float) -> float:
        if self._may_dismiss(member, progress):
            return 0.0
        state, round_trip = self._state, progress.heartbeat_round_trip
        round_trip_s = round_trip.smoothed_s if round_trip.is_measured else state.election_round_trip_s
        return state.promise_length.seconds(round_trip_s, now)

    def _may_dismiss(self, member: MemberId, progress: Progress) -> bool:
        """Return whether the member is closing and has no vote in any membership that may still be in force."""
        state = self._state
        return progress.is_leaving and not any(
            member in each.all_voters for each in state.log.possible_memberships(state.commit_index)
        )

    def lease_ran_out(self, now: float) -> None:
        """No quorum answered in time."""
        self.succession.lost(now)
        if not self.has_released:
            self._state.promise_length.on_lease_lost(now)

    def change_voters(
        self,
        voters: frozenset[MemberId],
        learners: frozenset[MemberId],
        command: bytes,
        now: float,
        new_witnesses: frozenset[MemberId] = frozenset(),
    ) -> Entry | None:
        """Append what leads to exactly these voters and learners; None if that cannot be started now.

        One change at a time, none before the own no-op is committed (the single-server bug of 2015 applies to
        joint changes too), and none under which the lease would not hold.
        """
        current = self.membership
        if (
            not self.is_settled
            or self.is_changing
            or self.pending_hand_over is not None
            or self._state.me not in voters
        ):
            return None
        if not voters - current.witnesses - (new_witnesses - current.members):
            return None  # nobody would be left to host
        if voters == current.voters:
            target = current.with_learners(learners, new_witnesses)
        else:
            target = current.entering(voters, learners, new_witnesses)
            if self.lease.usable_until(target) <= now:
                return None
        return self._append(command, target)

    def leave_joint(self) -> None:
        """End a joint membership as soon as it is committed; the entry itself makes sure that it is done once."""
        if self.membership.is_joint and self._state.log.membership_index <= self._state.commit_index:
            self._append(b"", self.membership.leaving())

    def append_noop(self) -> None:
        """Append the own no-op, which commits what earlier terms left."""
        self._append(b"", None)

    def propose(self, command: bytes) -> Entry:
        """Append a command of the host."""
        return self._append(command, None)

    def _append(self, command: bytes, membership: Membership | None) -> Entry:
        state = self._state
        entry = Entry(LogIndex(state.log.last_index + 1), state.term, command, membership)
        state.append(entry)
        if membership is not None:
            self.replication.adopt(membership)
            state.look_at_next_input()
        return entry

    def _send_heartbeats(self, to: dict[MemberId, Progress], now: float) -> None:
        state = self._state
        asked = {member: self._promise_s(member, progress, now) for member, progress in to.items()}
        round_ = self.lease.begin_round(now, max(asked.values(), default=0.0))
        every = max(1, round(AWAY_S / state.timing.heartbeat_s))
        is_young = self.voter_care.is_young(now)
        all_are_asked = round_ % every == 0 or is_young
        warm = self.membership.learners
        for member, progress in to.items():
            if not (all_are_asked or member not in warm or progress.is_alive(now)):
                continue
            commit = min(state.commit_index, progress.match_index)
            progress.commit_sent = max(progress.commit_sent, commit)
            rank = self.voter_care.ranking.rank(member)
            state.send_now(member, Heartbeat(state.term, round_, asked[member], commit, rank))
            if state.exit_commitment is not None and self._owes_commitment(progress):
                state.send_now(member, ExitCommitment(state.term, state.exit_commitment))
            patience = progress.heartbeat_round_trip.patience_s(state.timing.repeat_min_s)
            alive = (is_young or progress.is_alive(now)) and progress.heartbeat_repeats < HEARTBEAT_REPEATS
            progress.heartbeat_due = now + patience if alive else math.inf
            progress.heartbeat_repeats += 1
