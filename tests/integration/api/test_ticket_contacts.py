"""Tests that tickets name the members that are present, at their current addresses."""

import logging
from dataclasses import replace

import pytest
import trio

from failover import Address, MemoryStorage, Stopped
from failover.net.host_names import parse_claimed
from failover.net.secrets import SECRETS_MAX
from failover.net.tickets import Contact, Ticket
from failover.node.membership.peer_directory import NO_RESPONSE_S
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import AirTransport, crash, move


class BehindNat(AirTransport):
    """Advertises an address that no other member can reach."""

    local_addresses = (Address("192.168.1.10", 7),)


@pytest.mark.parametrize("inviter", [4, *long(0)], ids=["follower", "host"])
async def test_a_ticket_names_present_members_and_outlives_its_inviter(world, inviter):
    players = await world.cluster(7)
    for early_guest in players[1:4]:
        await early_guest.close()
    await trio.sleep(4)
    ticket = await players[inviter].member.invite()
    present = {each.member.id for each in (players[0], *players[4:])}
    assert {contact.member for contact in Ticket.parse(ticket).contacts} == present
    await players[inviter].close()
    await world.open(ticket=ticket)


async def test_a_ticket_has_the_address_that_the_inviter_has_just_moved_to(world):
    ada = await world.open(create=True)
    await ada.member.invite()
    move(world, ada, "10.0.5.5")
    await world.open(ticket=await ada.member.invite())


@pytest.mark.parametrize("has_forked", [False, True])
async def test_a_new_ticket_leads_a_returning_member_to_the_new_addresses(world, has_forked):
    storage = MemoryStorage()
    ada = await world.open(create=True)
    ben = await world.open(storage=storage, ticket=await ada.member.invite())
    await trio.sleep(3)
    if has_forked:
        await crash(world, ben)
        await trio.sleep(5)
        await ada.member.continue_alone()
    else:
        await ben.close()
    move(world, ada, "10.0.5.5")
    await trio.sleep(1)
    options = {"storage": storage, "ticket": await ada.member.invite(), "at": Address("10.0.6.6", 7)}
    returned = await world.open(**options)
    if has_forked:
        await until(lambda: returned.events(Stopped))  # in order to rejoin
        await returned.close()
        returned = await world.open(**options)
    await until(lambda: returned.member.status().host == ada.member.id)
    assert returned.member.id == ben.member.id


async def test_a_later_ticket_of_the_same_invite_leads_from_a_follower_to_the_host(world):
    storage = MemoryStorage()
    ada = await world.open(create=True)
    first = await ada.member.invite(uses=3)
    others = [await world.open(ticket=first) for _ in range(2)]
    ben = await world.open(storage=storage, ticket=first)
    await trio.sleep(3)
    await ben.close()
    for number, each in enumerate((ada, *others)):
        move(world, each, f"10.0.5.{number + 1}")
        await trio.sleep(5)
    follower = next(each.member for each in others if not each.member.is_host)
    contacts = Ticket.parse(await follower.invite()).contacts[:1]
    ticket = replace(Ticket.parse(first), contacts=contacts).text()
    returned = await world.open(storage=storage, ticket=ticket, at=Address("10.0.6.6", 7))
    await until(lambda: returned.member.status().host is not None)


async def test_a_ticket_with_new_secrets_is_tried_again_after_a_failure(world, caplog):
    storage = MemoryStorage()
    ada = await world.open(create=True)
    ben = await world.open(storage=storage, ticket=await ada.member.invite())
    cyn = await world.open(ticket=await ada.member.invite())
    await trio.sleep(3)
    await ben.close()
    for _ in range(SECRETS_MAX):
        await (await world.open(ticket=await ada.member.invite())).member.leave()
    ticket = await ada.member.invite()
    offline = Address("10.0.6.6", 7)
    world.air.blocked |= {frozenset((offline, each.address)) for each in (ada, cyn)}
    await (await world.open(storage=storage, ticket=ticket, at=offline)).close()
    assert "cannot use the ticket" in caplog.text
    returned = await world.open(storage=storage, ticket=ticket)
    await until(lambda: returned.member.status().host is not None)


async def test_a_ticket_that_lists_only_later_members_gets_a_warning(world, caplog):
    storage = MemoryStorage()
    ada = await world.open(create=True)
    await (await world.open(storage=storage, ticket=await ada.member.invite())).close()
    cyn = await world.open(ticket=await ada.member.invite())
    ticket = Ticket.parse(await cyn.member.invite())
    await world.open(storage=storage, ticket=replace(ticket, contacts=ticket.contacts[:1]).text())
    assert "ask an earlier member" in caplog.text


async def test_a_joiner_behind_nat_keeps_using_the_address_that_has_admitted_it(world):
    ada = await world.open(create=True)
    await ada.member.invite()
    move(world, ada, "10.0.5.5")  # the log has the old address for some seconds, as after a port mapping
    ticket = await ada.member.invite()

    world.air.kind = BehindNat
    ben = await world.open(ticket=ticket)
    assert ben.member.status().host == ada.member.id


@pytest.mark.usefixtures("lan")
async def test_a_joiner_uses_the_address_that_answered_its_code(world):
    ada = await world.open(create=True)
    code = await ada.member.short_code()
    move(world, ada, "10.0.9.1")  # the address of every socket on the in-memory LAN
    await world.open(ticket=code)


@pytest.mark.parametrize(
    ("known", "answered", "expected"),
    [
        (["8.8.8.8:9", "10.0.0.1:7"], "10.1.1.1", ["10.1.1.1:7", "8.8.8.8:9", "10.0.0.1:7"]),
        (
            [f"10.0.0.{n}:7" for n in (1, 2, 3, 4)],
            "10.1.1.1",
            ["10.1.1.1:7", *(f"10.0.0.{n}:7" for n in (1, 2, 3))],
        ),
        (["10.0.0.1:7"], "10.0.0.1", ["10.0.0.1:7"]),
        (["10.0.0.1:7"], "127.0.0.1", ["10.0.0.1:7"]),
    ],
)
async def test_the_answering_address_is_added_with_the_lan_port(world, known, answered, expected):
    ada = await world.open(create=True)
    contact = Contact(ada.member.id, tuple(map(parse_claimed, known)))
    ticket = replace(Ticket.parse(await ada.member.invite()), contacts=(contact,))
    assert list(map(str, ticket.with_issuer_at(answered).contacts[0].addresses)) == expected


async def test_a_host_whose_peers_are_away_is_not_advised_to_get_a_new_ticket(world, caplog):
    caplog.set_level(logging.INFO)
    ada, ben = await world.cluster(2)
    await ben.close()
    cyn = await world.open(ticket=await ada.member.invite())
    await until(lambda: any(each.votes and each.member == cyn.member.id for each in ada.member.status().members))
    await ada.member.leave()
    await trio.sleep(2 * NO_RESPONSE_S)
    assert cyn.member.is_host
    assert "new ticket" not in caplog.text
