"""Defines a model: its members, the actions allowed and their budgets, and the bounds of the search."""

import math
from dataclasses import dataclass, field

from failover.ids import MemberId
from failover.raft.timing import Timing

TICK_S = 0.1
"""True time advances in ticks of this length. Actions within a tick are simultaneous, and occur in every order."""
SLOW, EXACT, FAST = 0.9, 1.0, 1.1
"""The slowest supported clock rate, the exact rate, and the fastest supported rate."""
SHORT_S, LONG_S = 0.22, 0.44
"""Promise lengths of exactly 2 and 4 ticks on a fast clock. Leases (81 %) last 1.98 and 3.96 ticks on a slow
one.
"""

A, B, C, D = (MemberId(name) for name in (b"A", b"B", b"C", b"D"))


def timing(promise_max_s: float = SHORT_S, ceiling_first_s: float = SHORT_S) -> Timing:
    """Return timings with few heartbeat rounds and no stagger, so a member may act as early as the core allows."""
    return Timing(
        heartbeat_s=0.09,  # a new round at every tick, even on a slow clock
        promise_s=SHORT_S,
        promise_max_s=promise_max_s,
        promise_ceiling_first_s=ceiling_first_s,
        margin_s=0.001,
        stagger_s=0.0,
        repeat_min_s=math.inf,
        notice_s=math.inf,  # the commit index travels with heartbeats and entries
        write_stall_s=math.inf,
        hand_over_s=0.2,
    )


Change = tuple[frozenset[MemberId], frozenset[MemberId]]
"""The voters and learners of a target membership."""


@dataclass(frozen=True, kw_only=True)
class Model:
    """A small scenario, limited to the actions that affect one part of the protocol so that it is explored
    deeply.
    """

    name: str
    about: str
    voters: tuple[MemberId, ...] = (A, B, C)
    strangers: tuple[MemberId, ...] = ()
    """Processes that are not yet members. They start with the cluster's first log entry."""
    witnesses: tuple[MemberId, ...] = ()
    rates: tuple[tuple[float, ...], ...] = ((SLOW, FAST, FAST), (FAST, SLOW, SLOW))
    """Assignments of clock rates to the members. Each assignment is explored."""
    timing: Timing = field(default_factory=timing)
    slow_disks: tuple[MemberId, ...] = ()
    """Members whose writes complete in a separate action, and are lost in an earlier crash. Other disks are
    instant.
    """
    slow_function: bool = False
    """If True, the server function finishes stopping in a separate action, and not in the step that stops it."""
    pre_votes: bool = False
    """If True, pre-vote messages are modeled; otherwise every pre-vote is granted immediately.

    Granting a pre-vote changes no state and no guarantee depends on pre-votes, so omitting them covers more
    behaviors with fewer states.
    """
    elected: bool = True
    """If True, the search starts with A as host of term 2; otherwise it starts at cluster creation."""
    asks_long: bool = False
    """If True, leaders initially request long promises."""
    late: MemberId | None = None
    """If set, the first host has committed a command that is still in flight to this member."""
    budget: dict[str, int] = field(default_factory=dict)
    """Maximum number of occurrences of each action: crash, propose, resign, hand over, change, ask, forge."""
    watchdogs: tuple[MemberId, ...] = ()
    """Members whose crashes send an exit notice. Like any message, it may be delayed, duplicated or lost."""
    survivor_continues: bool = False
    """If True, one of two voters continues alone after the other's exit notice.

    Handshakes are not modeled, so a member learns of a restart only from the new process's `PeerCommitment`.
    Unlike the real network layer, the model also delivers messages from and to earlier processes.
    """
    crashing: tuple[MemberId, ...] = (A, B, C, D)
    crash_order: tuple[MemberId, ...] = ()
    """If set, the members crash only in this order, which lets the search go deeper."""
    hand_over_to: tuple[MemberId, ...] = ()
    changes: tuple[Change, ...] = ()
    passive: tuple[MemberId, ...] = ()
    """Members that respond but never campaign. If the followers are symmetric, one possible candidate is
    enough.
    """
    bundled: bool = False
    """If True, one step's messages to a member share a datagram, as in production. This gives fewer, larger
    steps.
    """
    term_max: int = 4
    rounds_max: int = 2
    """Maximum number of heartbeat rounds in one term."""
    rounds_more: int = 1
    """Number of heartbeat rounds that the initial host may send after the search begins."""
    ticks_max: int | None = None
    """Maximum number of ticks of true time, or None for no limit."""
    states_max: int = 400_000
    """The search stops after this many states, even if more are reachable."""

    @property
    def members(self) -> tuple[MemberId, ...]:
        """The voters, followed by the processes that are not yet members."""
        return self.voters + self.strangers
