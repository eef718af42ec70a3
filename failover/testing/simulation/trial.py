"""One simulation run: a fault phase that tests safety, then a recovery phase that tests liveness.

The recovery phase removes all faults from a randomly chosen quorum of members. Within a time limit, these healthy
members must elect a host, serve requests and reach the same state.

A member outside that quorum might get one permanent fault:

- Its computer is powered off.
- Its network connection fails in one or both directions.
- Its disk is full or stalled.
"""

import random
import zlib
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from itertools import chain

from failover.errors import FailoverError
from failover.ids import LogIndex, Term
from failover.member import Member
from failover.net.addresses import Address, RelayedAddress
from failover.raft.membership import Membership
from failover.raft.timing import Timing
from failover.settings import Settings
from failover.testing.linearizability.check import check_linearizable
from failover.testing.linearizability.models import AppendOnlyList
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer, MemberProcess, core_of
from failover.testing.simulation.example_game import ExampleGame, ItemList, Workload
from failover.testing.simulation.faults import Faults
from failover.testing.simulation.schedule import FaultSchedule
from failover.testing.simulation.simulated_network import Link
from failover.testing.simulation.world import Program

FAULT_PHASE_S = 30.0
ELECTION_LIMIT_S = 60.0
"""Time limit for electing a host after fault injection has ended.

The limit is long because members may have to reconnect first. A member waits up to 5 s before retrying a
handshake. If it believes that the peer has failed, it waits up to 30 s.
"""
CONVERGENCE_LIMIT_S = 60.0
RETRY_DELAY_S = 0.2
DIGEST_EVERY = 16
PERMANENT_FAULTS = {
    "off": "is powered off",
    "cut off": "is disconnected",
    "mute": "cannot send",
    "deaf": "cannot receive",
    "disk full": "has a full disk",
    "disk hangs": "has a stalled disk",
    "well": "gets no new faults",
}
"""What can happen to a member outside the healthy quorum: its key in `Report.counts`, and its trace text."""


@dataclass(frozen=True, slots=True)
class TrialResult:
    """The statistics of one simulation run."""

    digest: int
    """A checksum of the run. Identical runs produce the same value."""
    simulated_s: float
    tenures: int
    committed: int
    elected_s: float
    """Simulated seconds from the start of the recovery phase until there was a host."""
    agreed_s: float
    happened: Counter[str]


@dataclass(frozen=True, slots=True)
class LogEnd:
    """The last term and index of a member's log, and the latest membership in that log."""

    last_term: Term
    last_index: LogIndex
    membership: Membership | None


class ClusterTrial:
    """One simulation run, determined by its seed.

    Args:
        seed: Determines every random choice in the run.
        program: The application to run. If None, the example game runs, and its history is checked for
            linearizability.
        members: The initial number of members, or None to choose the number at random.
        faults: The faults to inject, or None for a random configuration.
        witness: Whether to add a witness. If None, the example game gets a witness at random, and any other
            program gets no witness.
        survivor_continues: The value of that setting in the example game.
        stormy_s: How long to inject faults, in simulated seconds.
        settle: A function that performs final checks. It receives the simulated cluster at the end of the run.
        trace: Called with one line of text for each event in the simulation.
    """

    def __init__(
        self,
        seed: int,
        *,
        program: Program | None = None,
        members: int | None = None,
        faults: Faults | None = None,
        witness: bool | None = None,
        survivor_continues: bool = False,
        stormy_s: float = FAULT_PHASE_S,
        settle: Callable[[SimulatedCluster], None] | None = None,
        trace: Callable[[str], None] | None = None,
    ) -> None:
        self._seed = seed
        rng = random.Random(f"stack plan {seed}")
        self.faults = faults or Faults.draw(seed)
        self.members = members or rng.choice((1, 2, 3, 3, 3, 4, 5, 5, 6))
        self._has_witness = draws_witness(seed, self.members) if witness is None and program is None else witness
        self._fault_phase_s = stormy_s
        self._settle = settle
        self._game: ExampleGame | None = None
        if program is None:
            self._game = ExampleGame(Workload.draw(rng))
            program = Program(
                machine=ItemList,
                serve=self._game.serve if rng.random() < 0.8 else None,
                play=self._game.play,
                settings=replace(draw_settings(rng, self.faults.link), survivor_continues=survivor_continues),
            )
        self.simulation = SimulatedCluster(
            seed,
            program,
            link=self.faults.link,
            clock_rates=self.faults.clock_rates,
            digest_every=1 if self._game is not None else DIGEST_EVERY,
            trace=trace,
        )
        if self._game is not None:
            self._game.world = self.simulation

    def run(self) -> TrialResult:
        """Inject faults, wait for the cluster to recover, and return the run's statistics.

        Raises:
            Violation: A guarantee was broken, or the cluster did not recover in time.
        """
        with self.simulation as world:
            self._begin()
            FaultSchedule(world, self._seed, self.faults, world.time.now + self._fault_phase_s)
            world.run(self._fault_phase_s)
            healthy = self._make_healthy()
            elected_s = world.run_until(
                lambda: self._has_host(healthy), ELECTION_LIMIT_S, "after the faults ended, no host was elected"
            )
            agreed_s = self._agree(healthy)
            if self._settle is not None:
                self._settle(world)
            observer = world.observer
            outcome = TrialResult(
                # Include the RNG's next value in the checksum. Two runs then get different checksums if one run
                # drew more random numbers than the other.
                zlib.crc32(f"{observer.digest} {world.rng.random()}".encode()),
                world.time.now,
                observer.tenures,
                observer.committed,
                elected_s,
                agreed_s,
                world.happened,
            )
        if self._game is not None:
            check_linearizable(self._game.history, AppendOnlyList()).require()
        return outcome

    def _begin(self) -> None:
        """Create the cluster and let the other members join. The network has no faults during this step."""
        world, faults = self.simulation, self.faults
        rng = random.Random(f"stack disks {self._seed}")
        for _ in range(self.members):
            world.add_computer(has_file=rng.random() < faults.sqlite_fraction, disk_s=faults.disk_s)
        if self._has_witness:
            world.add_computer(
                has_file=rng.random() < faults.sqlite_fraction, disk_s=faults.disk_s, is_witness=True
            )
            world.happened["witnessed"] += 1
        world.network.link = Link()
        self._gather()
        world.network.link = faults.link

    def _gather(self) -> None:
        world = self.simulation
        world.create_cluster()
        if len(world.computers) > 1:
            world.join_computers(world.computers[1:])

    # --- recovery phase ---

    def _make_healthy(self) -> list[Computer]:
        """Remove all faults from a quorum of computers, and return those computers.

        A computer outside that quorum might get a permanent fault, chosen at random.
        """
        world = self.simulation
        if self._game is not None:
            self._game.is_fault_free = True
        world.network.cut.clear()
        world.network.slow.clear()
        world.network.link = Link()
        healthy = self._choose()
        world.trace(f"the faults end for {', '.join(sorted(map(str, healthy)))}")
        for computer in world.computers:
            computer.disk.is_full, computer.disk.stalled_until = False, 0.0
            if computer in healthy:
                computer.is_kept_running = True
                computer.restart()
                if computer.process is not None:
                    computer.process.crash_countdown = None
                    computer.process.wake()
            else:
                self._add_permanent_fault(computer)
        return healthy

    def _add_permanent_fault(self, computer: Computer) -> None:
        world = self.simulation
        others = [other.number for other in world.computers if other is not computer]
        sickness = world.rng.choice(tuple(PERMANENT_FAULTS))
        world.happened[f"sick: {sickness}"] += 1
        world.trace(f"{computer} {PERMANENT_FAULTS[sickness]} for the rest of the run")
        match sickness:
            case "off":
                computer.crash(silently=True)
            # Only `SimulatedWriter` retries the writes that a full disk rejects. If `disk_s` is None, the computer
            # does not use that writer, so skip this fault.
            case "disk full" if computer.disk_s is not None:
                computer.disk.is_full = True
            case "disk hangs":
                computer.disk.stalled_until = float("inf")
        if sickness in ("cut off", "mute"):
            world.network.cut.update((computer.number, other) for other in others)
        if sickness in ("cut off", "deaf"):
            world.network.cut.update((other, computer.number) for other in others)

    def _choose(self) -> list[Computer]:
        """Choose a random set of computers that can elect a leader without help from other computers.

        The chosen computers must form a quorum of the committed membership. Their logs might contain a newer,
        uncommitted membership. They must form a quorum of that membership too.
        """
        world, rng = self.simulation, random.Random(f"stack healthy {self._seed}")
        committed = world.observer.one_history.membership
        assert committed is not None
        members = [c for c in world.computers if c.member in committed.members]
        for _ in range(50):
            chosen = rng.sample(members, rng.randint(1, len(members)))
            if is_quorum(chosen, committed) and is_quorum(chosen, newest_membership(chosen)):
                return chosen
        return members

    def _has_host(self, healthy: list[Computer]) -> bool:
        if self.simulation.observer.host() is not None:  # the host need not be one of the healthy computers
            return True
        if not is_quorum(reachable_members(healthy), newest_membership(healthy)):
            # The healthy computers no longer form a quorum, so stop waiting for a host. This can happen if the set
            # of voters changed after the healthy computers were chosen. For example, a learner might have become a
            # voter just before it was disconnected. A quorum might then need the vote of a faulty member.
            self.simulation.happened["quorum moved away"] += 1
            return True
        return False

    def _agree(self, healthy: list[Computer]) -> float:
        """Wait until each healthy member has completed one request and has applied all committed entries.

        Returns the elapsed time in simulated seconds.
        """
        world = self.simulation
        asked: set[Member] = set()
        answered: set[MemberProcess] = set()

        def task(process: MemberProcess) -> Callable[[Member], Awaitable[None]]:
            if self._game is None or process.computer.is_witness:
                return Member.read_barrier
            return self._game.put

        def ask(process: MemberProcess | None) -> None:
            if process is None or process.member is None or process.member in asked:
                return
            member = process.member  # a room can reopen its member within one process
            asked.add(member)

            def hears(result: object) -> None:
                if isinstance(result, FailoverError):
                    world.time.after(RETRY_DELAY_S, lambda: asked.discard(member))
                else:
                    answered.add(process)

            process.run_task(task(process), hears)

        def is_done() -> bool:
            present = reachable_members(healthy)
            if not is_quorum(present, newest_membership(healthy)):
                return True
            for computer in present:
                ask(computer.process)
            goal = len(world.observer.one_history.committed)
            return world.observer.host() is not None and all(
                computer.process in answered and applied(computer) >= goal for computer in present
            )

        took_s = world.run_until(
            is_done, CONVERGENCE_LIMIT_S, "after the faults ended, the members did not reach the same state"
        )
        present = reachable_members(healthy)
        world.happened["lost touch"] += any(
            not computer.is_gone and computer not in present for computer in healthy
        )
        world.happened["quorum moved away"] += not is_quorum(present, newest_membership(healthy))
        return took_s


WITNESSED = 0.3
"""The fraction of runs with 2 to 4 players that also have a witness."""


def draws_witness(seed: int, players: int) -> bool:
    """Return True if the simulation run for this seed includes a witness.

    The choice uses a separate RNG, so that it does not affect the run's other random choices.
    """
    return 2 <= players <= 4 and random.Random(f"stack witness {seed}").random() < WITNESSED


RACE = Timing(
    heartbeat_s=0.1, promise_s=1.0, promise_ceiling_first_s=1.0, margin_s=0.002, stagger_s=0.002,
)  # fmt: skip
"""Timing settings that make it easy to detect a member that votes after promising not to.

Elections are fast and leases are long. A forbidden vote therefore elects a new host while the old host's lease is
still valid, and the checkers find two hosts.
"""


def draw_settings(rng: random.Random, link: Link) -> Settings:
    """Return random settings, biased toward frequent snapshots and frequent digest comparisons."""
    timing = rng.choice((Settings(), Settings.wired() if link.delay_s[0] < 0.02 else Settings.internet())).timing
    if link.delay_s[1] < 0.02 and rng.random() < 0.25:
        timing = RACE
    if rng.random() < 0.7:
        timing = replace(timing, snapshot_entries=rng.choice((30, 100)), kept_entries=rng.choice((0, 5, 30)))
    return Settings(
        timing=timing,
        serve_back_off_s=0.5,
        digest_every=rng.choice((4, 256)),
        reads=rng.choice(("lease", "lease", "quorum")),
    )


def applied(computer: Computer) -> int:
    """Return the last log index that the computer's member has applied, or 0 if no member is running."""
    process = computer.process
    return 0 if process is None or process.node is None else core_of(process.node).applied_index


def reachable_members(healthy: list[Computer]) -> list[Computer]:
    """Return the healthy computers that are still members and can reach another healthy member.

    Even a healthy member can be unreachable. Suppose that its address changes while it is disconnected, and all
    the peers that it knew leave in the meantime. Then neither side knows the other's address, and the member needs
    a new ticket.
    """
    present = [computer for computer in healthy if not computer.is_gone]
    return [one for one in present if len(present) == 1 or any(can_connect(one, other) for other in present)]


def can_connect(one: Computer, other: Computer) -> bool:
    """Return True if two computers can connect to each other.

    Each must regard the other as a member of the cluster, and at least one must know the other's address.
    """
    here, there = addresses(one, other), addresses(other, one)
    return one is not other and bool(here and there) and (other.address in here or one.address in there)


def addresses(one: Computer, other: Computer) -> tuple[Address | None, ...]:
    """Return the addresses at which computer `one` believes that it can reach computer `other`.

    The result is empty only if `one` does not regard `other` as a member. The result contains None if `one` has no
    active route to `other`.
    """
    if one.process is None or one.process.node is None or other.member is None:
        # One of the two members has not started yet, so assume that `one` will learn the right address.
        return (other.address,)
    peer = one.process.node.engine._peers._members.get(other.member)
    noted = [
        info.parsed_addresses() for info in one.process.node.startup.known.members if info.member == other.member
    ]
    if peer is None:
        return ()
    active = () if isinstance(peer.paths.active, RelayedAddress) else (peer.paths.active,)
    return (*active, *peer.addresses.known, *peer.addresses.claimed, *chain(*noted))


def log_end(computer: Computer) -> LogEnd:
    """Return the last term, last index and latest membership of the computer's Raft log.

    The values come from the running process if there is one, and otherwise from the disk.
    """
    process, disk = computer.process, computer.disk.durable
    if process is not None and process.node is not None:
        log = core_of(process.node).log
        return LogEnd(log.last_term, log.last_index, log.membership)
    if disk.entries:
        last = disk.entries[max(disk.entries)]
        memberships = [entry.membership for entry in disk.entries.values() if entry.membership is not None]
        membership = memberships[-1] if memberships else disk.snapshot.membership if disk.snapshot else None
        return LogEnd(last.term, last.index, membership)
    if disk.snapshot is not None:
        return LogEnd(disk.snapshot.last_term, disk.snapshot.last_index, disk.snapshot.membership)
    return LogEnd(Term(0), LogIndex(0), None)


def newest_membership(computers: list[Computer]) -> Membership | None:
    """Return the membership from the most up-to-date log among `computers` (Raft paper, section 5.4.1)."""
    best = max(
        (log_end(computer) for computer in computers), key=lambda e: (e.last_term, e.last_index), default=None
    )
    return best.membership if best is not None else None


def is_quorum(computers: list[Computer], membership: Membership | None) -> bool:
    """Return True if `computers` form a quorum of `membership`."""
    return membership is not None and membership.has_quorum([c.member for c in computers if c.member is not None])
