"""Tests that a short code and its listing belong to the cluster, and outlive the member that opened them."""

from dataclasses import replace

import pytest
import trio

import failover
from failover.messages import CodeRole, ShortCodeState
from failover.net.addresses import Address
from failover.net.lan.short_code_client import SEARCH_S, SEARCH_TIMEOUT_S
from failover.net.lan.short_code_server import GUESS_INTERVAL_S
from failover.net.peers import Peers
from failover.net.tickets import Ticket
from failover.node.discovery.shared_codes import CODES_MAX, STAGGER_S
from tests.support.memory_lan import MemoryLan, listed
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import Ledger, Player, crash, host_of, move

pytestmark = pytest.mark.usefixtures("lan")

SETTLE_S = 10.0


def serving(players: list[Player]) -> list[Player]:
    return [each for each in players if any(c.service for c in each.member._parts.short_codes._codes.values())]


def listeners(lan: MemoryLan) -> int:
    return sum(end.is_open and end.hears_calls for end in lan.ends.values())


async def shared(players: list[Player], code: str | None) -> None:
    """Wait until every player's `invitation` has this code."""
    await until(lambda: all(getattr(each.member.invitation, "code", None) == code for each in players))


async def redeem(code: str) -> str:
    return await failover.ticket_by_code(code, surroundings=failover.Surroundings(clock=trio.current_time))


@pytest.mark.parametrize("how", ["crash", *long("close"), "leave"])
@pytest.mark.parametrize("opener", [0, *long(1)], ids=["host", "follower"])
async def test_a_code_and_its_listing_outlive_the_member_that_opened_them(world, lan, opener, how):
    players = await world.cluster(3)
    code = await players[opener].member.short_code(uses=2, listed="Cards")
    await shared(players, code)
    gone = players.pop(opener)
    if how == "leave":
        await gone.member.leave()
    await (crash(world, gone) if how == "crash" else gone.close())
    players.append(await world.open(ticket=code))
    assert await listed(lan) == [("Cards", code)]
    await shared(players, code)
    await trio.sleep(SETTLE_S)
    assert listeners(lan) == 1


@pytest.mark.parametrize("delay_s", [0.0, *long(0.1, 0.2), 0.3, *long(0.4)])
async def test_a_search_that_starts_as_the_host_crashes_outlasts_the_takeover(world, delay_s):
    other_game = await world.open(create=True)
    await other_game.member.short_code()
    players = await world.cluster(3)
    code = await players[0].member.short_code()
    await trio.sleep(2 + delay_s)
    await crash(world, players[0])
    began = trio.current_time()
    await redeem(code)
    assert trio.current_time() - began <= SEARCH_S - STAGGER_S, "the second in rank must be in time too"


async def test_an_orderly_close_passes_the_code_on_without_a_timeout(world, lan):
    ada, *others = await world.cluster(3)
    await ada.member.short_code()
    await ada.close()
    await until(lambda: serving(others), 1.0)


async def test_a_code_keeps_its_remaining_uses(world):
    ada, *others = await world.cluster(3)
    code = await ada.member.short_code(uses=2)
    await redeem(code)  # uses up the code, but not its invite
    await trio.sleep(1)
    await crash(world, ada)
    await redeem(code)
    await shared(others, None)
    with pytest.raises(failover.Unreachable, match="no game on this network has"):
        await redeem(code)


async def test_a_code_that_was_taken_over_expires_on_time(world, lan):
    ada, *others = await world.cluster(3)
    code, began = await ada.member.short_code(uses=9, valid_s=30), trio.current_time()
    await trio.sleep(10)
    await crash(world, ada)
    await until(lambda: serving(others))
    await trio.sleep_until(began + 29.9)
    assert listeners(lan) == 1 and others[1].member.invitation is not None
    await trio.sleep_until(began + 30.1)
    assert listeners(lan) == 0 and others[1].member.invitation is None
    with pytest.raises(failover.Unreachable):
        await redeem(code)


async def test_the_guess_limit_holds_for_the_whole_cluster(world, monkeypatch):
    monkeypatch.setattr("failover.net.lan.short_code_server.GUESS_BURST", 1)
    ada, *others = await world.cluster(5)
    code = await ada.member.short_code()
    await shared(others, code)
    await crash(world, ada)
    await trio.sleep(SETTLE_S)

    async def mistype() -> None:
        with pytest.raises(failover.Unreachable):
            await redeem("0000-0000")

    async with trio.open_nursery() as nursery:
        for _ in range(6):
            nursery.start_soon(mistype)
    checked = sum(each.member.status().dropped.get("code: confirm: wrong code", 0) for each in others)
    assert 1 <= checked <= 1 + SEARCH_TIMEOUT_S // GUESS_INTERVAL_S


async def test_a_removal_revokes_a_code_that_was_taken_over(world, lan):
    ada, *others = await world.cluster(3)
    code = await ada.member.short_code(listed="Cards")
    await ada.close()
    await until(lambda: serving(others))
    [host] = [each.member for each in others if each.member.is_host]  # a follower applies the removal later
    await host.remove(ada.member.id)
    assert host.invitation is None
    await trio.sleep(SETTLE_S)
    assert await listed(lan) == [] and listeners(lan) == 0
    with pytest.raises(failover.Unreachable):
        await redeem(code)


async def test_every_member_has_the_newest_invitation_with_a_ticket_that_names_present_members(world):
    players = await world.cluster(6)
    assert players[0].member.invitation is None
    older = await players[5].member.short_code(uses=9)
    code = await players[1].member.short_code(uses=9, listed="Cards")
    await shared(players, code)
    for each in (players.pop(2), players.pop(2)):
        await each.close()
    await trio.sleep(5)
    for each in players:
        invitation = each.member.invitation
        assert invitation.title == "Cards" and code not in repr(invitation) and "failover1" not in repr(invitation)
        assert {c.member for c in Ticket.parse(invitation.ticket).contacts} == {p.member.id for p in players}
    players.append(await world.open(ticket=players[2].member.invitation.ticket))
    await shared(players, code)
    players[1].member.close_short_code()
    await shared(players, older)
    assert players[0].member.invitation.title == ""
    await players[0].close()
    assert players[0].member.invitation is None


async def test_a_new_host_can_relist_hide_and_close_the_code_of_another_member(world, lan):
    players = ada, ben, cyn = await world.cluster(3)
    code = await ada.member.short_code(uses=9, listed="1 of 4")
    await ada.member.hand_over(ben.member.id)
    await until(lambda: ben.member.is_host)
    assert ben.member.invitation.code == code
    for title, games in (("2 of 4", [("2 of 4", code)]), (None, []), ("3 of 4", [("3 of 4", code)])):
        ben.member.relist(title)
        assert ben.member.invitation.title == (title or "")
        await until(lambda title=title: all(each.member.invitation.title == (title or "") for each in players))
        assert await listed(lan) == games
        await redeem(code)
    with pytest.raises(failover.UsageError):
        cyn.member.relist("only the opener and the host control a code")
    cyn.member.close_short_code()
    await redeem(code)
    ben.member.close_short_code()
    await shared(players, None)
    ada.member.relist("no error, because this member did not close the code")
    await trio.sleep(SETTLE_S)
    assert listeners(lan) == 0


async def test_the_host_cannot_publish_a_code_that_was_opened_unlisted(world, lan):
    players = ada, ben = await world.cluster(2)
    await shared(players, await ben.member.short_code())
    ada.member.relist(None)
    with pytest.raises(failover.UsageError, match="no short code is listed"):
        ada.member.relist("Cards")
    assert await listed(lan) == []


@pytest.mark.parametrize("how", ["close", "replace"])
async def test_a_member_that_missed_the_end_of_a_code_does_not_revive_it(world, lan, how):
    players = ada, _, cyn = await world.cluster(3)
    code = await ada.member.short_code(listed="Old")
    await shared(players, code)
    world.air.cut.add(cyn.address)
    new = await ada.member.short_code(listed="New") if how == "replace" else ada.member.close_short_code()
    await trio.sleep(SETTLE_S)
    assert not serving([cyn]), "a member without a leader must not take over"
    world.air.cut.clear()
    await trio.sleep(SETTLE_S)
    await shared(players, new)
    assert await listed(lan) == ([("New", new)] if new else [])


async def test_one_member_serves_the_code_after_a_partition_and_has_the_latest_title(world, lan):
    players = ada, *others = await world.cluster(3)
    code = await ada.member.short_code(listed="Before")
    await shared(players, code)
    world.air.cut.add(ada.address)
    await until(lambda: serving(others))
    host_of(others).member.relist("After")
    await trio.sleep(SETTLE_S)
    world.air.cut.clear()
    await trio.sleep(SETTLE_S)
    assert serving(players) == [ada] and await listed(lan) == [("After", code)]


async def test_a_restarted_opener_controls_its_code_again(world, lan):
    players, storage = await world.cluster(3), failover.MemoryStorage()
    dora = await world.open(ticket=await players[0].member.invite(), storage=storage)
    code = await dora.member.short_code(listed="Dora")
    await dora.close()
    dora = await world.open(storage=storage, at=dora.address)
    await shared([dora], code)
    new = await dora.member.short_code(listed="Dora again")
    await trio.sleep(SETTLE_S)
    assert await listed(lan) == [("Dora again", new)]


async def test_a_member_on_the_same_lan_takes_over_before_a_remote_one(world, monkeypatch):
    ada = await world.open(create=True)
    ticket = await ada.member.invite(uses=2)
    remote, near = await world.open(ticket=ticket), await world.open(ticket=ticket)
    # The simulated network has no NAT, so pretend that the remote member reaches the others at a public address.
    peers, address_of = remote.member._parts.startup.peers, Peers.address_of
    public = Address("93.184.216.34", 1)
    monkeypatch.setattr(
        Peers, "address_of", lambda self, member: public if self is peers else address_of(self, member)
    )
    await trio.sleep(SETTLE_S)
    await shared([remote, near], await ada.member.short_code())
    await crash(world, ada)
    await trio.sleep(SETTLE_S)
    assert serving([remote, near]) == [near]


@pytest.mark.parametrize("obstacle", ["older library", "port in use"])
async def test_the_next_member_takes_over_if_the_first_cannot(world, monkeypatch, obstacle):
    ada, ben, cyn = await world.cluster(3)

    def refuse(*_: object) -> None:
        raise failover.PortInUse("taken")

    if obstacle == "older library":
        monkeypatch.setattr(ben.member._parts.short_codes, "on_state", lambda sender, state: None)
    else:
        monkeypatch.setattr(ben.member._parts.short_codes, "_start_serving", refuse)
    code = await ada.member.short_code()
    await shared([cyn], code)
    await crash(world, ada)
    await world.open(ticket=code)


async def test_a_code_hands_out_current_addresses_from_new_sockets_after_a_network_change(world, lan):
    ada = await world.open(create=True)
    code = await ada.member.short_code(listed="Cards")
    [before] = lan.ends.values()
    move(world, ada, "10.0.5.5")
    await until(lambda: not before.is_open)
    assert await listed(lan) == [("Cards", code)]
    assert Ticket.parse(ada.member.invitation.ticket).contacts[0].addresses == (ada.address,)
    await world.open(ticket=code)


async def test_a_network_change_does_not_renew_the_allowance_of_wrong_guesses(world, lan, monkeypatch):
    monkeypatch.setattr("failover.net.lan.short_code_server.GUESS_BURST", 1)
    monkeypatch.setattr("failover.net.lan.short_code_server.GUESS_INTERVAL_S", 100.0)
    ada = await world.open(create=True)
    await ada.member.short_code()
    [before] = lan.ends.values()
    with pytest.raises(failover.Unreachable, match="accepted this code"):
        await redeem("0000-0000")
    move(world, ada, "10.0.5.5")
    await until(lambda: not before.is_open)
    with pytest.raises(failover.Unreachable, match="did not accept or reject"):
        await redeem("0000-0000")
    assert ada.member.status().dropped["code: confirm: wrong code"] == 1


async def test_a_listing_keeps_its_application_id_on_another_member(world, lan):
    class Cards(Ledger):
        application_id = "org.example.cards"

    ada = await world.open(create=True, machine=Cards())
    code = await ada.member.short_code(uses=2, listed="Cards")
    await world.open(ticket=code, machine=Cards())
    await ada.close()
    await trio.sleep(SETTLE_S)
    clock = failover.Surroundings(clock=trio.current_time)
    for application_id, codes in (("org.example.cards", [code]), ("org.example.chess", []), ("", [])):
        games = await failover.listed_games(application_id=application_id, surroundings=clock)
        assert [game.code for game in games] == codes
    with pytest.raises(failover.UsageError, match="application_id must be a string, got 7"):
        await failover.listed_games(application_id=7)


async def test_announcements_for_unknown_invites_are_bounded_and_titles_are_sanitized(world, lan):
    players = ada, ben = await world.cluster(2)
    code = await ada.member.short_code(listed="Cards")
    await shared(players, code)
    state = ShortCodeState(b"", ben.member.id, CodeRole.STANDBY, 1, 600_000, 7, "Ben\x1b\u202e", False, False)
    codes = ada.member._parts.short_codes
    for number in range(2 * CODES_MAX):
        codes.on_state(ben.member.id, replace(state, invite=b"%d" % number))
    assert len(codes._codes) == CODES_MAX and await listed(lan) == [("Cards", code)]
    codes.on_state(ben.member.id, replace(state, invite=ada.member.invites()[-1].id))
    assert await listed(lan) == [("Ben", code)]
