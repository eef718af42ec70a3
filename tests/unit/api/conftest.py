"""Provides each test with an in-memory network (`air`) and a `World` that opens members on it."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).parent))  # pytest's importlib mode does not extend `sys.path`

from world import Air, World


@pytest.fixture
def air():
    return Air()


@pytest.fixture
async def world(nursery, air):
    return World(nursery, air)
