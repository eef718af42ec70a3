"""Run one tier of checks. CONTRIBUTING.md describes the tiers, and tests/stages.py defines them.

Without options, this runs ruff, mypy and the quick tests, which need only what pip installed. Other arguments go
to pytest, for example `tests/unit -k storage`.
"""

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests import stages
from tests.stages import Command, Stage, Tier
from tests.support.paths import ROOT
from tests.support.progress import read_passed, record_passed

OPTIONS = {
    "--all": (stages.ALL, "everything that CI runs (Linux, root)"),
    "--portable": (stages.PORTABLE, "the tests that the Windows and macOS jobs run"),
    "--real-time": (stages.REAL_TIME, "only CI's real-time stage (Linux, root)"),
    "--long": (stages.LONG, "the seeds and variations that CI leaves out (Linux, root)"),
    "--resume": (stages.LONG, "what has not passed since the last --long began"),
    "--coverage": (stages.COVERAGE, "the portable tests, with a report of their branch coverage"),
}


def choose_tier(argv: Sequence[str]) -> Tier:
    """Return what to run for these command-line arguments."""
    parser = argparse.ArgumentParser(
        prog="python -m tests",
        usage="%(prog)s [OPTION | ARGUMENTS FOR PYTEST]",
        description=__doc__,
        allow_abbrev=False,
    )
    group = parser.add_mutually_exclusive_group()
    for option, (_, description) in OPTIONS.items():
        group.add_argument(option, dest="option", action="store_const", const=option, help=description)
    chosen, arguments = parser.parse_known_args(argv)
    if chosen.option:
        if arguments:
            parser.error(f"{chosen.option} runs a whole tier; leave it out to run only {' '.join(arguments)}")
        tier, _ = OPTIONS[chosen.option]
        return tier
    if not arguments:
        return stages.QUICK
    if not arguments[0].startswith("-") and not (ROOT / arguments[0].split("::")[0]).exists():
        parser.error(f"no such file or folder: {arguments[0]}; see --help")
    return (*stages.LINT, stages.TYPES), (("pytest", *arguments),)


def title(command: Command) -> str:
    """Return a command as one line, with a long list of single tests reduced to their number."""
    single_tests = [argument for argument in command if "::" in argument]
    if len(single_tests) < 2:
        return " ".join(command)
    rest = " ".join(argument for argument in command if argument not in single_tests)
    return f"{rest}, and {len(single_tests)} single tests"


def run(command: Command, *, is_live: bool) -> int:
    """Run a command with this interpreter and return its exit status."""
    environment = os.environ | {
        "PYTHONDONTWRITEBYTECODE": "",  # hundreds of processes import the same modules
        "PYTHONHASHSEED": os.environ.get("PYTHONHASHSEED", "0"),  # the order of sets is reproducible, too
    }
    started = time.monotonic()
    if is_live:
        print(f"--- {title(command)}", flush=True)
    output = {} if is_live else {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    done = subprocess.run([sys.executable, "-m", *command], cwd=ROOT, env=environment, check=False, **output)
    if not is_live:
        heading = f"\n--- {title(command)} ({time.monotonic() - started:.0f} s)\n"
        sys.stdout.buffer.write(heading.encode() + done.stdout)
        sys.stdout.flush()
    return done.returncode


def run_stage(stage: Stage) -> list[Command]:
    """Run all commands of a stage to their end, and return those that failed."""
    with ThreadPoolExecutor(len(stage)) as pool:
        statuses = {command: pool.submit(run, command, is_live=command is stage[0]) for command in stage}
    return [command for command, status in statuses.items() if status.result()]


def run_until_failure(tier: Tier) -> list[Command]:
    """Run the stages in order, and return the failed commands of the first stage that has any."""
    for stage in tier:
        if failed := run_stage(stage):
            return failed
    return []


def run_unattended(tier: Tier, progress: Path) -> list[Command]:
    """Run every stage that has not passed yet, even after a failure, and return all commands that failed."""
    all_failed = []
    for stage in tier:
        name = "; ".join(map(title, stage))
        if name in read_passed(progress):
            print(f"--- passed earlier: {name}", flush=True)
        elif failed := run_stage(stage):
            all_failed += failed
        else:
            record_passed(progress, name)
    return all_failed


def main() -> int:
    """Run the chosen tier, and return the exit status."""
    started = time.monotonic()
    tier = choose_tier(sys.argv[1:])
    if tier is stages.LONG:
        progress = ROOT / stages.PROGRESS_FILE
        if "--resume" not in sys.argv:
            progress.unlink(missing_ok=True)
        print("--- after an interruption or a failure, continue with: python -m tests --resume", flush=True)
        failed = run_unattended(tier, progress)
    else:
        failed = run_until_failure(tier)
    if failed:
        print(f"--- FAILED: {'; '.join(map(title, failed))}")
        return 1
    print(f"--- all checks succeeded in {time.monotonic() - started:.0f} s")
    return 0


if __name__ == "__main__":
    sys.exit(main())
