"""The status page's reverse proxy: forwards an HTTP request to a member and returns its response."""

import ssl
from collections.abc import AsyncGenerator
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus

import h11
import trio

from failover.http.messages import EVENTS, TEXT, HttpError, Request, Response, Stream

CONNECT_TIMEOUT_S = 2.0
RESPONSE_TIMEOUT_S = 90.0
"""Seconds to wait for the member's response. Long-polling handlers wait for up to a minute."""
RESPONSE_SIZE_MAX = 8 * 1024 * 1024
REQUEST_HEADERS = (
    b"authorization",
    b"if-match",
    b"if-none-match",
    b"idempotency-key",
    b"last-event-id",
    b"content-range",
)
RESPONSE_HEADERS = ("content-length", "etag", "retry-after", "www-authenticate", "allow")


@dataclass(frozen=True, slots=True)
class MemberAddress:
    """Where and how to connect to a member's HTTP server."""

    host: str
    port: int
    tls: ssl.SSLContext | None = None
    tls_name: str | None = None
    """The name for which the member's certificate must be valid, if that is not `host`."""


async def relay(member: MemberAddress, request: Request, path: str) -> Response | Stream:
    """Forward `request` to `path` on a member's HTTP server, and return the response.

    Raises HttpError (502) if the member does not respond.
    """
    try:
        with trio.fail_after(CONNECT_TIMEOUT_S):
            tcp = await trio.open_tcp_stream(member.host, member.port)
    except OSError, trio.TooSlowError:
        raise HttpError(502, "cannot connect to the member's HTTP server") from None
    stream: trio.abc.Stream = tcp
    if member.tls is not None:
        name = member.tls_name or member.host
        stream = trio.SSLStream(tcp, member.tls, server_hostname=name, https_compatible=True)
    answer: Response | Stream | None = None
    try:
        with trio.fail_after(RESPONSE_TIMEOUT_S):
            if path.startswith("/message/") and await request.client.is_gone():
                raise HttpError(400, "the client disconnected; no message was taken")
            upstream = _Upstream(stream)
            await upstream.send(member, request, path)
            with request.client.move_on_at_eof():
                answer = await upstream.response()
            if answer is None:
                # The client has stopped sending and may have disconnected. Pass the EOF on to the member. The
                # member then stops waiting, and does not deliver a queue message that might never reach the
                # client.
                if await request.client.is_gone():
                    raise HttpError(502, "the client disconnected before the member responded")
                with suppress(trio.BrokenResourceError):  # the member may have closed the connection already
                    await tcp.send_eof()
                answer = await upstream.response()
        return answer
    except (trio.BrokenResourceError, trio.TooSlowError, h11.ProtocolError, ValueError) as error:
        if isinstance(error.__cause__, ssl.SSLCertVerificationError):
            reason = error.__cause__.verify_message
            raise HttpError(502, f"the member's certificate was rejected: {reason}") from None
        raise HttpError(502, "no valid response from the member's HTTP server") from None
    finally:
        if not isinstance(answer, Stream):
            await trio.aclose_forcefully(stream)


class _Upstream:
    """One HTTP request to a member, and its response."""

    def __init__(self, stream: trio.abc.Stream) -> None:
        self._stream = stream
        self._http = h11.Connection(h11.CLIENT)
        self._head: h11.Response | None = None
        self._body = bytearray()

    async def send(self, member: MemberAddress, request: Request, path: str) -> None:
        """Send the request to the member, forwarding only the headers that the member's API uses."""
        host = f"[{member.host}]" if ":" in member.host else member.host
        headers = [
            (b"host", f"{host}:{member.port}".encode()),
            (b"content-length", b"%d" % len(request.body)),
            (b"connection", b"close"),
            *((name, request.headers[name]) for name in REQUEST_HEADERS if name in request.headers),
        ]
        target = path.encode() + (b"?" + request.query_text if request.query_text else b"")
        head = self._http.send(h11.Request(method=request.method, target=target, headers=headers))
        await self._stream.send_all(head + self._http.send(h11.Data(data=request.body)))
        self._http.send(h11.EndOfMessage())

    async def response(self) -> Response | Stream:
        """Read the member's response. If the call is canceled, calling it again resumes the read."""
        while self._head is None:
            if isinstance(event := await self._next_event(), h11.Response):
                self._head = event
        headers = {name.decode(): value.decode("ascii") for name, value in self._head.headers}
        if headers.get("content-type") == EVENTS:
            events = self._events()
            # Start the generator now, because closing an unstarted generator would skip its cleanup and leak the
            # stream.
            await anext(events)
            return Stream(events)
        while isinstance(event := await self._next_event(), h11.Data):
            self._body += event.data
            if len(self._body) > RESPONSE_SIZE_MAX:
                raise ValueError(f"the member's response exceeds {RESPONSE_SIZE_MAX} bytes")
        kept = tuple((name, headers[name]) for name in RESPONSE_HEADERS if name in headers)
        status = HTTPStatus(self._head.status_code)
        return Response(status, bytes(self._body), headers.get("content-type", TEXT), kept)

    async def _events(self) -> AsyncGenerator[bytes]:
        async with self._stream:
            yield b""
            with suppress(h11.RemoteProtocolError):
                while isinstance(event := await self._next_event(), h11.Data):
                    yield bytes(event.data)

    async def _next_event(self) -> object:
        while (event := self._http.next_event()) is h11.NEED_DATA:
            self._http.receive_data(bytes(await self._stream.receive_some()))
        return event
