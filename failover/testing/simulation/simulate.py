"""`simulate`: tests an application's failover on a simulated cluster, in virtual time."""

from __future__ import annotations

import warnings
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import nullcontext
from dataclasses import dataclass, field
from functools import partial
from inspect import iscoroutinefunction
from random import Random
from typing import Any, cast

from failover.errors import UsageError
from failover.node.hosting.server_runner import Serve
from failover.rooms import Game, Room
from failover.settings import Settings
from failover.state.state_machine import StateMachine
from failover.testing.checkers import Violation
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.faults import Faults
from failover.testing.simulation.rooms import SimulatedRoom
from failover.testing.simulation.trial import FAULT_PHASE_S, ClusterTrial, TrialResult
from failover.testing.simulation.world import Play, Program

LINES_SHOWN = 25
"""Number of trace lines to include in a violation's message."""


@dataclass(slots=True)
class Report:
    """Statistics from a successful `simulate` call, summed over all runs."""

    runs: int = 0
    """Number of completed simulation runs, one per seed."""
    simulated_s: float = 0.0
    """Total virtual time of all runs, in seconds."""
    tenures: int = 0
    """Number of times that a member became host."""
    committed: int = 0
    """Number of committed log entries, including the library's internal entries."""
    happened: Counter[str] = field(default_factory=Counter)
    """How often each fault and event occurred, such as crashes, partitions, elections, snapshots and joins."""
    matches: int = 0
    """Number of matches that started, for a `Game`. If there were none, `simulate` issues a warning."""

    def add(self, outcome: TrialResult) -> None:
        """Add the statistics of one run to the report."""
        self.runs += 1
        self.simulated_s += outcome.simulated_s
        self.tenures += outcome.tenures
        self.committed += outcome.committed
        self.happened += outcome.happened

    def __str__(self) -> str:
        faults = ", ".join(f"{what} {number}" for what, number in sorted(self.happened.items()))
        return (
            f"{self.runs} runs passed, {self.simulated_s:.0f} simulated seconds, {self.tenures} host "
            f"sessions, {self.committed} entries; {faults}"
        )


def simulate(
    machine: Callable[[], StateMachine] | type[Game[Any]],
    *,
    serve: Serve | None = None,
    play: Play | Callable[[Room[Any], Random], None] | None = None,
    lobby: Callable[[Room[Any], Random], None] | None = None,
    check: Callable[[Any], None] | None = None,
    members: int = 3,
    witness: bool = False,
    seeds: Iterable[int] = range(10),
    seconds: float = FAULT_PHASE_S,
    settings: Settings | None = None,
    faults: Faults | None = None,
    trace: Callable[[str], None] | None = None,
) -> Report:
    """Run an application on a simulated cluster, inject faults, and check the library's guarantees.

    Each run uses virtual time and is fully determined by its seed. Except for a `Game`, the first seed runs
    twice, to check that your code is deterministic.

    A run starts with a fault phase. Processes crash, pause and restart, and network links fail in one or both
    directions. Disks stall, fill up, or lose unsynced writes in a crash. Clocks drift, and members join and leave.

    After the fault phase, all faults are removed from a quorum of the members. These healthy members must elect a
    host within a simulated minute, and then reach the same state within another minute.

    To test a game that is written with `failover.rooms`, pass its `Game` class. The simulated players then get
    ready for every match, and an exception in the game's code fails the run. In that case, `play` is a plain
    function. It is called a few times per second during a match, with the player's `Room` and a `random.Random`.
    Without it, the players make random moves from `Game.actions`.
    `check` receives the state of the latest match, if one has started. To check the lobby, read `room.lobby` in
    `play` or `lobby`. `members` is adjusted to the game's limits.

    A game need not be deterministic, but its seeds replay exactly only if it does not depend on the system clock.
    The `random` module is seeded for each run.

    Any other code must follow these rules:

    - Get random numbers from the `random.Random` that is passed to `play`.
    - Wait with `trio.sleep`, and read the time only from `host.time` and `context.time`.
    - Use no threads or real sockets, because they do not work in virtual time.

    Args:
        machine: A callable that returns a new state machine, such as its class. Or a `Game` class.
        serve: The server function, which runs on the host. If None, the host proposes every request as it arrives.
        play: An async function that simulates one player. It receives the `Member` and a `random.Random`, and is
            cancelled when the process exits. If it raises any exception other than `Closed`, the run fails.
        lobby: For a `Game`, a function like `play` that is called while the player is not in a match: a few times
            before each one, again if `setup` refuses to start it, and while watching one. Use it for lobby moves.
        check: Called with the state machine of each healthy member at the end of a run. It should raise an
            exception if the state is wrong.
        members: The initial number of members.
        witness: Whether to add a witness to the members (see `failover.open_witness`).
        seeds: The seeds to simulate, one run each.
        seconds: Length of each run's fault phase, in virtual seconds.
        settings: The members' settings, as for `open_member`.
        faults: The faults to inject. If None, each seed gets its own random configuration.
        trace: A function, such as `print`, that is called with one line of text for each event in the simulation.

    Returns:
        Statistics about the faults and events that occurred in the runs.

    Raises:
        Violation: The library or the application broke a guarantee. The message contains the seed, the last trace
            lines, and a line of code that replays the run. In that code, `settings` and `faults` are placeholders
            for the values that you passed.

    Example:
        >>> import failover.testing
        >>> report = failover.testing.simulate(Board, serve=serve, play=play, seeds=range(20))  # doctest: +SKIP
    """
    room = None
    if isinstance(machine, type) and issubclass(machine, Game):
        if serve is not None or iscoroutinefunction(play) or iscoroutinefunction(lobby):
            raise UsageError(
                "to simulate a Game, omit `serve`, and make `play` and `lobby` plain functions, without async"
            )
        room = SimulatedRoom(machine, cast(Any, play), members, lobby)
        program, members = room.program(settings or Settings()), room.members
    elif lobby is not None:
        raise UsageError("`lobby` works only with a Game")
    else:
        program = Program(
            machine=cast(Any, machine), serve=serve, play=cast(Play | None, play), settings=settings or Settings()
        )
    check_machine = check if room is None else partial(room.check, check)

    def settle(world: SimulatedCluster) -> None:
        for computer in world.computers:
            plays = computer.is_kept_running and not computer.is_witness
            if check_machine is not None and plays and computer.process is not None:
                check_machine(computer.process.machine)

    def run(seed: int) -> TrialResult:
        trial = ClusterTrial(
            seed,
            program=program,
            members=members,
            witness=witness,
            faults=faults,
            stormy_s=seconds,
            settle=settle,
            trace=trace,
        )
        try:
            with room.seeded(seed) if room else nullcontext():
                return trial.run()
        except Exception as error:
            options: dict[str, object] = {"serve": serve, "play": play, "lobby": lobby, "check": check}
            options["witness"] = witness or None
            options["settings"] = settings and _Named("settings")
            options["faults"] = faults and _Named("faults")
            replay = _replay(machine, seed, seconds, members, **options)
            last = "\n".join(list(trial.simulation.last_lines)[-LINES_SHOWN:])
            text = f"seed {seed}: {error}\n\nlast events:\n{last}\n\nreplay it:\n{replay}"
            raise Violation(text) from error

    report = Report()
    for seed in seeds:
        outcome = run(seed)
        if room is None and report.runs == 0 and run(seed) != outcome:
            raise Violation(
                f"two runs of seed {seed} differ; make sure that your code does not use the `random` "
                "module, read a system clock, or iterate over a set"
            )
        report.add(outcome)
        report.matches += room.matches if room else 0
    if room is not None and report.runs and not report.matches:
        warnings.warn(
            "no match started, so `play` and `check` were never called; make choices in `lobby` that `setup` "
            "accepts, use more seeds, or set `members` above min_players",
            stacklevel=2,
        )
    return report


def _replay(machine: object, seed: int, seconds: float, members: int, **options: object) -> str:
    """Return a line of code that replays one seed with tracing enabled."""
    given = [f"{name}={_name(value)}" for name, value in options.items() if value is not None]
    arguments = [_name(machine), *given, f"members={members}", f"seconds={seconds:g}", f"seeds=[{seed}]"]
    return f"failover.testing.simulate({', '.join(arguments)}, trace=print)"


@dataclass(frozen=True, slots=True)
class _Named:
    """A placeholder that prints as a variable name.

    When a run fails, the error message includes code that replays the run. That code shows some arguments as
    placeholders instead of values.
    """

    __name__: str


def _name(value: object) -> str:
    return str(getattr(value, "__name__", repr(value)))
