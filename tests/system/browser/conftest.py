"""Fixtures for the browser tests: a running service and a Chromium window."""

import json
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.system.browser.support.webdriver import Chromium, open_browser


@pytest.fixture(scope="module")
def service() -> Iterator[tuple[dict[str, str], Callable[[int, str], None]]]:
    """Start the service. Yield its URLs by member name, and a function that writes to its log."""
    command = (sys.executable, Path(__file__).parent / "programs" / "service.py")
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        lines = process.stdin

        def log(level: int, text: str) -> None:
            lines.write(json.dumps([level, text]) + "\n")
            lines.flush()

        yield json.loads(process.stdout.readline()), log
        process.stdin.close()


@pytest.fixture(scope="module")
def chromium(require: Callable[[bool, str], None]) -> Iterator[Chromium]:
    """A browser shared by all tests in a module."""
    require(shutil.which("chromedriver") is not None, "needs Debian's chromium and chromium-driver")
    with open_browser() as window:
        yield window


@pytest.fixture
def browser(chromium: Chromium) -> Iterator[Chromium]:
    """A blank tab that is closed after the test, so that no page keeps running during the next one."""
    yield chromium
    chromium.reset()
