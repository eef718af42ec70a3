"""The byte stream of one HTTP client, with a way for handlers to notice a disconnect at once.

Noticing a disconnect requires a background task that reads ahead. That task makes every request noticeably slower,
so it starts only when a handler on the connection first asks about the client.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

import trio

READ_AHEAD_MAX = 65_536
"""Reading from the client pauses once this many received bytes are waiting to be parsed.

A disconnect cannot be detected while reading is paused.
"""
SLICE_SIZE = 8_192
"""Maximum number of bytes to parse before yielding to the event loop.

The member runs in the same event loop. Without this limit, parsing a request made of many tiny chunks could delay
the member's heartbeats.
"""
CATCH_UP_S = 0.002
"""Seconds that a newly started background reader gets to find an end of stream that has already arrived."""
RESPONSE_PREFIX = b"HTTP/1.1 "
PROBE_DELAYS_S = (0.002, 0.01, 0.04, 0.2, 0.0)
"""Seconds to pause after each byte that `ClientStream.is_gone` sends to test the connection.

If the client has disconnected, its computer responds with a TCP reset. `is_gone` detects the disconnect only if
the reset arrives before the last pause ends.
"""


class ClientStream:
    """Wraps a connection's stream and tracks whether the client is still connected."""

    def __init__(self, stream: trio.abc.Stream) -> None:
        self._stream = stream
        self.address = ""
        """The client's IP address, or "" unless the stream is a plain socket."""
        if isinstance(stream, trio.SocketStream):
            with suppress(OSError):  # the client has already disconnected
                self.address = stream.socket.getpeername()[0]
        self._unread = bytearray()
        self._changed = trio.lowlevel.ParkingLot()
        self._should_read_ahead = trio.Event()
        self._waiting: trio.CancelScope | None = None
        self._probe_bytes_sent = 0
        """Number of leading bytes of the next response that `is_gone` has already sent to test the connection."""
        self._is_broken = False
        self.at_eof = False
        """Whether the client has disconnected or has shut down its sending side of the connection."""

    async def read_ahead(self) -> None:
        """Once a handler has asked about the client, read from the stream into a buffer until the stream ends.

        This method must run in a background task while the other methods of this class are in use.
        """
        await self._should_read_ahead.wait()
        try:
            while data := await self._stream.receive_some(READ_AHEAD_MAX):
                self._unread += data
                self._changed.unpark_all()
                while len(self._unread) >= READ_AHEAD_MAX:
                    await self._changed.park()
        except trio.BrokenResourceError, trio.ClosedResourceError:
            self._is_broken = True
        self.at_eof = True
        self._changed.unpark_all()
        if self._waiting is not None:
            self._waiting.cancel()

    async def receive(self) -> bytes:
        """Return the next bytes from the client, or `b""` at the end of the stream."""
        if self._unread:
            await trio.lowlevel.checkpoint()
        elif not self._should_read_ahead.is_set():
            return bytes(await self._stream.receive_some(SLICE_SIZE))
        while not self._unread and not self.at_eof:
            await self._changed.park()
        data = bytes(self._unread[:SLICE_SIZE])
        del self._unread[:SLICE_SIZE]
        self._changed.unpark_all()
        return data

    async def send(self, data: bytes) -> None:
        """Send a response, or a part of a response.

        `is_gone` may already have sent the first few bytes to test the connection. Those bytes are not sent again.
        """
        skipped, self._probe_bytes_sent = self._probe_bytes_sent, 0
        assert data.startswith(RESPONSE_PREFIX[:skipped])
        await self._stream.send_all(data[skipped:])

    @contextmanager
    def move_on_at_eof(self) -> Iterator[None]:
        """Cancel the `with` block when the client disconnects or half-closes the connection.

        In a half-close, the client stops sending but can still receive. The server has then already read EOF, so
        it would not notice if the client disconnected later. A block that waits without a timeout could thus keep
        waiting for a client that is gone.
        """
        self._should_read_ahead.set()
        with trio.CancelScope() as self._waiting:
            if self.at_eof:
                self._waiting.cancel()
            yield

    async def is_gone(self) -> bool:
        """Return True if the client is known to have disconnected.

        EOF from the client is ambiguous: the client may have disconnected, or may only have stopped sending. The
        only way to find out is to send data. If the client has disconnected, its computer responds with a TCP
        reset, and the server's next send fails.

        As test data, this method sends the start of the next response, one byte at a time. That is possible
        because every response starts with "HTTP/1.1". The test runs only after EOF, and at most once per response.
        """
        if not self._should_read_ahead.is_set():
            self._should_read_ahead.set()
            await trio.sleep(CATCH_UP_S)
        if self.at_eof and not self._is_broken and not self._probe_bytes_sent:
            try:
                for position, delay_s in enumerate(PROBE_DELAYS_S):
                    await self._stream.send_all(RESPONSE_PREFIX[position : position + 1])
                    self._probe_bytes_sent += 1
                    await trio.sleep(delay_s)
            except trio.BrokenResourceError:
                self._is_broken = True
        return self._is_broken
