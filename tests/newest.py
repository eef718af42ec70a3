"""Run the storage tests and the showcase on the newest Python and SQLite that conda-forge offers.

Debian's SQLite is years older than the one that Python ships on Windows and macOS, and behaves differently.
"""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.__main__ import QUICK, ROOT
from tests.lowest import PIP_INSTALL, SHOWCASE

STORAGE_TESTS = ("pytest", "-m", "not slow and not long", "--hypothesis-profile=quick", "tests/unit/storage")
TEST_TOOLS = ("pytest", "pytest-trio", "pytest-timeout", "hypothesis")
VERSIONS = "import platform, sqlite3; print('Python', platform.python_version(), 'SQLite', sqlite3.sqlite_version)"


def main() -> int:
    """Create the environment, install the project and test it; return the status of the first failure, or 0."""
    parser = argparse.ArgumentParser(prog="python -m tests.newest", description=__doc__)
    parser.add_argument("--python", metavar="VERSION", help="use this Python version, for example 3.12")
    parser.add_argument("--quick", action="store_true", help="run all quick tests, not only those of storage")
    options = parser.parse_args()
    if shutil.which("micromamba") is None:
        print("skipped: micromamba is not installed, and is needed to download the newest Python")
        return 0

    requirements = ("--editable", ".[test,game]") if options.quick else ("--editable", ".[game]", *TEST_TOOLS)
    with TemporaryDirectory() as folder:
        prefix = Path(folder, "environment")
        python = prefix / ("python.exe" if sys.platform == "win32" else "bin/python")
        create = ("create", "--yes", "--quiet", "--prefix", prefix, "--override-channels", "--channel=conda-forge")
        commands = (
            ("micromamba", *create, f"python={options.python}" if options.python else "python", "pip"),
            (python, "-c", VERSIONS),
            (python, "-m", *PIP_INSTALL, *requirements),
            (python, "-m", *(QUICK if options.quick else STORAGE_TESTS)),
            (python, "-m", *SHOWCASE),
        )
        for command in commands:
            if status := subprocess.run(command, cwd=ROOT, check=False).returncode:
                return status
    return 0


if __name__ == "__main__":
    sys.exit(main())
