"""Fixtures for the UI tests: one X server per session, and a separate set of windows per test."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.conftest import Require
from tests.system.ui.support.screen import NO_RASTERIZING, Display, Screen, missing


@pytest.fixture(scope="session")
def display(require: Require) -> Iterator[Display]:
    """Yield an X server with a window manager."""
    require(
        not missing(),
        f"the UI tests need {', '.join(missing())} (install the Debian packages of those names; xwd is in "
        "x11-apps)",
    )
    shown = Display()
    yield shown
    shown.close()


@pytest.fixture
def screen(display: Display, tmp_path: Path, relaxed_timing: None) -> Iterator[Screen]:
    """Yield a launcher for game windows, and kill the windows after the test."""
    shown = Screen(display, tmp_path)
    yield shown
    shown.close()
    display.replace_manager()


@pytest.fixture
def blank_windows(monkeypatch: pytest.MonkeyPatch) -> None:
    """Save the CPU time of rasterizing, in tests that observe windows through their probe files only."""
    for name, value in NO_RASTERIZING.items():
        monkeypatch.setenv(name, value)
