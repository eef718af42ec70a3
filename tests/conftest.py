"""Isolates the tests, seeds every source of randomness, and provides the fixtures that all folders share."""

import gc
import logging
import os
import random
import signal
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from pathlib import Path

import hypothesis
import pytest
import trio

from tests.system.network.support.namespaces import NoLab, enter_private_network

# Hypothesis draws the same examples in every run, unless `--hypothesis-profile=explore` asks for new ones. Its
# deadline and its speed check would only measure how busy the computer is.
_untimed = hypothesis.settings(deadline=None, suppress_health_check=[hypothesis.HealthCheck.too_slow])
hypothesis.settings.register_profile("default", _untimed, derandomize=True, max_examples=100)
hypothesis.settings.register_profile("quick", _untimed, derandomize=True, max_examples=30)
hypothesis.settings.register_profile("explore", _untimed, derandomize=False, max_examples=500, print_blob=True)
hypothesis.settings.load_profile("default")

pytest_plugins = [
    "tests.support.cpu_times",
    "tests.support.folder_rules",
    "tests.support.progress",
    "tests.support.strict_ci",
]

Require = Callable[[bool, str], None]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--idle-priority", action="store_true", help="use only otherwise idle CPU time (Linux)")


def pytest_configure(config: pytest.Config) -> None:
    """Set up the process-wide state that the tests' child processes inherit."""
    if config.getoption("--idle-priority"):
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    # Members must not contact this computer's logind. The tests that need one start a private bus.
    os.environ["DBUS_SYSTEM_BUS_ADDRESS"] = "unix:path=/nonexistent"
    os.environ.pop("DBUS_SESSION_BUS_ADDRESS", None)  # nor its screen saver
    # Restore the Ctrl+C handler. A background job ignores SIGINT, and child processes would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector away from the thousands of collected tests, both now and later."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()
        gc.collect()
        gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def private_network() -> None:
    """Give this pytest process a LAN of its own, where permitted.

    Tests that run in parallel then cannot take each other's ports or discover each other's games.
    """
    with suppress(NoLab):
        enter_private_network()


@pytest.fixture(autouse=True)
def seeded(request: pytest.FixtureRequest) -> None:
    """Seed the global RNG and trio's scheduler from the test's name."""
    random.seed(request.node.nodeid)
    # trio has no public switch for this; pytest-trio uses the same two names to support Hypothesis.
    trio._core._run._ALLOW_DETERMINISTIC_SCHEDULING = True
    trio._core._run._r.seed(request.node.nodeid)


@pytest.fixture(autouse=True)
def restore_logging() -> Iterator[None]:
    """Undo the logging setup of a command that the test ran in this process."""
    root = logging.getLogger()
    library = logging.getLogger("failover")
    levels = {logger: logger.level for logger in (root, library)}
    handlers = list(library.handlers)
    yield
    for logger, level in levels.items():
        logger.setLevel(level)
    for handler in set(library.handlers) - set(handlers):
        library.removeHandler(handler)
        handler.close()


@pytest.fixture(scope="session")
def require() -> Require:
    """Return a function that skips the test, with a reason, if this computer cannot run it. In CI, it fails."""

    def check(condition: bool, reason: str) -> None:
        if not condition:
            pytest.skip(reason)

    return check


@pytest.fixture
def rooms_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Keep the saved rooms of the test and its child processes out of the user's data directory."""
    monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / "rooms"))
    return tmp_path / "rooms"
