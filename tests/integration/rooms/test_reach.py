"""A room reports where its code and its ticket work, and the overlay passes that on."""

from ipaddress import ip_interface
from types import SimpleNamespace

import pytest
import trio

import failover
from failover.net.addresses import Address
from failover.net.interfaces import Networks
from failover.net.port_mapping.mapper import RENEW_S, RETRY_MAX_S
from failover.node.membership import own_address
from failover.rooms import ReachChanged
from failover.rooms.player.crash_warning import ONLY_LINK, WARN_AFTER_S
from failover.rooms.player.invitation import CUT_OFF
from failover.rooms.tryout import _kept_local
from failover.ui import OverlayModel
from tests.support.relay import Relay
from tests.unit.rooms.support.games import Diary

LAN_ONLY = "The code and the ticket work only on this network."
CODE = "The code works only on this network."
SEND = f"{CODE} Send the ticket to friends in other homes."
TRY = f"{CODE} Friends in other homes can try the ticket."


def reach_text(laptop):
    return OverlayModel(laptop.room).state().reach_text


@pytest.fixture
async def relay(party, nursery):
    return Relay(SimpleNamespace(air=party.air, _nursery=nursery))


async def test_a_room_without_a_relay_works_on_the_lan_and_emits_nothing(party):
    ada = await party.open(Diary, "Ada")
    assert ada.room.reach == "lan"
    await trio.sleep(10)
    await ada.close()
    assert (ada.room.reach, ada.seen(ReachChanged)) == ("nowhere", [])


async def test_the_creator_learns_at_once_that_the_relay_is_down_and_later_that_it_is_back(party, relay):
    relay.kill()
    ada = await party.open(Diary, "Ada", relay=relay.name)
    assert ada.room.reach == "lan"
    await ada.until(lambda room: ada.seen(ReachChanged))
    assert "only on the local network: the relay 11.0.0.1" in str(ada.seen(ReachChanged)[0])
    await party.open(Diary, "Ben", ada.room.code)
    relay.start()
    await ada.until(lambda room: room.reach == "internet")
    assert [each.reach for each in ada.seen(ReachChanged)] == ["lan", "internet"]


async def test_every_player_learns_that_the_relay_has_failed(party, relay):
    ada = await party.open(Diary, "Ada", relay=relay.name)
    assert ada.room.reach == "internet"
    ben = await party.open(Diary, "Ben", ada.room.code, relay=relay.name)
    await trio.sleep(10)
    assert ada.seen(ReachChanged) == ben.seen(ReachChanged) == []
    relay.kill()
    await trio.sleep(60)
    for laptop in (ada, ben):
        assert [laptop.room.reach] == [each.reach for each in laptop.seen(ReachChanged)] == ["lan"]


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({}, LAN_ONLY),
        ({"port_mapping": True}, SEND),
        ({"settings": failover.Settings(port_mapping=True)}, SEND),
        ({"settings": failover.Settings(port_mapping=True), "port_mapping": False}, LAN_ONLY),
        ({"addresses": ["11.0.0.9:7777"]}, SEND),
        ({"addresses": ["192.168.0.9:7777"]}, LAN_ONLY),
        ({"addresses": ["ada.example.org:7777"]}, TRY),
        ({"at": Address("2a00::1", 1)}, TRY),
        ({"at": Address("127.0.0.1", 1)}, ""),
    ],
)
async def test_the_creator_is_told_at_once_what_to_send(party, router, options, text):
    ada = await party.open(Diary, "Ada", **options)
    state = OverlayModel(ada.room).state()
    assert (state.reach_text, state.needs_ticket, state.is_alone) == (text, text in (SEND, TRY), True)


async def test_port_mapping_must_be_a_boolean(party):
    with pytest.raises(failover.BadSettings, match="port_mapping must be true or false"):
        await party.open(Diary, "Ada", port_mapping="no")


async def test_the_ticket_is_offered_to_friends_on_a_vpn(party, monkeypatch):
    async def list_networks(*_, **__):
        return Networks(tunnels=frozenset({("tailscale0", ip_interface("100.64.0.5/32"))}))

    monkeypatch.setattr(own_address.OwnAddress, "list_networks", list_networks)
    ada = await party.open(Diary, "Ada", at=Address("100.64.0.5", 1))
    assert reach_text(ada) == f"{CODE} Friends on your VPN can try the ticket."


async def test_a_player_in_another_home_is_told_on_whose_network_the_code_works(party):
    ada = await party.open(Diary, "Ada", at=Address("11.0.0.9", 1))
    ben = await party.open(Diary, "Ben", ada.room.ticket, at=Address("12.0.0.9", 1))
    await trio.sleep(3)
    assert (reach_text(ada), reach_text(ben)) == (TRY, TRY.replace("this network", "Ada's network"))


async def test_a_guest_offers_the_ticket_only_while_a_reachable_player_is_connected(party, router):
    ada = await party.open(Diary, "Ada", addresses=["11.0.0.9:7777"])
    router.protocols = ()
    ben = await party.open(Diary, "Ben", ada.room.ticket, port_mapping=True)
    await trio.sleep(10)
    assert (reach_text(ben), ben.seen(ReachChanged)) == (TRY, [])
    assert not OverlayModel(ben.room).state().is_alone
    await ada.room.start()  # a player who quits a lobby gives up the seat
    await ada.close()
    await trio.sleep(10)
    assert (reach_text(ben), ben.seen(ReachChanged)) == (f"{LAN_ONLY} {CUT_OFF}", [])


@pytest.mark.parametrize(
    ("fault", "words"),
    [
        ({"protocols": ()}, "Enable UPnP in the router's settings, and reopen the game. Or let a friend host."),
        ({"external_ip": "100.64.0.7"}, "your internet provider uses carrier-grade NAT. Let a friend host."),
        ({"external_ip": "192.168.0.7"}, "behind a second router or carrier-grade NAT. Let a friend host."),
        ({"refusal": 2}, "Allow port mapping for this computer"),
    ],
)
async def test_a_failed_mapping_is_one_notice_and_a_warning_until_it_is_repaired(party, router, fault, words):
    working = {name: getattr(router, name) for name in fault}
    vars(router).update(fault)
    ada = await party.open(Diary, "Ada", port_mapping=True)
    model = OverlayModel(ada.room)
    await trio.sleep(RENEW_S)
    ada.seen()
    [notice] = model.take_notices()
    assert words in notice
    assert (model.state().reach_text, model.state().warning) == (LAN_ONLY, notice)
    vars(router).update(working)
    await trio.sleep(RETRY_MAX_S)
    assert [each.problem for each in ada.seen(ReachChanged)] == [notice]
    assert (model.state().reach_text, model.state().warning) == (SEND, "")


async def test_a_failed_mapping_matters_only_while_the_relay_is_down(party, router, relay):
    router.protocols = ()
    ada = await party.open(Diary, "Ada", relay=relay.name, port_mapping=True)
    await trio.sleep(10)
    assert (reach_text(ada), ada.seen(ReachChanged)) == ("The code works over the internet.", [])
    relay.kill()
    await trio.sleep(60)
    relay_event, mapping_event = ada.seen(ReachChanged)
    assert "the relay" in str(relay_event) and "UPnP" in str(mapping_event)
    assert reach_text(ada) == LAN_ONLY


def next_hosts(model):
    return [row.name for row in model.state().players if "Next host" in row.notes]


async def test_three_players_are_warned_while_the_host_is_their_only_link(party):
    ada, ben, cyn = await party.match()
    models = [OverlayModel(each.room) for each in (ada, ben, cyn)]
    await trio.sleep(2 * WARN_AFTER_S)
    assert all(next_hosts(each) and not each.state().warning for each in models)
    party.air.blocked.add(frozenset((ben.transport.address, cyn.transport.address)))
    await ada.until(lambda room: room.failures_survived == 0)
    await trio.sleep(WARN_AFTER_S - 1)
    assert not models[0].state().warning
    await trio.sleep(20)
    for laptop, model in zip((ada, ben, cyn), models, strict=True):
        laptop.seen()
        assert (model.take_notices(), next_hosts(model)) == ([model.state().warning], [])
        assert model.state().warning.startswith(ONLY_LINK.format("Ada"))
    party.air.blocked.clear()
    await ada.until(lambda room: all(next_hosts(each) and not each.state().warning for each in models))
    await trio.sleep(2 * WARN_AFTER_S)
    ada.seen()
    assert models[0].take_notices() == ["The game now continues if any one player drops out."]


@pytest.mark.parametrize("departure", ["close", "crash"])
async def test_a_pause_names_the_only_link_once_that_player_is_gone(party, departure):
    ada, ben, cyn = await party.match()
    party.air.blocked.add(frozenset((ben.transport.address, cyn.transport.address)))
    await trio.sleep(30)
    await getattr(ada, departure)()
    for laptop in (ben, cyn):
        await laptop.until(lambda room: room.prompt and "only through Ada" in room.prompt.text)


async def test_the_only_link_is_not_told_to_ask_herself(party):
    ada, ben, cyn = await party.match()
    party.air.blocked.add(frozenset((ben.transport.address, cyn.transport.address)))
    await trio.sleep(30)
    party.air.blocked.update(frozenset((ada.transport.address, each.transport.address)) for each in (ben, cyn))
    await ben.until(lambda room: room.prompt and "only through Ada" in room.prompt.text)
    await trio.sleep(10)
    ada.seen()
    assert "Ada" not in ada.room.prompt.text


async def test_the_warning_gives_the_next_step_to_a_player_whose_router_could_help(party, router):
    router.protocols = ()
    ada = await party.open(Diary, "Ada", addresses=["11.0.0.9:7777"])
    ben, cyn = [await party.open(Diary, name, ada.room.ticket, port_mapping=True) for name in ("Ben", "Cyn")]
    party.air.blocked.add(frozenset((ben.transport.address, cyn.transport.address)))
    await trio.sleep(40)
    assert "To prevent that, enable UPnP in the router's settings" in OverlayModel(ben.room).state().warning


async def test_the_advice_names_the_switch_of_a_start_screen(party):
    ada, ben, cyn = await party.match()
    ada.room._link.invitation.lan_advice = "Flip the switch."
    ada.room._link.crash_warning.remedy = "flip the switch"
    party.air.blocked.add(frozenset((ben.transport.address, cyn.transport.address)))
    await trio.sleep(40)
    assert OverlayModel(ada.room).state().warning == f"{ONLY_LINK.format('Ada')} To prevent that, flip the switch."
    assert (reach_text(ada), reach_text(ben)) == (f"{LAN_ONLY} Flip the switch.", LAN_ONLY)


async def test_two_players_get_no_warning_and_neither_do_three_who_have_lost_one(party):
    ada, _, cyn = await party.match()
    model = OverlayModel(ada.room)
    await cyn.crash()
    await trio.sleep(4 * WARN_AFTER_S)
    assert (ada.room.failures_survived, model.state().warning, next_hosts(model)) == (0, "", ["Ben"])


async def test_a_tryout_opens_no_port_on_the_router(party, router):
    options = _kept_local({"port_mapping": True})
    ada = await party.open(Diary, "Ada", port_mapping=options["port_mapping"], settings=options["settings"])
    assert (router.requests, reach_text(ada)) == (0, LAN_ONLY)
