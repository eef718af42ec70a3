"""Provides an in-memory network (`air`) and a `World` that opens members on it."""

from __future__ import annotations

import pytest

from tests.support.world import Air, World


@pytest.fixture
def air():
    return Air()


@pytest.fixture
async def world(nursery, air):
    return World(nursery, air)
