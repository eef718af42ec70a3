"""Orders the members by their fitness to host.

A member's rank, its position in this order, only determines when the member campaigns. Each rank waits a few
milliseconds longer than the rank above. The fittest voter with an up-to-date log therefore campaigns first.

A voter never refuses a candidate because of the candidate's rank. Some Raft implementations do refuse votes by
priority, and have had elections that no member could win (NuRaft#661, #270, #436).
"""

from collections.abc import Collection, Iterable

from failover.ids import MemberId, immutable
from failover.raft.membership import Membership
from failover.raft.messages import HINT_MAX, UNKNOWN_HINT, FitnessHandover, Ranked

HINT_STEP = 16
"""A fitness score must change by at least this much to take effect, so that noise does not reorder members."""


@immutable
class MemberHealth:
    """One member as its leader sees it. This is the input to ranking and voter selection."""

    member: MemberId
    hint: int = UNKNOWN_HINT
    is_witness: bool = False
    is_ready: bool = True
    """True if the member is reachable, holds nearly the whole log and has applied it."""
    is_steady: bool = True
    """True if the member has been reachable and caught up for long enough to be promoted to voter."""
    has_failed: bool = False
    """True if the member has been unresponsive for so long that it should be replaced as a voter."""
    is_leaving: bool = False
    is_deprioritized: bool = False
    """True if the member should be the last choice as host.

    Either its server function failed recently, or its application is blocking the main loop.
    """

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
    """A leader's ranking of the members by fitness. It starts from the previous leader's fitness scores."""

    def __init__(self, me: MemberId, previous: Iterable[Ranked]) -> None:
        self._me = me
        self._hints = {each.member: each.hint for each in previous}
        self.order: tuple[Ranked, ...] = ()
        self._ranks: dict[MemberId, int] = {}

    def hint(self, member: MemberId) -> int:
        """Return the fitness score by which `member` is ranked."""
        return self._hints.get(member, UNKNOWN_HINT)

    def smooth(self, member: MemberId, hint: int | None) -> int:
        """Return the fitness score by which to rank `member`.

        `hint` is the score that the member last reported. It replaces the previous score only if the two differ by
        at least `HINT_STEP`, or if either score is unknown.
        """
        known = self.hint(member)
        if hint is None or (UNKNOWN_HINT not in (known, hint) and abs(hint - known) < HINT_STEP):
            return known
        self._hints[member] = hint
        return hint

    def update(self, health: Collection[MemberHealth], voters: Collection[MemberId]) -> bool:
        """Sort the members again, and return whether the order or any fitness score has changed."""
        order = tuple([Ranked(each.member, each.hint) for each in fittest_first(health, voters)])
        # A promotion changes the ranks even if it leaves the order as it is.
        others = [each.member for each in order if each.member in voters and each.member != self._me]
        self._ranks = {member: rank for rank, member in enumerate(others)}
        if order == self.order:
            return False
        self.order = order
        self._hints = {each.member: each.hint for each in order}
        return True

    def rank(self, member: MemberId) -> int | None:
        """Return how many voters should campaign before `member`, or None if `member` is not a voter."""
        return self._ranks.get(member)


class Fitness:
    """This member's own fitness to host, and its copy of the leader's ranking of all members."""

    def __init__(self) -> None:
        self.hint = UNKNOWN_HINT
        """This member's own fitness to host, from 1 to 255, or 0 if unknown."""
        self.rank: int | None = None
        """How many voters should campaign before this member, according to the last heartbeat.

        None means that the leader has assigned no rank. The member then campaigns after all voters that have a
        rank.
        """
        self.order: tuple[Ranked, ...] = ()
        """The members from the fittest to the least fit, as last ranked by the current or previous leader."""
        self.handover: FitnessHandover | None = None
        """See `CoreView.fitness_handover`."""

    def set_hint(self, hint: int) -> None:
        """Set this member's own fitness to host, from 1 to 255, or 0 if unknown."""
        assert UNKNOWN_HINT <= hint <= HINT_MAX
        self.hint = hint

    def position(self, member: MemberId) -> int:
        """Return the position of `member` in the ranking. Unranked members all share the last position."""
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
        """Record `value`, and return for how many seconds it has been unchanged. Return 0 if `value` is None."""
        if value is None or value != self._value:
            self._value, self._since = value, now
        return now - self._since
