"""Run the storage tests and the showcase on the newest Python and SQLite that conda-forge offers."""

import argparse
import shutil
import sys

from tests.stages import PYTHON_315_TESTS, QUICK_TESTS
from tests.support.paths import ROOT
from tests.tools.environments import (
    LOCK_FILE,
    PIP_INSTALL,
    SHOWCASE,
    STORAGE_ARGUMENTS,
    add_only_option,
    report_missing_tools,
    run_all,
)

FOLDER = ROOT / "build" / "newest"
PYTHON = FOLDER / ("python.exe" if sys.platform == "win32" else "bin/python")
STORAGE_TESTS = ("pytest", *STORAGE_ARGUMENTS)
TEST_TOOLS = ("pytest", "pytest-trio", "pytest-timeout", "hypothesis")
VERSIONS = "import platform, sqlite3; print('Python', platform.python_version(), 'SQLite', sqlite3.sqlite_version)"


def main() -> int:
    """Create the environment, install the project and test it; return the status of the first failure, or 0."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.newest", description=__doc__)
    parser.add_argument("--python", metavar="VERSION", help="use this Python version, for example 3.15")
    parser.add_argument("--quick", action="store_true", help="run all quick tests, not only those of storage")
    parser.add_argument("--unlocked", action="store_true", help="use the newest dependencies, not the locked ones")
    add_only_option(parser)
    options = parser.parse_args()
    if shutil.which("micromamba") is None:
        return report_missing_tools(["micromamba"])

    requirements = (".[test,game]", "chess") if options.quick else (".[game]", *TEST_TOOLS)
    create = ("create", "--yes", "--quiet", "--prefix", FOLDER, "--override-channels", "--channel=conda-forge")
    commands = []
    if options.only != "showcase":
        shutil.rmtree(FOLDER, ignore_errors=True)
        commands += [
            ("micromamba", *create, f"python={options.python}" if options.python else "python", "pip"),
            (PYTHON, "-c", VERSIONS),
            (PYTHON, "-m", *PIP_INSTALL, "--editable", *requirements),
            (PYTHON, "-m", *(QUICK_TESTS if options.quick else STORAGE_TESTS)),
        ]
    if options.only != "tests":
        commands.append((PYTHON, "-m", *SHOWCASE))
        if options.quick:
            commands.append((PYTHON, "-m", *PYTHON_315_TESTS))  # here, because one of them runs in real time
    return run_all(commands, None if options.unlocked else LOCK_FILE)


if __name__ == "__main__":
    sys.exit(main())
