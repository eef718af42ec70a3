"""Two ways for a game to its sidecar: a JSON value a line over TCP, or WebSocket, whose messages have such lines.

Both give and take whole lines, bounded. What is in them is of no concern here.
"""

from __future__ import annotations

from collections import deque
from typing import Protocol

import h11
import trio
from wsproto import ConnectionType, WSConnection
from wsproto.events import AcceptConnection, CloseConnection, Message, Ping, TextMessage
from wsproto.utilities import ProtocolError

from failover import MalformedBytes
from failover.service.http.messages import Refusal, Request

LINE_SIZE_MAX = 256 * 1024
RECEIVE_SIZE = 65_536


class Connection(Protocol):
    """To one game. Whoever sends holds the lock of `Game.tell`."""

    async def receive_untrusted(self) -> bytes | None:
        """The next line that is not empty; None if the game has gone. MalformedBytes: nothing good can follow."""

    async def send(self, lines: list[bytes]) -> None:
        """Send lines, which have no line breaks in them."""


class _Lines:
    """Cuts text as it comes into lines."""

    def __init__(self) -> None:
        self.whole: deque[bytes] = deque()
        self._rest = bytearray()

    def feed_untrusted(self, data: bytes | bytearray) -> None:
        """Take more text."""
        *lines, rest = bytes(data).split(b"\n")
        if lines:
            lines[0] = bytes(self._rest) + lines[0]
            self._rest.clear()
            self.whole.extend(line for line in lines if line.strip())
        self._rest += rest
        if len(self._rest) > LINE_SIZE_MAX or any(len(line) > LINE_SIZE_MAX for line in lines):
            raise MalformedBytes(f"a message has at most {LINE_SIZE_MAX} bytes")


class TcpConnection:
    """A line each."""

    def __init__(self, stream: trio.abc.Stream, begun: bytes = b"") -> None:
        """`begun`: what has come already."""
        self._stream = stream
        self._begun = begun
        self._lines = _Lines()

    async def receive_untrusted(self) -> bytes | None:
        """See `Connection`."""
        while not self._lines.whole:
            data = self._begun or await self._stream.receive_some(RECEIVE_SIZE)
            self._begun = b""
            if not data:
                return None
            self._lines.feed_untrusted(data)
        return self._lines.whole.popleft()

    async def send(self, lines: list[bytes]) -> None:
        """See `Connection`."""
        await self._stream.send_all(b"\n".join([*lines, b""]))


def upgraded(request: Request) -> tuple[WSConnection, bytes]:
    """A WebSocket that begins with this request, and the answer. Refusal: it asks for something else."""
    socket = WSConnection(ConnectionType.SERVER)
    try:
        socket.initiate_upgrade_connection(list(request.headers.items()), request.path)
        return socket, socket.send(AcceptConnection())
    except (ProtocolError, h11.ProtocolError, ValueError):
        raise Refusal(426, "this is for WebSocket", ("upgrade", "websocket")) from None


class WebSocketConnection:
    """Each message of the game is one line or more, and so is each that it gets."""

    def __init__(self, stream: trio.abc.Stream, socket: WSConnection) -> None:
        self._stream = stream
        self._ws = socket
        self._lines = _Lines()

    async def receive_untrusted(self) -> bytes | None:
        """See `Connection`."""
        while not self._lines.whole:
            data = await self._stream.receive_some(RECEIVE_SIZE)
            try:
                self._ws.receive_data(bytes(data) or None)
                events = list(self._ws.events())
            except ProtocolError as error:
                raise MalformedBytes(f"this is no WebSocket: {error}") from None
            for event in events:
                match event:
                    case TextMessage():
                        end = "\n" if event.message_finished else ""
                        self._lines.feed_untrusted((event.data + end).encode("utf-8", "replace"))
                    case Message():
                        raise MalformedBytes("a message is text, not binary")
                    case Ping():
                        await self._stream.send_all(self._ws.send(event.response()))
                    case CloseConnection():
                        return None
        return self._lines.whole.popleft()

    async def send(self, lines: list[bytes]) -> None:
        """See `Connection`."""
        await self._stream.send_all(self._ws.send(TextMessage(data=b"\n".join(lines).decode())))
