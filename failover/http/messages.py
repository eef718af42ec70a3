"""The requests and responses that pass between a connection and the handlers."""

import json
from collections.abc import AsyncGenerator, Awaitable, Callable
from dataclasses import dataclass
from typing import Any
from urllib.parse import parse_qsl, unquote_to_bytes

import trio

from failover.http.client_stream import ClientStream

TEXT = "text/plain; charset=utf-8"
JSON = "application/json"
BYTES = "application/octet-stream"
EVENTS = "text/event-stream"
RETRY_AFTER = ("retry-after", "1")

QUERY_FIELDS_MAX = 16
_BOOLEANS = dict.fromkeys(("", "true", "1", "yes", "on"), True) | dict.fromkeys(("false", "0", "no", "off"), False)


@dataclass(frozen=True, slots=True)
class Response:
    """A complete HTTP response."""

    status: int = 200
    body: bytes | memoryview = b""
    content_type: str = JSON
    headers: tuple[tuple[str, str], ...] = ()
    afterwards: Callable[[], None] | None = None
    """Called after the response has been sent."""
    if_undelivered: Callable[[], Awaitable[None]] | None = None
    """A cleanup function that is awaited, in place of `afterwards`, if the response could not be delivered."""
    may_be_stored: bool = False
    """Whether a browser may keep a copy for its back button and for restoring a tab."""
    on_progress: Callable[[], None] | None = None
    """Called whenever the client has accepted another slice of the response."""


@dataclass(frozen=True, slots=True)
class Stream:
    """A streaming HTTP response of server-sent events."""

    chunks: AsyncGenerator[bytes]
    """The chunks of the response body. Each chunk contains one or more complete server-sent events."""
    content_type: str = EVENTS
    """Another type marks a download, whose chunks are arbitrary bytes."""


@dataclass(frozen=True, slots=True)
class ProtocolSwitch:
    """A response that switches the connection to another protocol, such as WebSocket."""

    response: bytes
    """The serialized HTTP response to send before switching protocols, if the client has made a request."""
    run: Callable[[trio.abc.Stream], Awaitable[None]]
    """A function that runs the new protocol on the stream. When the function returns, the connection is closed."""


class HttpError(Exception):
    """Raised by a handler to respond with an HTTP error status and a JSON error message."""

    def __init__(
        self, status: int, message: str, *headers: tuple[str, str], details: dict[str, Any] | None = None
    ) -> None:
        """Create the error. `message` is shown to the client, and should state the problem and the fix."""
        super().__init__(message)
        self.response = json_response({"success": False, "error": message, **(details or {})}, status, *headers)


def json_response(value: Any, status: int = 200, *headers: tuple[str, str]) -> Response:
    """Return a JSON response. The body ends with a newline, for readability in a terminal."""
    return Response(
        status, json.dumps(value, ensure_ascii=False).encode("utf-8", "replace") + b"\n", JSON, headers
    )


def unavailable_event(message: str) -> bytes:
    """Return the server-sent event that ends a stream when the client should reconnect a second later."""
    return b"event: unavailable\nretry: 1000\ndata: %s\n\n" % json.dumps({"error": message}).encode()


class Request:
    """A complete HTTP request that is within the size limits."""

    __slots__ = ("_query", "body", "client", "headers", "is_last", "method", "path", "query_text")

    client: ClientStream
    """The client's stream, through which a handler can detect a disconnect. Set by `Connection`."""

    def __init__(self, method: str, target: bytes, headers: dict[bytes, bytes], body: bytes = b"") -> None:
        """Create a request. The header names in `headers` must be lowercase."""
        path, _, self.query_text = target.partition(b"?")
        self.method = method
        self.path = path.decode("ascii", "replace")
        """The request path without the query, still percent-encoded."""
        self.headers = headers
        self.body = body
        self._query: dict[str, str] | None = None
        self.is_last = False
        """Whether the client wants the connection closed after the response."""

    @property
    def query(self) -> dict[str, str]:
        """The decoded query parameters. A parameter without a value maps to an empty string."""
        if self._query is None:
            self._query = self._parse_query()
        return self._query

    def _parse_query(self) -> dict[str, str]:
        if not self.query_text:
            return {}
        try:
            fields = parse_qsl(
                self.query_text.decode("ascii"),
                keep_blank_values=True,
                errors="strict",
                max_num_fields=QUERY_FIELDS_MAX,
            )
        except ValueError:
            raise HttpError(
                400, f"the query must be percent-encoded UTF-8 with at most {QUERY_FIELDS_MAX} fields"
            ) from None
        query = dict(fields)
        if len(query) < len(set(fields)):
            raise HttpError(400, "a query parameter must not be given twice with different values")
        return query

    def flag(self, name: str) -> bool:
        """Return the boolean query parameter `name`, which is true if it is present without a value."""
        text = self.query.get(name, "false")
        if (value := _BOOLEANS.get(text.lower())) is None:
            raise HttpError(400, f"query parameter `{name}` must be true or false, got {text[:40]!r}")
        return value

    def integer(self, name: str, default: int, minimum: int, maximum: int) -> int:
        """Like `number`, but for a whole number."""
        value = self.number(name, default, minimum, maximum)
        if value != int(value):
            raise HttpError(400, f"query parameter `{name}` must be a whole number, got {value:g}")
        return int(value)

    def header(self, name: bytes) -> str:
        """Return the value of a header, or an empty string if it is absent."""
        return self.headers.get(name, b"").decode("latin-1")

    def number(self, name: str, default: float, minimum: float, maximum: float) -> float:
        """Return the numeric query parameter `name`, or `default` if it is absent.

        Raises HttpError if the value is not a number from `minimum` to `maximum`.
        """
        text = self.query.get(name)
        if text is None:
            return default
        try:
            value = float(text)
        except ValueError:
            value = float("nan")
        if not minimum <= value <= maximum:
            raise HttpError(400, f"query parameter `{name}` must be a number from {minimum:g} to {maximum:g}")
        return value

    def json(self) -> Any:
        """Parse the body as JSON. Raises HttpError if it is invalid."""
        try:
            return json.loads(self.body)
        except (ValueError, RecursionError) as error:
            raise HttpError(400, f"the request body is not valid JSON: {error}") from None


def from_path(part: str, what: str) -> str:
    """Percent-decode a path parameter.

    Raises HttpError if the parameter is empty or not UTF-8. `what` is the parameter's name in the error message.
    """
    try:
        text = unquote_to_bytes(part).decode()
    except UnicodeDecodeError:
        raise HttpError(400, f"{what} in the path must be percent-encoded UTF-8") from None
    if not text:
        raise HttpError(400, f"{what} is missing from the path")
    return text
