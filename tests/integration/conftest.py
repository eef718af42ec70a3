"""Provides an in-memory network (`air`), a `World` that opens members on it, and a `router`."""

import random

import pytest
import trio

from failover.net.addresses import Address
from failover.net.port_mapping.mapper import PortMapper
from failover.node.membership import own_address
from tests.support.world import Air, World
from tests.unit.net.support.fake_router import FakeRouter


@pytest.fixture
def air():
    return Air()


@pytest.fixture
async def world(nursery, air):
    return World(nursery, air)


@pytest.fixture
def router(monkeypatch) -> FakeRouter:
    """Put the members that have the setting behind a simulated router, despite their in-memory transport."""
    router = FakeRouter(("UPnP",))

    def create_mapper(context, transport, on_change):
        if not context.settings.port_mapping:
            return None
        return PortMapper(Address("::", 7777), on_change, trio.current_time, random.randbytes, router.find)

    monkeypatch.setattr(own_address, "_create_mapper", create_mapper)
    return router
