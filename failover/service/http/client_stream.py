"""The byte stream of one HTTP client, read in the background so that a disconnect is noticed at once."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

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
RESPONSE_PREFIX = b"HTTP/1.1 "
PROBE_DELAYS_S = (0.002, 0.01, 0.04, 0.2, 0.0)
"""The pauses, in seconds, between the probe bytes that `ClientStream.is_gone` sends to the client.

A disconnected client answers a probe with a TCP reset. The disconnect is detected only if the reset arrives within
the sum of these pauses.
"""


class ClientStream:
    """Wraps a connection's stream and tracks whether the client is still connected."""

    def __init__(self, stream: trio.abc.Stream, received: bytes = b"") -> None:
        """Wrap `stream`. `received` holds any bytes that the caller has already read from it."""
        self._stream = stream
        self._unread = bytearray(received)
        self._changed = trio.lowlevel.ParkingLot()
        self._waiting: trio.CancelScope | None = None
        self._probe_bytes_sent = 0
        """Number of leading bytes of the next response that `is_gone` has already sent to test the connection."""
        self._is_broken = False
        self.at_eof = False
        """Whether the client has disconnected or has shut down its sending side of the connection."""

    async def read_ahead(self) -> None:
        """Read from the stream until it ends. Must run in the background while the other methods are in use."""
        try:
            while data := await self._stream.receive_some(READ_AHEAD_MAX):
                self._unread += data
                self._changed.unpark_all()
                while len(self._unread) >= READ_AHEAD_MAX:
                    await self._changed.park()
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            self._is_broken = True
        self.at_eof = True
        self._changed.unpark_all()
        if self._waiting is not None:
            self._waiting.cancel()

    async def receive(self) -> bytes:
        """Return the next bytes from the client, or `b""` at the end of the stream."""
        if self._unread:
            await trio.lowlevel.checkpoint()
        while not self._unread and not self.at_eof:
            await self._changed.park()
        data = bytes(self._unread[:SLICE_SIZE])
        del self._unread[:SLICE_SIZE]
        self._changed.unpark_all()
        return data

    async def send(self, data: bytes) -> None:
        """Send a response or a part of one, skipping any leading bytes that `is_gone` has already sent."""
        skipped, self._probe_bytes_sent = self._probe_bytes_sent, 0
        assert data.startswith(RESPONSE_PREFIX[:skipped])
        await self._stream.send_all(data[skipped:])

    @contextmanager
    def move_on_at_eof(self) -> Iterator[None]:
        """Cancel the `with` block when the client disconnects or half-closes the connection.

        After a half-close (the client shuts down only its sending side), the server cannot notice a later
        disconnect by reading. A wait without a time limit must therefore end at the half-close, or it could
        outlast the client.
        """
        with trio.CancelScope() as self._waiting:
            if self.at_eof:
                self._waiting.cancel()
            yield

    async def is_gone(self) -> bool:
        """Return True if the client has certainly disconnected, and so cannot receive the next response.

        A client that has stopped sending has either disconnected or only half-closed the connection. The server
        can tell the two cases apart only by sending data. A disconnected client answers with a TCP reset, which
        makes the server's next send fail.

        Every response starts with the same bytes, so this method can send those bytes early, one at a time, as
        probes. It does so at most once per response, and only after the client has stopped sending.
        """
        if self.at_eof and not self._is_broken and not self._probe_bytes_sent:
            try:
                for position, delay_s in enumerate(PROBE_DELAYS_S):
                    await self._stream.send_all(RESPONSE_PREFIX[position : position + 1])
                    self._probe_bytes_sent += 1
                    await trio.sleep(delay_s)
            except trio.BrokenResourceError:
                self._is_broken = True
        return self._is_broken
