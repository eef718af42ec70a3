"""Fixtures for the service tests, which run members in one process with the helpers of the API tests."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

# pytest's importlib mode does not add test folders to `sys.path`.
sys.path.extend(str(Path(__file__).parents[1] / folder) for folder in ("service", "api", "api/machines"))

from world import Air, World


@pytest.fixture
async def world(nursery):
    return World(nursery, Air())
