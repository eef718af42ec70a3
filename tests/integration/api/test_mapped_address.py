"""A member publishes the address that its router forwards to it."""

import pytest
import trio

import failover
from failover.net.addresses import Address
from failover.net.port_mapping.mapper import RENEW_S
from failover.net.tickets import Ticket
from failover.node.membership import own_address
from tests.unit.net.support.fake_router import PUBLIC_IP

SETTINGS = failover.Settings(port_mapping=True)
MAPPED = Address(PUBLIC_IP, 7777)


async def contacts(player) -> list[tuple[Address, ...]]:
    return [contact.addresses for contact in Ticket.parse(await player.member.invite()).contacts]


async def test_the_first_ticket_starts_with_the_mapped_address_and_closing_removes_it(world, router):
    ada = await world.open(create=True, settings=SETTINGS)
    assert await contacts(ada) == [(MAPPED, ada.address)]
    await ada.close()
    assert router.forwarded == {}


async def test_other_members_put_the_current_mapped_address_in_their_tickets(world, router):
    ada = await world.open(create=True)
    bob = await world.open(ticket=await ada.member.invite(), settings=SETTINGS)
    await trio.sleep(2)
    assert (await contacts(ada))[1] == (MAPPED, bob.address)
    router.external_ip = "100.64.0.7"
    await trio.sleep(RENEW_S + 5)
    assert (await contacts(ada))[1] == (bob.address,)


async def test_the_mapped_address_is_advertised_to_connected_peers(world, router):
    ada = await world.open(create=True)
    bob = await world.open(ticket=await ada.member.invite(), settings=SETTINGS)
    await trio.sleep(2)
    peer = ada.member._parts.engine.with_peers(lambda peers, _: peers._members[bob.member.id])
    assert peer.addresses.claimed == (MAPPED, bob.address)


async def test_a_slow_router_delays_the_first_ticket_only_briefly(world, router, monkeypatch):
    monkeypatch.setattr(router, "find", trio.sleep_forever)
    ada = await world.open(create=True, settings=SETTINGS)
    with trio.fail_after(own_address.PORT_MAPPING_WAIT_S + 1):
        assert await contacts(ada) == [(ada.address,)]


async def test_a_custom_transport_is_not_mapped(world, caplog):
    ada = await world.open(create=True, settings=SETTINGS)
    assert await contacts(ada) == [(ada.address,)]
    assert "the port_mapping setting has no effect" in caplog.text


def test_the_setting_must_be_a_boolean():
    assert failover.Settings.from_toml("port_mapping = true") == SETTINGS
    with pytest.raises(failover.BadSettings, match="port_mapping must be true or false"):
        failover.Settings(port_mapping="no")
