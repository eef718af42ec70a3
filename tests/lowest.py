"""`python -m tests.lowest`: tries the oldest libraries that pyproject.toml allows."""

from __future__ import annotations

import re
import subprocess
import sys
import tomllib
import venv
from collections.abc import Iterable
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.__main__ import ROOT

NOT_NEEDED = ("atheris", "ruff", "mypy", "types-")
"""Tools that run beside the tests chosen here."""
PIP_INSTALL = ("pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile")
SHOWCASE = ("demo_game", "showcase", "--headless", "--plain", "--kills", "1", "--rounds", "6")
TESTS = ("pytest", "-q", "-m", "not slow and not long", "tests/unit/node/test_membership.py")


def oldest(requirements: Iterable[str]) -> list[str]:
    """Return each requirement with its lower bound as the version, and the conditions as they are."""
    return [re.sub(r"^([\w-]+)>=([\w.]+)[^;]*", r"\1==\2", each) for each in requirements]


def main() -> int:
    """Install them, play, and test; return the exit status of what failed, else 0."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    extras = project["optional-dependencies"]
    tools = [each for each in extras["test"] if not each.startswith(NOT_NEEDED)]
    with TemporaryDirectory() as folder:
        venv.create(folder, with_pip=True)
        python = Path(folder) / ("Scripts" if sys.platform == "win32" else "bin") / "python"
        for command in (
            (*PIP_INSTALL, *oldest([*project["dependencies"], *extras["game"], *tools])),
            SHOWCASE,
            TESTS,
        ):
            done = subprocess.run((python, "-m", *command), cwd=ROOT, check=False)
            if done.returncode:
                return done.returncode
    return 0


if __name__ == "__main__":
    sys.exit(main())
