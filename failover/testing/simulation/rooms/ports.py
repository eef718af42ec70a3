"""The simulated ports that a room opens besides its member's: UDP for short codes, and TCP for phones."""

import itertools
import json
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, NamedTuple, cast

import trio

from failover.http.client_stream import ClientStream
from failover.http.messages import Request
from failover.member import Member
from failover.net.addresses import Address
from failover.node.runtime.surroundings import Surroundings
from failover.rooms.guests.gateway import Gateway
from failover.rooms.guests.options import GatewayOptions
from failover.rooms.guests.server import PORTS, GatewayServer
from failover.rooms.player.guest_url import GuestUrl
from failover.rooms.player.link import Link
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.calls import OnBug
from failover.rooms.rules.schema import Schema
from failover.testing.simulation.process import Process


class ApiRequest(NamedTuple):
    """A phone's request. `respond` receives the response's fields, with the status code as "status"."""

    ip: str
    path: str
    body: dict[str, Any]
    respond: Callable[[dict[str, Any]], None]


class Ports:
    """The open ports of one run."""

    def __init__(self) -> None:
        self.numbers = itertools.count(1024)
        self.code_listeners: list[Address] = []
        self.gateways: dict[str, Callable[[ApiRequest], None]] = {}
        """What receives the requests to each "IP:PORT"."""


class CodeSockets:
    """Implements `LanSockets` on the simulated network, so that its faults also affect short codes."""

    def __init__(self, ports: Ports, process: Process, bind: str, *, hears_calls: bool) -> None:
        self._listeners = ports.code_listeners
        self._process = process
        address = Address(process.socket.public_address.ip, next(ports.numbers))
        self._socket = process.world.network.open(process.socket.computer, address)
        self._socket.arrived = lambda: process.call(self._socket.wake_reader)
        if hears_calls:
            self._listeners.append(address)

    def send(self, data: bytes, address: Address) -> None:
        if self._process.is_alive:
            self._socket.send(data, address)

    def call(self, data: bytes) -> None:
        for address in self._listeners:
            self.send(data, address)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        return self._socket.receive_nowait()

    async def wait_readable(self) -> None:
        await self._socket.wait_readable()

    def close(self) -> None:
        self._socket.close()
        if self._socket.address in self._listeners:
            self._listeners.remove(self._socket.address)


class SimulatedGatewayServer(GatewayServer):
    """Passes the phones' requests straight to the gateway, without TCP and the HTTP parser."""

    def __init__(
        self, schema: Schema, surroundings: Surroundings, ports: Ports, process: Process, on_bug: OnBug
    ) -> None:
        options = GatewayOptions(_gateway_ip(process.socket.computer))
        super().__init__(schema, surroundings, options, print_line=lambda text: None)
        self._gateways = ports.gateways
        self._process = process
        self._fail_run = on_bug

    @property
    def _is_online(self) -> bool:
        return self._process.socket.computer not in self._process.world.network.offline

    def _on_bug(self, name: str, error: BaseException) -> None:
        self._fail_run(f"sending {name} to a guest", error)

    async def _serve_http(
        self, member: Member[RoomView], link: Link, gateway: Gateway, task_status: trio.TaskStatus[int]
    ) -> None:
        address = gateway_address(self._process.socket.computer)
        is_open = True

        def accept(request: ApiRequest) -> None:
            if is_open and self._is_online:  # a frozen process receives the request later
                nursery.start_soon(self._respond, gateway, request)

        async with trio.open_nursery() as nursery:
            self._gateways[address] = lambda request: self._process.call(lambda: accept(request))
            try:
                task_status.started(PORTS[0])
                await trio.sleep_forever()
            finally:
                is_open = False
                del self._gateways[address]

    async def _respond(self, gateway: Gateway, sent: ApiRequest) -> None:
        headers = {b"host": self._options.bind.encode()}
        request = Request("POST", f"/api/{sent.path}".encode(), headers, json.dumps(sent.body).encode())
        request.client = cast(ClientStream, SimpleNamespace(address=sent.ip))
        response = await gateway.respond(request)
        if self._process.is_alive and self._is_online:
            sent.respond(json.loads(bytes(response.body)) | {"status": response.status})

    async def _print_url(self, url: GuestUrl) -> None:
        """Print nothing, because a simulated address is of no use to the author."""


def gateway_address(computer: int) -> str:
    """Return the "IP:PORT" at which phones reach a computer. Faults do not change it."""
    return f"{_gateway_ip(computer)}:{PORTS[0]}"


def _gateway_ip(computer: int) -> str:
    return f"10.1.0.{computer + 1}"
