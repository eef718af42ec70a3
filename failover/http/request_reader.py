"""Parses the bytes from a connection into complete HTTP requests. Enforces size limits, and does no I/O.

The h11 library does the parsing, with a new parser for each request. The `Upgrade` header gets no special
treatment here: a request's body is read in the same way with or without it (RFC 9110, section 7.8).

The server does not use h11 to write responses. Responses have only a few fixed forms, and writing them directly is
faster. Speed matters because the same event loop sends the member's heartbeats.
"""

import re
from collections.abc import Iterable

import h11

from failover.http.messages import HttpError, Request

HEADERS_SIZE_MAX = 16 * 1024
"""Limit on the combined size of a request's URL and headers, in bytes.

The same limit applies separately to the trailers (the headers that follow a chunked body).
"""
BODY_SIZE_MAX = 65_536
"""Limit in bytes for the body of a request."""

_AMBIGUOUS_LINE_BREAK = re.compile(rb"\n(?:(?<!\r\n)|[ \t])")
"""Matches a bare line feed or a folded header line.

h11 accepts both, but the server rejects them because a reverse proxy might parse them differently.
"""
_BODY_HEADERS = frozenset((b"content-length", b"transfer-encoding"))
"""A request has a body only if it has one of these headers (RFC 9112, section 6.3)."""
_ABSOLUTE_TARGET = re.compile(rb"https?://([^/?]+)/?(.*)", re.IGNORECASE)


class RequestReader:
    """Accepts bytes as they arrive and returns complete requests."""

    def __init__(self) -> None:
        self._start_request()

    def _start_request(self) -> None:
        self._parser = h11.Connection(h11.SERVER, max_incomplete_event_size=HEADERS_SIZE_MAX)
        self._raw_head = b""
        """The bytes of the current request, collected until its headers have been parsed."""
        self._request: Request | None = None
        """The request whose body is being read."""
        self._body = bytearray()
        self._has_sent_continue = False

    def feed_untrusted(self, data: bytes) -> None:
        """Buffer received bytes; `next` parses them."""
        if not self._raw_head:
            data = data.lstrip(b"\r\n")  # blank lines may precede a request (RFC 9112, section 2.2)
        if self._request is None:
            self._raw_head += data
        if data:
            self._parser.receive_data(data)

    def next(self) -> Request | None:
        """Return the next request, or None if more bytes are needed. Raises HttpError for an invalid request."""
        while self._raw_head and (event := self._next_event()) is not h11.NEED_DATA:
            if isinstance(event, h11.Request):
                self._request = self._checked_request(event)
                if _BODY_HEADERS.isdisjoint(self._request.headers):  # skipping h11's last step speeds up reads
                    return self._finish_request()
            elif isinstance(event, h11.Data):
                _check_body_size(len(self._body) + len(event.data))
                self._body += event.data
            else:
                assert isinstance(event, h11.EndOfMessage)
                if event.headers:
                    _check_headers_size(event.headers)
                return self._finish_request()
        return None

    def _finish_request(self) -> Request:
        assert self._request is not None
        request, following = self._request, self._parser.trailing_data[0]
        request.body = bytes(self._body)
        self._start_request()
        self.feed_untrusted(following)
        return request

    @property
    def has_begun(self) -> bool:
        """Whether part of the next request has arrived."""
        return bool(self._raw_head)

    def should_send_continue(self) -> bool:
        """Return True if the client is waiting for `100 Continue`. Returns True at most once per request."""
        is_due = self._parser.they_are_waiting_for_100_continue and not self._has_sent_continue
        self._has_sent_continue |= is_due
        return is_due

    def _next_event(self) -> object:
        try:
            return self._parser.next_event()
        except h11.RemoteProtocolError as error:
            if error.error_status_hint == 431:
                raise _headers_too_large() from None
            raise HttpError(400, f"invalid HTTP/1.1 request: {error!s:.200}") from None

    def _checked_request(self, head: h11.Request) -> Request:
        """Apply the checks that h11 leaves to its caller, and return the request without its body."""
        fields = list(head.headers)
        headers, target = dict(fields), head.target
        _check_headers_size(fields, len(target))
        if len(headers) < len(fields):  # a list may be split over several lines (RFC 9110, section 5.3)
            for name in {b"if-match", b"if-none-match", b"connection", b"x-forwarded-for"} & headers.keys():
                headers[name] = b", ".join(value for each, value in fields if each == name)
        head_size = len(self._raw_head) - len(self._parser.trailing_data[0])
        if _AMBIGUOUS_LINE_BREAK.search(self._raw_head, 0, head_size):
            raise HttpError(400, "each header must be on one line that ends with CRLF")
        if head.http_version not in (b"1.0", b"1.1"):
            raise HttpError(
                400, f"the protocol must be HTTP/1.1 or HTTP/1.0, got HTTP/{head.http_version.decode()}"
            )
        if _BODY_HEADERS.issubset(headers):
            raise HttpError(400, "a request must not have both Content-Length and Transfer-Encoding")
        _check_body_size(int(headers.get(b"content-length", b"0")))
        if absolute := _ABSOLUTE_TARGET.fullmatch(target):  # RFC 9112, section 3.2.2
            headers[b"host"], target = absolute[1], b"/" + absolute[2]
        request = Request(head.method.decode("ascii"), target, headers)
        options = headers.get(b"connection", b"").lower().replace(b",", b" ").split()
        request.is_last = head.http_version == b"1.0" or b"close" in options
        return request


def _check_headers_size(fields: Iterable[tuple[bytes, bytes]], target_size: int = 0) -> None:
    """Raise HttpError (431) if the headers exceed `HEADERS_SIZE_MAX`.

    h11 enforces its own limit only while headers are incomplete, so it accepts oversized ones that arrive at once.
    """
    if target_size + sum(len(name) + len(value) + 4 for name, value in fields) > HEADERS_SIZE_MAX:
        raise _headers_too_large()


def _check_body_size(size: int) -> None:
    if size > BODY_SIZE_MAX:
        raise HttpError(413, f"the request body must be at most {BODY_SIZE_MAX} bytes")


def _headers_too_large() -> HttpError:
    return HttpError(431, f"the request headers must be at most {HEADERS_SIZE_MAX} bytes")
