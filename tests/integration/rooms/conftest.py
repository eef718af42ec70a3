"""Fixtures for the tests of whole rooms."""

import pytest

from failover.rooms.session.options import LOOP_TIMING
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


@pytest.fixture
def short_log(monkeypatch):
    """Make a loop at 10 ticks a second compact its log as often as one at 60 normally does."""
    for name in ("snapshot_entries", "kept_entries"):
        monkeypatch.setitem(LOOP_TIMING, name, LOOP_TIMING[name] // 6)
