"""Who comes in to a sidecar: a game that shows the token, one at a time; or somebody who speaks HTTP."""

from __future__ import annotations

import hmac
import logging
import math
from collections.abc import Awaitable, Callable
from typing import Any

import trio

import failover
from failover.service.http.connection import Connection as HttpConnection
from failover.service.http.messages import Answer, Refusal, Request, Stream, Takeover
from failover.service.http.served import AGAIN
from failover.service.http.site import Site
from failover.sidecar.calls import calls_of
from failover.sidecar.connections import Connection, TcpConnection, WebSocketConnection, upgraded
from failover.sidecar.game import NONCE_SIZE, Game

log = logging.getLogger("failover")

PROTOCOL = 1
PATH = "/game"
CONNECTIONS_MAX = 64
"""Open at once; the page for people has a few."""
HELLO_S = 10.0
"""Whoever connects has so long to show the token."""
ANSWER_S = 1.5
"""A game that says nothing for so long, though it is asked, makes way for another."""
LINGER_S = 1.0
"""For what is about to end."""
RECEIVE_SIZE = 65_536


class Entrance:
    """One port for all of them."""

    def __init__(
        self, token: str, came: Callable[[Game, bool], Awaitable[None]], went: Callable[[], None]
    ) -> None:
        """`came` and `went`: called when a game has shown the token, with whether it decides, and at its end."""
        self._token = token
        self._came, self._went = came, went
        self._entropy = failover.Surroundings().entropy
        self.game: Game | None = None
        """Which is there now."""
        self._count = 0
        self._leave = trio.CancelScope()
        """Ends the connection of that game."""
        self.site: Site | None = None
        """What HTTP shows; None while no member is open."""

    async def enter(self, stream: trio.abc.HalfCloseableStream) -> None:
        """Serve a connection until its end."""
        self._count += 1
        try:
            if self._count <= CONNECTIONS_MAX:
                await self._serve(stream)
            else:
                await trio.aclose_forcefully(stream)
        finally:
            self._count -= 1

    async def _serve(self, stream: trio.abc.HalfCloseableStream) -> None:
        begun = b""
        try:
            async with stream:
                with trio.move_on_after(HELLO_S):
                    begun = bytes(await stream.receive_some(RECEIVE_SIZE))
                if begun.startswith(b"{"):
                    await self._meet(stream, TcpConnection(stream, begun))
                elif begun:
                    await HttpConnection(stream, self._respond, begun).run()
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            pass  # it has gone
        except Exception:  # one connection must not take the member with it
            log.exception("a connection failed")

    async def _respond(self, request: Request) -> Answer | Stream | Takeover:
        if request.path == PATH:
            try:
                socket, answer = upgraded(request)
            except Refusal as refusal:
                return refusal.answer
            return Takeover(answer, lambda stream: self._meet(stream, WebSocketConnection(stream, socket)))
        if self.site is None:
            return Refusal(503, "no member is open yet", AGAIN).answer
        return await self.site.respond(request)

    async def _meet(self, stream: trio.abc.Stream, connection: Connection) -> None:
        """Listen to a game from its first word to its last."""
        game = Game(connection, self._entropy(NONCE_SIZE))
        with trio.move_on_after(HELLO_S) as patience:
            game.calls = calls_of(_Greeting(self, game, patience))
            try:
                await game.listen()
            except failover.MalformedBytes as error:
                await game.refuse(None, error)
                with trio.move_on_after(LINGER_S):
                    while await stream.receive_some(RECEIVE_SIZE):
                        pass  # else its system might throw the answer away
            finally:
                if self.game is game:
                    self.game = None
                    self._went()
                game.said.set()

    async def greet(self, game: Game, token: str, connected: trio.CancelScope, *, decides: bool) -> None:
        """Let a game in, or raise Refused. Returns when it may say more."""
        if not hmac.compare_digest(token.encode("utf-8", "replace"), self._token.encode()):
            raise failover.Refused("this is not the token")
        connected.deadline = math.inf
        while self.game is not None:
            if await self._is_there(self.game):
                raise failover.Refused("a game is connected already; a sidecar is for one at a time")
        self.game, self._leave = game, connected
        await self._came(game, decides)

    async def _is_there(self, game: Game) -> bool:
        """Whether the game that came before lives; else it makes way, as a page does that is loaded again."""
        said = game.said
        with trio.move_on_after(ANSWER_S):
            await game.tell({"type": "ping"})
            await said.wait()
            return self.game is game
        self._leave.cancel()
        await game.said.wait()
        return False


class _Greeting:
    """What may be said first."""

    def __init__(self, entrance: Entrance, game: Game, patience: trio.CancelScope) -> None:
        self._entrance, self._game, self._patience = entrance, game, patience

    async def hello(self, token: str, protocol: int = PROTOCOL, decides: bool = False) -> Any:
        """Begin. The answer comes when the member is open, if the sidecar was told to open one."""
        if protocol != PROTOCOL:
            raise failover.Refused(
                f"this sidecar speaks protocol {PROTOCOL}, not {protocol}: update one of the two"
            )
        await self._entrance.greet(self._game, token, self._patience, decides=decides)
        return {"protocol": PROTOCOL}
