"""`simulate`: tests an application's failover on a simulated cluster, in virtual time."""

import sys
import traceback
import warnings
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from inspect import iscoroutinefunction
from pathlib import Path
from random import Random
from typing import Any, cast

from failover.errors import UsageError
from failover.node.hosting.server_runner import Serve
from failover.rooms import Game, Room
from failover.settings import Settings
from failover.state.state_machine import StateMachine
from failover.testing.checkers import Violation
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.faults import FaultKind, Faults
from failover.testing.simulation.replay_code import replay_code
from failover.testing.simulation.rooms.party import Scenario
from failover.testing.simulation.rooms.trial import RoomTrial, SplitTrial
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
    host_sessions: int = 0
    """Number of times that a member became host. Each one but the first in a run is a host migration."""
    committed: int = 0
    """Number of committed log entries, including the library's internal entries."""
    counts: Counter[str] = field(default_factory=Counter)
    """How often each fault and event occurred. The keys include each `FaultKind.value` and event class name."""
    matches: int = 0
    """Number of matches that started, for a `Game`. If there were none, `simulate` issues a warning."""

    def add(self, outcome: TrialResult) -> None:
        """Add the statistics of one run to the report."""
        self.runs += 1
        self.simulated_s += outcome.simulated_s
        self.host_sessions += outcome.tenures
        self.committed += outcome.committed
        self.counts += outcome.happened

    def __str__(self) -> str:
        counts = self.counts
        faults = ", ".join(f"{kind.name} {counts[kind.value]}" for kind in FaultKind if counts[kind.value])
        lines = [
            f"{self.runs} run{'' if self.runs == 1 else 's'} passed, {self.simulated_s:.0f} simulated seconds",
            *([f"  matches started: {self.matches}"] if self.matches else []),
            f"  host migrations: {self.host_sessions - self.runs}",
            f"  log entries committed: {self.committed}",
            f"  datagrams: {counts['lost']} lost, {counts['doubled']} duplicated, {counts['late']} reordered",
            f"  faults injected (see FaultKind): {faults or 'none'}",
        ]
        return "\n".join(lines)


def simulate(
    machine: Callable[[], StateMachine] | type[Game[Any]],
    *,
    serve: Serve | None = None,
    play: Play | Callable[[Room[Any], Random], None] | None = None,
    lobby: Callable[[Room[Any], Random], None] | None = None,
    check: Callable[[Any], None] | None = None,
    members: int = 3,
    guests: int = 0,
    splits: bool = False,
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

    To test a game that is written with `failover.rooms`, pass its `Game` class. The simulated players then create,
    join, close and resume the room as real ones do, and get ready for every match. An exception in the game's code
    fails the run. In that case, `play` is a plain function. It is called a few times per second during a match,
    with the player's `Room` and a `random.Random`. Without it, the players make random moves from `Game.actions`.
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
        guests: For a `Game` with guests, the number of phones. They tap random buttons of the built-in page, go
            dark, and lose connections. Members for which no seat is left become shared screens.
        splits: For a `Game`, whether paused players also call `Room.continue_alone`, and later `Room.rejoin`. The
            run then checks that they can end every pause and split, and that no move is lost without consent.
            A split may remain if one copy has no place for a player who has joined only the other.
            `Game.continue_after_s` takes effect only in such a run, in which laptops then also lose their Wi-Fi.
        witness: Whether to add a witness to the members (see `failover.open_witness`).
        seeds: The seeds to simulate, one run each.
        seconds: Length of each run's fault phase, in virtual seconds.
        settings: The members' settings, as for `open_member`.
        faults: The faults to inject. If None, each seed gets its own random configuration.
        trace: A function, such as `print`, that is called with one line of text for each event in the simulation.
            For a `Game`, it shows the players' moves instead of the Raft state. The wording may change.

    Returns:
        Statistics about the faults and events that occurred in the runs.

    Raises:
        Violation: The library or the application broke a guarantee. The message contains the seed, the last trace
            lines, and code that replays the run when you paste it in place of your call.

    Example:
        >>> import failover.testing
        >>> report = failover.testing.simulate(Board, serve=serve, play=play, seeds=range(20))  # doctest: +SKIP
    """
    scenario = None
    if isinstance(machine, type) and issubclass(machine, Game):
        if serve is not None or iscoroutinefunction(play) or iscoroutinefunction(lobby):
            raise UsageError(
                "to simulate a Game, omit `serve`, and make `play` and `lobby` plain functions, without async"
            )
        if splits and witness:
            raise UsageError("`splits` cannot be combined with `witness`; simulate them in separate calls")
        scenario = Scenario(
            machine, play=cast(Any, play), lobby=lobby, members=members, guests=guests, splits=splits
        )
        members = scenario.members
    else:
        for name, value in {"lobby": lobby, "guests": guests, "splits": splits}.items():
            if value:
                raise UsageError(f"`{name}` works only with a Game")

    def settle(world: SimulatedCluster) -> None:
        for computer in world.computers:
            plays = computer.is_kept_running and not computer.is_witness
            if check is not None and plays and computer.process is not None:
                check(computer.process.machine)

    def new_trial(seed: int) -> ClusterTrial:
        if scenario is not None:
            kind = SplitTrial if splits else RoomTrial
            return kind(
                seed,
                scenario,
                check=check,
                settings=settings,
                witness=witness,
                faults=faults,
                seconds=seconds,
                trace=trace,
            )
        program = Program(
            machine=cast(Any, machine), serve=serve, play=cast(Play | None, play), settings=settings or Settings()
        )
        return ClusterTrial(
            seed,
            program=program,
            members=members,
            witness=witness,
            faults=faults,
            stormy_s=seconds,
            settle=settle,
            trace=trace,
        )

    def run(seed: int, trial: ClusterTrial) -> TrialResult:
        try:
            return trial.run()
        except Exception as error:
            code = {"machine": machine, "serve": serve, "play": play, "lobby": lobby, "check": check}
            values = {"witness": witness or None, "settings": settings, "faults": faults, "members": members}
            values |= {"guests": guests or None, "splits": splits or None}
            caller = sys._getframe(2)  # the frames in between are `run` and `simulate`
            replay = replay_code(caller, code, values | {"seconds": seconds, "seeds": [seed]})
            last = "\n".join(list(trial.simulation.last_lines)[-LINES_SHOWN:])
            text = f"seed {seed}: {_explain(error)}\n\nlast events (simulated seconds):\n{last}\n\n"
            text += f"to replay this run with a full trace, replace your call with:\n{replay}"
            raise Violation(text) from error

    report = Report()
    for seed in seeds:
        trial = new_trial(seed)
        outcome = run(seed, trial)
        if isinstance(trial, RoomTrial):
            report.matches += trial.party.matches
        elif report.runs == 0 and run(seed, new_trial(seed)) != outcome:
            raise Violation(
                f"two runs of seed {seed} differ; make sure that your code does not use the `random` "
                "module, read a system clock, or iterate over a set"
            )
        report.add(outcome)
    if scenario is not None and report.runs and not report.matches:
        warnings.warn(
            "no match started, so `play` and `check` were never called; make choices in `lobby` that `setup` "
            "accepts, use more seeds, or set `members` above min_players if the game has more places",
            stacklevel=2,
        )
    return report


def _explain(error: Exception) -> str:
    """Describe why a run failed. A bare `assert` in `check` has no message, so show its source line."""
    if isinstance(error, Violation):
        return str(error)
    at = traceback.extract_tb(error.__traceback__)[-1]
    return (
        f"{at.name} raised {type(error).__name__} at {Path(at.filename).name}:{at.lineno}: {str(error) or at.line}"
    )
