"""Clients for the Port Control Protocol (PCP, RFC 6887) and its predecessor NAT-PMP (RFC 6886).

Both protocols use the same UDP port of the gateway. The first byte of a message is the version: 0 for NAT-PMP and
2 for PCP.
"""

import struct
from collections.abc import Callable
from ipaddress import IPv4Address, IPv6Address
from typing import NamedTuple

from failover.errors import MalformedBytes
from failover.net.addresses import Address
from failover.net.port_mapping.gateway import Gateway
from failover.net.port_mapping.protocol import (
    ALLOW_MAPPING,
    Mapping,
    MappingFailed,
    NoPublicAddress,
    require_public,
)

SERVER_PORT = 5351
NONCE_SIZE = 12
_RESPONSE = 0x80
_UDP = 17

_PCP_VERSION, _PCP_ANNOUNCE, _PCP_MAP = 2, 0, 1
_PCP_REQUEST = struct.Struct("!BBxxI16s")  # version, opcode, lifetime, client address
_PCP_RESPONSE = struct.Struct("!BBxBI16x")  # version, opcode, result, lifetime
_PCP_MAP_BODY = struct.Struct("!12sB3xHH16s")  # nonce, protocol, internal port, external port, external address
_PCP_NETWORK_FAILURE = 7

_PMP_VERSION, _PMP_ADDRESS, _PMP_MAP_UDP = 0, 0, 1
_PMP_MAP_REQUEST = struct.Struct("!BBxxHHI")  # version, opcode, internal port, external port, lifetime
_PMP_ADDRESS_RESPONSE = struct.Struct("!BBH4x4s")  # version, opcode, result, external address
_PMP_MAP_RESPONSE = struct.Struct("!BBH4xHHI")  # version, opcode, result, internal port, external port, lifetime
_PMP_NETWORK_FAILURE = 3


class Reply(NamedTuple):
    """A PCP or NAT-PMP response. Fields that a response lacks are zero."""

    result: int
    """The protocol's result code, where 0 means success."""
    lease_s: int = 0
    port: int = 0
    ip: IPv4Address = IPv4Address(0)


class PcpClient:
    """Implements `MappingClient` with PCP.

    Args:
        gateway: The router.
        port: The local UDP port.
        nonce: Random bytes that identify this client. The router changes a mapping only for the same nonce.
    """

    def __init__(self, gateway: Gateway, port: int, nonce: bytes) -> None:
        self._gateway, self._port, self._nonce = gateway, port, nonce
        self._external_port = port
        self._may_be_mapped = False

    async def discover(self) -> None:
        await _ask(self._gateway, self._header(_PCP_ANNOUNCE, 0), parse_pcp_announce_untrusted)

    async def map(self, lease_s: int) -> Mapping:
        was_mapped, self._may_be_mapped = self._may_be_mapped, True
        reply = await self._request(lease_s, self._external_port)
        if reply.result:
            self._may_be_mapped = was_mapped
        _check(reply, "PCP", _PCP_NETWORK_FAILURE)
        mapping = _granted(reply, require_public(reply.ip), "PCP")
        self._external_port = reply.port
        return mapping

    async def unmap(self) -> None:
        if self._may_be_mapped:
            await self._request(0, 0)
            self._may_be_mapped = False

    async def _request(self, lease_s: int, external_port: int) -> Reply:
        body = _PCP_MAP_BODY.pack(self._nonce, _UDP, self._port, external_port, _as_ipv6(IPv4Address(0)))
        request = self._header(_PCP_MAP, lease_s) + body
        return await _ask(
            self._gateway, request, lambda data: parse_pcp_map_untrusted(data, self._nonce, self._port)
        )

    def _header(self, opcode: int, lease_s: int) -> bytes:
        return _PCP_REQUEST.pack(_PCP_VERSION, opcode, lease_s, _as_ipv6(IPv4Address(self._gateway.local_ip)))


class NatPmpClient:
    """Implements `MappingClient` with NAT-PMP, for the local UDP port `port`."""

    def __init__(self, gateway: Gateway, port: int) -> None:
        self._gateway, self._port = gateway, port
        self._external_port = port
        self._may_be_mapped = False

    async def discover(self) -> None:
        await self._ask_address()

    async def map(self, lease_s: int) -> Mapping:
        address = await self._ask_address()
        _check(address, "NAT-PMP", _PMP_NETWORK_FAILURE)
        ip = require_public(address.ip)
        self._may_be_mapped = True
        reply = await self._request(lease_s, self._external_port)
        _check(reply, "NAT-PMP", _PMP_NETWORK_FAILURE)
        mapping = _granted(reply, ip, "NAT-PMP")
        self._external_port = reply.port
        return mapping

    async def unmap(self) -> None:
        if self._may_be_mapped:
            await self._request(0, 0)
            self._may_be_mapped = False

    async def _ask_address(self) -> Reply:
        return await _ask(self._gateway, bytes((_PMP_VERSION, _PMP_ADDRESS)), parse_pmp_address_untrusted)

    async def _request(self, lease_s: int, external_port: int) -> Reply:
        request = _PMP_MAP_REQUEST.pack(_PMP_VERSION, _PMP_MAP_UDP, self._port, external_port, lease_s)
        return await _ask(self._gateway, request, lambda data: parse_pmp_map_untrusted(data, self._port))


async def _ask(gateway: Gateway, request: bytes, parse: Callable[[bytes], Reply]) -> Reply:
    return await gateway.ask([(request, Address(gateway.ip, SERVER_PORT))], parse)


def _as_ipv6(ip: IPv4Address) -> bytes:
    return bytes(10) + b"\xff\xff" + ip.packed


def _check(reply: Reply, protocol: str, network_failure: int) -> None:
    if reply.result == network_failure:
        raise NoPublicAddress(None)
    if reply.result:
        raise MappingFailed(f"the router refused the request ({protocol} error {reply.result})", ALLOW_MAPPING)


def _granted(reply: Reply, ip: str, protocol: str) -> Mapping:
    if not reply.port or not reply.lease_s:
        raise MappingFailed(f"the router's {protocol} reply grants no port")
    return Mapping(Address(ip, reply.port), reply.lease_s, protocol)


def _require_response(data: bytes, version: int, opcode: int, size: int) -> None:
    if len(data) < size or data[0] != version or data[1] != _RESPONSE | opcode:
        raise MalformedBytes("port mapping response")


def parse_pcp_announce_untrusted(data: bytes) -> Reply:
    """Parse the response to a PCP ANNOUNCE request."""
    _require_response(data, _PCP_VERSION, _PCP_ANNOUNCE, _PCP_RESPONSE.size)
    return Reply(data[3])


def parse_pcp_map_untrusted(data: bytes, nonce: bytes, port: int) -> Reply:
    """Parse the response to the PCP MAP request that had this nonce and internal port."""
    _require_response(data, _PCP_VERSION, _PCP_MAP, _PCP_RESPONSE.size + _PCP_MAP_BODY.size)
    _, _, result, lease_s = _PCP_RESPONSE.unpack_from(data)
    *echoed, external_port, packed_ip = _PCP_MAP_BODY.unpack_from(data, _PCP_RESPONSE.size)
    if echoed != [nonce, _UDP, port]:
        raise MalformedBytes("PCP response to another request")
    return Reply(result, lease_s, external_port, IPv6Address(packed_ip).ipv4_mapped or IPv4Address(0))


def parse_pmp_address_untrusted(data: bytes) -> Reply:
    """Parse the response to a NAT-PMP request for the external address."""
    _require_response(data, _PMP_VERSION, _PMP_ADDRESS, _PMP_ADDRESS_RESPONSE.size)
    _, _, result, packed_ip = _PMP_ADDRESS_RESPONSE.unpack_from(data)
    return Reply(result, ip=IPv4Address(packed_ip))


def parse_pmp_map_untrusted(data: bytes, port: int) -> Reply:
    """Parse the response to the NAT-PMP mapping request for this internal port."""
    _require_response(data, _PMP_VERSION, _PMP_MAP_UDP, _PMP_MAP_RESPONSE.size)
    _, _, result, internal_port, external_port, lease_s = _PMP_MAP_RESPONSE.unpack_from(data)
    if internal_port != port:
        raise MalformedBytes("NAT-PMP response to another request")
    return Reply(result, lease_s, external_port)
