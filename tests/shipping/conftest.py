"""Builds the engine packages once. These tests run only through `python -m tests.shipping`."""

from __future__ import annotations

import os
import subprocess

import pytest

from tests.processes.support.sidecars import FAILOVER
from tests.shipping.games import Engines

IS_SHORT = os.environ.get("TEST_SHIPPING") == "short"
collect_ignore_glob = [] if os.environ.get("TEST_SHIPPING") else ["test_*.py"]


@pytest.fixture(scope="session")
def dist(tmp_path_factory):
    """Return the output folder of `failover pack engines`."""
    folder = tmp_path_factory.mktemp("dist")
    done = subprocess.run(
        [*FAILOVER, "pack", "engines", "--output", folder], capture_output=True, text=True, check=False
    )
    # Any release of a dependency can add a crate. That must block our release, but not CI.
    warnings = done.stderr.replace("Warning: found no license for Rust crates", "") if IS_SHORT else done.stderr
    assert done.returncode == 0 and "Warning" not in warnings, done.stderr
    return folder


@pytest.fixture(scope="session")
def engines(dist, tmp_path_factory):
    """Return the projects. `--short` has no Godot 4, so a test that uses it must be marked `long`."""
    return Engines(dist, tmp_path_factory.mktemp("Zoë's games"), with_godot=not IS_SHORT)
