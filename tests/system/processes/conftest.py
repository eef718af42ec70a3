"""Provides clusters of real processes that end with the test."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from failover import Settings
from tests.support.instrumentation import RELAXED
from tests.system.support.cluster import Cluster

WORKER = "tests.system.processes.programs.worker"
OpenCluster = Callable[..., Cluster]


@pytest.fixture
def open_cluster(tmp_path: Path) -> Iterator[OpenCluster]:
    """Return a function that starts members on SQLite; all of them are killed when the test ends."""
    with ExitStack() as stack:

        def start(size: int, settings: Settings = RELAXED, **options: Any) -> Cluster:
            options = {"worker": WORKER, **options, "folder_": str(tmp_path), "settings": settings.to_toml()}
            return stack.enter_context(Cluster(size, tmp_path, **options))

        yield start
