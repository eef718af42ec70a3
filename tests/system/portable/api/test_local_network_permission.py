"""A denied Local Network permission on macOS is named wherever it has an effect. No datagram is sent."""

import errno
import socket
from contextlib import closing
from types import SimpleNamespace

import pytest
import trio

import failover
from demo_game.client.error_text import opening_error
from failover.doctor import checks, report
from failover.net import sockets
from failover.net.addresses import Address
from failover.net.lan import lan_sockets
from failover.node.bootstrap.join_diagnosis import diagnose_no_response
from failover.node.discovery import short_codes
from tests.system.processes.programs.worker import Ledger

PERMISSION = "Privacy & Security > Local Network"
WIFI, BROADCAST = "192.168.1.2", "192.168.1.255"


@pytest.fixture(params=["denied", "allowed", "linux"])
def is_denied(request, monkeypatch):
    """Fail sends with EHOSTUNREACH. If access is allowed, only the broadcast works, as if a peer were offline."""

    def sendto(self, data, address):
        if request.param != "allowed" or address[0] != BROADCAST:
            raise OSError(errno.EHOSTUNREACH, "No route to host")

    monkeypatch.setattr(socket.socket, "sendto", sendto)
    monkeypatch.setattr(
        lan_sockets, "sys", SimpleNamespace(platform="linux" if request.param == "linux" else "darwin")
    )
    networks = [("127.0.0.1", "127.255.255.255"), ("10.8.0.2", None), (WIFI, BROADCAST)]
    monkeypatch.setattr(lan_sockets, "ipv4_networks", lambda bind: networks)
    monkeypatch.setattr(sockets, "interface_ips", lambda families: [WIFI])
    short_codes._warn_lan_denied.cache_clear()
    return request.param == "denied"


@pytest.mark.parametrize("code", ["K7QF-3MDA", "T9XB-K7QF-3MDA"])
async def test_joining_by_code_names_the_permission(is_denied, code, autojump_clock):
    with pytest.raises(failover.Unreachable) as caught:
        await failover.ticket_by_code(code, relay="", surroundings=failover.Surroundings(clock=trio.current_time))
    assert (PERMISSION in str(caught.value)) is is_denied
    assert (PERMISSION in opening_error(caught.value)) is is_denied


@pytest.mark.parametrize(("ip", "is_local"), [("192.168.1.7", True), ("2001:db8::1", False)])
def test_joining_by_ticket_names_the_permission_if_the_game_is_on_the_lan(is_denied, ip, is_local):
    contact = SimpleNamespace(addresses=(Address(ip, 7777),))
    with closing(sockets.UdpTransport()) as transport:
        transport.send(b"handshake", *contact.addresses)
        error = diagnose_no_response([contact], SimpleNamespace(relay_server=None), transport, 10, 0)
    assert (PERMISSION in str(error)) is (PERMISSION in error.player_text) is (is_denied and is_local)


async def test_listing_games_warns_once(is_denied, caplog, autojump_clock):
    for _ in range(2):
        assert await failover.listed_games(surroundings=failover.Surroundings(clock=trio.current_time)) == ()
    assert caplog.text.count(PERMISSION) == is_denied


async def test_opening_a_code_warns(is_denied, caplog):
    async with failover.open_member(Ledger(), create=True, relay="") as member:
        await member.short_code()
    assert (PERMISSION in caplog.text) is is_denied


async def test_the_doctor_names_the_permission_instead_of_the_firewall(is_denied, autojump_clock):
    advice = " ".join(report.advice(await checks.examine((), 0)))
    assert (PERMISSION in advice, "firewall" in advice) == (is_denied, not is_denied)
