"""A simulated process: a trio event loop with its own clock, socket and disk.

A process can be paused or suspended, and it either exits normally or crashes. A crash immediately disconnects the
process from the network and the disk. Its tasks still run their cleanup code, but that code has no visible
effects.

A process can also be paused in the middle of its work, at any call to its clock, its socket or its disk. That call
then runs the rest of the simulation until the pause is over, while the process's stack waits below it. If a second
process is paused meanwhile, the first pause lasts at least until the second has ended.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from failover.net.addresses import Address
from failover.node.runtime.disk_writer import Failed, InlineWriter, OnStorageError, Stored, Writer
from failover.storage.contract import Storage
from failover.testing.checkers import Violation
from failover.testing.simulation.simulated_clock import SimulatedClock
from failover.testing.simulation.simulated_disk import ProcessDied, SimulatedDisk
from failover.testing.simulation.simulated_writer import SimulatedWriter
from failover.testing.simulation.trio_runs import SteppedRun, Stuck, outside_runs
from failover.testing.simulation.world import World

HEARTBEAT_THREAD_INTERVAL_S = 0.004


@dataclass(slots=True, kw_only=True)
class PlannedPause:
    """A pause that begins in the middle of a process's work."""

    calls_left: int
    """How many more calls to the clock, the socket or the disk pass before the pause begins."""
    seconds: float
    ends_by: float
    """The simulation time at which the pause is cut short."""
    is_one_thread: bool = False
    """Whether the heartbeat thread keeps running. It cannot if the paused thread holds the engine's lock."""


class Process:
    """Base class for simulated processes. Subclasses implement `main` and `stop`.

    Args:
        world: The simulation that the process runs in.
        number: The index of the process's computer.
        address: The address of the process's socket.
        disk: The disk of the process's computer.
        disk_s: Minimum and maximum duration of a disk write in seconds, or None for instant writes.
    """

    def __init__(
        self, world: World, number: int, address: Address, disk: SimulatedDisk, disk_s: tuple[float, float] | None
    ) -> None:
        self.world = world
        origin, rate = world.rng.uniform(0, 1e5), world.rng.choice(world.clock_rates)
        self.clock = SimulatedClock(world.true_time, origin, rate, trio_offset=world.rng.uniform(-1e3, 1e5))
        self.is_alive = True
        self.paused_until = self._busy_until = 0.0
        self.crash_countdown: int | None = None
        """How many more sends and disk writes the process may perform before it crashes.

        None means that no crash is scheduled.
        """
        self.planned_pause: PlannedPause | None = None
        self.resumed_in_step_at: float | None = None
        """The simulation time at which the latest pause in the middle of a step ended."""
        self._is_paused_in_step = self._is_heartbeat_thread_paused = self._is_in_heartbeat_thread = False
        self._asleep_since: float | None = None
        self._calls: list[Callable[[], None]] = []
        """Callbacks that are deferred until the process resumes from a pause."""
        self._due = float("inf")
        self.socket = world.network.open(number, address)
        self.socket.arrived = self._datagram_arrived
        self.socket.before_send = self._before_send
        self.socket.around_receive = self.pause_if_planned
        self._disk_s = disk_s
        self._writer: SimulatedWriter | None = None
        self._mount(disk)
        self._run = SteppedRun(self.main, self.clock.trio_now)
        world.time.after(0.0, self.step)

    def _mount(self, disk: SimulatedDisk) -> None:
        self._disk = disk
        self.mounted = disk.mount()
        self.mounted.before_call = self.pause_if_planned
        self.mounted.before_write = self._count_down_to_crash

    # --- hooks for subclasses ---

    async def main(self) -> None:
        """Run the process's main task."""
        raise NotImplementedError

    def stepped(self) -> None:
        """Called after the process has run all tasks that were ready at the current instant."""

    def take_turn(self) -> bool:
        """Simulate one iteration of the heartbeat thread. Return True if it had any work to do."""
        return False

    def holds_engine_lock(self) -> bool:
        """Return whether the calling code holds the lock that the heartbeat thread needs."""
        return True

    def stop(self) -> None:
        """Ask `main` to return. Called after a simulated crash, to clean up the process's tasks."""
        raise NotImplementedError

    def before_crash(self) -> None:
        """Called when the process is killed, while its socket is still open."""

    def ended(self, error: BaseException | None) -> None:
        """Called when the process has exited. `error` is the exception that `main` raised, if any."""

    # --- time ---

    @property
    def is_running(self) -> bool:
        """True if the process is alive and not paused."""
        return self.is_alive and not self._is_paused_in_step and self.paused_until <= self.world.true_time()

    def read_clock(self) -> float:
        """Return the time on the member's clock. The process may be paused just before or after the reading."""
        if self.planned_pause is None:
            return self.clock.now()
        self.pause_if_planned()
        now = self.clock.now()
        self.pause_if_planned()
        return now

    def step(self) -> None:
        """Run all tasks that are ready, and schedule this method to run again when the next timer expires."""
        if not self.is_running:
            return
        try:
            self._run.step()
        except Stuck as error:
            raise Violation(f"{self}: {error}") from None
        if self._run.is_over or (self.crash_countdown is not None and self.crash_countdown <= 0):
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
        """Run `callback` inside the process, or defer it until the process resumes if it is paused."""
        if not self.is_alive:
            return
        self._calls.append(callback)
        if self.is_running:
            self._catch_up()
            self.step()

    def _catch_up(self) -> None:
        """Run the callbacks deferred during a pause. If the process dies in one of them, drop the rest."""
        calls, self._calls = self._calls, []
        with self._run.inside():
            try:
                for callback in calls:
                    callback()
            except ProcessDied:
                self.crash_countdown = 0

    def _datagram_arrived(self) -> None:
        if self.is_running:
            with self._run.inside():
                self.socket.wake_reader()
            self.step()

    def _before_send(self) -> None:
        self.pause_if_planned()
        self._count_down_to_crash()

    def _count_down_to_crash(self) -> None:
        if not self.is_alive:
            raise ProcessDied
        if self.crash_countdown is not None:
            self.crash_countdown -= 1
            if self.crash_countdown < 0:
                if self._writer is not None:
                    self._writer.stop_accepting()
                raise ProcessDied

    # --- faults ---

    def pause(self, seconds: float) -> None:
        """Freeze the process for `seconds`, as SIGSTOP does. Its clocks keep running and datagrams queue up."""
        now = self.world.true_time()
        self.world.trace(f"{self} freezes for {seconds:g} s")
        self._busy_until = 0.0
        self.paused_until = max(self.paused_until, now + seconds)
        self.world.time.at(self.paused_until, self._resume)

    def pause_if_planned(self) -> None:
        """Count a call to the clock, the socket or the disk, and pause inside it if the planned pause is due."""
        plan, world = self.planned_pause, self.world
        if plan is None or world.is_checking or not self.is_alive or not self._run.is_current:
            return
        plan.calls_left -= 1
        if plan.calls_left >= 0:
            return
        self.planned_pause = None
        seconds = min(plan.seconds, plan.ends_by - world.true_time())
        if seconds <= 0 or self._is_paused_in_step:
            return
        world.trace(f"{self} is paused for {seconds:g} s in the middle of a step")
        world.happened["paused in a step"] += 1
        self._is_paused_in_step = True
        if plan.is_one_thread and not self._is_in_heartbeat_thread and not self.holds_engine_lock():
            self._busy_until = world.true_time() + seconds
            world.time.after(0.0, self._run_heartbeat_thread)
        else:
            self._is_heartbeat_thread_paused = True
        with outside_runs():
            try:
                world.time.run(seconds)
            except BaseException as error:
                world.defer_violation(error)
        self._is_paused_in_step = self._is_heartbeat_thread_paused = False
        self.resumed_in_step_at = world.true_time()
        world.time.after(0.0, self._resume)

    def occupy(self, seconds: float) -> None:
        """Block the event loop for `seconds`, as slow application code does.

        Unlike with `pause`, the heartbeat thread keeps running.
        """
        self.pause(seconds)
        self._busy_until = max(self._busy_until, self.paused_until)
        self.world.time.after(0.0, self._run_heartbeat_thread)

    def _run_heartbeat_thread(self) -> None:
        if not self.is_alive or self._busy_until <= self.world.true_time() or self._asleep_since is not None:
            return
        has_stepped = False
        if not self._is_heartbeat_thread_paused:
            self._is_in_heartbeat_thread = True
            with self._run.inside():
                try:
                    has_stepped = self.take_turn()
                except ProcessDied:
                    self.crash_countdown = 0
            self._is_in_heartbeat_thread = False
        if self.crash_countdown is not None and self.crash_countdown <= 0:
            if not self._is_paused_in_step:  # otherwise the process ends when its main thread has resumed
                self._end()
            return
        if has_stepped:
            self.world.check()
            self.stepped()
        self.world.time.after(HEARTBEAT_THREAD_INTERVAL_S, self._run_heartbeat_thread)

    def suspend(self, seconds: float) -> None:
        """Simulate system sleep. Like `pause`, but incoming datagrams are lost and trio's clock stops."""
        self._asleep_since = self._asleep_since or self.world.true_time()
        self.socket.is_deaf = True
        self.pause(seconds)

    def wake(self) -> None:
        """End a pause early."""
        if self.paused_until > self.world.true_time():
            self.paused_until = self.world.true_time()
            self._resume()

    def _resume(self) -> None:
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
        """Change the speed of the process's clocks."""
        self.clock.change_rate(rate)
        self._due = float("inf")
        self.step()

    def crash(self) -> None:
        """Kill the process immediately, or when it resumes if it is paused in the middle of a step."""
        if not self.is_alive:
            return
        if self._is_paused_in_step:
            self.crash_countdown = 0  # the process's stack cannot be unwound from here
            return
        self.crash_countdown = None
        self.before_crash()
        with self._run.inside():
            if self._writer is not None:
                self._writer.crash()
        self._cut_off(None)
        with self._run.inside():
            self.stop()
        with suppress(ProcessDied):
            self._run.unwind(self.clock.jump_to_trio)

    def _end(self) -> None:
        """Clean up after the process has exited by itself, or crash it if `crash_countdown` has run out."""
        error = getattr(self._run.outcome, "error", None)
        if (
            self.crash_countdown is not None
            and self.crash_countdown <= 0
            and (error is not None or not self._run.is_over)
        ):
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

    def open_writer(self, storage: Storage, stored: Stored, failed: Failed, troubled: OnStorageError) -> Writer:
        """Create the simulated disk writer. Used as `Surroundings.open_writer`."""
        if self._disk_s is None:
            return InlineWriter(storage, stored)
        self._writer = SimulatedWriter(
            time=self.world.time,
            rng=self.world.rng,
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
