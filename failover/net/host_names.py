"""Host names with a port, for addresses that may change. `node/discovery/dns_cache.py` resolves them."""

import ipaddress
import re
from functools import lru_cache
from typing import NamedTuple

from failover.errors import BadAddress, MalformedBytes
from failover.net import addresses
from failover.net.addresses import Address

HOST_SIZE_MAX = 100
"""The length limit of a host name, in characters. DNS allows 253, but even long cloud host names have about 60."""
NAMES_MAX = 2
"""The maximum number of host names that a member may advertise.

It is low because every other member may have to resolve them.
"""
TEXT_SIZE_MAX = HOST_SIZE_MAX + 6
_NAT64 = ipaddress.ip_network("64:ff9b::/96")
_LOCAL_NAT64 = ipaddress.ip_network("64:ff9b:1::/48")
_LABEL = re.compile(r"[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?")


class HostName(NamedTuple):
    """A DNS host name and a port."""

    host: str
    """The name in lowercase ASCII. An internationalized name is in Punycode ("xn--...")."""
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


def parse(text: str) -> Address | HostName:
    """Parse "203.0.113.5:7777" or "[2001:db8::1]:7777" as an address, or "game.example.org:7777" as a host name.

    Raises BadAddress, with a one-line explanation, if the string is neither.
    """
    host, _, port = text.strip().rpartition(":")
    if ":" in host or host.startswith("[") or not _is_host(host):
        return addresses.parse(text)
    if not (port.isascii() and port.isdigit() and len(port) <= 5 and 1 <= int(port) <= 65_535):
        raise BadAddress(f"invalid address {text.strip()[:60]!r}: the port must be a number from 1 to 65535")
    return HostName(_to_ascii(host), int(port))


def _is_host(host: str) -> bool:
    """Return whether `host` looks like a DNS name rather than an IPv4 address.

    The last label of an IPv4 address is a number, and the last label of a DNS name is not.
    """
    return bool(host) and not host.rstrip(".").rpartition(".")[2].isdigit()


def _to_ascii(host: str) -> str:
    try:
        ascii_host = host.rstrip(".").encode("idna").decode("ascii").lower()
    except UnicodeError:
        ascii_host = ""
    if len(ascii_host) > HOST_SIZE_MAX or not all(_LABEL.fullmatch(label) for label in ascii_host.split(".")):
        raise BadAddress(
            f"invalid host name {host[:60]!r}: use at most {HOST_SIZE_MAX} letters, digits, dots and hyphens"
        )
    return ascii_host


@lru_cache(maxsize=addresses.CACHE_SIZE)
def parse_claimed(text: str) -> Address | HostName | None:
    """Parse an address or a host name from an untrusted source, and return None if it is invalid."""
    try:
        return parse(text)
    except BadAddress:
        return None


def is_usable_ip(ip: str, *, allow_loopback: bool) -> bool:
    """Return whether datagrams may be sent to `ip`, which came from an untrusted DNS lookup.

    Multicast, unspecified, reserved and link-local addresses are rejected. The exceptions are the NAT64 prefixes
    (RFC 6052 and RFC 8215), through which an IPv6-only network reaches IPv4 servers.
    """
    try:
        address = ipaddress.ip_address(ip)
    except ValueError:
        return False
    if address.is_loopback:
        return allow_loopback
    if address in _NAT64:
        embedded = ipaddress.IPv4Address(address.packed[-4:])
        return embedded.is_global and not embedded.is_multicast
    if address in _LOCAL_NAT64:  # each network chooses where to embed the IPv4 address
        return True
    return not (address.is_multicast or address.is_unspecified or address.is_reserved or address.is_link_local)


def pack_list(names: tuple[HostName, ...]) -> bytes:
    """Encode host names for a ticket: a count (u8), then each name's port (u16), length (u8) and characters."""
    assert len(names) <= NAMES_MAX
    packed = (each.port.to_bytes(2, "little") + bytes([len(each.host)]) + each.host.encode() for each in names)
    return bytes([len(names)]) + b"".join(packed)


def unpack_list_untrusted(data: bytes, offset: int) -> tuple[tuple[HostName, ...], int]:
    """Decode the host name list at `offset`, and return it with the offset of the byte after it.

    Raises MalformedBytes if the encoding is invalid.
    """
    if offset >= len(data) or data[offset] > NAMES_MAX:
        raise MalformedBytes("name count")
    count, offset = data[offset], offset + 1
    found = []
    for _ in range(count):
        end = offset + 3 + (data[offset + 2] if offset + 2 < len(data) else 0)
        host = data[offset + 3 : end].decode("ascii", "replace")
        name = HostName(host, int.from_bytes(data[offset : offset + 2], "little"))
        claimed = parse_claimed(str(name))
        if end > len(data) or not isinstance(claimed, HostName) or claimed != name:
            raise MalformedBytes("name")
        found.append(name)
        offset = end
    return tuple(found), offset
