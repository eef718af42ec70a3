"""Accepts the sidecar's connections: one authenticated game at a time, and HTTP clients."""

import hmac
import math
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import trio

import failover
from failover.http.connection import LINGER_S
from failover.http.connection_limiter import ConnectionLimiter
from failover.http.member_api.router import Router, api_site
from failover.http.messages import RETRY_AFTER, HttpError, ProtocolSwitch, Request, Response, Stream
from failover.sidecar.calls import calls_of
from failover.sidecar.connections import (
    RECEIVE_SIZE,
    Connection,
    TcpConnection,
    WebSocketConnection,
    accept_websocket,
)
from failover.sidecar.game import NONCE_SIZE, Game

PROTOCOL = 1
PATH = "/game"
CONNECTIONS_MAX = 64
"""Maximum number of concurrent connections. The game uses one, and each open status page uses several."""
HELLO_TIMEOUT_S = 10.0
"""Seconds that a new connection has to present the token."""
PING_TIMEOUT_S = 1.5
"""Seconds that the connected game has to answer a ping when another game tries to connect.

If it does not answer in time, the new connection replaces it.
"""


class Listener:
    """Serves JSON lines, WebSocket and HTTP on one port, detecting the protocol from the first bytes."""

    def __init__(
        self, token: str, on_connect: Callable[[Game, bool], Awaitable[None]], on_disconnect: Callable[[], None]
    ) -> None:
        """Create a listener that accepts a game only if the game presents `token`.

        Args:
            token: The secret that a game must send in its `hello` message.
            on_connect: Called when a game has authenticated. The second argument is true if the game wants to
                approve the players' requests while its member is the host.
            on_disconnect: Called when that game's connection ends.
        """
        self._token = token
        self._on_connect, self._on_disconnect = on_connect, on_disconnect
        self._entropy = failover.Surroundings().entropy
        self.game: Game | None = None
        """The connected game, or None."""
        self._game_scope = trio.CancelScope()
        """Cancel this scope to close the connected game's connection."""
        self.router: Router | None = None
        """Handles HTTP requests. None while no member is open."""
        site = replace(api_site(self._respond), detect_protocol=self._detect_json_lines)
        self._limiter = ConnectionLimiter(site, CONNECTIONS_MAX)

    async def serve(self, stream: trio.abc.Stream) -> None:
        """Serve one connection until it closes."""
        await self._limiter.serve(stream)

    def _detect_json_lines(self, received: bytes) -> ProtocolSwitch | None:
        if not received.startswith(b"{"):
            return None
        return ProtocolSwitch(b"", lambda stream: self._serve_game(stream, TcpConnection(stream, received)))

    async def _respond(self, request: Request) -> Response | Stream | ProtocolSwitch:
        if request.path == PATH:
            socket, answer = accept_websocket(request)
            return ProtocolSwitch(
                answer, lambda stream: self._serve_game(stream, WebSocketConnection(stream, socket))
            )
        if self.router is None:
            raise HttpError(503, "the sidecar has not created or joined a cluster yet", RETRY_AFTER)
        return await self.router.respond(request)

    async def _serve_game(self, stream: trio.abc.Stream, connection: Connection) -> None:
        """Handle a game's messages, from `hello` until it disconnects."""
        game = Game(connection, self._entropy(NONCE_SIZE))
        with trio.move_on_after(HELLO_TIMEOUT_S) as hello_scope:
            game.calls = calls_of(_Handshake(self, game, hello_scope))
            try:
                await game.listen()
            except failover.MalformedBytes:
                with trio.move_on_after(LINGER_S):
                    while await stream.receive_some(RECEIVE_SIZE):
                        # Discard the input, because closing a socket with unread data could reset the connection
                        # before the game has read the error message.
                        pass
            finally:
                if self.game is game:
                    self.game = None
                    self._on_disconnect()
                game.received.set()

    async def authenticate(self, game: Game, token: str, connected: trio.CancelScope, *, decides: bool) -> None:
        """Check a game's token, and accept the game as the one that this sidecar serves.

        Once this method returns, the game can send messages other than `hello`. Raises Refused if the token is
        wrong or another game is still connected.
        """
        if not hmac.compare_digest(token.encode("utf-8", "replace"), self._token.encode()):
            raise failover.Refused("invalid token")
        connected.deadline = math.inf
        while self.game is not None:
            if await self._is_alive(self.game):
                raise failover.Refused("another game is already connected; a sidecar serves one at a time")
        self.game, self._game_scope = game, connected
        await self._on_connect(game, decides)

    async def _is_alive(self, game: Game) -> bool:
        """Ping the connected game, and return whether it responded in time.

        If the game does not respond, its connection is closed. A browser game can then reconnect after a page
        reload, even if its old connection was left open.
        """
        received = game.received
        with trio.move_on_after(PING_TIMEOUT_S):
            await game.send({"type": "ping"})
            await received.wait()
            return self.game is game
        self._game_scope.cancel()
        await game.received.wait()
        return False


class _Handshake:
    """The handler for `hello`, the only message that a game may send before it is authenticated."""

    def __init__(self, listener: Listener, game: Game, hello_scope: trio.CancelScope) -> None:
        self._listener, self._game, self._hello_scope = listener, game, hello_scope

    async def hello(self, token: str, protocol: int = PROTOCOL, decides: bool = False) -> Any:
        """Handle the `hello` message: check the game's protocol version and token.

        If the sidecar was told on its command line to create or join a cluster, it responds only after it has done
        so.
        """
        if protocol != PROTOCOL:
            raise failover.Refused(
                f"the sidecar uses protocol version {PROTOCOL} and the client uses version {protocol}; "
                "update the older of the two"
            )
        await self._listener.authenticate(self._game, token, self._hello_scope, decides=decides)
        return {"protocol": PROTOCOL}
