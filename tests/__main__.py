"""Run the linter, the type checker and one tier of tests.

  python -m tests             the quick tests; needs only what pip installed
  python -m tests --all       what CI runs: adds simulators, real processes, networks and windows (Linux, root),
                              the oldest and newest supported versions, and Windows under Wine
  python -m tests --long      only the tests that --all leaves out: more seeds and longer scenarios
  python -m tests ARGUMENTS   pytest with these arguments, for example `tests/unit -k storage`

CONTRIBUTING.md describes the tiers.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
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
IN_PARALLEL = (f"--numprocesses={2 * CORES}", "--dist=loadgroup", "--durations=15")
ALL = ("pytest", "-m", "not long", *IN_PARALLEL)
LONG = ("pytest", "-m", "long", *IN_PARALLEL)
OTHER_ENVIRONMENTS: Stage = (("tests.wine", "--short"), ("tests.newest",), ("tests.lowest",))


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
        return *LINT, OTHER_ENVIRONMENTS, (ALL, TYPES)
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
    done = subprocess.run([sys.executable, "-m", *command], cwd=ROOT, env=environment, check=False, **output)
    if not is_live:
        sys.stdout.buffer.write(f"\n--- {title} ({time.monotonic() - started:.0f} s)\n".encode() + done.stdout)
        sys.stdout.flush()
    return done.returncode


def main() -> int:
    """Run the stages in order, and stop after the first in which a command fails."""
    started = time.monotonic()
    for stage in stages(sys.argv[1:]):
        with ThreadPoolExecutor() as pool:
            running = {command: pool.submit(run, command, is_live=command is stage[0]) for command in stage}
        failed = [" ".join(command) for command, status in running.items() if status.result()]
        if failed:
            print(f"--- FAILED: {'; '.join(failed)}")
            return 1
    print(f"--- all checks succeeded in {time.monotonic() - started:.0f} s")
    return 0


if __name__ == "__main__":
    sys.exit(main())
