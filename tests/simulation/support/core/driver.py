"""Drives one Raft core in tests: creates it from a disk, feeds it inputs and executes its effects.

This is the tests' counterpart of `MainLoop`. It fixes what each effect means and the order in which effects run.
Subclasses decide only how long things take and where messages go: `Bench` for a single core, and the two
subclasses of `Process` for scripts and for the seeded simulation.
"""

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple, Self

from failover.ids import MemberId
from failover.raft.core import Core
from failover.raft.effects import Effects, SnapshotMeta, Write
from failover.raft.messages import Entry, InstallSnapshot, Message
from failover.raft.timing import Timing
from failover.testing.checkers import Violation
from failover.testing.simulation.simulated_disk import DurableState

Messages = Sequence[tuple[MemberId, Message]]


class DiskJob(NamedTuple):
    """A write or a snapshot that is to be made durable."""

    content: Write | SnapshotMeta
    replaces_log: bool = False
    """True for a snapshot from the leader that is being installed."""


def take_effects(core: Core, now: float) -> Effects:
    """Take the core's effects. Raises Violation if `Core.idle_deadline` had claimed that there would be none."""
    deadline = core.idle_deadline(now)
    effects = core.take_effects(now)
    if deadline is not None and effects != Effects(deadline=deadline):
        raise Violation(f"the core claimed to be idle, but had these effects: {effects}")
    return effects


class Driver(ABC):
    """One core and its disk. By default, disk jobs complete and server functions stop immediately."""

    core: Core
    effects: Effects
    """The effects that were taken last; their deadline is when the next tick is due."""

    def __init__(self, me: MemberId, disk: DurableState, timing: Timing) -> None:
        self.me = me
        self.disk = disk
        self.timing = timing
        self.host_is_slow = False
        """If set, a cancelled server function keeps running until `host_stopped` is called."""

    def load(self, dice: Callable[[], float]) -> None:
        """Create the core from the contents of the disk, as a starting process does."""
        self._last_written = self._last_stored = 0
        self._awaiting_store: deque[tuple[int, Messages]] = deque()
        self.core = Core(
            self.me,
            timing=self.timing,
            hard_state=self.disk.hard_state,
            snapshot=self.disk.snapshot,
            entries=list(self.disk.entries.values()),
            rng=dice,
            now=self.clock(),
        )

    def rank_by_name(self) -> None:
        """Act as if a leader had ranked the voters by name, witnesses last, so that elections are predictable."""
        membership = self.core.log.membership
        if membership is not None and self.me in membership.all_voters:
            order = sorted(membership.all_voters, key=lambda voter: (voter in membership.witnesses, voter))
            self.core._state.policy.fitness.rank = order.index(self.me)
            self.core._candidate_role.reset_timer(self.clock())

    # --- inputs, each followed by a round ---

    def tick(self) -> Self:
        self.core.tick(self.clock())
        return self.round()

    def receive(self, sender: MemberId, message: Message) -> None:
        self.core.receive(sender, message, self.clock())
        self.round()

    def propose(self, command: bytes | str = b"x") -> Entry | None:
        entry = self.core.propose(command.encode() if isinstance(command, str) else command, self.clock())
        self.round()
        return entry

    def host_stopped(self) -> None:
        self.report_host_stopped()
        self.round()

    def transfer_ended(self, to: MemberId, *, arrived: bool) -> None:
        self.core.on_snapshot_sent(to, self.clock(), arrived=arrived)
        self.round()

    # --- effects ---

    def round(self) -> Self:
        """Take and execute the core's effects until there are none left."""
        while True:
            effects = self.effects = take_effects(self.core, self.clock())
            self.observe(effects)
            if not self.execute(effects):
                return self

    def execute(self, effects: Effects) -> bool:
        """Execute effects in the order of their fields, and return whether the core may have more."""
        has_more = effects.stop_host is not None and self.stop_host()
        if effects.messages_now:
            self.send(effects.messages_now)
        if effects.write is not None:
            self._last_written = effects.write.number
            has_more |= self.submit(DiskJob(effects.write))
        if effects.messages_after_store:
            self.send_after_store(effects.messages_after_store)
        if effects.apply:
            has_more |= self.apply(effects.apply)
        if effects.install_snapshot is not None:
            has_more |= self.submit(DiskJob(effects.install_snapshot, replaces_log=True))
        if effects.keep_snapshot is not None:
            has_more |= self.submit(DiskJob(effects.keep_snapshot))
        for to in effects.send_snapshot:
            self.send_snapshot(to)
        if effects.take_snapshot:
            has_more |= self.submit(DiskJob(self._snapshot_at_applied_index()))
        return has_more

    def _snapshot_at_applied_index(self) -> SnapshotMeta:
        log, index = self.core.log, self.core.applied_index
        at, term = log.membership_at(index), log.term_at(index)
        assert at is not None and term is not None
        return SnapshotMeta(index, term, at.membership, at.index)

    def snapshot_message(self) -> InstallSnapshot:
        """Return the message that stands for a transfer of the stored snapshot."""
        meta = self.disk.snapshot
        assert meta is not None
        return InstallSnapshot(
            self.core.term, meta.last_index, meta.last_term, meta.membership, meta.membership_index, 0
        )

    # --- completions, which do not start a round ---

    def make_durable(self, job: DiskJob) -> None:
        """Change what survives a crash. The core does not know until `report_durable`."""
        if isinstance(job.content, Write):
            self.disk.write(job.content)
        else:
            self.disk.save_snapshot(job.content, replaces_log=job.replaces_log)

    def report_durable(self, job: DiskJob) -> bool:
        """Report a finished disk job to the core, and return whether a round is needed."""
        if isinstance(job.content, Write):
            self._last_stored = job.content.number
            needs_round = self.core.on_stored(self._last_stored, self.clock())
            while self._awaiting_store and self._awaiting_store[0][0] <= self._last_stored:
                self.send(self._awaiting_store.popleft()[1])
            return needs_round
        if job.replaces_log:
            self.core.on_snapshot_installed(self.clock())
        else:
            self.core.on_snapshot_stored(job.content, self.clock())
        return True

    def report_host_stopped(self) -> None:
        self.core.on_host_stopped(self.clock())

    # --- the environment; methods that return a bool return True if they gave the core new input ---

    @abstractmethod
    def clock(self) -> float:
        """Return the time on this member's own clock."""

    @abstractmethod
    def observe(self, effects: Effects) -> None:
        """Inspect effects before they are executed."""

    @abstractmethod
    def send(self, messages: Messages) -> None:
        """Put messages on the network."""

    def send_after_store(self, messages: Messages) -> None:
        if self._last_stored >= self._last_written:
            self.send(messages)
        else:
            self._awaiting_store.append((self._last_written, messages))

    def send_snapshot(self, to: MemberId) -> None:
        self.send([(to, self.snapshot_message())])

    def submit(self, job: DiskJob) -> bool:
        self.make_durable(job)
        self.report_durable(job)
        return True

    def apply(self, entries: Sequence[Entry]) -> bool:
        return self.core.on_applied(entries[-1].index, self.clock())

    def stop_host(self) -> bool:
        if not self.host_is_slow:
            self.report_host_stopped()
        return not self.host_is_slow
