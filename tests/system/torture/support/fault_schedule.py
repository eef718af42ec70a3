"""Generates fault schedules from a seed, independently of the clock and of the members' state.

A fault phase (a "storm") is a list of faults. It includes one fault of every kind, so that even the shortest run
covers them all. The remaining faults and the order are random.
"""

import random
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import Enum

from tests.system.torture.support.testbed import Pair

BETWEEN_S = 1.0
"""The average time between two faults."""
LAST_AT = 0.9
"""Faults start only within this fraction of a phase. Later ones would be repaired before having any effect."""
RATES = (0.9, 1.1)


class Kind(Enum):
    """The kinds of fault."""

    KILL = "kill"
    KILL_ALL = "kill all"
    PAUSE = "pause"
    ONE_WAY = "one way"
    BOTH_WAYS = "both ways"
    HALVES = "halves"
    UNPLUG = "unplug"
    FILL = "fill"
    HAND_OVER = "hand over"
    FORK = "fork"
    EXEC = "exec"
    CLOSE_DESCRIPTORS = "close descriptors"


FALSE_EXITS = (Kind.FORK, Kind.EXEC, Kind.CLOSE_DESCRIPTORS)
"""These end a member but leave a process behind, so a careless exit notice would allow two hosts."""
LASTS_S = {Kind.PAUSE: (0.1, 10.0), Kind.KILL_ALL: (0.05, 0.5), Kind.FILL: (1.0, 6.0)}
LASTS_S |= dict.fromkeys(FALSE_EXITS, (0.5, 2.0))
LASTS_ELSE_S = (0.2, 6.0)
CUTS = (Kind.ONE_WAY, Kind.BOTH_WAYS, Kind.HALVES, Kind.UNPLUG)


@dataclass(frozen=True)
class Fault:
    """One scheduled fault."""

    at_s: float
    """The start time, in seconds from the beginning of the fault phase."""
    kind: Kind
    lasts_s: float
    """The duration in seconds. The end of the fault phase cuts it short."""
    at_host: bool
    """Whether the current host swaps positions with the first member in `places`, and so becomes a target."""
    places: tuple[int, ...]
    """All seat numbers, with the targets first."""
    count: int
    """The number of targets."""

    def struck(self, host: int | None, down: Collection[int] = ()) -> tuple[int, ...]:
        """Return the targets. Members that are already `down` are chosen only if there are too few others."""
        return tuple(sorted(self._order(host), key=down.__contains__))[: self.count]

    def pairs(self, host: int | None) -> list[Pair]:
        """Return the directions that a partition blocks, as (receiver, sender) pairs."""
        order = self._order(host)
        struck, others = order[: self.count], order[self.count :]
        match self.kind:
            case Kind.HALVES:
                middle = len(order) // 2
                return _between(order[:middle], order[middle:], both=True)
            case Kind.BOTH_WAYS:
                return _between(struck, others[self.count :], both=True)
            case _:
                # Block either the target's incoming or its outgoing traffic, depending on the random order.
                pairs = _between(struck, others, both=False)
                turned = [(other, who) for who, other in pairs]
                return turned if self.places[0] < self.places[1] else pairs

    def _order(self, host: int | None) -> tuple[int, ...]:
        first = self.places[0]
        if not self.at_host or host is None or host == first:
            return self.places
        return tuple(host if each == first else first if each == host else each for each in self.places)


def generate_faults(
    dice: random.Random, members: int, seconds: float, of: Sequence[Kind] = tuple(Kind)
) -> list[Fault]:
    """Generate the faults of one phase, ordered by start time."""
    kinds = list(of)
    kinds += dice.choices(kinds, k=max(0, round(seconds / BETWEEN_S) - len(kinds)))
    dice.shuffle(kinds)
    moments = sorted(dice.uniform(0.0, LAST_AT * seconds) for _ in kinds)
    return [_draw(dice, kind, at_s, members) for kind, at_s in zip(kinds, moments, strict=True)]


def _draw(dice: random.Random, kind: Kind, at_s: float, members: int) -> Fault:
    are_several = dice.random() < 0.3 and kind in {Kind.KILL, Kind.PAUSE, Kind.FILL}
    count = members if kind is Kind.KILL_ALL else dice.randint(2, members) if are_several else 1
    return Fault(
        at_s=at_s,
        kind=kind,
        lasts_s=_log_uniform(dice, *LASTS_S.get(kind, LASTS_ELSE_S)),
        at_host=dice.random() < 0.5 or kind in FALSE_EXITS,
        places=tuple(dice.sample(range(members), members)),
        count=count,
    )


def generate_clock(dice: random.Random) -> dict[str, float]:
    """Generate a clock rate and offset for a process. The rate is often at the limit that promises tolerate."""
    slow, fast = RATES
    rate = dice.choice((slow, fast, 1.0, dice.uniform(slow, fast)))
    return {"rate": rate, "offset_s": dice.choice((0.0, dice.uniform(0.0, 1e6)))}


def _log_uniform(dice: random.Random, low: float, high: float) -> float:
    return float(low * (high / low) ** dice.random())


def _between(some: Sequence[int], others: Sequence[int], *, both: bool) -> list[Pair]:
    there = [(who, other) for who in some for other in others]
    return there + [(other, who) for who, other in there] if both else there
