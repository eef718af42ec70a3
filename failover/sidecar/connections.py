"""The two transports between a game and its sidecar: JSON lines over plain TCP, or inside WebSocket messages.

Both send and receive complete lines of bounded size, and neither parses their contents.
"""

from collections import deque
from typing import Protocol

import h11
import trio
from wsproto import ConnectionType, WSConnection
from wsproto.connection import ConnectionState
from wsproto.events import AcceptConnection, CloseConnection, Event, Message, Ping, TextMessage
from wsproto.utilities import ProtocolError

from failover import MalformedBytes
from failover.http.messages import HttpError, Request

LINE_SIZE_MAX = 256 * 1024
RECEIVE_SIZE = 65_536
CLOSE_TIMEOUT_S = 1.0
"""Seconds to spend on answering a WebSocket Close frame, in case the game has stopped reading."""


class Connection(Protocol):
    """A line-oriented connection to one game. Send only through `Game.send`, which prevents concurrent writes."""

    async def receive_untrusted(self) -> bytes | None:
        """Return the next nonempty line, or None if the game has disconnected.

        Raises MalformedBytes on a protocol violation, after which the connection is unusable.
        """

    async def send(self, lines: list[bytes]) -> None:
        """Send the given lines, which must not contain line breaks."""


class _Lines:
    """Splits incoming bytes into nonempty lines."""

    def __init__(self) -> None:
        self.complete: deque[bytes] = deque()
        self._rest = bytearray()

    def feed_untrusted(self, data: bytes | bytearray) -> None:
        """Buffer received bytes. Raises MalformedBytes if a line exceeds `LINE_SIZE_MAX`."""
        *lines, rest = bytes(data).split(b"\n")
        if lines:
            lines[0] = bytes(self._rest) + lines[0]
            self._rest.clear()
            self.complete.extend(line for line in lines if line.strip())
        self._rest += rest
        if len(self._rest) > LINE_SIZE_MAX or any(len(line) > LINE_SIZE_MAX for line in lines):
            raise MalformedBytes(f"a message must be at most {LINE_SIZE_MAX} bytes")


class TcpConnection:
    """A `Connection` over plain TCP, with one message per line."""

    def __init__(self, stream: trio.abc.Stream, received: bytes = b"") -> None:
        """Wrap `stream`. `received` holds any bytes that the caller has already read from it."""
        self._stream = stream
        self._received = received
        self._lines = _Lines()

    async def receive_untrusted(self) -> bytes | None:
        """Return the next nonempty line, or None if the game has disconnected."""
        while not self._lines.complete:
            data = self._received or await self._stream.receive_some(RECEIVE_SIZE)
            self._received = b""
            if not data:
                return None
            self._lines.feed_untrusted(data)
        return self._lines.complete.popleft()

    async def send(self, lines: list[bytes]) -> None:
        """Send the given lines in one write, each followed by a newline."""
        await self._stream.send_all(b"\n".join([*lines, b""]))


def accept_websocket(request: Request) -> tuple[WSConnection, bytes]:
    """Accept a WebSocket upgrade, and return the WebSocket and the handshake response to send.

    Raises HttpError (426) if the request is not a valid WebSocket handshake.
    """
    socket = WSConnection(ConnectionType.SERVER)
    try:
        socket.initiate_upgrade_connection(list(request.headers.items()), request.path)
        return socket, socket.send(AcceptConnection())
    except ProtocolError, h11.ProtocolError, ValueError:
        raise HttpError(426, "this path requires a WebSocket connection", ("upgrade", "websocket")) from None


class WebSocketConnection:
    """A `Connection` over WebSocket. Each text message, in either direction, holds one or more lines."""

    def __init__(self, stream: trio.abc.Stream, socket: WSConnection) -> None:
        self._stream = stream
        self._ws = socket
        self._sending = trio.StrictFIFOLock()
        """Keeps the replies to control frames, which the receiving task sends, from colliding with messages."""
        self._close: CloseConnection | None = None
        """The game's Close frame, which is answered once the lines before it have been returned."""
        self._lines = _Lines()

    async def receive_untrusted(self) -> bytes | None:
        """Return the next nonempty line, or None if the game has disconnected. Also replies to WebSocket pings."""
        while not self._lines.complete:
            if self._close is not None:
                if self._ws.state is not ConnectionState.CLOSED:  # RFC 6455, section 5.5.1
                    with trio.move_on_after(CLOSE_TIMEOUT_S):
                        await self._send(self._close.response())
                return None
            data = await self._stream.receive_some(RECEIVE_SIZE)
            try:
                self._ws.receive_data(bytes(data) or None)
                events = list(self._ws.events())
            except ProtocolError as error:
                raise MalformedBytes(f"WebSocket protocol error: {error}") from None
            for event in events:
                match event:
                    case TextMessage():
                        end = "\n" if event.message_finished else ""
                        self._lines.feed_untrusted((event.data + end).encode("utf-8", "replace"))
                    case Message():
                        raise MalformedBytes("WebSocket messages must be text, not binary")
                    case Ping():
                        await self._send(event.response())
                    case CloseConnection():
                        self._close = event
        return self._lines.complete.popleft()

    async def send(self, lines: list[bytes]) -> None:
        """Send the given lines as one WebSocket text message."""
        await self._send(TextMessage(data=b"\n".join(lines).decode()))

    async def _send(self, event: Event) -> None:
        async with self._sending:
            # Once either side has begun to close, the protocol allows nothing but the Close frame.
            if self._ws.state is ConnectionState.OPEN or isinstance(event, CloseConnection):
                await self._stream.send_all(self._ws.send(event))
