"""A common interface to the two simulators: "core" runs bare Raft cores, and "stack" runs complete members.

"survivor" is the full stack with `survivor_continues`, in short runs of small clusters that crash often. In
"forks", the players also continue alone and rejoin. "evenings" runs whole rooms, whose players come and go.
"streams" runs a room with streamed ticks.

A `Variation` reduces the run that a seed generates: it can shorten the fault phase, disable faults, or start with
fewer members. Every variation can be expressed as command-line options, so every run can be replayed.
"""

import random
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Protocol

from failover.testing.simulation.faults import FaultKind
from failover.testing.simulation.faults import Faults as StackFaults
from failover.testing.simulation.simulated_network import Link
from failover.testing.simulation.trial import FAULT_PHASE_S as STACK_STORMY_S
from failover.testing.simulation.trial import ClusterTrial, TrialResult
from tests.simulation.support import forks
from tests.simulation.support.core.plan import FAULT_WEIGHTS, Plan
from tests.simulation.support.core.simulation import Faults as CoreFaults
from tests.simulation.support.core.trial import FAULT_PHASE_S, Trial
from tests.simulation.support.evenings import trial as evenings
from tests.simulation.support.streams import trial as streams

CALM = ("loss", "double", "late", "disk", "clocks")
"""Background faults of the network, disks and clocks that `--calm` can disable."""
Trace = Callable[[str], None]


@dataclass(frozen=True)
class Variation:
    """Overrides that reduce the run generated from a seed."""

    seconds: float | None = None
    """Length of the fault phase, or None for the simulator's default."""
    without: frozenset[str] = frozenset()
    """Kinds of scheduled faults that are disabled."""
    calm: frozenset[str] = frozenset()
    """Background faults that are disabled; a subset of `CALM`."""
    members: int | None = None
    """Initial number of members, or None to let the seed decide."""

    def options(self) -> str:
        """Return the command-line options that select this variation, each preceded by a space."""
        words = []
        if self.seconds is not None:
            words.append(f"--seconds {self.seconds:g}")
        for name, chosen in (("without", self.without), ("calm", self.calm)):
            if chosen:
                words.append(f'--{name} "{",".join(sorted(chosen))}"')
        if self.members is not None:
            words.append(f"--members {self.members}")
        return "".join(f" {word}" for word in words)


class Runnable(Protocol):
    """The interface shared by `Trial` and `ClusterTrial`."""

    def run(self) -> TrialResult: ...


@dataclass(frozen=True)
class Level:
    """One kind of simulation, with its faults and the coverage expected of it."""

    name: str
    stormy_s: float
    """Default length of the fault phase."""
    kinds: tuple[str, ...]
    """Names of the faults that the simulator can schedule."""
    must_occur: tuple[str, ...]
    """Counters that must be nonzero after `seeds_to_occur` runs; otherwise the runs have tested too little."""
    seeds_to_occur: int
    make: Callable[[int, Variation, Trace | None], Runnable]
    members: Callable[[int], int]
    """Returns the initial number of members for a seed."""
    lines_shown: int = 15
    """How many lines of the trace are printed with a failure."""


def core_plan(seed: int, variation: Variation) -> Plan:
    """Generate the plan for a seed and apply the variation to it."""
    plan = Plan.draw(seed)
    quiet = CoreFaults()
    faults, calm = plan.faults, variation.calm
    faults = replace(
        faults,
        loss=0.0 if "loss" in calm else faults.loss,
        double=0.0 if "double" in calm else faults.double,
        late=0.0 if "late" in calm else faults.late,
        disk_s=quiet.disk_s if "disk" in calm else faults.disk_s,
        clock_rates=quiet.clock_rates if "clocks" in calm else faults.clock_rates,
    )
    kinds = {kind: weight for kind, weight in plan.kinds.items() if kind not in variation.without}
    if variation.members is not None:
        plan = replace(plan, voters=min(plan.voters, variation.members), learners=0)
    return replace(plan, faults=faults, kinds=kinds)


def core_trial(seed: int, variation: Variation, trace: Trace | None) -> Runnable:
    return Trial(seed, plan=core_plan(seed, variation), stormy_s=variation.seconds or FAULT_PHASE_S, trace=trace)


def core_members(seed: int) -> int:
    plan = Plan.draw(seed)
    return plan.voters + plan.learners


def varied(faults: StackFaults, variation: Variation) -> StackFaults:
    """Apply the variation to the full-stack simulator's faults."""
    quiet, calm = Link(), variation.calm
    link = replace(
        faults.link,
        loss=quiet.loss if "loss" in calm else faults.link.loss,
        duplication=quiet.duplication if "double" in calm else faults.link.duplication,
        reordering=quiet.reordering if "late" in calm else faults.link.reordering,
    )
    return replace(
        faults.without(*(kind for kind in FaultKind if kind.value in variation.without)),
        link=link,
        disk_s=None if "disk" in calm else faults.disk_s,
        sqlite_fraction=0.0 if "disk" in calm else faults.sqlite_fraction,
        clock_rates=(1.0,) if "clocks" in calm else faults.clock_rates,
    )


def stack_trial(seed: int, variation: Variation, trace: Trace | None) -> Runnable:
    faults, stormy_s = varied(StackFaults.draw(seed), variation), variation.seconds or STACK_STORMY_S
    return ClusterTrial(seed, faults=faults, members=variation.members, stormy_s=stormy_s, trace=trace)


def stack_members(seed: int) -> int:
    return ClusterTrial(seed).members


SURVIVOR_STORMY_S = 12.0
SURVIVOR_FAULTS = frozenset(
    FaultKind[name]
    for name in ("CRASH", "CRASH_HOST", "CRASH_IN_STEP", "CRASH_ALL", "RESTART", "REPLAY_EXIT_NOTICE", "HEAL")
)
"""The faults in every survivor run. Each of the other faults is in a quarter of the runs."""


def survivor_trial(seed: int, variation: Variation, trace: Trace | None) -> Runnable:
    rng = random.Random(f"survivor {seed}")
    kinds = SURVIVOR_FAULTS | {kind for kind in FaultKind if rng.random() < 0.25}
    faults = replace(StackFaults.draw(seed), kinds=kinds, every_s=rng.choice((0.2, 0.5, 1.0)))
    return ClusterTrial(
        seed,
        faults=varied(faults, variation),
        members=variation.members or survivor_members(seed),
        witness=rng.random() < 0.05,
        survivor_continues=True,
        stormy_s=variation.seconds or SURVIVOR_STORMY_S,
        trace=trace,
    )


def survivor_members(seed: int) -> int:
    return random.Random(f"survivor members {seed}").choice((2, 2, 2, 2, 2, 3, 3, 3, 4, 5))


def fork_trial(seed: int, variation: Variation, trace: Trace | None) -> Runnable:
    seconds = variation.seconds or forks.FAULT_PHASE_S
    return forks.ForkTrial(
        seed, seconds=seconds, members=variation.members, without=variation.without, trace=trace
    )


def evening_trial(seed: int, variation: Variation, trace: Trace | None) -> Runnable:
    seconds = variation.seconds or evenings.FAULT_PHASE_S
    return evenings.EveningTrial(
        seed, seconds=seconds, members=variation.members, without=variation.without, trace=trace
    )


def stream_trial(seed: int, variation: Variation, trace: Trace | None) -> Runnable:
    faults = varied(streams.draw_faults(seed), variation)
    seconds = variation.seconds or streams.FAULT_PHASE_S
    return streams.new_trial(seed, faults=faults, seconds=seconds, members=variation.members, trace=trace)


STREAM_FAULTS = tuple(sorted(kind.value for kind in (*streams.USUAL_FAULTS, *streams.OCCASIONAL_FAULTS)))
LEVELS = {
    "core": Level(
        "core",
        FAULT_PHASE_S,
        (*FAULT_WEIGHTS, "reach one and crash"),
        (
            "proposed", "crashed", "restarted", "host crashed", "host cut off", "all others restarted",
            "everybody crashed", "paused", "host paused", "partitioned", "cut one way", "link cut", "disk stalled",
            "lost", "doubled", "late", "hand-over begun", "membership changed", "snapshot taken",
            "snapshot installed", "snapshot transfer failed", "stopped: handed over", "stopped: lease lost",
            "stopped: closed", "read answered", "reached one and crashed", "crashed after a vote",
            "crashed after an answer", "entries lost", "sick: dead", "sick: mute", "sick: deaf",
            "sick: cut off", "sick: reaches one", "witness led", "fitness changed", "snapshot kept",
            "stopped: higher term",
        ),
        150,
        core_trial,
        core_members,
    ),
    "stack": Level(
        "stack",
        STACK_STORMY_S,
        tuple(kind.value for kind in FaultKind),
        (
            *(kind.value for kind in FaultKind), "restarted", "crashed in a step", "crashed while writing",
            "crashed in a job of the disk", "disk full", "elected", "membership changed", "snapshot sent",
            "restored from a snapshot", "joining", "left", "removed", "lost", "doubled", "late", "BecomeHost",
            "HostChanged", "MemberJoined", "MemberLeft", "QuorumLost", "QuorumRegained", "Stopped",
            "stopped: handed over", "stopped: lease lost", "paused in a step", "answered late",
            "asked again after a restart", "witnessed", "witness led", "witness restored", "MemberConnected",
            "MemberDisconnected",
        ),
        60,
        stack_trial,
        stack_members,
    ),
    "survivor": Level(
        "survivor",
        SURVIVOR_STORMY_S,
        tuple(kind.value for kind in FaultKind),
        (*sorted(kind.value for kind in SURVIVOR_FAULTS), "continued alone", "restarted", "QuorumLost", "late"),
        60,
        survivor_trial,
        survivor_members,
    ),
    "forks": Level(
        "forks",
        forks.FAULT_PHASE_S,
        tuple(forks.WEIGHTS),
        ("GenerationBegan", "Rejoined", "rejoin", "split", "split while paused", "crash", "close"),
        60,
        fork_trial,
        forks.member_count,
    ),
    "evenings": Level(
        "evenings",
        evenings.FAULT_PHASE_S,
        tuple(evenings.WEIGHTS),
        (
            *evenings.WEIGHTS, "countdown", "screen", "Split", "Rejoined", "joined after a fork", "disk full",
            "kicked while away", "kicked after a fork", "archived after a kick", "entered in the old seat",
            "entered as a newcomer", "guest's move confirmed", "continued in company", "chose on an older copy",
            "kept a game",
        ),
        150,
        evening_trial,
        evenings.friend_count,
        lines_shown=150,
    ),
    "streams": Level(
        "streams",
        streams.FAULT_PHASE_S,
        STREAM_FAULTS,
        (
            *STREAM_FAULTS, "lost", "restarted", "GenerationBegan", "Rejoined", "ran a timer", "reply received",
            "event received", "result received", "guest's move confirmed", "view ahead of the log",
            "view went back",
        ),
        150,
        stream_trial,
        streams.member_count,
        lines_shown=40,
    ),
}  # fmt: skip
