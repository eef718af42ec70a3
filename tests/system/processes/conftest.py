"""Provides clusters of real processes that end with the test."""

import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from failover import Settings
from tests.support.instrumentation import RELAXED
from tests.support.paths import ROOT
from tests.system.support.cluster import Cluster
from tests.tools.benchmarks.comparison import extract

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


@pytest.fixture(scope="session")
def library_of(tmp_path_factory, require) -> Callable[[str], Path]:
    """Return a function that extracts and compiles the library of a commit, once for all tests."""

    @cache
    def extract_once(release: str) -> Path:
        require(
            subprocess.run(["git", "cat-file", "-e", release], cwd=ROOT, check=False).returncode == 0,
            "needs the Git history; run `git fetch --unshallow`",
        )
        return extract(release, tmp_path_factory.mktemp("released"))

    return extract_once


@pytest.fixture
def released(library_of, release) -> Path:
    """A folder with the library of the commit `release`. Tests share it, so they must not change it."""
    return library_of(release)


@pytest.fixture
def start_old(monkeypatch, released):
    """Return a function that starts a program with the library of the commit `release`."""

    def start(game, *arguments):
        with monkeypatch.context() as patch:
            patch.setenv("PYTHONPATH", str(released))
            game.start(*arguments)

    return start
