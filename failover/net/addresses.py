"""Network addresses: an IP address in canonical form and a port. `host_names` handles DNS names."""

import ipaddress
from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple

from failover.errors import BadAddress, MalformedBytes
from failover.ids import MemberId

_FAMILY_NONE, _FAMILY_IPV4, _FAMILY_IPV6 = 0, 4, 6
PACKED_SIZE_MAX = 19
ADDRESSES_MAX = 8
"""The maximum number of addresses that one member may advertise.

This limits how much traffic a malicious member can direct at third parties by advertising their addresses.
"""
SHORT_ID_SIZE = 12
"""How many bytes of a member ID a RELAY frame carries.

The ID is shortened so that a relayed datagram fits in 1,200 bytes.
"""
LOW_PORT = 1024
CACHE_SIZE = 512
"""How many parsed addresses are kept. A member uses the same few throughout, and `ipaddress` is slow."""
_BROADCAST = ipaddress.ip_address("255.255.255.255")


class Address(NamedTuple):
    """An IP address and a UDP port: the source or the destination of a datagram."""

    ip: str
    """The IPv4 or IPv6 address in canonical form, without brackets or a scope ID."""
    port: int
    """The UDP port, from 0 to 65535."""

    def __str__(self) -> str:
        return f"[{self.ip}]:{self.port}" if ":" in self.ip else f"{self.ip}:{self.port}"


class HopLimitedAddress(Address):
    """A destination for one IPv4 datagram with a low TTL, for hole punching.

    It compares equal to the plain `Address`, so it passes through wrappers, and other transports ignore the TTL.
    """

    ttl: int

    @classmethod
    def of(cls, address: Address, ttl: int) -> Address:
        limited = cls(*address)
        limited.ttl = ttl
        return limited


def parse(text: str) -> Address:
    """Parse an address such as "1.2.3.4:5678" or "[2001:db8::1]:5678".

    Raises BadAddress, with a one-line explanation, if the string is not a valid address.
    """
    host, colon, port_text = text.strip().rpartition(":")
    if not colon or not host:
        raise BadAddress(
            f"invalid address {_quote(text)}: expected IP:port, such as 192.0.2.1:7777 or [2001:db8::1]:7777"
        )
    bracketed = host.startswith("[") and host.endswith("]")
    if ":" in host and not bracketed:
        raise BadAddress(
            f"invalid address {_quote(text)}: an IPv6 address must be in brackets, as in [2001:db8::1]:7777"
        )
    if not (port_text.isascii() and port_text.isdigit() and len(port_text) <= 5 and int(port_text) <= 65_535):
        raise BadAddress(f"invalid address {_quote(text)}: the port must be a number from 0 to 65535")
    try:
        return Address(str(ipaddress.ip_address(host[1:-1] if bracketed else host)), int(port_text))
    except ValueError:
        raise BadAddress(
            f"invalid address {_quote(text)}: the host must be a numeric IPv4 or IPv6 address"
        ) from None


@lru_cache(maxsize=CACHE_SIZE)
def ip_of(address: Address) -> ipaddress.IPv4Address | ipaddress.IPv6Address:
    """Return the IP address, converting an IPv4-mapped IPv6 address (::ffff:127.0.0.1) to plain IPv4."""
    ip = ipaddress.ip_address(address.ip)
    return (ip.ipv4_mapped or ip) if isinstance(ip, ipaddress.IPv6Address) else ip


def _quote(text: str) -> str:
    return repr(text if len(text) <= 60 else text[:57] + "...")


@lru_cache(maxsize=CACHE_SIZE)
def pack(address: Address | None) -> bytes:
    """Encode an address as its family (0 for none, 4 or 6), port (u16) and 4 or 16 IP bytes in network order."""
    if address is None:
        return bytes([_FAMILY_NONE])
    raw = ipaddress.ip_address(address.ip.partition("%")[0]).packed
    family = _FAMILY_IPV4 if len(raw) == 4 else _FAMILY_IPV6
    return bytes([family]) + address.port.to_bytes(2, "little") + raw


def pack_list(addresses: tuple[Address, ...]) -> bytes:
    """Encode a count (u8) and then each address. Addresses beyond `ADDRESSES_MAX` are omitted."""
    kept = addresses[:ADDRESSES_MAX]
    return bytes([len(kept)]) + b"".join(pack(address) for address in kept)


def unpack_untrusted(data: bytes, offset: int) -> tuple[Address | None, int]:
    """Decode the address at `offset`, and return it with the offset of the byte after it.

    Raises MalformedBytes if the encoding is invalid.
    """
    family = data[offset] if offset < len(data) else -1
    if family == _FAMILY_NONE:
        return None, offset + 1
    size = {_FAMILY_IPV4: 4, _FAMILY_IPV6: 16}.get(family)
    if size is None or offset + 3 + size > len(data):
        raise MalformedBytes("address")
    port = int.from_bytes(data[offset + 1 : offset + 3], "little")
    raw = data[offset + 3 : offset + 3 + size]
    return Address(str(ipaddress.ip_address(raw)), port), offset + 3 + size


def unpack_list_untrusted(data: bytes, offset: int) -> tuple[tuple[Address, ...], int]:
    """Decode the address list at `offset`, and return it with the offset of the byte after it.

    Raises MalformedBytes if the encoding is invalid.
    """
    if offset >= len(data) or data[offset] > ADDRESSES_MAX:
        raise MalformedBytes("address count")
    found = []
    count, offset = data[offset], offset + 1
    for _ in range(count):
        address, offset = unpack_untrusted(data, offset)
        if address is None:
            raise MalformedBytes("empty address in an address list")
        found.append(address)
    return tuple(found), offset


def short_id(member: MemberId) -> bytes:
    """Return the 12-byte prefix of a member ID, which identifies the member in RELAY frames.

    Finding another public key with the same prefix takes 2**96 attempts.
    """
    return member[:SHORT_ID_SIZE]


RELAY_SERVER = MemberId(bytes(32))
"""Stands for the relay server (`failover relay`) in a `RelayedAddress`. It is not a valid public key."""


class RelayedAddress(NamedTuple):
    """A route to or from a member through a relay, which is another member or the relay server."""

    relay: MemberId
    """The forwarding member's ID, or `RELAY_SERVER`."""
    member: bytes
    """The abbreviated ID (see `short_id`) of the member that is reached through the relay."""

    def __str__(self) -> str:
        return "through the relay server" if self.relay == RELAY_SERVER else f"through {self.relay.hex()[:8]}"


AnyAddress = Address | RelayedAddress


def has_wrong_relay_sender(source: AnyAddress, member: MemberId) -> bool:
    """Return whether `source` is a relayed address that names a sender other than `member`.

    `member` is the authenticated sender of the datagram, so a mismatch means that the relay named the wrong
    sender.
    """
    return type(source) is RelayedAddress and source.member != short_id(member)


@lru_cache(maxsize=CACHE_SIZE)
def kind_of(address: AnyAddress | None) -> str:
    """Describe an address for display: "lan", "direct" (over the internet), "relayed", or "" for None."""
    if address is None:
        return ""
    if isinstance(address, RelayedAddress):
        return "relayed"
    return "direct" if ipaddress.ip_address(address.ip).is_global else "lan"


def is_safe_target(claimed: Address, own: Iterable[Address]) -> bool:
    """Return whether it is safe to send to an address that another member has advertised.

    `claimed` is the advertised address, which is unverified. `own` contains the local member's addresses. Without
    this check, a malicious member could make its peers send traffic to a third party.

    Multicast and broadcast addresses are always rejected. To protect other services on this computer, a loopback
    address is allowed only if the local member has nothing but loopback addresses. A port below 1024 is allowed
    only if the local member also uses such a port.
    """
    ip = ip_of(claimed)
    mine = [(ip_of(address), address.port) for address in own]
    if mine and all(each.version != ip.version for each, _ in mine):
        return False  # the target is IPv4 and this member has only IPv6 addresses, or vice versa
    if ip.is_multicast or ip.is_unspecified or ip == _BROADCAST or claimed.port == 0:
        return False
    if ip.is_loopback and not all(each.is_loopback for each, _ in mine):
        return False
    return claimed.port >= LOW_PORT or any(port < LOW_PORT for _, port in mine)
