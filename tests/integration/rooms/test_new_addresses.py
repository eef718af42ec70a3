"""A new ticket leads back into a saved game after every player's address has changed, without a LAN or a relay."""

import pytest
import trio

from failover import NotAdmitted, Refused, Unreachable
from failover.net.addresses import Address
from failover.net.peers import Peers
from failover.net.tickets import Ticket
from failover.rooms import saved_rooms
from failover.rooms.player.connectivity import ASK_FOR_TICKET, SEARCH_S, SEND_TICKET
from failover.rooms.player.invitation import CUT_OFF
from failover.ui import OverlayModel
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


def home(number):
    """Return the options of a computer with a public address."""
    return {"at": Address(f"11.0.{number}.1", 1)}


async def start_in_homes(party, names):
    first = await party.open(Table, names[0], **home(0))
    others = [await party.open(Table, name, first.room.ticket, **home(at)) for at, name in enumerate(names[1:], 1)]
    await trio.sleep(2)
    await first.room.start()
    await trio.sleep(1)
    return first, *others


async def lose_power(party, *laptops):
    party.air.cut.update(each.transport.address for each in laptops)
    for each in laptops:
        await each.crash()


async def paused_ticket(laptop):
    await laptop.until(lambda room: room.prompt and room.prompt.ticket)
    return laptop.room.prompt.ticket


async def lose_power_and_move(party, move_house):
    """Return Ada's and Ben's paused games. Only Ada's new address is a public one."""
    laptops = await start_in_homes(party, ("Ada", "Ben", "Cyn"))
    for each in laptops:
        await each.room.send(Table.write, each.room.player.name)
    await lose_power(party, *laptops)
    paused = [await move_house("Ada", addresses=["11.0.9.1:1"], **home(9)), await move_house("Ben")]
    await trio.sleep(SEARCH_S + 5)
    for each in paused:
        each.seen()
    return paused


@pytest.mark.parametrize("continues_alone", [False, True])
async def test_a_game_that_opens_paused_offers_a_ticket_that_leads_back(party, move_house, continues_alone):
    ada, ben = await lose_power_and_move(party, move_house)
    assert ada.room.prompt.text.endswith(SEND_TICKET) and ben.room.prompt.text.endswith(ASK_FOR_TICKET)
    ben.room._link.connectivity.ticket_advice = "Flip the switch."
    await ben.until(lambda room: room.prompt.text.endswith(f"{ASK_FOR_TICKET} Flip the switch."))
    assert ada.room.ticket == ben.room.prompt.ticket == ""
    ticket = ada.room.prompt.ticket
    assert ticket not in repr(ada.room.prompt)
    if continues_alone:
        await offer(ada).choose()
    await ben.close()
    laptops = [ada, await move_house("Ben", ticket), await move_house("Cyn", ticket)]
    await check_play_together(laptops, ["Ada", "Ben", "Cyn"])


async def test_the_ticket_of_a_paused_game_admits_no_stranger(party, move_house, monkeypatch):
    ada, ben = await lose_power_and_move(party, move_house)
    ticket = ada.room.prompt.ticket
    await ben.close()
    await (await move_house("Ben", ticket)).until(lambda room: not room.is_paused)
    with pytest.raises(NotAdmitted, match="works only for players who have a seat"):
        await party.open(Table, "Eve", ticket)
    monkeypatch.setattr(Ticket, "has_invite", True)
    with pytest.raises(Unreachable):  # the members enforce it too
        await party.open(Table, "Eve", ticket)


async def test_the_paused_ticket_of_a_later_joiner_leads_an_earlier_player_back(party, move_house):
    ada, ben, cyn = await start_in_homes(party, ("Ada", "Ben", "Cyn"))
    await quit_in_turn(ben)
    await trio.sleep(10)
    dev = await party.open(Table, "Dev", ada.room.ticket, **home(8))
    await trio.sleep(5)
    await lose_power(party, ada, cyn, dev)
    dev = await move_house("Dev", **home(9))
    ben = await move_house("Ben", await paused_ticket(dev))
    await ben.until(lambda room: room.prompt and "Dev" in room.prompt.text)
    await offer(dev).choose()
    await ben.until(lambda room: not room.is_paused and room.host_name)
    assert ben.room.seat == 1


async def test_a_player_who_has_missed_a_kick_cannot_make_a_paused_game_continue(party, move_house):
    ada, ben, cyn, dev, eve = await start_in_homes(party, ("Ada", "Ben", "Cyn", "Dev", "Eve"))
    for each in (ben, cyn):
        await quit_in_turn(each)
        await trio.sleep(10)
    await ada.room.kick("Cyn")
    await trio.sleep(5)
    await lose_power(party, ada, dev, eve)
    ada = await move_house("Ada", **home(9))
    cyn = await move_house("Cyn", await paused_ticket(ada))
    await trio.sleep(30)
    cyn.seen()
    with pytest.raises(Refused, match="Ask Ada to continue"):
        await offer(cyn).choose()
    await trio.sleep(30)
    assert ada.room.is_paused


async def test_a_game_that_does_not_poll_gets_the_paused_ticket_too(party, move_house):
    await lose_power(party, *await start_in_homes(party, ("Ada", "Ben")))
    ada = await move_house("Ada", **home(9))
    prompts = []
    ada.room._divert_printing(lambda events, prompt: prompts.append(prompt))
    await trio.sleep(2 * SEARCH_S)
    assert prompts[-1].ticket


async def test_the_last_player_to_quit_is_told_to_ask_for_a_ticket_if_her_own_is_of_no_use(party, move_house):
    await quit_in_turn(*await start_in_homes(party, ("Ada", "Ben", "Cyn")))
    cyn = await move_house("Cyn")
    await cyn.until(lambda room: room.ticket and not room.is_paused)
    cyn.room._link.invitation.ticket_advice = "Flip the switch."
    assert OverlayModel(cyn.room).state().reach_text.endswith(f"{CUT_OFF} Flip the switch.")
    ada = await move_house("Ada", **home(9))
    ticket = await paused_ticket(ada)
    await cyn.close()
    laptops = [ada, await move_house("Cyn", ticket), await move_house("Ben", ticket)]
    await check_play_together(laptops, ["Ada", "Ben", "Cyn"])
