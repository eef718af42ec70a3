"""Orders the members by their fitness to host.

A rank only delays a member's own campaign by a few milliseconds, so that the fittest of the up-to-date voters
campaigns first. No vote depends on it. Implementations in which priorities can refuse a vote have had elections
that no member could win (NuRaft#661, #270, #436).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from failover.ids import MemberId, immutable
from failover.raft.membership import Membership
from failover.raft.messages import HINT_MAX, UNKNOWN_HINT, Ranked

HINT_STEP = 16
"""A hint must change by this much to count, so that noise does not reorder the members."""


@immutable
class MemberHealth:
    """One member as its leader sees it. This is the input to ranking and voter selection."""

    member: MemberId
    hint: int = UNKNOWN_HINT
    is_witness: bool = False
    is_ready: bool = True
    """True if the member is reachable and holds nearly the whole log."""
    is_steady: bool = True
    """True if the member has been ready for long enough to be given a vote."""
    has_failed: bool = False
    """True if the member has been unresponsive for so long that another member should get its vote."""
    is_leaving: bool = False
    is_deprioritized: bool = False
    """True if the member's server function failed recently, or its application is busy."""

    @property
    def is_absent(self) -> bool:
        """Whether the member has failed or is closing, and so cannot be relied on as a voter."""
        return self.has_failed or self.is_leaving


def fittest_first(health: Iterable[MemberHealth], voters: Collection[MemberId]) -> list[MemberHealth]:
    """Sort the members from the best next host to the worst."""

    def key(each: MemberHealth) -> tuple[bool, bool, bool, bool, int, MemberId]:
        is_last = each.is_leaving or each.is_deprioritized
        return each.member not in voters, each.is_witness, is_last, not each.is_ready, -each.hint, each.member

    return sorted(health, key=key)


class Ranking:
    """The order that one leader maintains. It starts from the hints that the previous leader announced."""

    def __init__(self, me: MemberId, previous: Iterable[Ranked]) -> None:
        self._me = me
        self._hints = {each.member: each.hint for each in previous}
        self.order: tuple[Ranked, ...] = ()
        self._ranks: dict[MemberId, int] = {}

    def smooth(self, member: MemberId, hint: int | None) -> int:
        """Return the hint to use for `member`, given the one that it last reported, if any."""
        known = self._hints.get(member, UNKNOWN_HINT)
        if hint is None or (UNKNOWN_HINT not in (known, hint) and abs(hint - known) < HINT_STEP):
            return known
        self._hints[member] = hint
        return hint

    def update(self, health: Collection[MemberHealth], voters: Collection[MemberId]) -> bool:
        """Sort the members again, and return whether the order or a hint has changed."""
        order = tuple([Ranked(each.member, each.hint) for each in fittest_first(health, voters)])
        if order == self.order:
            return False
        self.order = order
        others = [each.member for each in order if each.member in voters and each.member != self._me]
        self._ranks = {member: rank for rank, member in enumerate(others)}
        self._hints = {each.member: each.hint for each in order}
        return True

    def rank(self, member: MemberId) -> int | None:
        """Return how many voters should campaign before `member`, or None if it has no vote."""
        return self._ranks.get(member)


class Fitness:
    """What a member in any role knows about the ranking."""

    def __init__(self) -> None:
        self.hint = UNKNOWN_HINT
        """This member's own fitness."""
        self.rank: int | None = None
        """This member's rank from the last heartbeat. Without one, it campaigns last."""
        self.order: tuple[Ranked, ...] = ()
        """The latest ranking of the current or previous leader."""

    def set_hint(self, hint: int) -> None:
        """Set this member's own fitness."""
        assert UNKNOWN_HINT <= hint <= HINT_MAX
        self.hint = hint

    def position(self, member: MemberId) -> int:
        """Return a member's position in the order; members that are not in it share the last one."""
        return next((place for place, each in enumerate(self.order) if each.member == member), len(self.order))

    def next_hosts(self, membership: Membership | None, leader: MemberId | None) -> tuple[MemberId, ...]:
        """Return the voters in the order in which they would campaign if `leader` failed."""
        voters = membership.all_voters - membership.witnesses - {leader} if membership else frozenset()
        return tuple(sorted(voters, key=lambda voter: (self.position(voter), voter)))


class Debounce:
    """Measures how long a value has been the same."""

    def __init__(self) -> None:
        self._value: object = None
        self._since = 0.0

    def update(self, value: object, now: float) -> float:
        """Record the current value, and return for how many seconds it has been unchanged. None always returns
        0.
        """
        if value is None or value != self._value:
            self._value, self._since = value, now
        return now - self._since
