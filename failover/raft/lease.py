"""The leader's lease, which ensures that there is at most one host at any instant.

Raft allows at most one leader per term, but a deposed leader can keep running until it learns of the new term.
That is harmless for the log. A host, however, runs a server function that has side effects outside the log. A host
must therefore stop before its successor can be elected, even if it receives no messages at all.

Each heartbeat asks its receiver for a promise: not to vote, even for itself, for P seconds. The leader holds a
lease while the promises of a quorum last. To allow for clock drift, the leader relies on only `LEASE_FRACTION` of
each promise.

A new leader needs the votes of a quorum, and any two quorums share a member. That member votes only after its
promise has ended. The old lease is therefore over before a new leader can be elected. (Compare Raft, section 8,
and Gray and Cheriton 1989.)

    leader      sends heartbeat |------- lease: 0.81 P -------|
    follower        receives it    |----------- promise: P -----------| may vote

The leader measures a promise from when it sent the heartbeat. The follower measures the same promise from when it
received the heartbeat. Network delay can therefore only shorten the lease. The clocks need not be synchronized, as
long as they run at about the same rate. The host stops `Timing.margin_s` before the lease ends. During joint
consensus, the lease needs promises from a majority of the old voters and a majority of the new voters.

Promises must survive a restart, but writing each one to disk would add an fsync to every heartbeat. Instead, a
member stores an upper limit on the length of its promises, called the ceiling. It never promises more than the
stored ceiling. After a restart, it waits for that long before it votes.

A release is proof that the leader of a term will never act as host again. It lets a leadership transfer or a crash
recovery proceed without waiting for the promises to end. Either the leader sends the release after its server
function has stopped, or its watchdog reports that the leader's process has died.

The leases of all earlier terms must have ended before that leader could be elected. A release therefore cancels
every promise made in its term or earlier, including promises that a restarted member has forgotten. It never
cancels a promise made in a later term.
"""

from __future__ import annotations

import math

from failover.ids import MemberId, Term
from failover.raft.membership import Membership
from failover.raft.timing import LEASE_FRACTION, Timing

ROUNDS_KEPT = 256
"""The number of recent heartbeat rounds whose send time is kept. Older responses do not renew the lease."""
CEILING_HEADROOM = 1.25
"""When a leader requests a promise above the stored limit, the new limit is this multiple of the request.

Jitter often makes the next request slightly longer. The headroom avoids another disk write in that case.
"""


class Promise:
    """The promises not to vote that this member has made. They stay in force when its Raft role changes."""

    def __init__(self, ceiling_s: float, term: Term, restarted_at: float) -> None:
        self.ceiling_s = ceiling_s
        """The longest promise that this member may grant. This limit is stored on disk."""
        self.ceiling_written_s = ceiling_s
        """The new value of `ceiling_s` while it is being written to disk. Otherwise equal to `ceiling_s`."""
        self._until = restarted_at + ceiling_s
        """When the last promise ends. After a restart this is unknown, so the longest possible one is assumed."""
        self._term = term
        """The latest term in which this member may have made a promise."""
        self.granted_s = 0.0
        """The length of the most recent promise not to vote, in seconds."""
        self.released_term = Term(0)
        """The latest term whose leader is known to have stopped.

        Promises not to vote that were made in that term or earlier are canceled.
        """
        self.unwinding_until = -math.inf
        """The time until which a former host must not vote, because its server function is still exiting.

        This is the end of the member's former lease. The value becomes -inf once the server function has exited.

        A leader is part of the quorum that backs its own lease. If it voted before that lease ended, it could help
        to elect a new host while its own server function was still running.
        """

    def grant(self, term: Term, asked_s: float, now: float) -> float:
        """Promise the leader of `term` not to vote for `asked_s` seconds, and return the length granted.

        The length is capped at `ceiling_s`, the limit that is stored on disk.
        """
        self.granted_s = min(asked_s, self.ceiling_s)
        self._term, self._until = term, max(self._until, now + self.granted_s)
        return self.granted_s

    def void(self, term: Term) -> None:
        """Cancel this member's promises not to vote, because the leader of `term` has stopped for good.

        Does nothing if the member may have made a promise in a later term.
        """
        if term >= self._term:
            self._until, self.released_term = -math.inf, term

    def until(self) -> float:
        """Return when the last promise ends."""
        return self._until

    def withheld_until(self) -> float:
        """Return the time before which this member must not vote, even for itself."""
        return max(self.until(), self.unwinding_until)

    def raise_ceiling(self, asked_s: float, max_s: float) -> bool:
        """Raise the limit on promise length if `asked_s` exceeds it. Return True if it must be stored."""
        is_pending = self.ceiling_written_s > self.ceiling_s
        if is_pending or asked_s <= self.ceiling_s or self.ceiling_s >= max_s:
            return False
        self.ceiling_written_s = min(CEILING_HEADROOM * asked_s, max_s)
        return True

    def on_ceiling_stored(self) -> None:
        """Start using the higher limit on promise length, now that it is on disk."""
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
        """The longest promise that was requested in each heartbeat round.

        If a response promises more than was requested, only the requested length counts.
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
        """Return when the lease ends under `membership`.

        The leader counts itself as a voter whose promise not to vote never ends. This is safe because a leader
        does not vote, and it stops hosting at the same moment as it stops leading.
        """
        if self._known is None or self._known[0] is not membership:
            self._known = (membership, membership.quorum_value(self._backing))
        return self._known[1]

    def usable_until(self, membership: Membership) -> float:
        """Return when the host must stop, which is a safety margin before the lease ends."""
        return self.until(membership) - self._margin_s

    def expires_at(self, membership: Membership, now: float) -> float:
        """Return when this leader must step down, unless heartbeat responses extend its lease first."""
        usable = self.until(membership) - self._margin_s
        if self._held:
            return usable
        self._held = usable > now
        return usable if self._held else max(usable, self._first_due)

    def _backing(self, member: MemberId) -> float:
        return math.inf if member == self._me else self._backed_until.get(member, -math.inf)
