"""The parameters of one simulation run, derived from its seed: cluster size, timing, faults and fault rates.

An ordinary run mixes all faults. Each of the other kinds is tuned to expose one class of bug, which is described
in the docstring of the method that builds its plan.
"""

import random
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from failover.raft.timing import Timing
from failover.settings import Settings
from tests.simulation.support.core.simulation import Faults

CLOCK_RATES = (0.91, 0.91, 1.0, 1.09, 1.09, 0.97, 1.04)
"""The library tolerates up to 10% clock drift. Rates near that limit are the most dangerous, so they appear
twice.
"""
NETWORKS = (
    Faults(),
    Faults(delay_s=(0.0005, 0.005), late=0.01, late_s=0.1, loss=0.01, double=0.01),
    Faults(delay_s=(0.001, 0.02), late=0.05, late_s=0.5, loss=0.05, double=0.05),
    Faults(delay_s=(0.0001, 0.03), late=0.1, late_s=3.0, loss=0.25, double=0.2),
    Faults(delay_s=(0.02, 0.06), late=0.02, late_s=1.0, loss=0.02, double=0.02),
)
DISKS = ((0.0, 0.0), (0.0002, 0.002), (0.001, 0.02), (0.01, 0.15))
UNWINDS = ((0.0, 0.02), (0.0, 0.0), (0.1, 2.0))
SIZES = ((3, 0), (3, 0), (3, 0), (5, 0), (5, 0), (3, 1), (4, 0), (2, 0), (2, 1), (1, 0), (1, 2))
FAULT_WEIGHTS: Mapping[str, float] = {
    "crash": 3, "crash host": 2, "pause": 2, "pause host": 2, "partition": 3, "cut one way": 3, "cut one link": 2,
    "heal": 4, "slow disk": 2, "hand over": 4, "change membership": 4, "restart all": 4, "cut host": 4,
    "restart behind host": 2, "crash everybody": 0.3, "resign": 0.5, "burst": 1, "change fitness": 2,
    "replay notice": 1, "forge notice": 0.5,
}  # fmt: skip
"""The relative frequency of each kind of fault in an ordinary run."""
KINDS = (
    ("race", 0.24),
    ("half sent", 0.05),
    ("duel", 0.05),
    ("slow answers", 0.05),
    ("relay", 0.05),
    ("notices", 0.08),
)
"""The specialized kinds of run, each with its share of all seeds. The remaining seeds get ordinary runs."""
WIRED = Settings.wired().timing
INTERNET = Timing(
    heartbeat_s=0.1, promise_s=1.0, promise_ceiling_first_s=1.0, margin_s=0.03, stagger_s=0.15,
    repeat_min_s=0.02, notice_s=0.02,
)  # fmt: skip
NO_DELAY = Timing(
    heartbeat_s=0.1, promise_s=1.0, promise_ceiling_first_s=1.0, margin_s=0.002, stagger_s=0.002,
)  # fmt: skip
"""Long promises and nearly instant elections, so that a vote granted too early results in two simultaneous
hosts.
"""

WITNESSED = 0.3
"""The probability that an eligible plan has witnesses, and that a member that joins such a run is a witness."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The parameters that stay fixed for a whole simulation run."""

    voters: int
    learners: int
    timing: Timing
    faults: Faults
    calm_s: float
    """The mean time between two injected faults, in seconds."""
    propose_s: float
    """The mean time between two proposals by the host, in seconds."""
    kind: str = "ordinary"
    kinds: Mapping[str, float] = field(default_factory=lambda: FAULT_WEIGHTS)
    """The kinds of fault to inject, with their relative frequencies."""
    read_s: float = 0.05
    """The mean time between two reads, in seconds. Each read goes to every member that believes it is the
    leader.
    """
    witnesses: int = 0
    """How many of the voters are witnesses."""

    @classmethod
    def draw(cls, seed: int, kind: str | None = None) -> Plan:
        """Generate the plan for `seed`. If `kind` is None, the seed also determines the kind of run."""
        plan = cls._draw(seed, kind)
        has_room = plan.kind in ("ordinary", "race")  # the other kinds need every voter to be able to host
        if has_room and random.Random(f"witness {seed}").random() < WITNESSED:
            return replace(plan, witnesses=(plan.voters - 1) // 2 or plan.voters - 1)
        return plan

    @classmethod
    def _draw(cls, seed: int, kind: str | None) -> Plan:
        dice = random.Random(f"plan {seed}")
        drawn = dice.random()
        for name, share in KINDS:
            drawn -= share
            if kind is None and drawn < 0:
                kind = name
        match kind:
            case "race":
                return cls._race(dice)
            case "half sent":
                return cls._half_sent(dice)
            case "duel":
                return cls._duel(dice)
            case "slow answers":
                return cls._slow_answers(dice)
            case "relay":
                return cls._relay(dice)
            case "notices":
                return cls._notices(dice)
            case _:
                return cls._ordinary(dice)

    @classmethod
    def _ordinary(cls, dice: random.Random) -> Plan:
        voters, learners = dice.choice(SIZES)
        faults = replace(
            dice.choice(NETWORKS),
            disk_s=dice.choice(DISKS),
            unwind_s=dice.choice(UNWINDS),
            clock_rates=CLOCK_RATES if dice.random() < 0.8 else (1.0,),
            watchdogs=0.7,
        )
        timing = WIRED
        if faults.delay_s[0] >= 0.02 or dice.random() < 0.3:
            timing = dice.choice((Timing(), Timing(), INTERNET))
        if dice.random() < 0.7:  # frequent snapshots, and replication windows small enough to fill up
            kept = dice.choice((0, 5, 30))
            timing = replace(
                timing,
                snapshot_entries=dice.choice((30, 100)),
                kept_entries=kept,
                window_messages=4,
                batch_bytes=6000,
            )
        timing = replace(timing, voter_grace_s=dice.choice((0.3, 2.0)))
        if dice.random() < 0.3:
            timing = replace(timing, swap_dwell_s=1.0, fitter_margin=32, fitter_dwell_s=0.3, fitter_rest_s=2.0)
        return cls(
            voters,
            learners,
            timing,
            faults,
            calm_s=dice.choice((0.05, 0.3, 1.0)),
            propose_s=dice.choice((0.003, 0.02)),
        )

    @classmethod
    def _race(cls, dice: random.Random) -> Plan:
        """Build a plan that produces two simultaneous hosts if a member votes too early or hosts too long."""
        faults = Faults(
            delay_s=(0.0001, 0.0005),
            late=0.05,
            late_s=dice.choice((0.1, 2.0)),
            loss=dice.choice((0.0, 0.05)),
            disk_s=dice.choice(((0.0, 0.0), (0.0, 0.001), (0.0, 0.05))),
            unwind_s=(0.0, 0.3),
            clock_rates=(0.91, 1.09),
        )
        propose_s = dice.choice((0.02, 3.0))
        return cls(dice.choice((3, 3, 5)), 0, NO_DELAY, faults, calm_s=0.4, propose_s=propose_s, kind="race")

    @classmethod
    def _half_sent(cls, dice: random.Random) -> Plan:
        """Build a plan in which leaders repeatedly reach one follower and crash, as in figure 8 of the Raft
        paper.
        """
        faults = Faults(
            delay_s=(0.0002, 0.002),
            disk_s=(0.0, 0.001),
            clock_rates=CLOCK_RATES,
            entries_lost=dice.choice((0.4, 0.65, 0.65)),
            crash_after_answer=dice.choice((0.05, 0.3, 0.5)),
        )
        # The scenario needs four leaders in a row. Growing promises would leave time for too few elections.
        timing = replace(WIRED, batch_bytes=1, window_messages=1, stagger_s=0.003, promise_max_s=0.1)
        kinds = {"reach one and crash": 3, "crash host": 2, "restart all": 3, "heal": 1, "resign": 2}
        voters = dice.choice((5, 5, 3))
        return cls(voters, 0, timing, faults, calm_s=0.12, propose_s=0.02, kind="half sent", kinds=kinds)

    @classmethod
    def _duel(cls, dice: random.Random) -> Plan:
        """Build a plan with competing candidates in the same term, and voters that crash right after voting."""
        faults = Faults(
            delay_s=(0.0005, 0.02), late=0.1, late_s=0.2, double=0.1, disk_s=(0.0, 0.01), crash_after_vote=0.4
        )
        timing = replace(WIRED, stagger_s=0.0002, promise_ceiling_first_s=0.075)
        kinds = {"crash host": 4, "cut host": 2, "partition": 2, "heal": 4, "restart all": 4, "resign": 2}
        voters = dice.choice((3, 4, 5))
        return cls(voters, 0, timing, faults, calm_s=0.25, propose_s=0.05, kind="duel", kinds=kinds)

    @classmethod
    def _slow_answers(cls, dice: random.Random) -> Plan:
        """Build a plan with slow heartbeat responses, fast elections and maximum clock drift."""
        faults = Faults(
            delay_s=(0.0001, 0.001),
            late=0.01,
            late_s=0.4,
            slow_answers=0.7,
            disk_s=(0.0, 0.0005),
            clock_rates=(0.91, 1.09),
        )
        kinds = {"cut host": 6, "heal": 3, "pause host": 1, "crash host": 1, "restart all": 2}
        voters = dice.choice((3, 3, 5))
        return cls(voters, 0, NO_DELAY, faults, calm_s=0.5, propose_s=0.3, kind="slow answers", kinds=kinds)

    @classmethod
    def _relay(cls, dice: random.Random) -> Plan:
        """Build a plan with constant leadership transfers, delayed messages and server functions that stop
        slowly.
        """
        faults = Faults(
            delay_s=(0.0001, 0.002),
            late=0.15,
            late_s=dice.choice((0.3, 1.0)),
            double=0.1,
            disk_s=(0.0, 0.002),
            unwind_s=(0.0, 0.5),
            clock_rates=(0.91, 1.09),
        )
        kinds = {"hand over": 10, "cut host": 1, "cut one link": 2, "heal": 2, "restart behind host": 0.5,
                   "pause": 1, "crash": 1, "restart all": 2, "change membership": 1}  # fmt: skip
        timing = NO_DELAY if dice.random() < 0.6 else WIRED
        voters = dice.choice((3, 4, 5))
        return cls(voters, 0, timing, faults, calm_s=0.15, propose_s=0.02, kind="relay", kinds=kinds)

    @classmethod
    def _notices(cls, dice: random.Random) -> Plan:
        """Build a plan in which hosts crash and resign in quick succession.

        Notices are delayed, duplicated, lost, replayed and forged.
        """
        faults = Faults(
            delay_s=(0.0001, 0.002),
            late=0.2,
            late_s=dice.choice((0.3, 2.0)),
            loss=0.1,
            double=0.2,
            disk_s=(0.0, 0.002),
            unwind_s=(0.0, 0.5),
            clock_rates=(0.91, 1.09),
            watchdogs=0.7,
        )
        kinds = {"crash host": 5, "restart all": 5, "replay notice": 4, "forge notice": 1, "resign": 2,
                   "cut host": 1, "pause host": 1, "heal": 3, "hand over": 1, "change membership": 1}  # fmt: skip
        timing = dice.choice((NO_DELAY, Timing()))
        return cls(
            dice.choice((3, 4, 5)), 0, timing, faults, calm_s=0.2, propose_s=0.05, kind="notices", kinds=kinds
        )
