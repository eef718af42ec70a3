"""A simulated process: a trio run with a clock, a socket and a disk of its own.

It can be paused and suspended, and it ends by itself, in order, or by `crash`: then it is cut off from network and
disk at that very moment, and unwinds unseen.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from failover.net.addresses import Address
from failover.node.runtime.disk_writer import Failed, InlineWriter, Stored, Troubled, Writer
from failover.storage.contract import Storage
from failover.testing.checkers import Violation
from failover.testing.simulation.simulated_clock import SimulatedClock
from failover.testing.simulation.simulated_disk import ProcessDied, SimulatedDisk
from failover.testing.simulation.simulated_writer import SimulatedWriter
from failover.testing.simulation.trio_runs import SteppedRun, Stuck
from failover.testing.simulation.world import World

STAND_IN_EVERY_S = 0.004


class Process:
    """See the module's docstring. A subclass says what runs in it.

    Args:
        world: in which it runs.
        number: of its computer.
        address: of its socket.
        disk: of its computer.
        disk_s: how long a write takes, from and to; None = no time at all.
    """

    def __init__(
        self, world: World, number: int, address: Address, disk: SimulatedDisk, disk_s: tuple[float, float] | None
    ) -> None:
        self.world = world
        origin, rate = world.dice.uniform(0, 1e5), world.dice.choice(world.clock_rates)
        self.clock = SimulatedClock(world.true_time, origin, rate, trio_offset=world.dice.uniform(-1e3, 1e5))
        self.is_alive = True
        self.paused_until = self._busy_until = 0.0
        self.fuse: int | None = None
        """Crash when this many datagrams and writes have left."""
        self._asleep_since: float | None = None
        self._calls: list[Callable[[], None]] = []
        """What waits for the end of a pause."""
        self._due = float("inf")
        self.socket = world.network.open(number, address)
        self.socket.arrived = self._datagram_arrived
        self.socket.before_send = self._burn
        self._disk, self._disk_s = disk, disk_s
        self._writer: SimulatedWriter | None = None
        self.mounted = disk.mount()
        self.mounted.before_write = self._burn
        self._run = SteppedRun(self.main, self.clock.trio_now)
        world.time.after(0.0, self.step)

    # --- what a subclass says ---

    async def main(self) -> None:
        """What runs in it."""
        raise NotImplementedError

    def stepped(self) -> None:
        """It has done what it could do at this moment."""

    def take_turn(self) -> bool:
        """Do the work of the heartbeat thread, and return whether there was any."""
        return False

    def stop(self) -> None:
        """Have `main` end soon: the process is dead."""
        raise NotImplementedError

    def ended(self, error: BaseException | None) -> None:
        """It has ended; with an error, `main` raised it."""

    # --- time ---

    @property
    def is_running(self) -> bool:
        """Whether the process is alive and not paused."""
        return self.is_alive and self.paused_until <= self.world.true_time()

    def step(self) -> None:
        """Let it do what it can do at this moment."""
        if not self.is_running:
            return
        try:
            self._run.step()
        except Stuck as error:
            raise Violation(f"{self}: {error}") from None
        if self._run.is_over or (self.fuse is not None and self.fuse <= 0):
            self._end()
            return
        self.world.check()
        self.stepped()
        deadline = self._run.deadline
        if deadline != float("inf"):
            due = self.clock.true_time_at_trio(deadline)
            if due < self._due:
                self._due = due
                self.world.time.at(due, self._is_due)

    def _is_due(self) -> None:
        if self.is_alive and self.world.true_time() >= self._due:
            self._due = float("inf")
            self.step()

    def call(self, callback: Callable[[], None]) -> None:
        """Call into the process; if it is paused, when it goes on."""
        if not self.is_alive:
            return
        self._calls.append(callback)
        if self.is_running:
            self._catch_up()
            self.step()

    def _catch_up(self) -> None:
        """Call what has waited; a process that dies in one call never sees the next."""
        calls, self._calls = self._calls, []
        with self._run.inside():
            try:
                for callback in calls:
                    callback()
            except ProcessDied:
                self.fuse = 0

    def _datagram_arrived(self) -> None:
        if self.is_running:
            with self._run.inside():
                self.socket.wake_reader()
            self.step()

    def _burn(self) -> None:
        if not self.is_alive:
            raise ProcessDied
        if self.fuse is not None:
            self.fuse -= 1
            if self.fuse < 0:
                raise ProcessDied

    # --- what happens to it ---

    def pause(self, seconds: float) -> None:
        """Stop it for a while (SIGSTOP): its clocks go on, and datagrams wait for it."""
        now = self.world.true_time()
        self._busy_until = 0.0
        self.paused_until = max(self.paused_until, now + seconds)
        self.world.time.at(self.paused_until, self._goes_on)

    def occupy(self, seconds: float) -> None:
        """Have the application's own code keep the loop's thread for a while; another one takes its turns."""
        self.pause(seconds)
        self._busy_until = max(self._busy_until, self.paused_until)
        self.world.time.after(0.0, self._stand_in)

    def _stand_in(self) -> None:
        if not self.is_alive or self._busy_until <= self.world.true_time() or self._asleep_since is not None:
            return
        has_stepped = False
        with self._run.inside():
            try:
                has_stepped = self.take_turn()
            except ProcessDied:
                self.fuse = 0
        if self.fuse is not None and self.fuse <= 0:
            self._end()
            return
        if has_stepped:
            self.world.check()
            self.stepped()
        self.world.time.after(STAND_IN_EVERY_S, self._stand_in)

    def suspend(self, seconds: float) -> None:
        """Close the lid: as `pause`, but nothing arrives, and trio's clock stands still."""
        self._asleep_since = self._asleep_since or self.world.true_time()
        self.socket.is_deaf = True
        self.pause(seconds)

    def wake(self) -> None:
        """End a pause early."""
        if self.paused_until > self.world.true_time():
            self.paused_until = self.world.true_time()
            self._goes_on()

    def _goes_on(self) -> None:
        if not self.is_running:
            return
        if self._asleep_since is not None:
            self.clock.slept(self.world.true_time() - self._asleep_since)
            self._asleep_since = None
            self.socket.is_deaf = False
        with self._run.inside():
            self.socket.wake_reader()
        self._catch_up()
        self._due = float("inf")
        self.step()

    def change_rate(self, rate: float) -> None:
        """The clocks run at another rate from now on."""
        self.clock.change_rate(rate)
        self._due = float("inf")
        self.step()

    def crash(self) -> None:
        """Kill it at this moment."""
        if not self.is_alive:
            return
        self.fuse = None
        with self._run.inside():
            if self._writer is not None:
                self._writer.crash()
        self._cut_off(None)
        with self._run.inside():
            self.stop()
        with suppress(ProcessDied):
            self._run.unwind(self.clock.jump_to_trio)

    def _end(self) -> None:
        """It ended by itself, or its fuse burnt down."""
        error = getattr(self._run.outcome, "error", None)
        if self.fuse is not None and self.fuse <= 0 and (error is not None or not self._run.is_over):
            self.world.happened["crashed in a step"] += 1
            self.crash()
            return
        if error is None:
            self._disk.unmount()
        self._cut_off(error)

    def _cut_off(self, error: BaseException | None) -> None:
        self.is_alive = False
        self.world.network.close(self.socket)
        self._disk.crash()
        self.ended(error)

    def open_writer(self, storage: Storage, stored: Stored, failed: Failed, troubled: Troubled) -> Writer:
        """For `Surroundings.open_writer`."""
        if self._disk_s is None:
            return InlineWriter(storage, stored)
        self._writer = SimulatedWriter(
            time=self.world.time,
            dice=self.world.dice,
            disk=self._disk,
            mounted=self.mounted,
            takes_s=self._disk_s,
            call=self.call,
            happened=self.world.happened,
            stored=stored,
            failed=failed,
            troubled=troubled,
        )
        return self._writer
