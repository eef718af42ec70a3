"""Sidecars that run in virtual time, and fake games that connect to them over in-memory streams."""

import itertools
import json
from functools import partial
from typing import Any

import trio
from trio.testing import memory_stream_pair

from failover.sidecar.calls import calls_of
from failover.sidecar.connections import TcpConnection
from failover.sidecar.game import Game
from failover.sidecar.hosting import Hosting
from failover.sidecar.machine import SidecarMachine
from failover.sidecar.messages import Messages
from failover.sidecar.session import Session, event_message
from failover.sidecar.sidecar import Lobby
from failover.sidecar.state_streamer import StateStreamer
from tests.support.waiting import until
from tests.support.world import World, settled, voters

NONCES = itertools.count()


class GameClient:
    """A fake game. It answers pings unless `is_frozen` is set, and records all other messages in `heard`."""

    def __init__(self, stream: trio.abc.Stream) -> None:
        self.heard: list[dict[str, Any]] = []
        self.is_frozen = False
        self.scope = trio.CancelScope()
        self._stream = stream
        self._last = 100

    async def listen(self) -> None:
        """Receive messages until the stream closes or `scope` is canceled."""
        rest = b""
        with self.scope:
            while data := await self._stream.receive_some():
                *lines, rest = (rest + data).split(b"\n")
                for line in lines:
                    message = json.loads(line)
                    if message["type"] != "ping":
                        self.heard.append(message)
                    elif not self.is_frozen:
                        await self.say("pong")

    async def say(self, kind: str, **fields: Any) -> None:
        """Send a message without waiting for a response."""
        await self.send(json.dumps({"type": kind, **fields}).encode())

    async def send(self, line: bytes) -> None:
        """Send a raw line, which need not be valid JSON."""
        await self._stream.send_all(line + b"\n")

    async def ask(self, kind: str, **fields: Any) -> dict[str, Any]:
        """Send a message with a new ID, and return the response that has that ID."""
        self._last += 1
        mine = self._last
        await self.say(kind, id=mine, **fields)
        return await self.hear(lambda message: message.get("id") == mine)

    async def hear(self, wanted: Any) -> dict[str, Any]:
        """Wait for the first message that matches `wanted`, a message type or a predicate, and return it."""
        is_it = wanted if callable(wanted) else lambda message: message["type"] == wanted
        await until(lambda: any(map(is_it, self.heard)), 60)
        return next(filter(is_it, self.heard))

    def all(self, kind: str) -> list[dict[str, Any]]:
        """Return all received messages of the given type."""
        return [message for message in self.heard if message["type"] == kind]


class VirtualSidecar:
    """The components of `failover sidecar`, without its process and its TCP port."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self.nursery = nursery
        self.machine, self.hosting = SidecarMachine(), Hosting()
        self.player: Any = None

    async def open(self, world: World, **options: Any) -> None:
        """Open the sidecar's member."""
        serve = partial(self.hosting.serve, self.machine.game)
        self.player = await world.open(machine=self.machine, serve=serve, **options)

    async def play(self, *, decides: bool = False, has_given_up: bool = False) -> GameClient:
        """Connect a new game, bypassing the `hello` handshake, and return it."""
        mine, its = memory_stream_pair()
        client, game = GameClient(mine), Game(TcpConnection(its), next(NONCES).to_bytes(8, "big"))
        game.has_given_up = has_given_up
        member = self.player.member
        session = Session(member, self.machine, self.nursery, member._settings.request_timeout_s)
        follower = StateStreamer(session, game)
        game.calls = calls_of(Messages(session, game, follower, self.hosting))
        if has_given_up:
            game.calls |= calls_of(Lobby(self))
        self.hosting.on_connect(game, decides=decides)
        for task in (client.listen, game.listen, follower.run, partial(self._tell_events, session)):
            self.nursery.start_soon(task)
        await self.hosting.resend_pending()
        return client

    async def _tell_events(self, session: Session) -> None:
        async for event in session.member.events():
            session.queue_event(event_message(event))


async def sidecars(world: World, nursery: trio.Nursery, size: int, **options: Any) -> list[VirtualSidecar]:
    """Start a cluster of `size` sidecars with no games connected. The first sidecar is the host."""
    found = [VirtualSidecar(nursery) for _ in range(size)]
    await found[0].open(world, create=True, name="ann", **options)
    await until(lambda: found[0].player.member.is_host)
    for each, name in zip(found[1:], ("ben", "cleo"), strict=False):
        await each.open(world, ticket=await found[0].player.member.invite(), name=name, **options)
    await until(lambda: voters(found[0].player) == size)
    await settled([each.player for each in found])
    return found
