"""Fuzz each target in turn, or replay saved inputs. tests/simulation/fuzz/__init__.py gives an overview."""

import argparse
import importlib.util
import logging
import os
import shutil
import sys
import tempfile
import traceback
from pathlib import Path

from tests.simulation.fuzz.support import running
from tests.support.paths import ROOT

FOUND = ROOT / "build" / "fuzz"


def main() -> int:
    """Run the command, and return the number of failed targets or inputs, or 2 for a usage error."""
    arguments = parse(sys.argv[1:])
    if arguments.replay:
        return sum(not replay(path) for path in arguments.replay)
    if importlib.util.find_spec("atheris") is None:
        print("fuzzing requires atheris, which has wheels only for Linux on x86_64 and Python 3.14")
        return 2
    targets = running.load()
    names = arguments.target or [name for name in targets if name != "planted"]
    unknown = set(names) - set(targets)
    if unknown:
        print(f"unknown target: {', '.join(unknown)}; choose from {', '.join(targets)}")
        return 2
    each_s = arguments.seconds / sum(targets[name].share for name in names)
    fresh, me = Path(tempfile.mkdtemp()), os.getpid()
    try:
        results = [
            running.fuzz(
                name, targets[name], each_s * targets[name].share, arguments.corpus or fresh, arguments.found
            )
            for name in names
        ]
    finally:
        if os.getpid() == me:  # forked fuzzers also exit through this block
            shutil.rmtree(fresh)
    bad = [result for result in results if not result.is_good]
    print(f"{sum(result.runs for result in results):,} inputs, {len(bad)} of {len(results)} targets failed")
    return len(bad)


def parse(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.fuzz", description=__doc__)
    parser.add_argument("--seconds", type=float, default=60.0, help="total time, shared among the targets")
    parser.add_argument("--target", action="append", metavar="NAME", help="fuzz only this target; may be repeated")
    parser.add_argument(
        "--corpus", type=Path, help="corpus directory to load and extend (default: a temporary one)"
    )
    parser.add_argument("--found", type=Path, default=FOUND, help="directory in which to save failing inputs")
    parser.add_argument(
        "--replay", type=Path, nargs="+", metavar="FILE", help="replay saved inputs instead of fuzzing"
    )
    return parser.parse_args(words)


def replay(path: Path) -> bool:
    """Run a saved input and return True if it passes. The file name up to the first hyphen selects the target."""
    from tests.simulation.fuzz.targets.table import PLANTED, TARGETS  # not instrumented

    logging.disable(logging.CRITICAL)
    name = path.name.partition("-")[0]
    try:
        (TARGETS | PLANTED)[name].run(path.read_bytes())
    except Exception:
        print(f"BAD  {path}\n{traceback.format_exc()}")
        return False
    print(f"good {path}")
    return True


if __name__ == "__main__":
    sys.exit(main())
