"""The state that a member keeps as follower, candidate and leader alike.

State that only one of these roles needs lives in that role's object.
"""

import math
from collections.abc import Iterable

from failover.ids import LogIndex, MemberId, Term
from failover.raft.apply_progress import ApplyProgress
from failover.raft.disk_progress import DiskProgress
from failover.raft.effects import HardState, Outbox, SnapshotMeta, StopReason
from failover.raft.lease import Promise
from failover.raft.log import Log
from failover.raft.membership import Membership
from failover.raft.messages import Entry, Message, PeerCommitment
from failover.raft.policy.leader_policy import PolicyState
from failover.raft.survivor import Survivor
from failover.raft.timing import Timing


class MemberState:
    """One member's Raft state: its term, its vote, its log, and how long it has promised not to vote."""

    def __init__(
        self,
        me: MemberId,
        timing: Timing,
        hard_state: HardState,
        snapshot: SnapshotMeta | None,
        entries: Iterable[Entry],
        now: float,
    ) -> None:
        self.me = me
        self.timing = timing
        self.term = hard_state.term
        self.voted_for = hard_state.voted_for
        self.log = Log(snapshot, entries)
        self.commit_index = self.log.snapshot_index
        self.apply_progress = ApplyProgress(self.log, timing)
        self.disk_progress = DiskProgress(self.log)
        self.promise = Promise(hard_state.promise_ceiling_s, hard_state.term, now)
        self.policy = PolicyState(timing)
        self.leader: MemberId | None = None
        self.leader_heard_at = now
        """The time of the last message from the current or previous leader; initially the start time."""
        self.host_term: Term | None = None
        """The current term if this member is the host, and otherwise None. Only a leader can be the host."""
        self.host_is_stopped = True
        """Whether this member's server function has fully exited, or was never started.

        While this is False, the member cannot begin a new period as the host.
        """
        self.is_application_busy = False
        self.installing: SnapshotMeta | None = None
        """The leader's snapshot while this member is installing it, and otherwise None.

        `AppendEntries` messages are ignored during the installation.
        """
        self.keeping: SnapshotMeta | None = None
        """The leader's snapshot while a witness is writing it to disk, and otherwise None.

        Unlike `installing`, this snapshot does not replace the log, so the witness keeps accepting entries.
        """
        self.is_leaving = False
        self.votes_from_index = 0
        self.election_round_trip_s = 0.0
        """How long a quorum took to respond in the latest vote or pre-vote that this member won."""
        self.exit_commitment: bytes | None = None
        """The hash that lets other members verify a report that this process has crashed.

        A separate watchdog process sends the report, which contains the secret that was hashed. The value is None
        if there is no watchdog.
        """
        self.crashed_term = Term(0)
        """The latest term whose leader is known to have crashed."""
        self.survivor: Survivor | None = None
        """None unless this member may continue alone after the other of two voters has crashed."""
        self.announced_index = LogIndex(0)
        """The index of the membership for which this member last sent `PeerCommitment` messages to all."""
        self.last_read_number = 0
        self.out = Outbox()
        self.deadline = math.inf
        """The earliest time at which the lease can expire. `Core` skips its lease check until then.

        Setting this to -inf forces a check on the next input.
        """

    @property
    def is_witness(self) -> bool:
        """Whether this member runs no application, so that it may vote but never hosts."""
        membership = self.log.membership
        return membership is not None and self.me in membership.witnesses

    @property
    def is_recovering(self) -> bool:
        """Whether this member has discarded its log, and has not yet received the entry that admitted it again.

        Older memberships may list this member as a voter, but they rely on votes and entries that it has lost. If
        it voted or campaigned under one of them, a member with an incomplete log could be elected.
        """
        return self.log.last_index < self.votes_from_index

    def hard_state(self) -> HardState:
        """Return the state that must survive a restart, apart from the log."""
        return HardState(self.term, self.voted_for, self.promise.ceiling_written_s)

    def is_disk_stalled(self, now: float) -> bool:
        """Return whether a disk write has been pending for longer than `Timing.write_stall_s`."""
        return self.disk_progress.is_stalled(now, self.timing.write_stall_s)

    def begin_term(self, term: Term, voted_for: MemberId | None) -> None:
        """Enter a higher term, and record which candidate, if any, this member has voted for in it."""
        self.term, self.voted_for = term, voted_for
        self.disk_progress.on_vote_changed()

    def vote_for(self, candidate: MemberId) -> None:
        """Give this term's vote to `candidate`."""
        assert self.voted_for in (None, candidate)
        if self.voted_for is None:
            self.voted_for = candidate
            self.disk_progress.on_vote_changed()

    def send_now(self, to: MemberId, message: Message) -> None:
        """Send a message without waiting for the disk."""
        self.out.messages_now.append((to, message))

    def send_after_store(self, to: MemberId, message: Message) -> None:
        """Send a message once all changes made so far to the log and the hard state are on disk."""
        self.out.messages_after_store.append((to, message))

    def send_commitment(self, to: MemberId, *, is_heartbeat: bool = False) -> None:
        """Send `PeerCommitment` to a member, if one is due."""
        survivor, membership = self.survivor, self.log.membership
        if survivor is None or membership is None or to in membership.witnesses or self.is_witness:
            return
        if due := survivor.announcement(to, membership, self.exit_commitment or b"", is_heartbeat=is_heartbeat):
            self.send_now(to, PeerCommitment(self.term, survivor.incarnation, *due))

    def membership_alone(self) -> Membership | None:
        """Return a membership with this member as the only voter, if the other of two voters has crashed."""
        return self.survivor.membership_alone(self.log.membership) if self.survivor is not None else None

    def stop_hosting(self, reason: StopReason, lease_until: float, now: float) -> None:
        """Stop hosting, if this member is the host. `lease_until` is when its lease would have ended."""
        if self.host_term is None:
            return
        # This member must not vote until its old lease ends. In a cluster with only one voter, the lease never
        # ends, so cap the wait at the longest election timeout.
        self.promise.unwinding_until = min(lease_until, now + self.timing.promise_max_s)
        self.host_term = None
        self.out.stop_host = reason

    def may_release(self, now: float) -> bool:
        """Return whether all work of this former host has ended, so that its voters may be released early."""
        return self.host_is_stopped and now >= self.promise.reserved_until

    def truncate_from(self, index: LogIndex) -> None:
        """Drop entries that conflict with the leader's, whether or not they are stored yet."""
        assert index > self.commit_index, "a committed entry would be replaced"
        self.log.truncate_from(index)
        self.disk_progress.truncate_from(index)

    def commit(self, index: LogIndex) -> None:
        """Advance the commit index. It never moves back."""
        assert index <= self.log.last_index
        self.commit_index = max(self.commit_index, index)
