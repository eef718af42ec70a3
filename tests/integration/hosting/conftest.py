"""Fixtures for the tests of games with their own server."""

import pytest

from tests.integration.hosting.support.programs import Arena


@pytest.fixture
async def arena(nursery, rooms_folder):
    arena = Arena(nursery)
    yield arena
    for laptop in arena.party.laptops:
        await laptop.close()
