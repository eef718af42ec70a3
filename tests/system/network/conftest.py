"""Fixtures that build test networks: three members on a switch (`lan`), and homes behind NATs (`open_homes`)."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from tests.support.instrumentation import RELAXED
from tests.system.network.support.homes import Home, Homes, Router
from tests.system.network.support.lan import Lan
from tests.system.network.support.namespaces import NoLab, check_machine
from tests.system.support.cluster import Cluster

OpenHomes = Callable[..., Homes]


@pytest.fixture
def open_lan(require) -> Iterator[Callable[[int], Lan]]:
    """Return a function that builds a `Lan` of some size, which is removed after the test."""
    with ExitStack() as stack:

        def build(size: int) -> Lan:
            lan = stack.enter_context(closing(Lan(size)))
            try:
                check_machine()
                lan.open()
            except (NoLab, RuntimeError) as error:
                require(False, f"cannot create network namespaces on this computer: {error}")
            return lan

        yield build


@pytest.fixture
def lan(open_lan) -> Lan:
    """Provide three network namespaces on one bridge."""
    return open_lan(3)


@pytest.fixture
def open_homes(require) -> Iterator[OpenHomes]:
    """Return a function that builds a `Homes` network, which is removed after the test."""
    with ExitStack() as stack:

        def build(*homes: Home | Router) -> Homes:
            try:
                return stack.enter_context(Homes(*homes))
            except (NoLab, RuntimeError) as error:
                require(False, f"cannot create NAT networks on this computer: {error}")
                raise

        yield build


@pytest.fixture
def play_in(open_homes, tmp_path: Path) -> Iterator[Callable[[Homes], Cluster]]:
    """Return a function that starts a member in each member namespace. The first member creates the cluster."""
    options = {
        "worker": "tests.system.processes.programs.worker",
        "folder_": str(tmp_path),
        "settings": RELAXED.to_toml(),
    }
    with ExitStack() as stack:
        yield lambda homes: stack.enter_context(
            Cluster(len(homes.members), tmp_path, places=homes.places(), **options)
        )
