"""Keeps the real-time tests apart from each other, and observes the programs that they start."""

from collections.abc import Generator, Iterator
from contextlib import suppress

import psutil
import pytest

from failover import Settings
from tests.support.instrumentation import RELAXED_VARIABLE, Observer, instrument, relaxed_settings_init
from tests.system.support.program import Program

REPORTED_CHARACTERS = 1500


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(call: pytest.CallInfo) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the end of each program's output to a failure, whose cause is often in another process."""
    report = yield
    if report.failed:
        for program in Program.recent:
            if output := program.output[-REPORTED_CHARACTERS:]:
                report.sections.append((f"Output of process {program.pid}, exit status {program.poll()}", output))
    if call.when == "teardown":
        Program.recent.clear()
    return report


@pytest.fixture(autouse=True)
def private_data_folders(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the test its own folder for saved rooms and, on Linux, its own data directory."""
    folder = tmp_path_factory.mktemp("data")
    monkeypatch.setenv("XDG_DATA_HOME", str(folder))
    monkeypatch.setenv("FAILOVER_ROOMS", str(folder / "rooms"))


@pytest.fixture(autouse=True)
def kill_leftover_processes() -> Iterator[None]:
    """Kill the processes that the test left running, which would take ports and CPU time from the next test."""
    before = _children()
    yield
    for child in _children() - before:
        for process in (*_children(child.pid, recursive=True), child):
            with suppress(psutil.NoSuchProcess):
                process.kill()


def _children(pid: int | None = None, *, recursive: bool = False) -> set[psutil.Process]:
    try:
        return set(psutil.Process(pid).children(recursive))
    except psutil.NoSuchProcess:  # it has exited, or the test runs with /proc hidden
        return set()


@pytest.fixture
def observer(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Observer:
    """Instrument the Python processes that the test starts, and return an `Observer` that reads their status."""
    folder = tmp_path_factory.mktemp("status")
    for name, value in instrument(folder).items():
        monkeypatch.setenv(name, value)
    return Observer(folder)


@pytest.fixture
def relaxed_timing(observer: Observer, monkeypatch: pytest.MonkeyPatch) -> None:
    """Make `RELAXED` the default timing, in the test and in the Python processes that it starts."""
    monkeypatch.setattr(Settings, "__init__", relaxed_settings_init)
    monkeypatch.setenv(RELAXED_VARIABLE, "1")
