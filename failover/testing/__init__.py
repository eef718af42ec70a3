"""Tools for testing an application's failover: real processes, a deterministic simulator and checkers.

    checkers.py          invariant checkers: one host, one committed log, one vote per term
    linearizability/     check_linearizable: compares a history of operations with a sequential model
    determinism/         check_deterministic: compares a state machine's results in two processes
    checked.py           Checked: a wrapper that checks determinism while the application runs
    tryout/              run_script: runs a server script's players; `failover try` shares processes.py

    simulation/          simulate: runs real members on simulated computers, in virtual time
        simulate.py          the public entry point
        trial.py             one seeded run: a fault phase, then a recovery phase
        faults.py            fault kinds and their frequencies; schedule.py injects them
        example_game.py      the default workload
        rooms.py             runs a `failover.rooms.Game` as the workload
        cluster.py           a cluster of computers (computer.py), each running a process (process.py)
        world.py             shared state: time, RNG and network
        simulated_*.py       clock, disk, disk writer, network and LAN; also virtual_time.py and trio_runs.py
        observer.py          reports the members' actions to the checkers (member_checkers.py, bounds.py)

See docs/low-level/testing.md for a guide. `python -m tests.simulation` runs many seeds.
"""

from failover.testing.checked import Checked
from failover.testing.checkers import NoProgress, Violation
from failover.testing.determinism.check import Command, DeterminismReport, check_deterministic, fake_member_id
from failover.testing.linearizability.check import (
    Result,
    Undecided,
    Verdict,
    check_exactly_once,
    check_linearizable,
    check_order,
)
from failover.testing.linearizability.history import ANY_REPLY, History, Operation, Outcome
from failover.testing.linearizability.models import (
    Add,
    Append,
    AppendOnlyList,
    CompareAndPut,
    CompareAndSet,
    Counter,
    Get,
    KeyValue,
    Model,
    Put,
    Read,
    Register,
    Write,
)
from failover.testing.simulation.faults import FaultKind, Faults
from failover.testing.simulation.simulate import Report, simulate
from failover.testing.simulation.simulated_network import Link
from failover.testing.tryout.script_game import ScriptGame, ScriptPlayer, run_script

__all__ = [
    "ANY_REPLY",
    "Add",
    "Append",
    "AppendOnlyList",
    "Checked",
    "Command",
    "CompareAndPut",
    "CompareAndSet",
    "Counter",
    "DeterminismReport",
    "FaultKind",
    "Faults",
    "Get",
    "History",
    "KeyValue",
    "Link",
    "Model",
    "NoProgress",
    "Operation",
    "Outcome",
    "Put",
    "Read",
    "Register",
    "Report",
    "Result",
    "ScriptGame",
    "ScriptPlayer",
    "Undecided",
    "Verdict",
    "Violation",
    "Write",
    "check_deterministic",
    "check_exactly_once",
    "check_linearizable",
    "check_order",
    "fake_member_id",
    "run_script",
    "simulate",
]
