"""`python -m tests`: style, types and the quick tests, from the quickest; stops at the first that fails.

  python -m tests               three to six minutes; needs only what pip installed
  python -m tests --all         then all others, too: the oldest libraries allowed, simulators,
                                real processes, networks, windows (Linux, root)
  python -m tests ARGUMENTS     style and types, then pytest with these: `python -m tests tests/unit -k storage`

Quick are the tests in tests/unit, but for those marked as slow; what takes minutes on purpose is a command of its
own, listed in CONTRIBUTING.md.
"""

from __future__ import annotations

import argparse
import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

ROOT = Path(__file__).parents[1]
Command = tuple[str, ...]

CHECKS: tuple[Command, ...] = (("ruff", "check", "."), ("ruff", "format", "--check", "."), ("mypy",))
# Who fails while the machine stood still may try again (tests/real_time.py).
PYTEST = ("pytest", "-p", "tests.real_time", "--reruns=4", "--reruns-delay=5", "--only-rerun=MachineStoodStill")
# One more than there are cores, because some wait for a disk or a clock.
SIDE_BY_SIDE = f"--numprocesses={(os.cpu_count() or 1) + 1}"
QUICK_TESTS = (
    *(*PYTEST, SIDE_BY_SIDE, "--dist=worksteal", "--durations=5", "--durations-min=5"),
    *("-m", "not slow and not long", "tests/unit"),
)
FEW_EXAMPLES = "--hypothesis-profile=quick"
INSTALLED: tuple[Command, ...] = (("tests.lowest",),)
OTHER_TESTS: tuple[Command, ...] = (
    (*PYTEST, SIDE_BY_SIDE, "--dist=loadgroup", "--durations=25", "-m", "slow and not long and not alone"),
    (*PYTEST, "--durations=25", "-m", "slow and not long and alone"),
)


def commands(wishes: Sequence[str]) -> tuple[Command, ...]:
    """Return what to run, in this order; a wish that cannot be met ends the program with a helpful word."""
    parser = argparse.ArgumentParser(
        prog="python -m tests",
        usage="%(prog)s [--all | ARGUMENTS FOR PYTEST]",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    parser.add_argument("--all", action="store_true", help="run the tests that take longer, too")
    options, arguments = parser.parse_known_args(wishes)
    if options.all and arguments:
        parser.error(f"--all runs everything; leave it out to run {' '.join(arguments)} alone")
    if arguments and not arguments[0].startswith("-") and not (ROOT / arguments[0].split("::")[0]).exists():
        parser.error(f"there is no {arguments[0]} to run; --help says what there is")
    if arguments:
        return *CHECKS, ("pytest", *arguments)
    if options.all:
        return *CHECKS, QUICK_TESTS, *INSTALLED, *OTHER_TESTS
    return *CHECKS, (*QUICK_TESTS, FEW_EXAMPLES)


def main() -> int:
    """Run the checks with the interpreter that runs this; return the exit status of the last one run."""
    # A shell that runs this in the background has it ignore Ctrl+C, and all that tests start would, too.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    # Hundreds of processes import the same files: each would compile them again where none may be kept.
    environment = os.environ | {"PYTHONDONTWRITEBYTECODE": ""}
    for tool, *arguments in commands(sys.argv[1:]):
        print(f"--- {tool} {' '.join(arguments)}", flush=True)
        done = subprocess.run([sys.executable, "-m", tool, *arguments], cwd=ROOT, env=environment, check=False)
        if done.returncode:
            return done.returncode
    return 0


if __name__ == "__main__":
    sys.exit(main())
