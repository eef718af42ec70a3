"""Provides the engine packages. These tests run only through `python -m tests.system.shipping`."""

import os

import pytest

from tests.system.shipping.games import Engines
from tests.system.shipping.packages import DIST

IS_SHORT = os.environ.get("TEST_SHIPPING") == "short"
collect_ignore_glob = [] if os.environ.get("TEST_SHIPPING") else ["test_*.py"]


@pytest.fixture(scope="session")
def dist():
    """Return the output folder of `failover pack engines`."""
    return DIST


@pytest.fixture(scope="session")
def engines(dist, tmp_path_factory):
    """Return the projects. `--short` has no Godot 4, so a test that uses it must be marked `long`."""
    return Engines(dist, tmp_path_factory.mktemp("Zoë's games"), with_godot=not IS_SHORT)
