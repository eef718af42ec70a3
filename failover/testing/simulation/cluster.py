"""A simulated cluster that runs the real main loop, encryption and storage code in virtual time.

Each computer runs `open_member` in its own trio event loop. The network, disks and clocks are simulated. The
simulation never waits in real time, but jumps from one event to the next. This module injects no faults itself;
`FaultSchedule` decides which faults to inject and when.
"""

import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

from failover.errors import FailoverError
from failover.state.state_machine import WitnessMachine
from failover.testing.checkers import NoProgress
from failover.testing.simulation.computer import Computer
from failover.testing.simulation.observer import Observer
from failover.testing.simulation.simulated_network import Link
from failover.testing.simulation.trio_runs import deterministic_runs
from failover.testing.simulation.virtual_time import TIMED_OUT
from failover.testing.simulation.world import Program, World

OPEN_TIMEOUT_S = 60.0


class SimulatedCluster(World):
    """A simulation whose computers form one cluster. Use it as a context manager.

    Args:
        seed: Determines every random choice. See `World` for `program`, `link`, `clock_rates` and `trace`.
        digest_every: Number of log entries between comparisons of the members' state digests.
    """

    def __init__(
        self,
        seed: int | str,
        program: Program,
        *,
        link: Link | None = None,
        clock_rates: tuple[float, ...] = (1.0,),
        digest_every: int = 1,
        trace: Callable[[str], None] | None = None,
    ) -> None:
        super().__init__(seed, program, link=link, clock_rates=clock_rates, trace=trace)
        self.computers: list[Computer] = []
        self.observer = Observer(self, self.computers, digest_every)
        self.new_player: Callable[[int, bool, tuple[float, float] | None], Computer] | None = None
        """If set, creates each computer but the witness, given its number, `has_file` and `disk_s`."""
        self._stack = ExitStack()
        self._directory: Path | None = None

    def __enter__(self) -> SimulatedCluster:
        self.is_interrupted = self._stack.enter_context(deterministic_runs(self.rng))
        return self

    def __exit__(self, *_: object) -> None:
        with self._stack:
            for computer in self.computers:
                if computer.process is not None:
                    computer.process.crash()

    def add_computer(
        self,
        *,
        has_file: bool = False,
        disk_s: tuple[float, float] | None = (0.0002, 0.002),
        is_witness: bool = False,
    ) -> Computer:
        """Add a computer with an empty disk, for a regular member or a witness. No process is started yet."""
        number = len(self.computers)
        if self.new_player is not None and not is_witness:
            computer = self.new_player(number, has_file, disk_s)
        else:
            directory = self.new_directory(number) if has_file else None
            program = self.program
            if is_witness:
                program = replace(program, machine=WitnessMachine, serve=None, play=None)
            computer = Computer(
                self, self.observer, number=number, program=program, directory=directory, disk_s=disk_s
            )
        self.computers.append(computer)
        return computer

    def new_directory(self, number: int) -> Path:
        """Create a real directory for a computer. It is deleted when the simulation ends."""
        if self._directory is None:
            self._directory = Path(self._stack.enter_context(tempfile.TemporaryDirectory()))
        directory = self._directory / str(number)
        directory.mkdir()
        return directory

    def create_cluster(self) -> None:
        """Create the cluster on the first computer and wait until it has a host."""
        first = self.computers[0]
        first.is_founder = True
        first.start()
        self.run_until(
            lambda: self.observer.host() is not None, OPEN_TIMEOUT_S, "the first member did not start hosting"
        )

    def join_computers(self, computers: list[Computer]) -> None:
        """Start a member on each of `computers`, and wait until all these members have joined the cluster.

        The member on the cluster's first computer issues the ticket.
        """
        tickets: list[Any] = []
        opener = self.computers[0].process
        assert opener is not None
        opener.run_task(lambda member: member.invite(uses=min(64, len(computers)), expires_s=0), tickets.append)
        self.run_until(lambda: bool(tickets), OPEN_TIMEOUT_S, "the host did not create a ticket")
        if isinstance(tickets[0], FailoverError):
            raise NoProgress(f"could not create a ticket: {tickets[0]}")
        for computer in computers:
            computer.ticket = tickets[0]
            computer.start()
        self.run_until(
            lambda: all(computer.is_open for computer in computers), OPEN_TIMEOUT_S, "not all members joined"
        )

    def run(self, seconds: float) -> None:
        """Advance the simulation by `seconds` of virtual time.

        Raises:
            Violation: A checker found a broken invariant.
        """
        self.time.run(seconds)

    def run_until(self, condition: Callable[[], bool], limit_s: float, problem: str = TIMED_OUT) -> float:
        """Advance the simulation until `condition` is true, and return the elapsed simulated seconds.

        Raises NoProgress if the condition is still false after `limit_s` seconds. The message begins with
        `problem`, and describes each member.
        """
        try:
            return self.time.run_until(condition, limit_s, problem)
        except NoProgress as error:
            seen = "".join(f"\n  {computer.describe()}" for computer in self.computers)
            cause = self.last_error and f"\nthe latest error was {self.last_error}"
            raise NoProgress(f"{error}:{seen}{cause}") from None
