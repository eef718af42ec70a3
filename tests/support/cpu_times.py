"""A pytest plugin that records what each test costs. Run this module with its file to rank the tests.

If the environment variable `TEST_COSTS` names a file, each test appends one line of JSON to it. The CPU time
includes fixtures and the child processes that ended during the test. Unlike the duration, it hardly depends on
what else the computer is doing.
"""

import json
import os
import sys
import time
from collections import Counter
from collections.abc import Generator
from pathlib import Path

import pytest

PATH = os.environ.get("TEST_COSTS")
RANKED = 40


def cpu_time() -> float:
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    os.environ.pop("TEST_COSTS", None)  # a test that runs pytest must not be counted twice
    cpu_before = cpu_time()
    started = time.monotonic()
    result = yield
    if PATH:
        cost = {"test": item.nodeid, "cpu_s": cpu_time() - cpu_before, "duration_s": time.monotonic() - started}
        with Path(PATH).open("a", encoding="utf-8") as file:
            print(json.dumps(cost), file=file)
    return result


def print_ranking(path: Path) -> None:
    """Print the CPU time of each folder, and of the most expensive test functions with all their parameters."""
    folders: Counter[str] = Counter()
    functions: Counter[str] = Counter()
    for cost in map(json.loads, path.read_text(encoding="utf-8").splitlines()):
        folders["/".join(cost["test"].split("/")[:2])] += cost["cpu_s"]
        functions[cost["test"].partition("[")[0]] += cost["cpu_s"]
    for name, seconds in (*folders.most_common(), *functions.most_common(RANKED)):
        print(f"{seconds:7.1f} s  {name}")


if __name__ == "__main__":
    print_ranking(Path(sys.argv[1]))
