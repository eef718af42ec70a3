"""How `failover doctor` interprets its measurements. tests/system/network/test_doctor.py takes real ones."""

import socket
from contextlib import closing

import pytest
from click.testing import CliRunner

from failover.cli.main import main
from failover.doctor import checks
from failover.doctor.checks import Findings, Sighting
from failover.doctor.report import Grade, Nat, advice, is_double_nat, lines, nat_of
from failover.doctor.verdict import verdict
from failover.net.addresses import Address
from failover.net.port_mapping.protocol import Mapping, MappingFailed, NoPublicAddress, NotBehindNat
from failover.net.relay.names import parse
from failover.net.sockets import UdpTransport
from failover.node.discovery.relay_lookup import RelayProbe
from failover.rooms.guests import server

LOCAL, PUBLIC = "192.168.1.10", "11.22.1.1"
A, A_OTHER_PORT, B = Address("11.22.2.1", 7790), Address("11.22.2.1", 7791), Address("11.22.3.1", 7790)
MAPPED = Mapping(Address(PUBLIC, 7777), 120, "UPnP")
REFUSED = MappingFailed("the router refused", "ask its owner")


def findings(*seen: tuple[int, Address, int], mapping=REFUSED, ip: str = PUBLIC, **others) -> Findings:
    """Build findings from (local port, relay, public port) triples."""
    sightings = [Sighting(local, relay, Address(ip, public)) for local, relay, public in seen]
    relays = {parse(f"key@{each.relay}"): RelayProbe("", each.public, 0.02) for each in sightings}
    return Findings(7777, (LOCAL,), relays=relays, sightings=sightings, mapping=mapping, **others)


@pytest.mark.parametrize(
    ("found", "nat"),
    [
        (findings(), Nat.UNKNOWN),
        (findings(mapping=NotBehindNat("public")), Nat.NONE),
        (findings((1, A, 1), ip=LOCAL), Nat.NONE),
        (findings((1, A, 1), mapping=NotBehindNat("a public range, used behind a NAT")), Nat.PROBABLY_CONE),
        (findings((1, A, 1), (2, A, 2), (3, A, 9)), Nat.PROBABLY_CONE),
        (findings((1, A, 1), (2, A, 8), (3, A, 9)), Nat.PROBABLY_SYMMETRIC),
        (findings((1, A, 8), (1, B, 8)), Nat.CONE),
        (findings((1, A, 1), (1, B, 9)), Nat.SYMMETRIC),
        (findings((1, A, 8), (1, A_OTHER_PORT, 8)), Nat.PROBABLY_CONE),
        (findings((1, A, 8), (2, B, 9)), Nat.PROBABLY_SYMMETRIC),
    ],
)
def test_the_nat_type_claims_no_more_than_the_evidence_shows(found, nat):
    assert nat_of(found) is nat


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        (findings(mapping=MAPPED), False),
        (findings((1, A, 1), mapping=MAPPED), False),
        (findings((1, A, 1), mapping=MAPPED, ip="11.22.9.9"), True),
        (findings(mapping=NoPublicAddress("100.64.0.7")), True),
        (findings(mapping=NoPublicAddress(None)), False),
        (findings((1, A, 1), mapping=NoPublicAddress(None)), True),
    ],
)
def test_a_double_nat_is_told_apart_from_a_router_that_may_be_offline(found, expected):
    assert is_double_nat(found) is expected
    assert ("double NAT" in lines(found)[3].text) is expected


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        (findings(), "If you can, ask its owner. Otherwise use a relay"),
        (findings(mapping=MappingFailed("nonsense")), "this computer. Use a relay"),
        (findings(mapping=MAPPED), "turn on port mapping in the game, then invite"),
        (findings(mapping=NotBehindNat("public")), "reach this computer directly"),
        (findings(mapping=NoPublicAddress("100.64.0.7")), "Forwarding a port on it will not help"),
        (findings(mapping=NoPublicAddress(None)), "check that your router is online"),
        (findings((1, A, 1)), f"use the relay {A} in the game."),
        (findings((1, A, 9), mapping=MAPPED), "To avoid that, turn on port mapping"),
    ],
)
def test_a_limitation_of_the_router_gets_advice_but_is_no_failure(found, expected):
    assert expected in advice(found)[1]
    assert Grade.FAIL not in [line.grade for line in lines(found)]


def test_a_test_mapping_that_could_not_be_removed_is_reported():
    assert "remains for 120 s" in lines(findings(mapping=MAPPED, is_mapping_removed=False))[4].text


def test_the_ports_that_are_checked_are_those_that_games_use():
    assert checks.GUEST_PORTS == server.PORTS


def test_phones_get_the_first_free_port_and_busy_ports_are_only_a_warning(monkeypatch):
    monkeypatch.setattr(checks, "lan_ips", lambda: [LOCAL, "10.42.0.1"])
    monkeypatch.setattr(checks, "lan_problem", lambda ip: "")
    busy, free = findings(), findings()
    with socket.create_server(("0.0.0.0", 0)) as first:
        with socket.create_server(("0.0.0.0", 0)) as second:
            port = second.getsockname()[1]
            monkeypatch.setattr(checks, "GUEST_PORTS", [first.getsockname()[1], port])
            checks._check_guest_port(busy)
        checks._check_guest_port(free)
    assert lines(free)[-1] == (Grade.OK, "Phones", f"would connect to {LOCAL}:{port} or 10.42.0.1:{port} (TCP)")
    assert "allow TCP ports 8350 to 8369" in advice(free)[-1] and "isolates its clients" in advice(free)[-1]
    assert lines(busy)[-1].grade is Grade.WARN and "cannot open any TCP port" in lines(busy)[-1].text
    assert "close the programs that use TCP ports" in advice(busy)[-1]


def test_an_address_that_phones_cannot_reach_is_a_warning_with_its_fix(monkeypatch):
    monkeypatch.setattr(checks, "lan_ips", lambda: ["127.0.0.1"])
    monkeypatch.setattr(checks, "GUEST_PORTS", range(1))
    found = findings()
    checks._check_guest_port(found)
    assert lines(found)[-1] == (Grade.WARN, "Phones", "probably cannot reach 127.0.0.1:0 (TCP)")
    assert "phones join: this computer is not connected to a network. Connect it" in advice(found)[-1]


def test_an_ipv6_address_for_phones_is_shown_in_brackets():
    found = findings(guest_addresses=(Address("2001:db8::5", 8350),))
    assert lines(found)[-1] == (Grade.OK, "Phones", "would connect to [2001:db8::5]:8350 (TCP)")


def test_a_port_that_is_in_use_fails_and_skips_the_other_checks(monkeypatch):
    monkeypatch.delenv("FAILOVER_RELAY", raising=False)
    with closing(UdpTransport()) as taken:
        result = CliRunner().invoke(main, ["doctor", "--port", str(taken.address.port)])
    assert result.exit_code == 1
    assert [line[:4] for line in result.output.splitlines()[:6]] == ["FAIL", *["skip"] * 5]
    assert f"Close the program that uses port {taken.address.port}" in result.output


def test_an_invalid_relay_is_a_usage_error_that_does_not_reveal_the_key():
    result = CliRunner().invoke(main, ["doctor"], env={"FAILOVER_RELAY": "hunter2@relay.example.org:0"})
    assert result.exit_code == 2
    assert "FAILOVER_RELAY: " in result.output and "hunter2" not in result.output


@pytest.mark.parametrize(
    ("found", "start", "part"),
    [
        (findings(mapping=MAPPED), "You can host", "To do that, press X, host a game, and send them the ticket"),
        (findings((1, A, 9)), "You can host", "through the game's relay"),
        (findings(mapping=NotBehindNat("public")), "You can host", "Send them the ticket"),
        (Findings(7777, (PUBLIC,)), "You can host", "Send them the ticket"),
        (findings(), "You probably cannot", "If you can, ask its owner, and check again. You can still join"),
        (findings(mapping=None), "You probably cannot", "this game opens no port"),
        (findings(mapping=NoPublicAddress("100.64.0.7")), "You cannot", "because it is behind another router"),
        (findings(mapping=NoPublicAddress(None)), "You cannot", "because it is offline, or it is behind"),
        (findings(mapping=MAPPED, lan_problem="blocked"), "You can host", "Codes do not work on this network"),
        (findings(mapping=MAPPED, is_mapping_removed=False), "You can host", "expires in 120 seconds"),
        (
            Findings(
                7777, (LOCAL,), relays={parse("relay.invalid"): RelayProbe("down", None, None)}, mapping=MAPPED
            ),
            "The game's relay is not available. You can host",
            "send them the ticket",
        ),
        (Findings(socket_problem="no network"), "This computer is offline", "check again"),
        (Findings(7777, socket_problem="taken", is_port_taken=True), "Another program", "7777"),
    ],
)
def test_the_verdict_for_a_player_begins_with_the_answer(found, start, part):
    text = " ".join(verdict(found, "press X"))
    assert text.startswith(start) and part in text
