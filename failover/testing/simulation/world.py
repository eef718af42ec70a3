"""The state shared by all parts of a simulation: time, RNG, network, application and trace."""

import random
from collections import Counter, deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import trio

from failover.ids import MemberId
from failover.member import Member
from failover.node.hosting.server_runner import Serve
from failover.settings import Settings
from failover.state.state_machine import StateMachine
from failover.testing.simulation.simulated_lan import SimulatedLan
from failover.testing.simulation.simulated_network import Link, Network
from failover.testing.simulation.virtual_time import VirtualTime

TRACE_KEPT = 60
Play = Callable[[Member, random.Random], Awaitable[None]]
"""An async function that simulates one player, by sending requests and reading the state.

It is called once in each process, and is canceled when that process exits.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Program:
    """The application that every simulated computer runs."""

    machine: Callable[[], StateMachine]
    serve: Serve | None
    play: Play | None
    settings: Settings
    traces_raft: bool = True
    """Whether the trace shows each change of a member's Raft role, term and log."""


class World:
    """Holds the time, RNG, network and trace that all computers in a simulation share.

    Args:
        seed: Determines every random choice in the simulation.
        program: The application that the computers run.
        link: The default properties of network links, or None for a fast, lossless network.
        clock_rates: The clock speeds from which each process picks one at random.
        trace: Called with one line of text for each event in the simulation.
    """

    def __init__(
        self,
        seed: int | str,
        program: Program,
        *,
        link: Link | None = None,
        clock_rates: tuple[float, ...] = (1.0,),
        trace: Callable[[str], None] | None = None,
    ) -> None:
        self.rng = random.Random(f"stack {seed}")
        self.program = program
        self.clock_rates = clock_rates
        self.time = VirtualTime()
        self.happened: Counter[str] = Counter()
        """Counts of the faults and notable events so far. The counts show what the run has tested."""
        self.network = Network(self.time, self.rng, link or Link(), self.happened, str(seed))
        self.lan: SimulatedLan | None = None
        """The simulated LAN for mDNS discovery, if any. Set it before the first computer starts."""
        self.names: dict[str, list[str]] = {}
        """The simulated DNS records, mapping each host name to its IP addresses."""
        self.dns_lookups: Counter[str] = Counter()
        """Number of DNS lookups for each host name."""
        self.exit_notices: list[bytes] = []
        """Every crash report sent so far, kept so that the `REPLAY_EXIT_NOTICE` fault can resend one.

        When a member crashes, its watchdog process sends such a report to the other members.
        """
        self.running: dict[MemberId, Any] = {}
        """The latest process of each member, paired with that process's components."""
        self.last_lines: deque[str] = deque(maxlen=TRACE_KEPT)
        self.last_error = ""
        """Describes the latest exception that stopped a member or its server function, to explain a stall."""
        self.is_interrupted: Callable[[], bool] = lambda: False
        """Returns True once Ctrl+C has been pressed."""
        self.is_checking = False
        """True while a checker runs inside a process. Its clock readings must not pause that process."""
        self._trace = trace
        self._violation: BaseException | None = None

    def true_time(self) -> float:
        """Return the simulated seconds since the start of the simulation."""
        return self.time.now

    def trace(self, line: str) -> None:
        """Add a timestamped line to the trace."""
        line = f"{self.time.now:.6f} {line}"
        self.last_lines.append(line)
        if self._trace is not None:
            self._trace(line)

    def run_checker(self, checker: Callable[..., None], *arguments: object, **options: object) -> None:
        """Call a checker from inside a simulated process."""
        before, self.is_checking = self.is_checking, True
        try:
            checker(*arguments, **options)
        except BaseException as error:
            self.defer_violation(error)
        self.is_checking = before

    def defer_violation(self, error: BaseException) -> None:
        """Save an exception that a checker has raised inside a simulated process.

        Checkers run inside simulated processes, where the code under test could swallow the exception.
        `World.check` raises the saved exception later, outside the process.
        """
        self._violation = self._violation or error

    def check(self) -> None:
        """Raise an exception if the simulation must stop.

        After Ctrl+C, the exception is KeyboardInterrupt. Otherwise, it is the first exception that
        `defer_violation` saved, if any.
        """
        if self.is_interrupted():
            raise KeyboardInterrupt
        if self._violation is not None:
            raise self._violation

    async def resolve(self, host: str) -> list[str]:
        """Look up a host name in the simulated DNS. Simulated members call this instead of the real resolver."""
        await trio.lowlevel.checkpoint()
        self.dns_lookups[host] += 1
        if host not in self.names:
            raise OSError(f"unknown host {host}")
        return self.names[host]
