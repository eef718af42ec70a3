"""What the checks in other environments share: the oldest dependencies, the newest Python, and Wine."""

import argparse
import os
import subprocess
from collections.abc import Iterable, Sequence
from pathlib import Path

from tests.support.paths import ROOT

LOCK_FILE = ROOT / ".ci" / "constraints.txt"
PIP_INSTALL = ("pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile")
SHOWCASE = ("demo_game", "showcase", "--headless", "--plain", "--kills", "1", "--rounds", "6")
STORAGE_ARGUMENTS = ("--hypothesis-profile=quick", "tests/unit/storage", "tests/system/portable/storage")
"""Selects the storage tests. Some kill a process, but none depends on timing."""


def add_only_option(parser: argparse.ArgumentParser) -> None:
    """Add the option with which CI runs the CPU-bound part and the real-time part in different stages."""
    parser.add_argument(
        "--only",
        choices=("tests", "showcase"),
        help="only install and run the tests, or only run the showcase with the previous installation",
    )


def report_missing_tools(tools: Iterable[str]) -> int:
    """Print why a check cannot run, and return its exit status, which is a failure only in CI."""
    print(f"Cannot run this check: {', '.join(tools)} not found.")
    return 1 if os.environ.get("CI") == "true" else 0


def run_all(commands: Iterable[Sequence[str | Path]], constraints: Path | None) -> int:
    """Run commands until one fails, and return its exit status, or 0. pip obeys the file `constraints`."""
    # pip splits these variables at spaces, which a URL does not contain.
    url = constraints.as_uri() if constraints else ""
    environment = os.environ | {"PIP_CONSTRAINT": url, "PIP_BUILD_CONSTRAINT": url}
    for command in commands:
        if status := subprocess.run(command, cwd=ROOT, env=environment, check=False).returncode:
            return status
    return 0
