"""Run many seeded simulations: `python -m tests.simulation --seeds 1000`, or trace one with `--seed 17 --trace`.

Exits with status 1 if a run fails. With 200 or more seeds, it also exits with 1 if an expected fault never
occurred.
"""

import argparse
import random
import sys
import time
from pathlib import Path

from tests.simulation.support import spurious_migrations
from tests.simulation.support.levels import CALM, LEVELS, Variation
from tests.simulation.support.runs import Mixture, Run, last_lines, run_all, run_seed
from tests.simulation.support.shrink import shrink
from tests.simulation.support.tally import CONSOLE, Tally, show_failure, show_planted

SEED_MAX = 10**9


def main() -> int:
    """Run the command and return its exit status."""
    if any(word.startswith("--calm-hours") for word in sys.argv):
        return spurious_migrations.main(sys.argv[1:])
    arguments = parse()
    if arguments.planted:
        return 0 if show_planted() else 1
    variation = Variation(arguments.seconds, names(arguments.without), names(arguments.calm), arguments.members)
    if arguments.trace:
        return show_trace(arguments, variation)
    tally = Tally(variation)
    ends = time.monotonic() + 60 * arguments.minutes if arguments.minutes is not None else None
    seeds, first = chosen_seeds(arguments)
    levels = [level for name, level in LEVELS.items() if arguments.level in (name, "all")]
    try:
        for run in run_all(Mixture(levels, seeds, first), variation, arguments.jobs, ends):
            tally.add(run)
            if run.failure is not None:
                show_failure(run, variation, last_lines(run.level, run.seed, variation))
                if arguments.shrink:
                    show_smallest(run, variation)
            tally.progress()
    except KeyboardInterrupt:
        CONSOLE.print("interrupted; results so far:")
    tally.table()
    missing = tally.missing()
    for what in missing:
        CONSOLE.print(f"never occurred: {what}", style="red")
    if arguments.json is not None:
        tally.write(arguments.json)
    return 1 if tally.failures or missing else 0


def parse() -> argparse.Namespace:
    """Parse and validate the command line."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.simulation",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--seeds", help="number of seeds, or an inclusive range A..B (default: 100)")
    parser.add_argument("--seed", type=int, help="run only this seed")
    parser.add_argument("--minutes", type=float, help="keep running new seeds for this many minutes")
    parser.add_argument(
        "--level",
        choices=[*LEVELS, "all"],
        help="what to simulate: the Raft core alone, the full stack, the full stack with survivor_continues "
        "or continue_alone, whole evenings in rooms, or a streamed game; 'all' alternates between them "
        "(default: all, or core with --seed)",
    )
    parser.add_argument("--jobs", type=int, default=1, help="number of worker processes (default: 1)")
    parser.add_argument("--shrink", action="store_true", help="reduce each failing run to a smaller one")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the totals to this file")
    parser.add_argument("--planted", action="store_true", help="test the checkers by planting known bugs")
    parser.add_argument("--trace", action="store_true", help="print every event of one seed")
    parser.add_argument(
        "--from",
        dest="since",
        metavar="SECOND",
        type=float,
        default=0.0,
        help="start the trace at this simulated second",
    )
    parser.add_argument("--seconds", type=float, help="length of the fault phase of each run")
    parser.add_argument(
        "--without", default="", help="comma-separated fault kinds to disable, such as 'crash host'"
    )
    parser.add_argument(
        "--calm",
        default="",
        help="comma-separated background faults to disable: loss, double (duplication), late (reordering), "
        "disk (write latency), clocks (drift)",
    )
    parser.add_argument(
        "--calm-hours",
        metavar="N",
        help="count spurious host migrations instead; see --calm-hours 1 --help",
    )
    parser.add_argument("--members", type=int, help="maximum number of initial members")
    arguments = parser.parse_args()
    if arguments.level is None:
        arguments.level = "all" if arguments.seed is None else "core"
    if arguments.trace and arguments.seed is None:
        parser.error("--trace requires --seed")
    if arguments.trace and arguments.level == "all":
        parser.error("--trace requires a single --level")
    known = {kind for level in LEVELS.values() for kind in level.kinds}
    for given, allowed in ((arguments.without, known), (arguments.calm, set(CALM))):
        if unknown := names(given) - allowed:
            parser.error(f"unknown fault: {', '.join(sorted(unknown))}; choose from {', '.join(sorted(allowed))}")
    return arguments


def names(text: str) -> frozenset[str]:
    """Parse a comma-separated list of names."""
    return frozenset(name.strip() for name in text.split(",") if name.strip())


def chosen_seeds(arguments: argparse.Namespace) -> tuple[range | None, int]:
    """Return the range of seeds to run, or None and a random first seed if only a time limit was given."""
    if arguments.seed is not None:
        return range(arguments.seed, arguments.seed + 1), 0
    if arguments.seeds is None and arguments.minutes is not None:
        first = random.SystemRandom().randrange(SEED_MAX // 1000) * 1000
        CONSOLE.print(f"running new seeds, starting at {first}")
        return None, first
    first_seed, dots, last_seed = (arguments.seeds or "100").partition("..")
    return (range(int(first_seed), int(last_seed) + 1) if dots else range(int(first_seed))), 0


def show_trace(arguments: argparse.Namespace, variation: Variation) -> int:
    """Print every event of one run, and return the exit status."""

    def show(line: str) -> None:
        if float(line.split(maxsplit=1)[0]) >= arguments.since:
            print(line)

    trial = LEVELS[arguments.level].make(arguments.seed, variation, show)
    try:
        print(trial.run())
    except Exception as error:
        print(f"{type(error).__name__}: {error}")
        return 1
    return 0


def show_smallest(run: Run, variation: Variation) -> None:
    """Shrink a failing run and print the smallest variation that fails in the same way."""
    assert run.failure is not None
    smallest = shrink(run.level, run.seed, run.failure, start=variation, say=CONSOLE.print)
    again = run_seed(run.level, run.seed, smallest)
    CONSOLE.print("smallest failing run:")
    show_failure(again, smallest, last_lines(run.level, run.seed, smallest))


if __name__ == "__main__":
    sys.exit(main())
