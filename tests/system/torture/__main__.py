"""`python -m tests.system.torture`: injects random faults into real processes, and checks what they saw.

The exit status is 0 if all checks passed and every required kind of fault occurred. It is 1 if a check failed; the
output files are then kept. It is 2 if this computer cannot run the test, which requires Linux, root and nftables.
"""

import argparse
import json
import secrets
import shutil
import sys
from pathlib import Path

from tests.system.network.support.namespaces import NoLab
from tests.system.torture.support import evening_bugs, planted
from tests.system.torture.support.evening import WORKLOADS
from tests.system.torture.support.rematch_evening import evening_class
from tests.system.torture.support.runner import Torture

WORKLOAD_OF_BUG = dict.fromkeys(planted.BUGS, "registers")
WORKLOAD_OF_BUG |= {name: bug.workload for name, bug in evening_bugs.BUGS.items()}


def main() -> int:
    """Parse the command line, run the test and print the report."""
    parser = argparse.ArgumentParser(prog="python -m tests.system.torture", description=__doc__)
    parser.add_argument(
        "workload",
        nargs="?",
        choices=("registers", *WORKLOADS),
        default="registers",
        help="the low-level API (default), or an evening with a room, an in-process server or a server script",
    )
    parser.add_argument(
        "--minutes", type=float, default=10.0, help="duration (default: 10); at least one fault phase always runs"
    )
    parser.add_argument("--seed", type=int, default=None, help="seed of the fault schedule (default: random)")
    parser.add_argument("--json", type=Path, default=None, help="write the report to this file")
    parser.add_argument("--folder", type=Path, default=Path("build/torture"), help="folder for the output files")
    parser.add_argument("--keep", action="store_true", help="keep the output files even if all checks pass")
    parser.add_argument("--planted", choices=sorted(WORKLOAD_OF_BUG), help="run this bug's workload with the bug")
    given = parser.parse_args()
    workload = WORKLOAD_OF_BUG.get(given.planted, given.workload)
    seed = secrets.randbelow(1_000_000) if given.seed is None else given.seed
    folder: Path = (given.folder / f"{workload}-{seed}").absolute()
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir(parents=True)
    print(f"{workload}, seed {seed}, {given.minutes:g} minutes", flush=True)
    try:
        if workload in WORKLOADS:
            report = evening_class(workload)(workload, seed, given.minutes, folder, given.planted).run()
        else:
            report = Torture(seed, given.minutes, folder, given.planted).run()
    except NoLab as error:
        print(error, file=sys.stderr)
        return 2
    print(json.dumps({name: value for name, value in report.items() if name != "found"}, indent=2))
    for each in report["found"]:
        print(each)
    if not report["violations"] and not given.keep:
        shutil.rmtree(folder)
        report["evidence"] = None
    if given.json is not None:
        given.json.write_text(json.dumps(report, indent=2) + "\n", encoding="utf-8")
    if report["violations"]:
        print(f"the output files are in {folder}; repeat with --seed {seed} --minutes {given.minutes:g}")
    return 1 if report["violations"] else 0


if __name__ == "__main__":
    sys.exit(main())
