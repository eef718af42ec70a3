"""An idle room does little work, and its sleeping tasks still react to every kind of change."""

import re
from collections import Counter

import pytest
import trio

from failover.net.addresses import Address
from failover.net.tickets import Ticket
from failover.node.discovery.short_codes import CODE_MAX_S
from failover.node.membership.invites import Invites
from failover.node.membership.own_address import OwnAddress
from failover.node.recovery.pauses.outage_watch import LIST_S
from failover.rooms import Paused
from tests.support.waiting import until
from tests.unit.rooms.support.games import Diary

QUIET_S = 12.0


@pytest.fixture
async def idle(party):
    """Return three players whose background tasks have gone to sleep."""
    laptops = await party.lobby(listed=True)
    await trio.sleep(QUIET_S)
    return laptops


class Steps(trio.abc.Instrument):
    def __init__(self):
        self.by_task = Counter()

    def before_task_step(self, task):
        self.by_task[task.name] += 1


def count_calls(monkeypatch, cls, name):
    calls = []
    method = getattr(cls, name)
    monkeypatch.setattr(cls, name, lambda *args, **options: calls.append(args) or method(*args, **options))
    return calls


def contacts(laptop):
    return [each.addresses for each in Ticket.parse(laptop.room.ticket).contacts]


@pytest.mark.parametrize("history", ["nothing", "a pause", "a kick"])
async def test_only_the_engine_and_the_failure_detectors_run_often(idle, history):
    ada, ben, _ = idle
    if history == "a pause":
        ben.turn_wifi_off()
        await until(lambda: ben.seen(Paused))
        ben.turn_wifi_on()
    elif history == "a kick":
        ada.seen()
        await ada.room.kick("Cyn")
    await trio.sleep(QUIET_S)
    steps = Steps()
    trio.lowlevel.add_instrument(steps)
    await trio.sleep(QUIET_S)
    frequent = {name.split(".")[-2] for name, count in steps.by_task.items() if count > 2 * len(idle) * QUIET_S}
    assert frequent == {"Node", "Presence", "OutageWatch", "Printer"}
    assert not [name for name in steps.by_task if re.search("rooms.host|Invitation|Connectivity|GameSearch", name)]


async def test_no_ticket_is_rebuilt_and_the_networks_are_rarely_listed(party, monkeypatch):
    tickets = count_calls(monkeypatch, Invites, "ticket")
    listings = count_calls(monkeypatch, OwnAddress, "list_networks")
    laptops = await party.match()
    await trio.sleep(QUIET_S)
    assert tickets
    tickets.clear()
    listings.clear()
    await trio.sleep(QUIET_S)
    assert not tickets
    assert 0 < len(listings) <= len(laptops) * (QUIET_S / LIST_S + 1)


async def test_a_silent_player_is_disconnected_and_goes_last_in_the_ticket(idle):
    ada, ben, _ = idle
    ben.turn_wifi_off()
    await until(lambda: ben.seen(Paused), 3)
    assert ben.seen(Paused)[0].is_offline
    await until(lambda: contacts(ada)[-1] == (ben.transport.address,), 3)
    await trio.sleep(0.5)
    ada.seen()
    assert [each.is_connected for each in ada.room.players] == [True, False, True]


async def test_a_new_address_reaches_the_ticket_even_without_a_quorum(idle, monkeypatch):
    ada, *others = idle
    for each in others:
        each.turn_wifi_off()
    await trio.sleep(QUIET_S)
    address = Address("10.0.9.9", 1)
    monkeypatch.setattr(type(ada.transport), "local_addresses", (address,))
    await until(lambda: contacts(ada)[0] == (address,), 6)


@pytest.mark.parametrize(("departure", "within_s"), [("close", 0.6), ("crash", 2.5)])
async def test_another_player_takes_over_the_code(party, nursery, departure, within_s):
    ada, ben, cyn = await party.match()
    await trio.sleep(QUIET_S)
    sockets = len(ben.lan_sockets + cyn.lan_sockets)
    nursery.start_soon(getattr(ada, departure))
    await until(lambda: len(ben.lan_sockets + cyn.lan_sockets) > sockets, within_s)
    await ada.closed.wait()


async def test_a_kick_replaces_the_code_and_the_title(party, idle):
    ada, ben, _ = idle
    code = ben.room.code
    ada.seen()
    await ada.room.kick("Cyn")
    await until(lambda: ben.room.code == ada.room.code != code, 1)
    await trio.sleep(1)
    assert await party.titles(Diary) == [f"Ada's room (2/{Diary.max_players})"]


async def test_a_code_that_expires_while_the_computer_sleeps_is_replaced(party):
    ada = await party.open(Diary, "Ada")
    await trio.sleep(QUIET_S)
    code = ada.room.code
    ada.asleep_s += CODE_MAX_S
    await until(lambda: ada.room.code != code, 3)
    await party.open(Diary, "Ben", ada.room.code)


class Impatient(Diary):
    continue_after_s = 3


async def test_a_brief_loss_of_wifi_prevents_a_countdown_whenever_it_happens(party):
    """Ben's laptop roams to an access point that leads nowhere. The rounds drift against the polls."""
    ada, ben = await party.match(Impatient, ["Ada", "Ben"])
    for _ in range(12):
        await trio.sleep(3.03)
        ben.turn_wifi_off()
        await trio.sleep(0.26)
        ben.transport.has_wifi = True
        await trio.sleep(2)
        assert ada.seen(Paused)[-1].continue_after_s
        assert not ben.seen(Paused)[-1].continue_after_s
        ben.turn_wifi_on()


@pytest.mark.parametrize("delay_s", [0.0, 0.7, 1.4])
async def test_an_unused_address_that_was_lost_earlier_does_not_prevent_a_countdown(party, monkeypatch, delay_s):
    ada, ben = await party.match(Impatient, ["Ada", "Ben"])
    with monkeypatch.context() as patch:
        two_addresses = property(lambda transport: (transport.address, Address("10.0.9.9", 1)))
        patch.setattr(type(ada.transport), "local_addresses", two_addresses)
        await trio.sleep(3 + delay_s)
    await trio.sleep(1.2)
    ben.turn_wifi_off()
    await trio.sleep(2)
    assert ada.seen(Paused)[-1].continue_after_s
