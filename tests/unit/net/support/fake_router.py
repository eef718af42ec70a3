"""An in-memory router that speaks PCP, NAT-PMP and UPnP IGD, for tests in virtual time."""

import math
import re
import socket
import struct
from dataclasses import dataclass, field

import trio

from failover.net.port_mapping.gateway import Gateway

ROUTER_IP, LOCAL_IP, PUBLIC_IP = "192.168.1.1", "192.168.1.10", "11.22.1.1"
PROTOCOLS = ("PCP", "NAT-PMP", "UPnP")
SERVICE = "urn:schemas-upnp-org:service:WANIPConnection:1"
REPLY_DELAY_S = 0.01


def search_response(location: str = f"http://{ROUTER_IP}:5000/root.xml") -> bytes:
    target = "urn:schemas-upnp-org:device:InternetGatewayDevice:1"
    return f"HTTP/1.1 200 OK\r\nST: {target}\r\nLocation: {location}\r\n\r\n".encode()


def description(*control_urls: str, base: str = "") -> bytes:
    services = "".join(
        f"<service><serviceType>{SERVICE}</serviceType><controlURL>{url}</controlURL></service>"
        for url in control_urls
    )
    return f"<root><URLBase>{base}</URLBase><device><serviceList>{services}</serviceList></device></root>".encode()


@dataclass
class FakeRouter:
    """The router's configuration and state. Tests may change any field at any time."""

    protocols: tuple[str, ...] = PROTOCOLS
    external_ip: str = PUBLIC_IP
    local_ip: str = LOCAL_IP
    """The address of the computer under test."""
    replies_from: str = ROUTER_IP
    lease_max_s: int = 86_400
    datagrams_to_lose: int = 0
    refusal: int = 0
    """The error code with which to refuse all mappings, or 0."""
    conflicts_with_own_mapping: bool = False
    control_urls: tuple[str, ...] = ("/control",)
    """The UPnP services. Only the one at /control has an external address."""
    raw_http_response: bytes | None = None
    requests: int = 0
    leases: dict[int, tuple[str, float]] = field(default_factory=dict)
    """Maps each external port to its target and its expiry time."""

    @property
    def forwarded(self) -> dict[int, str]:
        return {port: target for port, (target, until) in self.leases.items() if until > trio.current_time()}

    async def find(self) -> Gateway:
        await trio.lowlevel.checkpoint()
        return FakeGateway(ROUTER_IP, self.local_ip, self)

    def on_datagram(self, data: bytes, port: int, source: str) -> bytes | None:
        self.requests += 1
        if self.datagrams_to_lose:
            self.datagrams_to_lose -= 1
            return None
        protocol = "UPnP" if port == 1900 else "PCP" if data[0] == 2 else "NAT-PMP"
        if protocol not in self.protocols:
            return None
        external = socket.inet_aton(self.external_ip)
        match protocol, data[1]:
            case "UPnP", _:
                return search_response()
            case "PCP", 0:
                return b"\x02\x80" + bytes(22)
            case "PCP", _:
                lease_s, internal, wanted = struct.unpack("!4xI32xHH16x", data)
                granted, lease_s = self._grant(f"{source}:{internal}", wanted, lease_s)
                header = struct.pack("!BBxBI16x", 2, 0x81, self.refusal, lease_s)
                return header + data[24:42] + struct.pack("!H10xH4s", granted, 0xFFFF, external)
            case _, 0:
                return b"\x00\x80" + bytes(6) + external
            case _:
                internal, wanted, lease_s = struct.unpack("!4xHHI", data)
                granted, lease_s = self._grant(f"{source}:{internal}", wanted, lease_s)
                return struct.pack("!BBH4xHHI", 0, 0x81, self.refusal, internal, granted, lease_s)

    def _grant(self, target: str, port: int, lease_s: int) -> tuple[int, int]:
        if self.refusal:
            return 0, 0
        self.leases = {each: lease for each, lease in self.leases.items() if lease[0] != target}
        while port in self.forwarded:
            port += 1
        if lease_s := min(lease_s, self.lease_max_s):
            self.leases[port] = target, trio.current_time() + lease_s
        return port, lease_s

    def on_http(self, request: str) -> bytes:
        self.requests += 1
        if "UPnP" not in self.protocols:
            return b""
        if self.raw_http_response is not None:
            return self.raw_http_response
        status, body = 200, description(*self.control_urls)
        if request.startswith("POST"):
            values = self._act(request)
            status = 500 if "errorCode" in values else 200
            elements = "".join(f"<{name}>{value}</{name}>" for name, value in values.items())
            body = f"<s:Envelope><s:Body><u:Result>{elements}</u:Result></s:Body></s:Envelope>".encode()
        return b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body)

    def _act(self, request: str) -> dict[str, object]:
        action, given = re.search(r'#(\w+)"', request)[1], dict(re.findall(r"<New(\w+)>([^<]*)<", request))
        if action == "GetExternalIPAddress":
            return {"NewExternalIPAddress": self.external_ip if request.startswith("POST /control ") else ""}
        port = int(given["ExternalPort"])
        holder = self.forwarded.get(port)
        if action == "AddPortMapping":
            target = f"{given['InternalClient']}:{given['InternalPort']}"
            if self.refusal or (holder and (holder != target or self.conflicts_with_own_mapping)):
                return {"errorCode": self.refusal or 718}
            self.leases[port] = target, trio.current_time() + (int(given["LeaseDuration"]) or math.inf)
            return {}
        if holder is None:
            return {"errorCode": 714}
        if action == "DeletePortMapping":  # like many routers, this one lets any client delete any mapping
            del self.leases[port]
            return {}
        return dict(zip(("NewInternalClient", "NewInternalPort"), holder.split(":"), strict=True))


@dataclass(frozen=True)
class FakeGateway(Gateway):
    """A `Gateway` whose sockets are connected to a `FakeRouter`."""

    router: FakeRouter = field(compare=False)

    async def open_udp(self) -> _Udp:
        return _Udp(self)

    async def open_tcp(self, port: int) -> _Tcp:
        return _Tcp(self.router)


class _Udp:
    def __init__(self, gateway: FakeGateway) -> None:
        self._gateway = gateway
        self._replies, self._received = trio.open_memory_channel[bytes](math.inf)

    def __enter__(self) -> _Udp:
        return self

    def __exit__(self, *_: object) -> None:
        self._replies.close()

    async def sendto(self, data: bytes, address: tuple[str, int]) -> None:
        assert address[0] in (ROUTER_IP, "239.255.255.250")
        await trio.lowlevel.checkpoint()
        if reply := self._gateway.router.on_datagram(data, address[1], self._gateway.local_ip):
            self._replies.send_nowait(reply)

    async def recvfrom(self, size: int) -> tuple[bytes, tuple[str, int]]:
        await trio.sleep(REPLY_DELAY_S)
        return await self._received.receive(), (self._gateway.router.replies_from, 5351)


class _Tcp(trio.abc.AsyncResource):
    """A connection that the router never closes."""

    def __init__(self, router: FakeRouter) -> None:
        self._router, self._response = router, b""

    async def send_all(self, data: bytes) -> None:
        await trio.lowlevel.checkpoint()
        self._response = self._router.on_http(data.decode())

    async def receive_some(self, size: int) -> bytes:
        await trio.sleep(REPLY_DELAY_S if self._response else math.inf)
        data, self._response = self._response[:size], self._response[size:]
        return data

    async def aclose(self) -> None:
        await trio.lowlevel.checkpoint()
