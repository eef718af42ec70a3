"""Test the project on a Windows build of CPython under Wine.

  python -m tests.tools.wine                    the scenarios, the showcase, and the quick and real-time tests
  python -m tests.tools.wine --short            the storage tests and the showcase, as in CI
  python -m tests.tools.wine --room             two players in a room, killed in turn
  python -m tests.tools.wine --run PROGRAM ...  python, failover or demo-game, with any arguments

Requires Linux on x86-64, micromamba, and the Debian packages wine, wine64 and binutils-mingw-w64-x86-64. If a
tool is missing, this prints one line and fails only in CI. The environment is built once and then cached.
"""

import argparse
import platform
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from tests.stages import QUICK_TESTS
from tests.support.paths import ROOT
from tests.system.support.children import ChildFailed
from tests.tools.environments import STORAGE_ARGUMENTS, add_only_option, report_missing_tools
from tests.tools.wine import counter, room
from tests.tools.wine.environment import Windows, isolate_network, missing_tools, use_one_core

PYTHON_VERSION = "3.14"
# pytest's own tracebacks resolve the path of every loaded module, which takes many seconds under Wine.
PYTEST_OPTIONS = ("--tb=native", "--color=no", "--durations=5", "-p", "no:cacheprovider")

Steps = dict[str, Callable[[], None]]


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.tools.wine",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--python", default=PYTHON_VERSION, metavar="VERSION", help="default: %(default)s")
    parser.add_argument("--cache", type=Path, default=ROOT / "build" / "wine", help="default: build/wine")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--short", action="store_true", help="run only the storage tests and the showcase")
    mode.add_argument("--room", action="store_true", help="run only the room whose two players are killed in turn")
    mode.add_argument("--run", nargs=argparse.REMAINDER, help="run this program instead of the tests")
    add_only_option(parser)
    options = parser.parse_args()
    if options.run == []:
        parser.error("--run requires a program, such as python, failover or demo-game")
    return options


def _steps(windows: Windows, options: argparse.Namespace) -> Steps:
    pytest = partial(windows.run, "python", "-m", "pytest", *PYTEST_OPTIONS)
    showcase = partial(windows.run, "demo-game", "showcase", "--headless", "--timeout-factor", "5")
    if options.run:
        return {options.run[0]: partial(windows.run, *options.run)}
    if options.room:
        return {"room": partial(room.run, windows)}
    short = {
        # The excluded tests simulate their faults, and so depend little on the system.
        "tests": partial(pytest, *STORAGE_ARGUMENTS, "-k", "not test_sqlite_power_loss and not test_model"),
        "showcase": partial(showcase, "--players", "3", "--kills", "1"),
    }
    if options.only:
        return {options.only: short[options.only]}
    if options.short:
        return short
    return {
        "counter": partial(counter.run, windows, ("Windows", "Windows", "Windows")),
        "room": partial(room.run, windows),
        "storage tests": partial(pytest, *STORAGE_ARGUMENTS),
        "showcase": showcase,
        "README programs": partial(pytest, "-m", "long", "tests/system/portable/test_readme_programs.py"),
        "mixed cluster, founded on Windows": partial(counter.run, windows, ("Windows", "Linux", "Linux")),
        "mixed cluster, founded on Linux": partial(counter.run, windows, ("Linux", "Windows", "Windows")),
        "quick tests": partial(windows.run, "python", "-m", *QUICK_TESTS, *PYTEST_OPTIONS),
        "real-time tests": partial(pytest, "tests/system/portable"),
    }


def _run(steps: Steps) -> list[str]:
    """Run every step, and return the names of those that failed."""
    failed = []
    for name, step in steps.items():
        print(f"--- {name}", flush=True)
        started = time.monotonic()
        try:
            step()
        except (subprocess.SubprocessError, counter.ScenarioFailed, ChildFailed, AssertionError) as error:
            print(f"--- {name} failed: {error}", flush=True)
            failed.append(name)
        else:
            print(f"--- {name} passed in {time.monotonic() - started:.0f} s", flush=True)
    return failed


def main() -> int:
    options = _parse_arguments()
    if (sys.platform, platform.machine()) != ("linux", "x86_64"):
        print("Skipping the Wine tests: they require Linux on x86-64.")
        return 0
    if missing := missing_tools():
        return report_missing_tools(missing)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # stop Wine's server in that case, too
    folder = options.cache / options.python
    windows = Windows(folder, options.python)
    print(f"--- Python {options.python} for Windows, in {folder}", flush=True)
    with windows.locked():
        windows.download()
        if not isolate_network():
            print("No privilege to create a network namespace; using this computer's network.", flush=True)
        if options.short or options.room:
            use_one_core()
        with windows.running():
            failed = _run(_steps(windows, options))
    print(f"Failed under Wine: {'; '.join(failed)}" if failed else "Passed under Wine.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
