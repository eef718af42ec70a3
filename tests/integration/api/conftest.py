"""Provides an in-memory LAN for the tests of short codes."""

import pytest

import failover
from tests.support.memory_lan import MemoryLan


@pytest.fixture
def lan(monkeypatch):
    """Patch `Surroundings` so that the members that `World` opens use an in-memory LAN."""
    lan, original = MemoryLan(), failover.Surroundings
    monkeypatch.setattr(failover, "Surroundings", lambda **given: original(open_lan_sockets=lan.open, **given))
    return lan
