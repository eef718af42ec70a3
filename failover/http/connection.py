"""Serves one HTTP connection: handles its requests one at a time, with a timeout on every wait."""

import json
import math
from collections.abc import Callable
from contextlib import aclosing, suppress
from email.utils import formatdate
from functools import lru_cache
from http import HTTPStatus
from itertools import chain

import trio

from failover.http.client_stream import ClientStream
from failover.http.messages import (
    EVENTS,
    JSON,
    HttpError,
    ProtocolSwitch,
    Request,
    Response,
    Stream,
    unavailable_event,
)
from failover.http.request_reader import RequestReader
from failover.http.site import Site

IDLE_TIMEOUT_S = 75.0
"""A connection is closed after this many seconds without a request."""
REQUEST_TIMEOUT_S = 10.0
"""Seconds allowed for the rest of a request to arrive after its first bytes.

On a port that also serves another protocol, a new connection has the same time to send its first bytes.
"""
RESPONSE_TIMEOUT_S = 100.0
"""Seconds allowed for producing and sending a response.

The limit must leave room for a long poll, which can wait for up to a minute.
"""
EVENT_TIMEOUT_S = 45.0
"""Seconds allowed between two chunks of an event stream. Handlers send one at least every 15 s."""
LINGER_S = 1.0
"""Seconds to keep a connection open after rejecting a request, discarding any input.

Closing at once could make a client that is still sending miss the error response.
"""
SEND_SIZE = 65_536
SLICE_TIMEOUT_S = 30.0
"""Seconds allowed for each slice of a download. On a crowded link, TCP can starve one connection for a while."""

_DISCONNECTED = (trio.BrokenResourceError, trio.ClosedResourceError)


class Connection:
    """Reads HTTP requests from a stream and sends the site's responses."""

    def __init__(self, stream: trio.abc.Stream, site: Site) -> None:
        self._stream = stream
        self._site = site
        self._request_timeout_s = site.timeout_s or REQUEST_TIMEOUT_S
        self._client = ClientStream(stream)
        self.address = self._client.address
        self._reader = RequestReader()
        self._takeover: ProtocolSwitch | None = None
        self.idle_since = math.inf
        """When the connection began to wait for a complete request, or infinity while it is handling one."""
        self._scope = trio.CancelScope()
        """The cancel scope that enforces all of this connection's timeouts.

        Each new timeout just changes this scope's deadline, which is cheaper than opening a new scope.
        """

    def abort(self) -> None:
        """Make `run` close the connection at once."""
        self._scope.cancel()

    async def run(self) -> None:
        """Serve requests until the connection ends, then close it."""
        with self._scope, suppress(*_DISCONNECTED):
            async with self._stream:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._client.read_ahead)
                    with suppress(*_DISCONNECTED):
                        await self._serve_all()
                    nursery.cancel_scope.cancel()
                # Switch protocols only after the background reader has stopped. Otherwise the reader could consume
                # bytes that are meant for the new protocol.
                if self._takeover is not None:
                    await self._stream.send_all(self._takeover.response)
                    self._set_timeout(math.inf)
                    await self._takeover.run(self._stream)

    def _set_timeout(self, seconds: float) -> None:
        """Set the connection to close after `seconds`, replacing any earlier timeout."""
        self._scope.deadline = trio.current_time() + seconds

    async def _serve_all(self) -> None:
        if self._site.detect_protocol is not None:
            self._set_timeout(REQUEST_TIMEOUT_S)
            self.idle_since = trio.current_time()
            received = await self._client.receive()
            self.idle_since = math.inf
            self._takeover = self._site.detect_protocol(received)
            if self._takeover is not None:
                return
            self._reader.feed_untrusted(received)
        while await self._serve_one():
            pass

    async def _serve_one(self) -> bool:
        """Serve the next request, and return True if the connection should stay open for another."""
        try:
            request = await self._read()
        except HttpError as refusal:
            await self._end_with(refusal)
            return False
        if request is None:
            return False
        request.client = self._client
        self._set_timeout(RESPONSE_TIMEOUT_S)
        try:
            response = await self._site.respond(request)
        except HttpError as refusal:
            response = refusal.response
        is_head = request.method == "HEAD"
        if isinstance(response, Stream):
            await self._send_stream(response, without_body=is_head)
            return False
        if isinstance(response, ProtocolSwitch):
            self._takeover = response
            return False
        if response.status in (502, 503) and request.path.endswith(self._site.event_path_suffixes):
            response = _retryable_by_event_source(request, response)
        is_sliced = self._site.timeout_s is not None and len(response.body) > SEND_SIZE and not is_head
        data = _serialize(response, is_last=request.is_last, without_body=is_head or is_sliced)
        if response.if_undelivered is None:
            await self._send_slices(data, response.body if is_sliced else b"", response.on_progress)
        elif not await self._try_to_deliver(data):
            await response.if_undelivered()
            return False
        if response.afterwards is not None:
            response.afterwards()
        return not request.is_last

    async def _send_slices(
        self, head: bytes, body: bytes | memoryview, on_progress: Callable[[], None] | None
    ) -> None:
        """Send a response. With `Site.timeout_s`, a client that stops reading can be evicted like an idle one."""
        for data in chain([head], (bytes(body[at : at + SEND_SIZE]) for at in range(0, len(body), SEND_SIZE))):
            if self._site.timeout_s is not None:
                self._set_timeout(SLICE_TIMEOUT_S if body else self._site.timeout_s)
                self.idle_since = trio.current_time()
            await self._client.send(data)
            if on_progress is not None:
                on_progress()

    async def _try_to_deliver(self, data: bytes) -> bool:
        """Send a response. Return False if the client disconnected or the send timed out.

        A result of True does not prove that the client received the response.
        """
        # Make the connection's timeout longer than the timeout for sending. If sending times out, the caller of
        # this method then still has time to clean up.
        self._set_timeout(2 * RESPONSE_TIMEOUT_S)
        with trio.move_on_after(RESPONSE_TIMEOUT_S), suppress(*_DISCONNECTED):
            if not await self._client.is_gone():
                await self._client.send(data)
                return True
        return False

    async def _read(self) -> Request | None:
        """Return the next request, or None if the client sends no more."""
        reader = self._reader
        self._set_timeout(self._site.timeout_s or IDLE_TIMEOUT_S)
        self.idle_since = trio.current_time()
        deadline = math.inf
        while (request := reader.next()) is None:
            if reader.should_send_continue():
                await self._client.send(b"HTTP/1.1 100 Continue\r\n\r\n")
            if reader.has_begun:
                if deadline == math.inf:
                    deadline = trio.current_time() + self._request_timeout_s
                    self._set_timeout(self._request_timeout_s + LINGER_S)
                data = await self._receive_before(deadline)
            else:
                data = await self._client.receive()
            if not data:
                return None
            reader.feed_untrusted(data)
        self.idle_since = math.inf
        return request

    async def _receive_before(self, deadline: float) -> bytes:
        with trio.move_on_at(deadline):
            return await self._client.receive()
        raise HttpError(408, f"the whole request must arrive within {self._request_timeout_s:g} s")

    async def _end_with(self, error: HttpError) -> None:
        """Send an error response, then discard the client's input for a short time before closing.

        Closing immediately could reset the connection before the client has read the response (RFC 9112, section
        9.6).
        """
        self._set_timeout(LINGER_S)
        await self._client.send(_serialize(error.response, is_last=True))
        if isinstance(self._stream, trio.abc.HalfCloseableStream):
            await self._stream.send_eof()
        while await self._client.receive():
            pass

    async def _send_stream(self, stream: Stream, *, without_body: bool) -> None:
        """Send server-sent events until the event stream ends or the client stops sending.

        The response has no length, so closing the connection marks its end.
        """
        async with aclosing(stream.chunks) as chunks:
            await self._client.send(
                _head(200, stream.content_type, int(trio.current_time())) + b"connection: close\r\n\r\n"
            )
            if without_body:
                return
            self._set_timeout(EVENT_TIMEOUT_S)
            with self._client.move_on_at_eof():
                async for chunk in chunks:
                    await self._client.send(chunk)
                    self._set_timeout(EVENT_TIMEOUT_S)


def _retryable_by_event_source(request: Request, error: Response) -> Response:
    """Turn a temporary error into an event if the client is a browser's `EventSource`.

    An `EventSource` reconnects when a stream ends, but gives up for good after any status other than 200.
    """
    is_event_source = request.method == "GET" and request.header(b"accept") == EVENTS
    if not is_event_source or error.content_type != JSON:
        return error
    return Response(200, unavailable_event(json.loads(bytes(error.body))["error"]), EVENTS)


def _serialize(response: Response, *, is_last: bool, without_body: bool = False) -> bytes:
    """Serialize a response. Header values need no escaping, because none of them contains user input."""
    parts = [_head(response.status, response.content_type, int(trio.current_time()), response.may_be_stored)]
    parts += [f"{name}: {value}\r\n".encode("ascii") for name, value in response.headers]
    # Add Content-Length, with two exceptions: 204 and 304 responses never have a body, and a proxied response may
    # already have the header.
    if response.status not in (204, 304) and "content-length" not in dict(response.headers):
        parts.append(b"content-length: %d\r\n" % len(response.body))
    if is_last:
        parts.append(b"connection: close\r\n")
    parts.append(b"\r\n")
    if not without_body:
        parts.append(bytes(response.body))
    return b"".join(parts)


@lru_cache(maxsize=64)
def _head(status: int, kind: str, second: int, may_be_stored: bool = False) -> bytes:
    """Return the status line and the headers that every response has.

    The headers forbid HTTP caching and content sniffing.

    `second` is the current time in whole seconds. This function's results are cached by their arguments, so
    passing the time keeps the Date header current.
    """
    lines = (
        f"HTTP/1.1 {status} {HTTPStatus(status).phrase}",
        f"date: {formatdate(usegmt=True)}",
        f"content-type: {kind}",
        "cache-control: no-cache" if may_be_stored else "cache-control: no-store",
        "x-content-type-options: nosniff",
    )
    return "".join(f"{line}\r\n" for line in lines).encode("ascii")
