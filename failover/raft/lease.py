"""The leader's lease, which ensures that there is at most one host at any instant.

Raft allows at most one leader per term, but a deposed leader can keep running until it learns of the new term.
That is harmless for the log. A host, however, runs a server function that has side effects outside the log. A host
must therefore stop before its successor can be elected, even if the host receives no messages at all.

Each heartbeat asks the follower to promise that it will not vote for P seconds, not even for itself. The leader
holds a lease as long as a quorum is bound by such promises. To allow for clock drift, the leader relies on only
`LEASE_FRACTION` of each promise.

A new leader needs the votes of a quorum, and any two quorums share a member. At least one of the new leader's
voters therefore made a promise that backs the old lease. That voter does not vote until its promise has ended, and
by then the old lease is over. (Compare Raft, section 8, and Gray and Cheriton 1989.)

    leader      sends heartbeat |------- lease: 0.81 P -------|
    follower        receives it    |----------- promise: P -----------| may vote

The leader measures a promise from when it sent the heartbeat. The follower measures the same promise from when it
received the heartbeat. The leader reads its clock before sending and the follower after receiving, so neither a
network delay nor a paused thread makes the lease outlast the promise. The clocks need not be synchronized, as long
as they run at about the same rate. The host stops `Timing.margin_s` before the lease ends. During joint consensus,
the lease needs promises from a majority of the old voters and a majority of the new voters.

Promises must survive a restart, but writing each one to disk would add an fsync to every heartbeat. Instead, a
member stores an upper limit on the length of its promises, called the ceiling. The member never promises more than
the stored ceiling. After a restart, the member waits for the length of the ceiling before it votes.

A release is proof that the leader of a term will never act as host again. After a release, a new leader can be
elected without waiting for the promises to end. A release has two possible sources. The leader sends one after its
server function has stopped, and the leader's watchdog sends one when the leader's process has died.

A release also shows that the leases of all earlier terms are over. Otherwise the released leader could not have
been elected. A release therefore cancels every promise made in its term or earlier, including promises that a
restarted member has forgotten. A release never cancels a promise made in a later term.
"""

import math

from failover.ids import MemberId, Term
from failover.raft.membership import Membership
from failover.raft.timing import LEASE_FRACTION, Timing

ROUNDS_KEPT = 256
"""The leader remembers when it sent each of this many recent heartbeat rounds.

A response to an older round does not renew the lease.
"""
CEILING_HEADROOM = 1.25
"""The factor by which a raised limit on promise length exceeds the length that the leader requested.

A member must write the limit to disk each time it raises the limit. Jitter often makes the leader's next request
slightly longer, and the headroom avoids another write in that case.
"""


class Promise:
    """Tracks how long this member must refrain from voting, as it has promised the leader.

    A promise stays in force when the member's Raft role changes.
    """

    def __init__(self, ceiling_s: float, term: Term, restarted_at: float) -> None:
        self.ceiling_s = ceiling_s
        """The longest time, in seconds, that this member may promise not to vote. It is stored on disk."""
        self.ceiling_written_s = ceiling_s
        """The new value of `ceiling_s` while it is being written to disk. Otherwise equal to `ceiling_s`."""
        self._until = restarted_at + ceiling_s
        """The time until which this member has promised not to vote.

        A restarted member has forgotten its promises, so it assumes that it has just made the longest one allowed.
        """
        self._term = term
        """The term in which this member last promised not to vote. After a restart, it may be a later term."""
        self.granted_s = 0.0
        """The length of the most recent promise not to vote, in seconds."""
        self.released_term = Term(0)
        """The latest term whose leader is known to have stopped hosting for good.

        If this member promised not to vote in that term or an earlier one, the promise no longer applies.
        """
        self.unwinding_until = -math.inf
        """The time until which a former host must not vote, because its server function is still exiting.

        This is when the member's lease would have ended. The value becomes -inf once the server function has
        exited.

        A leader counts itself in the quorum that backs its lease, so it is bound like every other member of that
        quorum. By voting earlier, it could help to elect a new host while its own server function was still
        running.
        """
        self.reserved_until = -math.inf
        """The latest deadline that this member, as the host, has given to work outside its process.

        Such work does not end with the server function. Until this time, the member therefore neither votes nor
        sends a release.
        """

    def grant(self, term: Term, asked_s: float, now: float) -> float:
        """Promise the leader of `term` that this member will not vote during the next `asked_s` seconds.

        Returns the duration actually promised, which is at most `ceiling_s`.
        """
        self.granted_s = min(asked_s, self.ceiling_s)
        self._term, self._until = term, max(self._until, now + self.granted_s)
        return self.granted_s

    def void(self, term: Term) -> None:
        """Free this member from its promises not to vote, because the leader of `term` has stopped for good.

        Does nothing if the member might have made such a promise in a later term.
        """
        if term >= self._term:
            self._until, self.released_term = -math.inf, term

    def until(self) -> float:
        """Return the time until which this member has promised not to vote."""
        return self._until

    def withheld_until(self) -> float:
        """Return the time before which this member must not vote, even for itself."""
        return max(self.until(), self.unwinding_until, self.reserved_until)

    def raise_ceiling(self, asked_s: float, max_s: float) -> bool:
        """Start raising `ceiling_s`, the limit on how long this member may promise not to vote.

        The limit is raised only if the leader's request, `asked_s`, exceeds it. Returns True if there is a new
        limit, which the caller must write to disk.
        """
        is_pending = self.ceiling_written_s > self.ceiling_s
        if is_pending or asked_s <= self.ceiling_s or self.ceiling_s >= max_s:
            return False
        self.ceiling_written_s = min(CEILING_HEADROOM * asked_s, max_s)
        return True

    def on_ceiling_stored(self) -> None:
        """Put the new value of `ceiling_s` into effect, now that it is on disk."""
        self.ceiling_s = self.ceiling_written_s


class Lease:
    """A leader's lease for one term, computed from the other members' promises not to vote."""

    def __init__(self, me: MemberId, timing: Timing, first_due: float) -> None:
        self._me = me
        self._margin_s = timing.margin_s
        self.round = 0
        """The number of the latest round of heartbeats."""
        self._sent: dict[int, float] = {}
        self._asked: dict[int, float] = {}
        """For each heartbeat round, the longest time that any follower was asked to refrain from voting.

        If a follower promises a longer time, only the requested time counts toward the lease.
        """
        self._backed_until: dict[MemberId, float] = {}
        self._first_due = first_due
        """A new leader that has not acquired a lease by this time steps down."""
        self._held = False
        self._known: tuple[Membership, float] | None = None
        """The cached result of `until`, with the membership that it was computed for.

        The result changes only when a heartbeat response arrives or the membership changes.
        """

    def begin_round(self, now: float, asked_s: float = math.inf) -> int:
        """Record that a new round of heartbeats is sent now, and return its number."""
        self.round += 1
        self._sent[self.round], self._asked[self.round] = now, asked_s
        self._sent.pop(self.round - ROUNDS_KEPT, None)
        self._asked.pop(self.round - ROUNDS_KEPT, None)
        return self.round

    def record_promise(self, member: MemberId, round_: int, granted_s: float) -> float | None:
        """Record a member's promise not to vote, which answers heartbeat round `round_`.

        The leader cannot know exactly when the promise began. To be safe, it assumes the earliest possible time,
        which is when it sent the heartbeat.

        Returns that send time, or None if the round is so old that its send time has been discarded.
        """
        sent = self._sent.get(round_)
        if sent is not None and granted_s > 0:
            until = sent + LEASE_FRACTION * min(granted_s, self._asked[round_])
            self._backed_until[member] = max(self._backed_until.get(member, -math.inf), until)
            self._known = None
        return sent

    def until(self, membership: Membership) -> float:
        """Return the time at which the lease ends, given the voters in `membership`.

        The lease lasts while a quorum of voters is bound by promises not to vote. The leader always counts itself
        toward that quorum. This is safe because a member does not vote while it is the leader. When it stops being
        the leader, it also stops hosting.
        """
        if self._known is None or self._known[0] is not membership:
            self._known = (membership, membership.quorum_value(self._backing))
        return self._known[1]

    def usable_until(self, membership: Membership) -> float:
        """Return when the host must stop, which is a safety margin before the lease ends."""
        return self.until(membership) - self._margin_s

    def expires_at(self, membership: Membership, now: float) -> float:
        """Return when this leader must step down if it receives no more heartbeat responses."""
        usable = self.until(membership) - self._margin_s
        if self._held:
            return usable
        self._held = usable > now
        return usable if self._held else max(usable, self._first_due)

    def _backing(self, member: MemberId) -> float:
        return math.inf if member == self._me else self._backed_until.get(member, -math.inf)
