"""Assigns tests to tiers, seeds every source of randomness, and provides the fixtures that all folders share."""

from __future__ import annotations

import gc
import inspect
import os
import random
import signal
from collections.abc import Callable, Generator
from contextlib import suppress
from pathlib import Path

import hypothesis
import pytest
import trio

from failover import Settings
from tests.lab.support.namespaces import NoLab, enter_private_network
from tests.support.instrumentation import RELAXED_VARIABLE, Observer, instrument, relaxed_settings_init
from tests.unit.support.world import in_virtual_time

# Hypothesis draws the same examples in every run, unless `--hypothesis-profile=explore` asks for new ones. Its
# deadline and its speed check would only measure how busy the computer is.
_untimed = hypothesis.settings(deadline=None, suppress_health_check=[hypothesis.HealthCheck.too_slow])
hypothesis.settings.register_profile("default", _untimed, derandomize=True, max_examples=100)
hypothesis.settings.register_profile("quick", _untimed, derandomize=True, max_examples=30)
hypothesis.settings.register_profile("explore", _untimed, derandomize=False, max_examples=500, print_blob=True)
hypothesis.settings.load_profile("default")

Require = Callable[[bool, str], None]

TESTS = Path(__file__).parent


def pytest_configure() -> None:
    """Set up the process-wide state that the tests' child processes inherit."""
    # Members must not contact this computer's logind. The tests that need one start a private bus.
    os.environ["DBUS_SYSTEM_BUS_ADDRESS"] = "unix:path=/nonexistent"
    # Restore the Ctrl+C handler. A background job ignores SIGINT, and child processes would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.hookimpl(tryfirst=True)  # before `-m` deselects by marker
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark everything outside tests/unit as slow, and put the tests that ask for it on a virtual clock."""
    for item in items:
        if TESTS / "unit" not in item.path.parents:
            item.add_marker("slow")
        if _asks_for_virtual_time(item) and inspect.iscoroutinefunction(item.obj):
            item.add_marker(pytest.mark.trio(run=in_virtual_time), append=False)  # before that of `trio_mode`


def _asks_for_virtual_time(item: pytest.Item) -> bool:
    return any(mark.name == "virtual_time" or "run" in mark.kwargs for mark in item.iter_markers())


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


@pytest.fixture(scope="session")
def require() -> Require:
    """Return a function that skips the test, with a reason, if this computer cannot run it.

    With CI=true the test fails instead: we control the CI environment, and a test that never runs proves nothing.
    """

    def check(condition: bool, reason: str) -> None:
        if condition:
            return
        if os.environ.get("CI") == "true":
            pytest.fail(f"cannot run here, and CI must run everything: {reason}")
        pytest.skip(reason)

    return check


@pytest.fixture
def rooms_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Keep the saved rooms of the test and its child processes out of the user's data directory."""
    monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / "rooms"))
    return tmp_path / "rooms"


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
