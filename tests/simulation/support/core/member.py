"""A process in the seeded simulation: its clock rate, disk latency and shutdown time are drawn at random."""

import math
from functools import partial
from hashlib import sha256
from typing import TYPE_CHECKING, NamedTuple

from failover.ids import MemberId, Term
from failover.raft.effects import Effects
from failover.raft.messages import UNKNOWN_HINT, InstallSnapshot, Message
from failover.raft.status import Role
from failover.testing.simulation.simulated_disk import DurableState
from failover.testing.simulation.virtual_time import Action
from tests.simulation.support.core.driver import DiskJob, Messages
from tests.simulation.support.core.world import TICK_SLACK_S, TRANSFER_TIMEOUT_S, Process

if TYPE_CHECKING:
    from tests.simulation.support.core.simulation import CoreSimulation

CLOCK_ORIGIN_MAX = 1e6


class ExitNotice(NamedTuple):
    """A watchdog's datagram, which travels over the same faulty links as the core's messages."""

    secret: bytes


class SimulatedMember(Process):
    """Offers the faults of one process; a `Schedule` decides when they happen."""

    world: CoreSimulation

    def __init__(self, world: CoreSimulation, me: MemberId, disk: DurableState) -> None:
        super().__init__(world, me, disk)
        self.snapshots_received: set[InstallSnapshot] = set()
        """Snapshots that arrived, whether or not they were stored before a crash."""
        self.hint = UNKNOWN_HINT
        """The computer's fitness, which survives a restart."""
        self._tick_at = math.inf
        self._disk_stalled_until = 0.0
        self._disk_batch: list[DiskJob | Action] = []
        """The transaction being written: its jobs, and the actions that wait for the jobs before them."""
        self._disk_queue: list[DiskJob | Action] = []

    def start(self) -> None:
        """Start the process from its disk, as if after a reboot that reset its clock."""
        random = self.world.random
        self.rate = random.choice(self.world.faults.clock_rates)
        self.clock_origin = random.uniform(0, CLOCK_ORIGIN_MAX)
        self._tick_at, self._disk_batch, self._disk_queue = math.inf, [], []
        self.load(random.random)
        self.core.set_fitness(self.hint)
        self._led_term = Term(0)
        self._exit_secret = None
        if self.world.faults.watchdogs and random.random() < self.world.faults.watchdogs:
            self._exit_secret = random.randbytes(32)
            self.core.set_exit_commitment(sha256(self._exit_secret).digest())
        self.round()

    def crash(self) -> None:
        """Kill the process. Its watchdog, if it has one, sends the exit notice."""
        was_alive = self.alive
        super().crash()
        if was_alive and self._exit_secret is not None:
            self.world.rules.promises.release(self._led_term)
            self.world.exit_secrets.append(self._exit_secret)
            self.send([(other, ExitNotice(self._exit_secret)) for other in self.world.members])

    def observe(self, effects: Effects) -> None:
        if self.core.role is Role.LEADER:
            self._led_term = self.core.term
        super().observe(effects)

    def change_fitness(self, hint: int) -> None:
        self.hint = hint
        self.core.set_fitness(hint)

    def pause(self, seconds: float) -> None:
        """Suspend the process, as SIGSTOP or a closed lid does."""
        if self.alive:
            self._pause_until(max(self.paused_until, self.world.now + seconds))

    def wake(self) -> None:
        """End a pause early."""
        if self.paused_until > self.world.now:
            self._pause_until(self.world.now)

    def _pause_until(self, when: float) -> None:
        self.paused_until = when
        self.world.at(when, partial(self._resume, self.life))

    def _resume(self, life: int) -> None:
        if life == self.life and self.is_running:
            self.run_backlog()

    def first_of_all(self, action: Action) -> None:
        """Run an action now, or ahead of the backlog on waking, as another thread could."""
        if self.is_running and not self._backlog:
            action()
        else:
            self._backlog.insert(0, action)

    def schedule_tick(self, when: float) -> None:
        now = self.world.now
        when = max(when, now)
        if when < math.inf and not when >= self._tick_at > now:  # keeping an earlier tick saves many events
            self._tick_at = when
            self.later(when - now + TICK_SLACK_S, partial(self._tick_unless_replaced, when))

    def _tick_unless_replaced(self, scheduled_for: float) -> None:
        if scheduled_for == self._tick_at:
            self._tick_at = math.inf
            self.tick()

    def stop_host(self) -> bool:
        self.later(self.world.between(self.world.faults.unwind_s), self.host_stopped)
        return False

    # --- network ---

    def receive(self, sender: MemberId, message: Message | ExitNotice) -> None:
        if isinstance(message, ExitNotice):
            is_valid = self.core.receive_exit_notice(message.secret, self.clock())
            self.world.happened[f"exit notice {'accepted' if is_valid else 'rejected'}"] += 1
            self.round()
            return
        if isinstance(message, InstallSnapshot):
            self.snapshots_received.add(message)
        super().receive(sender, message)

    def send(self, messages: Messages) -> None:
        for to, message in messages:
            self.world.send(self.me, to, message)

    def send_after_store(self, messages: Messages) -> None:
        if waiting := self._disk_queue or self._disk_batch:
            waiting.append(partial(self.send, messages))
        else:
            self.later(0.0, partial(self.send, messages))

    def send_snapshot(self, to: MemberId) -> None:
        super().send_snapshot(to)
        self.later(TRANSFER_TIMEOUT_S, partial(self._end_transfer, to, self.snapshot_message()))

    def _end_transfer(self, to: MemberId, message: InstallSnapshot) -> None:
        arrived = message in self.world.members[to].snapshots_received
        self.world.happened["snapshot transfer failed"] += not arrived
        self.transfer_ended(to, arrived=arrived)

    # --- disk: jobs that wait together share a transaction, as they do in the real writer ---

    def stall_disk(self, seconds: float) -> None:
        self._disk_stalled_until = max(self._disk_stalled_until, self.world.now + seconds)

    def submit(self, job: DiskJob) -> bool:
        self._disk_queue.append(job)
        if not self._disk_batch:
            self._begin_batch()
        return False

    def _begin_batch(self) -> None:
        self._disk_batch, self._disk_queue = self._disk_queue, []
        begins = max(self._disk_stalled_until, self.world.now)
        self.world.at(begins + self.world.between(self.world.faults.disk_s), partial(self._end_batch, self.life))

    def _end_batch(self, life: int) -> None:
        if life != self.life:
            return  # the process crashed, so none of the transaction survives
        batch, self._disk_batch = self._disk_batch, []
        for item in batch:
            if isinstance(item, DiskJob):
                self.make_durable(item)  # the disk keeps working while the process is paused
                self.later(0.0, partial(self._report, item))
            else:
                self.later(0.0, item)
        if self._disk_queue:
            self._begin_batch()

    def _report(self, job: DiskJob) -> None:
        if self.report_durable(job):
            self.round()
