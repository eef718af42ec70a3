"""Run a few tests and the showcase on the oldest dependency versions that pyproject.toml allows."""

import argparse
import re
import sys
import tomllib
import venv
from collections.abc import Iterable

from tests.support.paths import ROOT
from tests.tools.environments import LOCK_FILE, PIP_INSTALL, SHOWCASE, add_only_option, run_all

FOLDER = ROOT / "build" / "lowest"
PYTHON = FOLDER / ("Scripts" if sys.platform == "win32" else "bin") / "python"
NOT_NEEDED = (
    "atheris",
    "griffe",
    "ruff",
    "mypy",
    "types-",
    "pyinstaller",
    "pyright",
    "pokerkit",
    "rlcard",
    "pymunk",
    "networkx",
)
"""Prefixes of the development tools that this check does not need to install."""
TESTS = ("pytest", "tests/unit/node/test_membership.py", "tests/integration/node/test_membership.py")


def oldest(requirements: Iterable[str]) -> list[str]:
    """Pin each requirement to its lower bound, keeping its environment markers."""
    return [re.sub(r"^([\w-]+)>=([\w.]+)[^;]*", r"\1==\2", each) for each in requirements]


def install_and_test() -> int:
    """Install the oldest direct dependencies and the locked indirect ones, and run the tests."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    extras = project["optional-dependencies"]
    tools = [each for each in extras["test"] if not each.startswith(NOT_NEEDED)]
    direct = oldest([*project["dependencies"], *extras["game"], *tools])
    names = {each.partition("==")[0] for each in direct}
    locked = LOCK_FILE.read_text(encoding="utf-8").splitlines()
    indirect = [line for line in locked if line.partition("==")[0] not in names]

    venv.create(FOLDER, clear=True, with_pip=True)
    constraints = FOLDER / "constraints.txt"
    constraints.write_text("\n".join(indirect), encoding="utf-8")
    return run_all([(PYTHON, "-m", *PIP_INSTALL, *direct), (PYTHON, "-m", *TESTS)], constraints)


def main() -> int:
    """Return the exit status of the first command that fails, or 0."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.lowest", description=__doc__)
    add_only_option(parser)
    options = parser.parse_args()
    if options.only != "showcase" and (status := install_and_test()):
        return status
    if options.only == "tests":
        return 0
    return run_all([(PYTHON, "-m", *SHOWCASE)], None)


if __name__ == "__main__":
    sys.exit(main())
