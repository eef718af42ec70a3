"""Real mDNS with zeroconf on the loopback interface, including members that find each other through it."""

import os
import random
import threading
from pathlib import Path
from typing import Any

import pytest
import trio
import zeroconf

import failover
from failover.net.lan import mdns
from failover.net.lan.mdns import DISCOVERED_MAX, VALUE_SIZE_MAX, Networks, ZeroconfMdns, read_untrusted
from failover.node.discovery.lan_search import MISSING_S
from tests.support.tally import Tally
from tests.support.waiting import DEADLINE_S, until
from tests.system.support.ports import free_ports


async def heard(board: ZeroconfMdns, what: bytes) -> None:
    await until(lambda: any(note.get("f") == what for note in board.take()))


async def test_a_published_record_reaches_current_and_later_listeners() -> None:
    said = os.urandom(40)
    one, other = (ZeroconfMdns("127.0.0.1", os.urandom) for _ in range(2))
    try:
        one.post({"f": said})
        await heard(other, said)
        late = ZeroconfMdns("127.0.0.1", os.urandom)
        await heard(late, said)
        await late.aclose()
        news = os.urandom(40)
        one.post({"f": news})
        await heard(other, news)
    finally:
        await one.aclose()
        await other.aclose()
    assert not [thread for thread in threading.enumerate() if thread.name == "failover LAN"]


def test_hostile_records_are_dropped() -> None:
    dice = random.Random(1)
    assert read_untrusted({b"f": b"x"}) == {"f": b"x"}
    for properties in (
        {},
        {b"f": None},
        {b"f": bytes(VALUE_SIZE_MAX + 1)},
        {b"ff": b"x"},
        {b"\xff": b"x"},
        {b"": b"x"},
        {bytes([97 + number]): b"" for number in range(20)},
        {dice.randbytes(5): dice.randbytes(9)},
    ):
        assert read_untrusted(properties) is None


async def test_a_flood_of_records_is_bounded() -> None:
    board = ZeroconfMdns("127.0.0.1", os.urandom)
    try:
        board._discovered.extend({"f": bytes([number % 256])} for number in range(10_000))
        assert len(board.take()) <= DISCOVERED_MAX and board.take() == []
    finally:
        await board.aclose()


async def test_a_missing_network_logs_one_line_and_raises_nothing(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(**options: Any) -> None:
        raise OSError(19, "No such device")

    monkeypatch.setattr(zeroconf, "Zeroconf", refuse)
    board = ZeroconfMdns("192.0.2.77", os.urandom)
    await board.aclose()
    board.post({"f": b"x"})
    assert board.take() == []
    assert sum("LAN discovery" in record.message for record in caplog.records) == 1


async def test_mdns_starts_working_when_a_network_appears_later(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    networks: Networks = frozenset()
    engine = zeroconf.Zeroconf

    def begin(**options: Any) -> zeroconf.Zeroconf:
        if not networks:
            raise OSError(19, "No such device")
        return engine(**options)

    monkeypatch.setattr(zeroconf, "Zeroconf", begin)
    monkeypatch.setattr(mdns, "_networks", lambda: networks)
    monkeypatch.setattr(mdns, "POLL_INTERVAL_S", 0.05)
    one, other = (ZeroconfMdns("127.0.0.1", os.urandom) for _ in range(2))
    try:
        one.post({"f": b"one"})
        other.post({"f": b"other"})
        await trio.sleep(0.2)
        networks = frozenset({"192.0.2.1"})
        await heard(other, b"one")
        await heard(one, b"other")
    finally:
        await one.aclose()
        await other.aclose()


def sees_all(member: failover.Member) -> bool:
    return sum(each.is_connected for each in member.status().members) == 2


@pytest.mark.long
async def test_two_members_that_both_moved_find_each_other(tmp_path: Path) -> None:
    files, ports = [tmp_path / name for name in ("ada.db", "bob.db")], []
    async with failover.open_member(Tally(), storage=files[0], create=True, bind="127.0.0.1", name="Ada") as ada:
        ticket = await ada.invite()
        async with failover.open_member(Tally(), storage=files[1], ticket=ticket, bind="127.0.0.1") as bob:
            ports += [ada.address.port, bob.address.port]
    new = [port for port in free_ports(4) if port not in ports]
    async with (
        failover.open_member(Tally(), storage=files[0], bind="127.0.0.1", port=new[0]) as ada,
        failover.open_member(Tally(), storage=files[1], bind="127.0.0.1", port=new[1]) as bob,
    ):
        began = trio.current_time()
        await until(lambda: sees_all(ada) and sees_all(bob), MISSING_S + DEADLINE_S)
        assert trio.current_time() - began > 1.0, "the members must not have connected through their old addresses"
