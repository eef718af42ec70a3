"""Fixtures for the tests of whole rooms."""

from __future__ import annotations

import pytest

from tests.integration.rooms.support.phones import Wifi
from tests.integration.rooms.support.players import Party


@pytest.fixture
async def party(nursery, rooms_folder):
    party = Party(nursery)
    yield party
    for laptop in party.laptops:
        await laptop.close()


@pytest.fixture
async def wifi(party, monkeypatch):
    return Wifi(party, monkeypatch)
