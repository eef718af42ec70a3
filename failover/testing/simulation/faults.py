"""The kinds of faults and player actions that a simulation can inject, and their relative frequencies."""

import random
from dataclasses import dataclass, replace
from enum import Enum

from failover.testing.simulation.simulated_network import Link

CLOCK_RATES = (0.905, 0.905, 1.0, 1.095, 1.095, 0.97, 1.04)
"""The possible speeds of a simulated clock, where 1.0 is an accurate clock.

The library supports clocks that run up to 10% fast or slow. Most of these speeds are near that limit, because a
timing bug is then most likely to produce two hosts at once.
"""


class FaultKind(Enum):
    """A kind of fault or player action that `simulate` can inject."""

    CRASH = "crash"
    """Kill a random member's process."""
    CRASH_HOST = "crash host"
    """Kill the host's process."""
    CRASH_IN_STEP = "crash soon"
    """Kill a random process in the middle of its work, after up to 10 more datagrams or disk writes."""
    CRASH_ALL = "crash all"
    """Kill all processes at once, as in a power failure, and restart them within a second."""
    RESTART = "restart"
    """Restart every member whose process is not running."""
    CLOSE = "close"
    """Shut a random member down gracefully."""
    CLOSE_HOST = "close host"
    """Shut the host down gracefully."""
    PAUSE = "pause"
    """Freeze a random process, as SIGSTOP does, while its clocks keep running."""
    PAUSE_HOST = "pause host"
    """Freeze the host's process, as SIGSTOP does, while its clocks keep running."""
    PAUSE_IN_STEP = "pause in step"
    """Freeze a random process in the middle of its work, at a clock reading, a socket call or a disk call."""
    STALE_MESSAGES = "late answers"
    """Restart a random member, and let its peers send the new process messages that were meant for the old one."""
    BUSY = "busy"
    """Block a random member's event loop with application code. The heartbeat thread keeps running."""
    BUSY_HOST = "busy host"
    """Block the host's event loop with application code. The heartbeat thread keeps running."""
    SUSPEND = "suspend"
    """Put a random computer to sleep without warning. Datagrams sent to it are lost until it wakes up."""
    SLEEP_HOST = "sleep host"
    """Put the host's computer to sleep, after warning the host up to 1.5 seconds in advance."""
    REPLAY_EXIT_NOTICE = "replay exit notice"
    """Resend a watchdog's earlier crash report (an exit notice) to all members, as an eavesdropper could."""
    FORGE_EXIT_NOTICE = "forge exit notice"
    """Send all members a forged report that the host has crashed.

    A genuine crash report (an exit notice) contains a secret. The forged report contains random bytes instead.
    """
    CLOCK_RATE = "clock rate"
    """Change the clock speed of a random process."""
    PARTITION = "partition"
    """Split the network into two groups that cannot reach each other."""
    ONE_WAY = "one way"
    """Drop all incoming or all outgoing datagrams of a random member."""
    CUT_LINK = "cut link"
    """Drop all datagrams in one direction between two random members."""
    CUT_HOST = "cut host"
    """Disconnect the host from one member or from all members, in one direction or both."""
    SLOW_LINK = "slow link"
    """Delay the datagrams from one random member to another by up to 2 seconds."""
    HEAL = "heal"
    """Repair all cut and slow links, and resume all paused or sleeping processes."""
    CHANGE_ADDRESS = "move"
    """Change a running member's public address, as NAT rebinding does."""
    RESTART_AT_NEW_ADDRESS = "return elsewhere"
    """Crash a member and restart it at a different address."""
    SLOW_DISK = "slow disk"
    """Stall a random disk for up to 0.3 seconds."""
    HANG_DISK = "hang disk"
    """Stall a random disk for 1 to 20 seconds."""
    FULL_DISK = "full disk"
    """Make a random disk reject writes for up to 5 seconds."""
    HAND_OVER = "hand over"
    """Request a leadership transfer, which makes another member the host."""
    JOIN = "join"
    """Invite a new member and start it on a new computer."""
    LEAVE = "leave"
    """Make a random member leave the cluster permanently."""
    REMOVE = "remove"
    """Remove a random member from the cluster."""


FAULT_WEIGHTS = {
    FaultKind.CRASH: 3.0,
    FaultKind.CRASH_HOST: 2.0,
    FaultKind.CRASH_IN_STEP: 3.0,
    FaultKind.CRASH_ALL: 0.3,
    FaultKind.RESTART: 6.0,
    FaultKind.CLOSE: 1.5,
    FaultKind.CLOSE_HOST: 0.5,
    FaultKind.PAUSE: 2.0,
    FaultKind.PAUSE_HOST: 2.0,
    FaultKind.PAUSE_IN_STEP: 4.0,
    FaultKind.STALE_MESSAGES: 1.5,
    FaultKind.BUSY: 2.0,
    FaultKind.BUSY_HOST: 2.0,
    FaultKind.SUSPEND: 1.0,
    FaultKind.SLEEP_HOST: 1.0,
    FaultKind.REPLAY_EXIT_NOTICE: 1.0,
    FaultKind.FORGE_EXIT_NOTICE: 0.5,
    FaultKind.CLOCK_RATE: 1.0,
    FaultKind.PARTITION: 2.0,
    FaultKind.ONE_WAY: 2.0,
    FaultKind.CUT_LINK: 1.5,
    FaultKind.CUT_HOST: 2.5,
    FaultKind.SLOW_LINK: 1.0,
    FaultKind.HEAL: 6.0,
    FaultKind.CHANGE_ADDRESS: 0.5,
    FaultKind.RESTART_AT_NEW_ADDRESS: 0.5,
    FaultKind.SLOW_DISK: 1.5,
    FaultKind.HANG_DISK: 0.5,
    FaultKind.FULL_DISK: 1.0,
    FaultKind.HAND_OVER: 2.0,
    FaultKind.JOIN: 1.5,
    FaultKind.LEAVE: 0.5,
    FaultKind.REMOVE: 0.5,
}
"""The relative frequency of each fault kind."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Faults:
    """Configures the faults that `simulate` injects.

    The defaults enable every kind of fault. `Faults.none()` disables all faults.
    """

    every_s: float = 1.0
    """Mean time between two injected faults, in simulated seconds."""
    kinds: frozenset[FaultKind] = frozenset(FaultKind)
    """The kinds of faults that may be injected."""
    link: Link = Link(loss=0.01, duplication=0.01, reordering=0.01)
    """The latency, packet loss and duplication of a network link that has no injected fault."""
    disk_s: tuple[float, float] | None = (0.0002, 0.002)
    """Minimum and maximum duration of a disk write in seconds, or None for instant writes."""
    sqlite_fraction: float = 0.3
    """The fraction of computers that use a real SQLite file instead of in-memory storage."""
    clock_rates: tuple[float, ...] = CLOCK_RATES
    """The possible clock speeds, where 1.0 is an accurate clock. Each process gets a random one."""
    computers_max: int = 9
    """Maximum number of computers in the simulation, including those that join during the run."""

    @classmethod
    def none(cls) -> Faults:
        """Return a configuration with no faults, a lossless network and accurate clocks."""
        return cls(kinds=frozenset(), link=Link(), sqlite_fraction=0.0, clock_rates=(1.0,))

    @classmethod
    def draw(cls, seed: int) -> Faults:
        """Return a random configuration derived from `seed`.

        The fault rate, network quality, disk speed, storage type and clock drift all vary with the seed.
        """
        rng = random.Random(f"faults {seed}")
        return cls(
            every_s=rng.choice((0.2, 0.7, 2.0)),
            link=rng.choice(LINKS),
            disk_s=rng.choice((None, (0.0, 0.0), (0.0002, 0.002), (0.001, 0.02), (0.01, 0.12))),
            sqlite_fraction=rng.choice((0.0, 0.3, 1.0)),
            clock_rates=CLOCK_RATES if rng.random() < 0.8 else (1.0,),
        )

    def without(self, *kinds: FaultKind) -> Faults:
        """Return a copy of this configuration with the given fault kinds disabled."""
        return replace(self, kinds=self.kinds - set(kinds))


LINKS = (
    Link(),
    Link(delay_s=(0.0005, 0.005), reordering=0.01, reordering_s=0.1, loss=0.01, duplication=0.01),
    Link(delay_s=(0.001, 0.02), reordering=0.05, reordering_s=0.5, loss=0.05, duplication=0.05),
    Link(delay_s=(0.0001, 0.03), reordering=0.1, reordering_s=3.0, loss=0.25, duplication=0.2),
    Link(delay_s=(0.02, 0.06), reordering=0.02, reordering_s=1.0, loss=0.02, duplication=0.02),
)
