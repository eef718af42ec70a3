"""A simulated computer, and the process that runs a real `Member` on it."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from hashlib import sha256
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Any, Protocol

import trio

from failover.errors import Closed, FailoverError, NotAdmitted, StorageFailed, StorageMissing, Unreachable
from failover.ids import MemberId
from failover.member import Member, open_member
from failover.net.datagram import EXIT_NOTICE_HEADER
from failover.node.runtime.fitness import Computer as LooksOfComputer
from failover.node.runtime.surroundings import Surroundings
from failover.raft.core import Core
from failover.state.state_machine import WitnessMachine
from failover.testing.checkers import Violation
from failover.testing.simulation.late_answers import LateAnswers
from failover.testing.simulation.process import Process
from failover.testing.simulation.simulated_disk import ProcessDied, SimulatedDisk
from failover.testing.simulation.world import Play, Program, World

if TYPE_CHECKING:
    from failover.node.components import Components

UNIX_EPOCH_S = 1_700_000_000.0
RESTART_DELAY_S = 0.5
EXIT_NOTICE_DELAYS_S = (0.0, 0.02, 0.06, 0.15)
EXPECTED_ERRORS = (Unreachable, NotAdmitted, StorageFailed, StorageMissing)
"""Errors that injected faults can cause in a member. These errors do not indicate a bug."""
BLOCKED_S = 0.004
"""The simulated heartbeat thread runs Raft if the member's main loop is this many seconds late."""


def core_of(node: Components) -> Core:
    """Return a member's Raft core. No lock is needed, because the simulation has only one thread."""
    return node.engine._core


class Watcher(Protocol):
    """Receives the lifecycle callbacks of simulated processes. `Observer` implements this protocol."""

    def begins(self, process: MemberProcess, node: Components) -> None:
        """Called when a process has constructed its member's internal components."""

    def stepped(self, process: MemberProcess) -> None:
        """Called after a process has run all tasks that were ready at the current instant."""

    def ends(self, process: MemberProcess) -> None:
        """Called when a process has exited or crashed."""


class Computer:
    """A simulated computer that runs one process at a time. Its disk, address and ticket survive restarts.

    Args:
        world: The simulation that the computer belongs to.
        watcher: Receives lifecycle callbacks for the computer's processes.
        number: The computer's index in the simulation.
        program: The application that the computer runs.
        directory: Where to keep the storage file, or None for in-memory storage.
        disk_s: Minimum and maximum duration of a disk write in seconds, or None for instant writes.
    """

    def __init__(
        self,
        world: World,
        watcher: Watcher,
        *,
        number: int,
        program: Program,
        directory: Path | None,
        disk_s: tuple[float, float] | None,
    ) -> None:
        self.world = world
        self.watcher = watcher
        self.number = number
        self.name = f"member {number}"
        self.program = program
        self.disk = SimulatedDisk(directory)
        self.disk_s = disk_s
        self.address = world.network.new_address()
        self.advertised_addresses: tuple[str, ...] = ()
        """Addresses and host names that are passed to `open_member` as `addresses`."""
        self.wall_clock_error_s = world.rng.uniform(-2.0, 2.0)
        """Offset of this computer's wall clock from simulation time, in seconds."""
        self.process: MemberProcess | None = None
        self.lives = 0
        self.ticket: str | None = None
        self.is_founder = False
        self.is_witness = program.machine is WitnessMachine
        self.has_opened = False
        """True once `open_member` has succeeded in any process on this computer."""
        self.member: MemberId | None = None
        """The member ID in this computer's storage, or None until a process has loaded it."""
        self.is_gone = False
        """True if the member left the cluster or was removed, so its storage can no longer be used."""
        self.is_kept_running = False
        """If True, the program is restarted automatically whenever it exits."""
        self.last_error: BaseException | None = None

    def __repr__(self) -> str:
        return self.name

    @property
    def can_start(self) -> bool:
        """True if no process exists, and the member is still in the cluster."""
        return self.process is None and not self.is_gone

    def new_process(self) -> MemberProcess:
        """Create the process that runs this computer's program."""
        return MemberProcess(self)

    def start(self) -> MemberProcess:
        """Start a new process on this computer and return it."""
        assert self.process is None
        self.lives += 1
        self.process = self.new_process()
        self.world.trace(
            f"{self} starts its process number {self.lives}, whose clock runs at {self.process.clock.rate:g} "
            "times normal speed"
        )
        return self.process

    def restart(self) -> None:
        """Start a process unless one already exists or the member is no longer in the cluster."""
        if self.can_start:
            self.start()

    def crash(self, *, silently: bool = False) -> None:
        """Kill this computer's process, if there is one.

        Normally, a watchdog process reports the crash to the other members. If `silently` is true, the watchdog
        dies too, as in a power failure.
        """
        if self.process is not None:
            self.world.trace(
                f"{self} crashes{' without a crash report, as in a power failure' if silently else ''}"
            )
            self.process.has_watchdog &= not silently
            self.process.crash()

    @property
    def is_running(self) -> bool:
        """True if the computer has a process that is not paused."""
        return self.process is not None and self.process.is_running

    @property
    def is_open(self) -> bool:
        """True if the computer has a running process in which `open_member` has succeeded."""
        return self.is_running and self.process is not None and self.process.member is not None

    def describe(self) -> str:
        """Return a one-line summary of the member's state for failure messages."""
        process = self.process
        if process is None:
            return f"{self} is {'no longer a member' if self.is_gone else 'not running'}"
        if process.node is None:
            return f"{self} is starting"
        core, session = core_of(process.node), process.node.server.session
        return (
            f"{self} is {'running' if process.is_running else 'paused'}{'' if session is None else ' as host'} "
            f"(Raft {core.role.value}, term {core.term}, log {core.log.base_index}..{core.log.last_index}, "
            f"committed {core.commit_index}, applied {core.applied_index})"
        )

    def ended(self, error: BaseException | None) -> None:
        """Handle the exit of this computer's process. `error` is the exception that ended it, if any."""
        process, self.process = self.process, None
        assert process is not None
        self.watcher.ends(process)
        if self.is_kept_running:
            self.world.time.after(RESTART_DELAY_S, self.restart)
        if error is not None:
            self._failed(error)

    def _failed(self, error: BaseException) -> None:
        self.last_error = error
        for each in _leaves(error):
            if isinstance(each, ProcessDied):
                continue
            if isinstance(each, KeyboardInterrupt | Violation):
                raise each
            if not isinstance(each, EXPECTED_ERRORS):
                raise Violation(f"{self} exited with {type(each).__name__}: {each}") from each
            self.world.happened[f"did not open: {type(each).__name__}"] += 1
        self.world.trace(f"{self} {'exits' if self.has_opened else 'cannot join'}: {error}")


class MemberProcess(Process):
    """A simulated process that runs a real member and the application's `play` function."""

    expected_errors: tuple[type[Exception], ...] = EXPECTED_ERRORS

    def __init__(self, computer: Computer) -> None:
        self.computer = computer
        self.machine = computer.program.machine()
        self.member: Member | None = None
        self.node: Components | None = None
        """The member's internal components, or None until they have been constructed."""
        self.has_watchdog = computer.program.settings.exit_notice
        self.sends_exit_notice = False
        self._exit_secret = b""
        self.late_answers = LateAnswers(computer.world)
        self._closing: trio.Event | None = None
        self._scope = trio.CancelScope()
        super().__init__(computer.world, computer.number, computer.address, computer.disk, computer.disk_s)

    def __repr__(self) -> str:
        return self.computer.name

    def surroundings(self) -> Surroundings:
        """Return the simulated environment for a member in this process."""
        computer = self.computer
        rng = self.world.rng
        return Surroundings(
            clock=self.read_clock,
            unix_time=self._read_wall_clock,
            rng=rng.random,
            entropy=rng.randbytes,
            open_writer=self.open_writer,
            sample_system=self._sample_system,
            open_mdns=None if self.world.lan is None else self.world.lan.open_for(computer.number),
            resolve=self.world.resolve,
            on_start=self._on_start,
            freeze_gc=False,
        )

    async def main(self) -> None:
        """Open the member and run the `play` function until the member is closed or stops."""
        computer = self.computer
        program = computer.program
        with self._scope:
            async with open_member(
                self.machine,
                storage=self.mounted,
                ticket=computer.ticket,
                create=computer.is_founder,
                serve=program.serve,
                name=computer.name,
                settings=program.settings,
                transport=self.socket,
                addresses=computer.advertised_addresses,
                surroundings=self.surroundings(),
            ) as member:
                self.member = member
                computer.has_opened = True
                self._closing = trio.Event()
                async with trio.open_nursery() as nursery:
                    if program.play is not None:
                        nursery.start_soon(self._play, program.play, member)
                    nursery.start_soon(self._close_when_over)
                    await self._closing.wait()
                    nursery.cancel_scope.cancel()

    def _read_wall_clock(self) -> float:
        self.pause_if_planned()
        return UNIX_EPOCH_S + self.world.true_time() + self.computer.wall_clock_error_s

    async def _sample_system(self) -> LooksOfComputer:
        await trio.lowlevel.checkpoint()
        return LooksOfComputer(busy_s=0.0, total_s=self.world.true_time())

    async def _close_when_over(self) -> None:
        """Wait until the member has stopped or has been removed from the cluster, then make the process exit."""
        assert self.node is not None and self._closing is not None
        await self.node.lifecycle.is_over.wait()
        self._closing.set()

    async def _play(self, play: Play, member: Member) -> None:
        with suppress(Closed):  # the member has stopped, and its `Stopped` event already reports why
            await play(member, Random(self.world.rng.random()))

    def _on_start(self, node: Components) -> None:
        self.node, self.computer.member = node, node.context.me
        self._exit_secret = sha256(f"{self.computer.name}, life {self.computer.lives}".encode()).digest()
        if self.has_watchdog:
            core_of(node).set_exit_commitment(sha256(self._exit_secret).digest())
        self.late_answers.attach(self, node)
        self.computer.watcher.begins(self, node)

    def before_crash(self) -> None:
        """Let the watchdog, if there is one, report the crash to the other members."""
        if self.has_watchdog and self.node is not None and self.node.context.exit_notice.is_on:
            self.sends_exit_notice = True
            world, peers = self.world, self.node.engine._peers
            world.exit_notices.append(EXIT_NOTICE_HEADER + self._exit_secret)
            for (notice, *_), address in peers.prepare_exit_notices(
                self.node.directory.members, self._exit_secret
            ):
                for delay_s in EXIT_NOTICE_DELAYS_S:
                    world.time.after(delay_s, partial(world.network.carry, notice, self.socket, address))

    def announce_sleep(self) -> None:
        """Notify the member that its computer is about to sleep."""
        self.run_task(lambda member: member._node.before_sleep(), lambda _: None)

    def announce_wake(self) -> None:
        """Notify the member that its computer has woken up."""
        if self.member is not None:
            self.call(self.member._node.after_wake)

    def stepped(self) -> None:
        """Check the member for errors after a simulation step, then call the watcher's `stepped` method.

        Raises Violation if the member has stopped with an unexpected error.
        """
        if self.node is not None:
            error = self.node.lifecycle.error
            if error is not None and not isinstance(error, self.expected_errors):
                raise Violation(f"{self} stopped with {type(error).__name__}: {error}") from error
            self.computer.watcher.stepped(self)

    def take_turn(self) -> bool:
        """Simulate one iteration of the heartbeat thread. Return True if it ran a Raft step.

        The heartbeat thread runs Raft only while the member's main loop is blocked.
        """
        if self.node is None or self.node.replica.is_witness:
            return False
        return self.node.engine.step_if_blocked(BLOCKED_S, self.node.context.settings.serve_hang_s)

    def holds_engine_lock(self) -> bool:
        """Return whether the calling code holds the engine's lock, or the engine does not exist yet."""
        return self.node is None or self.node.engine._lock._is_owned()  # type: ignore[attr-defined]

    def stop(self) -> None:
        """Cancel the member's tasks so that the crashed process unwinds quickly."""
        self._scope.cancel()
        if self.node is not None:
            self.node.lifecycle.stop(None)
        if self._closing is not None:
            self._closing.set()

    def ended(self, error: BaseException | None) -> None:
        """Notify the computer that this process has exited."""
        self.computer.ended(error)

    def close(self) -> None:
        """Shut the member down gracefully, without leaving the cluster.

        If the member is the host, it transfers leadership first.
        """
        if self._closing is not None and self.is_running:
            self.world.trace(f"{self} quits")
            with self._run.inside():
                self._closing.set()
            self.step()
        elif self._closing is None:
            # The member is still starting and cannot be closed yet. Kill it, as an impatient player would.
            self.crash()

    def run_task(self, task: Callable[[Member], Awaitable[object]], done: Callable[[Any], None]) -> None:
        """Run `task(member)` inside this process, and pass the task's result to `done`.

        If the task raises a `FailoverError`, `done` receives that exception instead. `done` is not called if the
        process is not running or the task is cancelled.
        """
        member = self.member
        if member is None or not self.is_running or self._run.is_over:
            return

        async def run() -> None:
            try:
                result: object = await task(member)
            except FailoverError as error:
                result = error
            if self.is_alive:
                self.world.time.after(0.0, lambda: done(result))

        assert self.node is not None
        with self._run.inside():
            try:
                self.node.context.nursery.start_soon(run)
            except RuntimeError:  # the member's nursery has already closed
                return
        self.step()


def _leaves(error: BaseException) -> list[BaseException]:
    """Flatten nested exception groups into a list of exceptions."""
    if isinstance(error, BaseExceptionGroup):
        return [leaf for each in error.exceptions for leaf in _leaves(each)]
    return [error]
