"""Turns the measurements into one line per check, and into the advice of `failover doctor`."""

from enum import Enum, auto
from ipaddress import ip_address
from itertools import combinations
from typing import NamedTuple

from failover.doctor.checks import GUEST_PORTS, Findings
from failover.net.lan.lan_sockets import ALLOW_LAN
from failover.net.port_mapping.protocol import Mapping, MappingFailed, NoPublicAddress, NotBehindNat


class Grade(Enum):
    """The outcome of a check. Only FAIL affects the exit status."""

    OK = "ok"
    WARN = "warn"
    FAIL = "FAIL"
    SKIP = "skip"


class Line(NamedTuple):
    grade: Grade
    check: str
    text: str


class Nat(Enum):
    """How the NAT chooses public ports (RFC 4787). A relay has only one port, so filtering cannot be tested."""

    UNKNOWN = auto()
    NONE = auto()
    CONE = auto()
    PROBABLY_CONE = auto()
    SYMMETRIC = auto()
    PROBABLY_SYMMETRIC = auto()


_NAT_TEXTS = {
    Nat.NONE: "no NAT",
    Nat.CONE: "cone NAT, which allows direct connections",
    Nat.PROBABLY_CONE: "probably a cone NAT, which allows direct connections",
    Nat.SYMMETRIC: "symmetric NAT, which prevents most direct connections",
    Nat.PROBABLY_SYMMETRIC: "probably a symmetric NAT, which prevents most direct connections",
}
_SYMMETRIC = (Nat.SYMMETRIC, Nat.PROBABLY_SYMMETRIC)


def nat_of(findings: Findings) -> Nat:
    """Classify the NAT. The result is certain only if two relays have seen the same socket."""
    seen = findings.sightings
    if not seen:
        is_public = any(each.version == 4 and each.is_global for each in map(ip_address, findings.local_ips[:1]))
        return Nat.NONE if is_public or isinstance(findings.mapping, NotBehindNat) else Nat.UNKNOWN
    if all(each.public.ip in findings.local_ips for each in seen):
        return Nat.NONE
    pairs = [(a, b) for a, b in combinations(seen, 2) if a.local_port == b.local_port]
    if any(a.public != b.public for a, b in pairs):
        return Nat.SYMMETRIC
    if any(a.relay.ip != b.relay.ip for a, b in pairs):
        return Nat.CONE
    # Two relays on one IP address cannot rule out a NAT that chooses a port per destination IP. With one relay,
    # the only evidence is that NATs that keep the local port number are usually cones.
    kept = sum(each.public.port == each.local_port for each in seen)
    return Nat.PROBABLY_CONE if pairs or 2 * kept > len(seen) else Nat.PROBABLY_SYMMETRIC


def is_double_nat(findings: Findings) -> bool:
    """Return whether another NAT lies between the router and the internet."""
    mapping, seen = findings.mapping, {each.public.ip for each in findings.sightings}
    if isinstance(mapping, NoPublicAddress):
        # A router that reports no address might be offline instead, unless a relay has responded through it.
        return mapping.external_ip is not None or bool(seen)
    return isinstance(mapping, Mapping) and bool(seen) and mapping.address.ip not in seen


def lines(findings: Findings) -> list[Line]:
    """Return one line for each check, and for each relay."""
    if findings.socket_problem:
        checks = ("LAN discovery", "Relay", "NAT type", "Port mapping", "Phones")
        skipped = [Line(Grade.SKIP, check, "needs a working UDP socket") for check in checks]
        return [Line(Grade.FAIL, "UDP socket", findings.socket_problem), *skipped]
    nat_grade, nat_text = _describe_nat(findings)
    mapping_grade, mapping_text = _describe_mapping(findings)
    phones_grade, phones_text = _describe_phones(findings)
    return [
        Line(Grade.OK, "UDP socket", f"port {findings.port} works on {findings.local_ips[0]}"),
        Line(Grade.FAIL, "LAN discovery", findings.lan_problem)
        if findings.lan_problem
        else Line(Grade.OK, "LAN discovery", "this computer receives its own discovery queries"),
        *(Line(grade, "Relay", text) for grade, text in _describe_relays(findings)),
        Line(nat_grade, "NAT type", nat_text),
        Line(mapping_grade, "Port mapping", mapping_text),
        Line(phones_grade, "Phones", phones_text),
    ]


def _describe_phones(findings: Findings) -> tuple[Grade, str]:
    if findings.guest_problem:
        return Grade.WARN, findings.guest_problem
    addresses = " or ".join(map(str, findings.guest_addresses))
    if findings.guest_address_problem:
        return Grade.WARN, f"probably cannot reach {addresses} (TCP)"
    return Grade.OK, f"would connect to {addresses} (TCP)"


def _describe_relays(findings: Findings) -> list[tuple[Grade, str]]:
    return [
        (Grade.FAIL, probe.problem)
        if probe.problem
        else (Grade.OK, f"{name} responds in {max(1, round(1000 * (probe.round_trip_s or 0)))} ms")
        for name, probe in findings.relays.items()
    ] or [(Grade.SKIP, "none named; to check one, add --relay HOST")]


def _describe_nat(findings: Findings) -> tuple[Grade, str]:
    nat, is_double = nat_of(findings), is_double_nat(findings)
    if nat is Nat.UNKNOWN:
        if is_double:
            return Grade.WARN, "double NAT"
        return Grade.SKIP, "needs a relay that responds at a public IPv4 address"
    text = _NAT_TEXTS[nat] + ("; also double NAT" if is_double else "")
    if findings.sightings:
        text += f" (public address {findings.sightings[0].public.ip})"
    return Grade.WARN if is_double or nat in _SYMMETRIC else Grade.OK, text


def _describe_mapping(findings: Findings) -> tuple[Grade, str]:
    mapping = findings.mapping
    if mapping is None:
        return Grade.SKIP, "turned off in this game"
    if isinstance(mapping, NotBehindNat):
        return Grade.SKIP, f"not needed, because {mapping.cause}"
    if not isinstance(mapping, Mapping):
        if is_double_nat(findings):
            return Grade.WARN, "unavailable, because the router has no public address"
        return Grade.WARN, mapping.cause
    left = "" if findings.is_mapping_removed else f"; the test mapping remains for {mapping.lease_s} s"
    if is_double_nat(findings):
        return (
            Grade.WARN,
            f"has no effect, because the router's address {mapping.address.ip} is behind a NAT{left}",
        )
    return Grade.OK, f"the router can forward {mapping.address} ({mapping.protocol}){left}"


def advice(findings: Findings) -> list[str]:
    """Return what the player should do, as one paragraph for each topic."""
    if findings.is_port_taken:
        return [
            f"Close the program that uses port {findings.port}, which may be the game, or choose another port."
        ]
    if findings.is_lan_denied:  # the router is on the LAN too, so the other results are unreliable
        return [f"To play on this network, {ALLOW_LAN}. Then run this check again."]
    if findings.socket_problem:
        return ["Connect to a network, allow the game through this computer's firewall, and run this check again."]
    nearby = (
        "On this network: short codes will not work, so invite players with a ticket. To fix short codes, allow "
        "the game through this computer's firewall and turn off any VPN."
        if findings.lan_problem
        else "On this network: invite players with a short code. If they cannot join, the usual causes are guest "
        "Wi-Fi and a firewall on either computer, which this check cannot detect."
    )
    paragraphs = [nearby, f"Over the internet: {_internet_advice(findings)}"]
    if failed := [str(name) for name, probe in findings.relays.items() if probe.problem]:
        paragraphs.append(
            f"Cannot use {', '.join(failed)}: check the relay's name and key, and your internet connection. If "
            "they are fine, try another network or contact the relay's operator."
        )
    return [*paragraphs, f"If the game lets phones join: {_phone_advice(findings)}"]


def _phone_advice(findings: Findings) -> str:
    ports = f"TCP ports {GUEST_PORTS[0]} to {GUEST_PORTS[-1]}"
    if findings.guest_problem:
        return f"close the programs that use {ports}, or choose another port in the game."
    if problem := findings.guest_address_problem:
        return problem[0].lower() + problem[1:]
    return (
        "connect them to the same Wi-Fi as this computer, without a VPN. If the page does not load, allow "
        f"{ports} through this computer's firewall. Guest and hotel Wi-Fi often isolates its clients, which "
        "this check cannot detect; use a hotspot instead."
    )


def _internet_advice(findings: Findings) -> str:
    nat, is_double = nat_of(findings), is_double_nat(findings)
    can_map = isinstance(findings.mapping, Mapping) and not is_double
    if working := [name for name, probe in findings.relays.items() if not probe.problem]:
        text = f"use the relay {working[0]} in the game. You do not need to change your router."
        if nat in _SYMMETRIC:
            text += " Your traffic may have to pass through the relay, which adds some delay."
            text += " To avoid that, turn on port mapping in the game." if can_map else ""
        return text
    if nat is Nat.NONE:
        return "invite friends with a ticket. They can reach this computer directly, if its firewall allows it."
    if can_map:
        return "turn on port mapping in the game, then invite friends with a ticket."
    otherwise = "a relay server if the game offers one, or join a friend whose router supports port mapping."
    if is_double:
        return (
            "friends cannot reach this computer, because your router is behind another router or shares its "
            f"address with other customers. Forwarding a port on it will not help. Use {otherwise}"
        )
    if isinstance(findings.mapping, NoPublicAddress):
        return (
            "check that your router is online. If it is, it is behind another router or shares its address with "
            f"other customers, so friends cannot reach this computer. Use {otherwise}"
        )
    remedy = findings.mapping.remedy if isinstance(findings.mapping, MappingFailed) else ""
    fix = f"If you can, {remedy}. Otherwise use" if remedy else "Use"
    return f"friends probably cannot reach this computer. {fix} {otherwise}"
