"""Promises and the lease: our own rules, by which at most one tenure runs at any instant.

A heartbeat asks its receiver for a promise of P seconds: to help nobody else to lead, itself included. The
leader holds a lease while a quorum's promises, cut to LEASE_FRACTION for the drift of clocks, are running.
A new leader needs votes of a quorum, every two quorums share a member, and that member votes only after its
promise has ended; so the old lease is over before a new leader can be elected. (Compare Raft, section 8, on
leases, and Gray and Cheriton 1989.)

A release ends promises early. It proves that the leader of a term will never act as host again: the leader sends
it once its server function has stopped, or its watchdog reveals that its process has died. Because that leader was
elected, the leases of all earlier terms are over as well. A release therefore voids every promise up to its term,
including those that a restarted member has forgotten, but none of a later term.
"""

from __future__ import annotations

import math

from failover.ids import MemberId, Term
from failover.raft.membership import Membership
from failover.raft.timing import LEASE_FRACTION, Timing

ROUNDS_KEPT = 256
"""Heartbeats whose sending time is remembered; an answer to an older one renews nothing."""
CEILING_HEADROOM = 1.25
"""A raised ceiling exceeds the requested promise by this factor, so that jitter does not cause more writes."""


class Promise:
    """What this member has promised, in whatever role it is."""

    def __init__(self, ceiling_s: float, term: Term, restarted_at: float) -> None:
        self.ceiling_s = ceiling_s
        """Durable: no promise was or will be longer before a higher ceiling is durable."""
        self.ceiling_written_s = ceiling_s
        """The ceiling as it is being made durable."""
        self._until = restarted_at + ceiling_s
        """When the last promise ends. A restarted member has forgotten that, and assumes the worst."""
        self._term = term
        """No promise was made in a later term."""
        self.granted_s = 0.0
        """The length of the latest promise."""
        self.released_term = Term(0)
        """The term of the release that last voided the promises."""
        self.unwinding_until = -math.inf
        """After a tenure of this member's own: the end of that lease, until its server function has unwound.

        The leader's own word is part of the quorum that its lease rests on. A leader that stops with time left on
        the lease (a higher term, a resignation) would otherwise help another to host while its own function
        unwinds.
        """

    def grant(self, term: Term, asked_s: float, now: float) -> float:
        """Promise the leader of `term` as much of `asked_s` as the durable ceiling allows, and return that."""
        self.granted_s = min(asked_s, self.ceiling_s)
        self._term, self._until = term, max(self._until, now + self.granted_s)
        return self.granted_s

    def void(self, term: Term) -> None:
        """Apply a release of `term`."""
        if term >= self._term:
            self._until, self.released_term = -math.inf, term

    def until(self) -> float:
        """When the last promise ends."""
        return self._until

    def withheld_until(self) -> float:
        """Return until when this member may not vote, not even for itself."""
        return max(self.until(), self.unwinding_until)

    def raise_ceiling(self, asked_s: float, max_s: float) -> bool:
        """Raise the ceiling if it is below `asked_s`, and return whether there is a new one to store."""
        is_under_way = self.ceiling_written_s > self.ceiling_s
        if is_under_way or asked_s <= self.ceiling_s or self.ceiling_s >= max_s:
            return False
        self.ceiling_written_s = min(CEILING_HEADROOM * asked_s, max_s)
        return True

    def on_ceiling_stored(self) -> None:
        """Begin to use the ceiling that has become durable."""
        self.ceiling_s = self.ceiling_written_s


class Lease:
    """What the others have promised to this leader, in this term."""

    def __init__(self, me: MemberId, timing: Timing, first_due: float) -> None:
        self._me = me
        self._margin_s = timing.margin_s
        self.round = 0
        """The newest round of heartbeats."""
        self._sent: dict[int, float] = {}
        self._asked: dict[int, float] = {}
        """The longest promise that each round requested. A response that claims more is cut to this."""
        self._backed_until: dict[MemberId, float] = {}
        self._first_due = first_due
        """A leader that has no lease by then steps down."""
        self._held = False
        self._known: tuple[Membership, float] | None = None
        """The last result of `until`: it is asked for at every input, and changes with an answer only."""

    def begin_round(self, now: float, asked_s: float = math.inf) -> int:
        """Note that heartbeats of a new round leave now, and ask for so long a promise; returns its number."""
        self.round += 1
        self._sent[self.round], self._asked[self.round] = now, asked_s
        self._sent.pop(self.round - ROUNDS_KEPT, None)
        self._asked.pop(self.round - ROUNDS_KEPT, None)
        return self.round

    def record_promise(self, member: MemberId, round_: int, granted_s: float) -> float | None:
        """Count a granted promise; returns when its heartbeat was sent, None if it is too old to count.

        The lease is counted from the sending, never from the answer: the promise began somewhere in between.
        """
        sent = self._sent.get(round_)
        if sent is not None and granted_s > 0:
            until = sent + LEASE_FRACTION * min(granted_s, self._asked[round_])
            self._backed_until[member] = max(self._backed_until.get(member, -math.inf), until)
            self._known = None
        return sent

    def until(self, membership: Membership) -> float:
        """When the lease ends under `membership`.

        The leader counts itself without limit: it helps nobody while it leads, and whatever ends its leading
        ends its tenure in the same step.
        """
        if self._known is None or self._known[0] is not membership:
            self._known = (membership, membership.quorum_value(self._backing))
        return self._known[1]

    def usable_until(self, membership: Membership) -> float:
        """When the host must have stopped: a margin before the lease ends."""
        return self.until(membership) - self._margin_s

    def expires_at(self, membership: Membership, now: float) -> float:
        """Return when this leader must step down unless it receives more promises."""
        usable = self.until(membership) - self._margin_s
        if self._held:
            return usable
        self._held = usable > now
        return usable if self._held else max(usable, self._first_due)

    def _backing(self, member: MemberId) -> float:
        return math.inf if member == self._me else self._backed_until.get(member, -math.inf)
