"""A world of members for each test."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).parent))  # pytest's importlib mode leaves `sys.path` alone

from world import Air, World


@pytest.fixture
def air():
    return Air()


@pytest.fixture
async def world(nursery, air):
    return World(nursery, air)
