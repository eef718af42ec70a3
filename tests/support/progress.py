"""Records what has passed, so that `python -m tests --resume` can continue an interrupted long tier.

The file has one line for each test and each command that has passed. As a pytest plugin, this module adds the
option `--progress FILE`.
"""

from pathlib import Path
from typing import Any

import pytest


def read_passed(path: Path) -> set[str]:
    if not path.exists():
        return set()
    *lines, _unfinished = path.read_text(encoding="utf-8", errors="replace").split("\n")
    return set(lines)


def record_passed(path: Path, name: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a", encoding="utf-8") as file:
        file.write(f"{name}\n")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--progress", type=Path, help="leave out the tests in this file, and add those that pass")


def pytest_configure(config: pytest.Config) -> None:
    if path := config.getoption("--progress"):
        config.pluginmanager.register(_Progress(config, path.absolute()))


class _Progress:
    """Only the main process uses the file. Each worker must collect the same tests, even if it starts late."""

    def __init__(self, config: pytest.Config, path: Path) -> None:
        self._path = path
        self._is_worker = hasattr(config, "workerinput")
        self._passed = config.workerinput["passed"] if self._is_worker else read_passed(path)
        self._awaiting_teardown: set[str] = set()

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        node.workerinput["passed"] = self._passed

    @pytest.hookimpl(trylast=True)  # after xdist has appended each test's group to its id
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in self._passed])
        items[:] = [item for item in items if item.nodeid not in self._passed]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if self._is_worker or not report.passed:
            return
        if report.when == "call":
            self._awaiting_teardown.add(report.nodeid)
        elif report.when == "teardown" and report.nodeid in self._awaiting_teardown:
            record_passed(self._path, report.nodeid)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._passed:
            session.exitstatus = pytest.ExitCode.OK
