"""A new ticket leads back into a saved game after every player's address has changed, without a LAN or a relay."""

from __future__ import annotations

import pytest
import trio

from failover.net.peers import Peers
from failover.rooms import saved_rooms
from tests.integration.rooms.test_continuing import Table, check_play_together, offer, quit_in_turn
from tests.support.memory_lan import MemoryLan
from tests.support.tiers import long


@pytest.fixture
def move_house(party, monkeypatch):
    """Return a function that reopens a player's room at a new address, with a ticket if there is one."""

    monkeypatch.setattr(party.lan, "open", lambda *args, **options: MemoryLan().open(*args, **options))

    async def reopen(name, ticket=None, **options):
        [room] = [each for each in saved_rooms(Table) if each.name == name]
        laptop = await party.open(Table, name, ticket or room, **options)
        await trio.sleep(5)
        return laptop

    return reopen


async def start_match(party, names):
    first = await party.open(Table, names[0])
    others = [await party.open(Table, name, first.room.ticket) for name in names[1:]]
    await trio.sleep(2)
    await first.room.start()
    await trio.sleep(1)
    return first, *others


async def check_return(party, move_house, names, first):
    await quit_in_turn(*await start_match(party, names))
    laptops = [await move_house(first)]
    if laptops[0].room.is_paused:
        await offer(laptops[0]).choose()
    await laptops[0].until(lambda room: room.ticket)
    for name in names:
        if name != first:  # each player gets the ticket from the one before
            laptops.append(await move_house(name, laptops[-1].room.ticket))
            await laptops[-1].until(lambda room: not room.is_paused and room.ticket)
    await check_play_together(laptops, list(names))


@pytest.mark.parametrize("names", [("Ada", "Ben"), ("Ada", "Ben", "Cyn"), *long(tuple("ABCDEF"))])
async def test_a_ticket_from_any_player_leads_back(party, move_house, names):
    await check_return(party, move_house, names, first=names[-1])


async def test_a_ticket_leads_to_a_game_that_has_been_reopened_and_is_paused(party, move_house):
    ada, ben, cyn = await start_match(party, ("Ada", "Ben", "Cyn"))
    await quit_in_turn(ada, ben, cyn)
    cyn = await move_house("Cyn")
    await cyn.until(lambda room: room.ticket)
    ben = await move_house("Ben", cyn.room.ticket)
    await ben.until(lambda room: not room.is_paused and room.ticket)
    ticket = ben.room.ticket
    await ben.close()
    await cyn.close()
    ben = await move_house("Ben", at=ben.transport.address)
    ada = await move_house("Ada", ticket)
    await trio.sleep(10)
    await offer(ada).choose()
    await check_play_together([ada, ben], ["Ada", "Ben", "Cyn"])


async def test_a_player_with_an_older_library_is_called_back(party, move_house, monkeypatch):
    hurry = Peers.hurry

    def hurry_except_ada(peers, member, now):
        if peers._context.name != "Ada":
            hurry(peers, member, now)

    monkeypatch.setattr(Peers, "hurry", hurry_except_ada)
    await check_return(party, move_house, ("Ada", "Ben"), first="Ben")
