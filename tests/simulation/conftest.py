"""Tunes the garbage collector for the simulators."""

import gc
from collections.abc import Iterator

import pytest


@pytest.fixture(scope="module", autouse=True)
def rare_garbage_collections() -> Iterator[None]:
    """Collect less often. A simulation allocates so fast that the default threshold costs 3% of its time."""
    before = gc.get_threshold()
    gc.set_threshold(20_000)
    yield
    gc.set_threshold(*before)
