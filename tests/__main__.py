"""Run the linter, the type checker and one tier of tests.

  python -m tests             the quick tests; needs only what pip installed
  python -m tests --all       what CI runs: adds simulators, real processes, networks and windows (Linux, root),
                              the oldest and newest supported versions, Windows under Wine, and the engine packages
  python -m tests --long      only the tests that --all leaves out: more seeds and longer scenarios
  python -m tests ARGUMENTS   pytest with these arguments, for example `tests/unit -k storage`

CONTRIBUTING.md describes the tiers.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).parents[1]
CORES = os.cpu_count() or 1

Command = tuple[str, ...]
"""A Python module and its arguments."""
Stage = tuple[Command, ...]
"""Commands that run at the same time. The first prints as it goes, the others when they finish."""

LINT: tuple[Stage, ...] = ((("ruff", "check", "."),), (("ruff", "format", "--check", "."),))
TYPES = ("mypy",)
# Tests in real time spend much of it waiting, so each tier uses more workers than there are cores.
QUICK = (
    *("pytest", "-m", "not slow and not long", "tests/unit", "--hypothesis-profile=quick"),
    *(f"--numprocesses={CORES + 1}", "--dist=worksteal"),
)
IN_GROUPS = ("--dist=loadgroup", "--durations=15")
LONG = ("pytest", "-m", "long", f"--numprocesses={2 * CORES}", *IN_GROUPS)
OTHER_ENVIRONMENTS: Stage = (("tests.wine", "--short"), ("tests.newest",), ("tests.lowest",))
PACKAGES = ("tests.shipping", "--short")

CPU_BOUND_FOLDERS = ("tests/simulation", "tests/exploration", "tests/fuzz")
"""Folders whose tests never wait in real time, and so pass however little CPU time they get."""
_NOT_CPU_BOUND = ("pytest", "-m", "not long", *(f"--ignore={folder}" for folder in CPU_BOUND_FOLDERS))
# A test on real processes keeps about a third of a core busy.
MAIN = (*_NOT_CPU_BOUND, f"--numprocesses={3 * CORES}", *IN_GROUPS)
# Caches the bytecode of the test modules. Without that cache, every worker would compile all of them at once.
COLLECT = (*_NOT_CPU_BOUND, "--collect-only", "-q")
CPU_BOUND = (
    *("pytest", "-m", "not long", *CPU_BOUND_FOLDERS, f"--numprocesses={CORES}", "--dist=loadgroup"),
    "--timeout=1800",  # a test may get almost no CPU time until the other stages have finished
)
BACKGROUND = (CPU_BOUND,)
"""Commands that run at the lowest priority and continue through the later stages.

They use the CPU time that is left while the other tests wait for timers, processes and downloads.
"""


def stages(argv: Sequence[str]) -> tuple[Stage, ...]:
    """Return what to run for these command-line arguments."""
    parser = argparse.ArgumentParser(
        prog="python -m tests",
        usage="%(prog)s [--all | --long | ARGUMENTS FOR PYTEST]",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    tier = parser.add_mutually_exclusive_group()
    tier.add_argument("--all", action="store_true", help="run everything that CI runs")
    tier.add_argument("--long", action="store_true", help="run the extra seeds and long scenarios")
    options, arguments = parser.parse_known_args(argv)
    if arguments and (options.all or options.long):
        parser.error(f"--all and --long run a whole tier; leave them out to run only {' '.join(arguments)}")
    if arguments and not arguments[0].startswith("-") and not (ROOT / arguments[0].split("::")[0]).exists():
        parser.error(f"no such file or folder: {arguments[0]}; see --help")
    if options.all:
        return *LINT, (*OTHER_ENVIRONMENTS, TYPES, COLLECT, CPU_BOUND), (MAIN, PACKAGES)
    if options.long:
        return ((LONG,),)
    return *LINT, (("pytest", *arguments) if arguments else QUICK, TYPES)


def run(command: Command, *, is_live: bool) -> int:
    """Run a command with this interpreter and return its exit status."""
    environment = os.environ | {
        "PYTHONDONTWRITEBYTECODE": "",  # hundreds of processes import the same modules
        "PYTHONHASHSEED": os.environ.get("PYTHONHASHSEED", "0"),  # the order of sets is reproducible, too
    }
    title, started = " ".join(command), time.monotonic()
    if is_live:
        print(f"--- {title}", flush=True)
    output = {} if is_live else {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    nice = ("nice", "-n", "19") if command in BACKGROUND and shutil.which("nice") else ()
    done = subprocess.run(
        [*nice, sys.executable, "-m", *command], cwd=ROOT, env=environment, check=False, **output
    )
    if not is_live:
        printed = b"" if command == COLLECT and done.returncode == 0 else done.stdout  # a list of all test files
        sys.stdout.buffer.write(f"\n--- {title} ({time.monotonic() - started:.0f} s)\n".encode() + printed)
        sys.stdout.flush()
    return done.returncode


def main() -> int:
    """Run the stages in order, and start no more of them once a command in the foreground has failed."""
    started = time.monotonic()
    planned = stages(sys.argv[1:])
    statuses: dict[Command, Future[int]] = {}
    with ThreadPoolExecutor(sum(map(len, planned))) as pool:
        for stage in planned:
            statuses |= {command: pool.submit(run, command, is_live=command is stage[0]) for command in stage}
            if {statuses[command].result() for command in stage if command not in BACKGROUND} - {0}:
                break
    if failed := [" ".join(command) for command, status in statuses.items() if status.result()]:
        print(f"--- FAILED: {'; '.join(failed)}")
        return 1
    print(f"--- all checks succeeded in {time.monotonic() - started:.0f} s")
    return 0


if __name__ == "__main__":
    sys.exit(main())
