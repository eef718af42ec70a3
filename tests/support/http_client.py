"""An HTTP client that talks to a member over in-memory streams, so that tests need no port and can use virtual
time.
"""

import json
import re
from collections import deque
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

import h11
import trio
from trio.testing import memory_stream_pair

from failover.http.connection import Connection
from failover.http.member_api.app_state import AppState
from failover.http.member_api.auth import Auth
from failover.http.member_api.log_stream import open_log
from failover.http.member_api.queue_handlers import requeue_expired
from failover.http.member_api.router import Router, api_site
from failover.service import ServiceMachine
from tests.support.waiting import until
from tests.support.world import settled, voters

TOKEN = "a-token-for-tests"
WITH_TOKEN = {"authorization": f"Bearer {TOKEN}"}


@dataclass
class Reply:
    status: int
    headers: dict[str, str]
    body: bytes = b""

    def json(self) -> Any:
        return json.loads(self.body)


class Client:
    """One HTTP connection to a member."""

    def __init__(self, stream: trio.abc.Stream) -> None:
        self.stream = stream
        self._http = h11.Connection(h11.CLIENT)
        self._events: deque[Any] = deque()
        self.last_event_id = ""
        """The last ID among the events received so far, including those that `event` has not returned yet."""

    async def ask(self, method: str, path: str, body: bytes | str = b"", **headers: str) -> Reply:
        """Send a request and return the complete response. Underscores in header names become hyphens."""
        await self.send(method, path, body, **headers)
        reply = await self.head()
        while isinstance(event := await self._next(), h11.Data):
            reply.body += event.data
        if self._http.our_state is h11.DONE and self._http.their_state is h11.DONE:
            self._http.start_next_cycle()
        return reply

    async def send(self, method: str, path: str, body: bytes | str = b"", **headers: str) -> None:
        data = body.encode() if isinstance(body, str) else body
        all_headers = {"host": "localhost", "content-length": str(len(data))}
        all_headers |= {name.replace("_", "-"): value for name, value in headers.items()}
        sent = self._http.send(h11.Request(method=method, target=path, headers=list(all_headers.items())))
        sent += self._http.send(h11.Data(data=data)) + self._http.send(h11.EndOfMessage())
        await self.stream.send_all(sent)

    async def head(self) -> Reply:
        event = await self._next()
        assert isinstance(event, h11.Response), event
        return Reply(event.status_code, {name.decode(): value.decode() for name, value in event.headers})

    async def event(self) -> Any:
        """Return the next server-sent event: its parsed JSON data, or its `event:` line. Comments are skipped."""
        while not self._events:
            piece = await self._next()
            if isinstance(piece, h11.Response):
                assert piece.status_code == 200
                continue
            assert isinstance(piece, h11.Data), "the stream has ended"
            for event in bytes(piece.data).decode().split("\n\n"):
                self.last_event_id = "".join(re.findall("(?m)^id: (.*)", event)) or self.last_event_id
                if event.startswith("data: "):
                    self._events.append(json.loads(event.removeprefix("data: ")))
                elif event.startswith("event: "):
                    self._events.append(event.partition("\n")[0])
        return self._events.popleft()

    async def _next(self):
        while (event := self._http.next_event()) is h11.NEED_DATA:
            self._http.receive_data(await self.stream.receive_some())
        return event


class ServedMember:
    """A member's HTTP server, reached through in-memory streams instead of a socket."""

    def __init__(self, nursery: trio.Nursery, served: AppState, guard: Auth) -> None:
        self._nursery = nursery
        self.served = served
        self.site = api_site(Router(served, guard).respond)

    def connect(self) -> Client:
        mine, its = memory_stream_pair()
        self._nursery.start_soon(Connection(its, self.site).run)
        return Client(mine)


@asynccontextmanager
async def opened(player: Any, *, bind: str = "127.0.0.1", token: str | None = TOKEN, stop: Any = None):
    """Serve a member's HTTP API until the block exits."""
    with open_log() as logs:
        async with trio.open_nursery() as nursery:
            served = AppState(player.member, logs, stop)
            nursery.start_soon(requeue_expired, served)
            yield ServedMember(nursery, served, Auth(bind, token))
            nursery.cancel_scope.cancel()


async def services(world: Any, size: int = 1, **options: Any) -> list[Any]:
    """Start a cluster of `size` members that run `ServiceMachine`. The first member is the host."""
    players = [await world.open(create=True, machine=ServiceMachine(), name="ann", **options)]
    await until(lambda: players[0].member.is_host)
    for name in ("ben", "cleo")[: size - 1]:
        ticket = await players[0].member.invite()
        players.append(await world.open(ticket=ticket, machine=ServiceMachine(), name=name, **options))
    await until(lambda: voters(players[0]) == size)
    await settled(players)
    return players
