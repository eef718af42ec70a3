"""The players of the `loop` benchmark: the same model and frame loop, on a room or on a plain UDP server.

The plain server runs with and without `share_hosting`. In each case, the first player's process also runs the
server, and a background thread does the networking. Without arguments, this module is the same as a server script.
"""

import json
import os
import pickle
import random
import socket
import struct
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Any

import trio

from failover import BecomeHost, Epoch, HostChanged, NetSettings, Settings, StopHost
from failover.hosting import attach, share_hosting
from failover.net.addresses import Address
from failover.net.diagnostics.faulty_transport import FaultyTransport
from failover.net.sockets import UdpTransport
from failover.raft.effects import Write
from failover.rooms import Game, GameContext, create_room, join_room, move, tick
from failover.storage.sqlite import SqliteStorage
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.parentage import die_with_parent

PLAYERS = 3
BALLS = 100
RATE = 60
MOVES_PER_S = 5
FRAME_S = 1 / 59.5
"""The frames drift against the ticks, as on a real display. Otherwise, their initial phase would decide a run."""
FRAGMENT_SIZE = 1400
FRAGMENT = struct.Struct("!IBB")
"""The tick, the fragment's number and the number of fragments. As with IP, losing one loses the whole state."""
INPUT = struct.Struct("!BI")


class Ball:
    def __init__(self) -> None:
        self.x = random.uniform(0, 800)
        self.y = random.uniform(0, 600)
        self.dx = random.uniform(-200, 200)
        self.dy = random.uniform(-200, 200)

    def update(self, dt: float) -> None:
        self.x += self.dx * dt
        self.y += self.dy * dt
        if not 0 < self.x < 800:
            self.dx = -self.dx
        if not 0 < self.y < 600:
            self.dy = -self.dy


class World:
    def __init__(self) -> None:
        self.ticks = 0
        self.server_pid = 0
        self.loaded_tick = 0
        """The tick at which that process took over."""
        self.inputs = dict.fromkeys(range(PLAYERS), 0)
        self.balls = [Ball() for _ in range(BALLS)]

    def update(self, inputs: Mapping[int, int], dt: float) -> None:
        if self.server_pid != os.getpid():
            self.server_pid = os.getpid()
            self.loaded_tick = self.ticks
        self.ticks += 1
        self.inputs.update(inputs)
        for ball in self.balls:
            ball.update(dt)


class Bounce(Game[World]):
    id = "org.failover.benchmark.loop"
    min_players = PLAYERS
    state_types = (World, Ball)

    def setup(self, ctx: GameContext) -> World:
        return World()

    @tick(RATE, stream=True)
    def update(self, world: World, ctx: GameContext, dt: float) -> None:
        world.update(ctx.live, dt)

    @move
    def kick(self, world: World, ctx: GameContext) -> None:
        world.balls[ctx.player.seat].dx *= -1


class UnstreamedBounce(Bounce):
    @tick(RATE)
    def update(self, world: World, ctx: GameContext, dt: float) -> None:
        world.update(ctx.live, dt)


class RoomPlayer:
    """Plays through the library."""

    def __init__(self, seat: int, ticket: str, net: NetSettings, game: type[Game[Any]] = Bounce) -> None:
        options: dict[str, Any] = {"name": f"Player {seat}", "bind": "127.0.0.1", "settings": Settings(net=net)}
        self._room = join_room(game, ticket, **options) if ticket else create_room(game, **options)
        self._room.ready()
        self.ticket = self._room.ticket

    @property
    def is_host(self) -> bool:
        return self._room.is_host

    def is_settled(self) -> bool:
        return self.frame(0) is not None and self._room.failures_survived > 0

    def frame(self, value: int) -> Any:
        self._room.publish(value)
        self._room.poll()
        return self._room.view


class MovingPlayer(RoomPlayer):
    """Also sends `MOVES_PER_S` moves a second."""

    def frame(self, value: int) -> Any:
        if value % (RATE // MOVES_PER_S) == 1:
            self._room.send(Bounce.kick)
        return super().frame(value)


def fragments_of(ticks: int, state: bytes) -> list[bytes]:
    """Split a state into datagrams."""
    parts = [state[at : at + FRAGMENT_SIZE] for at in range(0, len(state), FRAGMENT_SIZE)]
    return [FRAGMENT.pack(ticks, number, len(parts)) + part for number, part in enumerate(parts)]


class Reassembler:
    """Reverses `fragments_of`, on a link that does not reorder."""

    def __init__(self) -> None:
        self._current: object = None
        self._parts: dict[int, bytes] = {}

    def add(self, fragment: bytes, sender: object) -> bytes | None:
        """Return the state if this fragment completes it."""
        ticks, number, count = FRAGMENT.unpack_from(fragment)
        if (sender, ticks) != self._current:
            self._current = (sender, ticks)
            self._parts = {}
        self._parts[number] = fragment[FRAGMENT.size :]
        return b"".join(self._parts.values()) if len(self._parts) == count else None


class PlainPlayer:
    """Sends its input to a server, which sends the pickled world to everyone after each tick.

    As on a LAN, each player has its own IP address, and all use the same port.
    """

    def __init__(self, seat: int, ticket: str, net: NetSettings) -> None:
        self._seat = seat
        self._server_ip = _ip_of(0)
        self._state = b""
        self._inputs: dict[int, int] = {}
        self._clients: set[Address] = set()
        bound: Future[int] = Future()
        threading.Thread(target=trio.run, args=(self._run, net, int(ticket or 0), bound), daemon=True).start()
        self._port = bound.result(DEADLINE_S)
        self.ticket = str(self._port)

    @property
    def is_host(self) -> bool:
        return self._server_ip == _ip_of(self._seat)

    def is_settled(self) -> bool:
        return self.frame(0) is not None

    def frame(self, value: int) -> World | None:
        if self.is_host:
            self._inputs[self._seat] = value
        else:
            server = Address(self._server_ip, self._port)
            self._token.run_sync_soon(self._transport.send, INPUT.pack(self._seat, value), server)
        return pickle.loads(self._state) if self._state else None  # from this benchmark's server

    async def _run(self, net: NetSettings, port: int, bound: Future[int]) -> None:
        self._token = trio.lowlevel.current_trio_token()
        self._transport = FaultyTransport(UdpTransport(_ip_of(self._seat), port), net.faults, time.monotonic)
        bound.set_result(self._transport.local_addresses[0].port)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._host)
            nursery.start_soon(self._receive_all)

    async def _host(self) -> None:
        if self.is_host:
            await self._serve(World())

    async def _serve(self, world: World, save: Callable[[World], object] | None = None) -> None:
        began = trio.current_time() - world.ticks / RATE
        while True:
            await trio.sleep_until(began + world.ticks / RATE)
            world.update(self._inputs, 1 / RATE)
            self._state = pickle.dumps(world)
            fragments = fragments_of(world.ticks, self._state)
            for client in self._clients:
                for fragment in fragments:
                    self._transport.send(fragment, client)
            if save:
                save(world)

    async def _receive_all(self) -> None:
        reassembler = Reassembler()
        while True:
            data, sender = await self._receive()
            if len(data) == INPUT.size:  # a fragment's header alone is longer
                seat, value = INPUT.unpack(data)
                self._inputs[seat] = value
                self._clients.add(sender)
            elif sender.ip == self._server_ip and (state := reassembler.add(data, sender)):
                self._state = state

    async def _receive(self) -> tuple[bytes, Address]:
        while (datagram := self._transport.receive_nowait()) is None:
            await self._transport.wait_readable()
        return datagram


class HostingPlayer(PlainPlayer):
    """Adds `share_hosting` to the plain server. It polls at the frame rate, and saves in every tick."""

    def __init__(self, seat: int, ticket: str, net: NetSettings) -> None:
        port, _, code = ticket.partition(" ")
        self._hosting = share_hosting(
            Bounce.id,
            name=f"Player {seat}",
            code=code or None,
            state_types=Bounce.state_types,
            bind=_ip_of(seat),
            settings=Settings(net=net),
        )
        self.servers_started = 0
        super().__init__(seat, port, net)
        self.ticket += f" {self._hosting.ticket}"

    def is_settled(self) -> bool:
        return super().is_settled() and self._hosting._room.failures_survived > 0

    async def _host(self) -> None:
        server = trio.CancelScope()
        async with trio.open_nursery() as nursery:
            while True:
                for event in self._hosting.poll():
                    if isinstance(event, BecomeHost):
                        server = trio.CancelScope()
                        nursery.start_soon(self._serve_saved_world, event.epoch, server)
                    elif isinstance(event, StopHost):
                        server.cancel()
                    elif isinstance(event, HostChanged):
                        assert self._hosting.host_address is not None
                        self._server_ip = self._hosting.host_address
                await trio.sleep(FRAME_S)

    async def _serve_saved_world(self, epoch: Epoch, scope: trio.CancelScope) -> None:
        world = self._hosting.load() or World()
        self.servers_started += 1
        with scope:
            await self._serve(world, partial(self._hosting.save_if_due, epoch=epoch))


class ScriptPlayer:
    """Sends its input to a server script, over the library's connections."""

    def __init__(self, seat: int, ticket: str, net: NetSettings) -> None:
        self._seat = seat
        options: dict[str, Any] = {"name": f"Player {seat}", "bind": "127.0.0.1", "settings": Settings(net=net)}
        self._hosting = share_hosting(Bounce.id, code=ticket or None, server=__spec__.name, **options)
        self._socket = _open_udp(("127.0.0.1", 0))
        self._state = b""
        self.ticket = self._hosting.ticket

    def is_settled(self) -> bool:
        return self.frame(0) is not None and self._hosting.failures_survived > 0

    def frame(self, value: int) -> World | None:
        self._hosting.poll()
        self._socket.sendto(INPUT.pack(self._seat, value), self._hosting.address)
        for data, _ in _waiting_datagrams(self._socket):
            self._state = data
        return pickle.loads(self._state) if self._state else None  # from this benchmark's server


def _serve_script() -> None:
    host = attach(state_types=Bounce.state_types)
    world = host.load() or World()
    udp = _open_udp(host.address)
    inputs = {}
    clients = set()
    began = time.monotonic() - world.ticks / RATE
    while True:
        time.sleep(max(0.0, began + world.ticks / RATE - time.monotonic()))
        for data, client in _waiting_datagrams(udp):
            seat, value = INPUT.unpack(data)
            inputs[seat] = value
            clients.add(client)
        world.update(inputs, 1 / RATE)
        state = pickle.dumps(world)
        for client in clients:
            udp.sendto(state, client)
        host.save_if_due(world)


def _waiting_datagrams(udp: socket.socket) -> Iterator[tuple[bytes, tuple[str, int]]]:
    """The library's own function is private, so a baseline may lack it."""
    with suppress(OSError):  # none is left
        while True:
            yield udp.recvfrom(65_536)


def _open_udp(address: tuple[str, int]) -> socket.socket:
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.bind(address)
    udp.setblocking(False)
    return udp


def _ip_of(seat: int) -> str:
    return f"127.0.0.{seat + 1}"


def play(player: RoomPlayer | PlainPlayer, seat: int, duration_s: float) -> dict[str, Any]:
    """Run the frame loop. The input is the frame's number, so the view shows how many frames it took."""
    began = time.monotonic()
    ticks: list[int] = []
    latencies: list[int] = []
    for frame in range(1, round(duration_s / FRAME_S) + 1):
        time.sleep(max(0.0, began + frame * FRAME_S - time.monotonic()))
        world = player.frame(frame)
        assert world is not None
        if ticks[-1:] != [world.ticks]:
            ticks.append(world.ticks)
        latencies += [frame - sent for sent in range(len(latencies) + 1, world.inputs[seat] + 1)]
    took_s = time.monotonic() - began
    return {
        "states_per_s": len(ticks) / took_s,
        "ticks_per_s": (ticks[-1] - ticks[0] + 1) / took_s,
        "latency_frames": latencies,
        "has_migrated": isinstance(player, HostingPlayer) and player.servers_started != int(seat == 0),
    }


def await_migration(player: RoomPlayer | PlainPlayer | ScriptPlayer) -> dict[str, Any]:
    """Run the frame loop until it draws a state that another process has computed."""
    began = time.monotonic()
    drawn = player.frame(0)
    assert drawn is not None
    for frame in range(round(DEADLINE_S / FRAME_S)):
        time.sleep(max(0.0, began + frame * FRAME_S - time.monotonic()))
        world = player.frame(frame)
        assert world is not None
        if world.server_pid != drawn.server_pid:
            return {"resumed_at": time.monotonic(), "last_tick": drawn.ticks, "loaded_tick": world.loaded_tick}
        drawn = world
    raise TimeoutError("no other server has sent a state")


def _slow_down_disk(sync_s: float) -> None:
    write = SqliteStorage.write

    def write_slowly(self: SqliteStorage, batch: tuple[Write, ...]) -> None:
        write(self, batch)
        time.sleep(sync_s)

    SqliteStorage.write = write_slowly  # type: ignore[method-assign]  # a room opens its own storage


def _run(*, kind: str, seat: int, folder: str, ticket: str, link: str, seed: int, sync_s: float) -> None:
    os.environ["FAILOVER_ROOMS"] = folder
    if sync_s:
        _slow_down_disk(sync_s)
    classes: dict[str, Callable[..., Any]] = {
        "room": RoomPlayer,
        "moves": MovingPlayer,
        "unstreamed": partial(RoomPlayer, game=UnstreamedBounce),
        "plain": PlainPlayer,
        "hosting": HostingPlayer,
        "script": ScriptPlayer,
    }
    player = classes[kind](seat, ticket, NetSettings.emulating(link, seed=seed))
    print(json.dumps({"number": 0, "ticket": player.ticket}), flush=True)
    for request in map(json.loads, sys.stdin):
        answer = {"number": request["number"]}
        if request["do"] == "settle":
            wait_for(player.is_settled, "a running match")
        elif request["do"] == "await_migration":
            answer |= await_migration(player)
        else:
            answer |= play(player, seat, request["duration_s"])
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    if len(sys.argv) == 1:
        _serve_script()
    else:
        die_with_parent()
        _run(**json.loads(sys.argv[1]))
