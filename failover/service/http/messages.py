"""The requests and responses that pass between a connection and the handlers."""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator, Awaitable, Callable
from dataclasses import dataclass
from typing import Any
from urllib.parse import parse_qsl, unquote_to_bytes

import trio

from failover.service.http.client_stream import ClientStream

TEXT = "text/plain; charset=utf-8"
JSON = "application/json"
BYTES = "application/octet-stream"
EVENTS = "text/event-stream"

QUERY_FIELDS_MAX = 16


@dataclass(frozen=True, slots=True)
class Answer:
    """A whole response."""

    status: int = 200
    body: bytes = b""
    kind: str = JSON
    headers: tuple[tuple[str, str], ...] = ()
    afterwards: Callable[[], None] | None = None
    """Called when the answer is on its way."""
    if_undelivered: Callable[[], Awaitable[None]] | None = None
    """Awaited instead if the client certainly did not receive the answer."""


@dataclass(frozen=True, slots=True)
class Stream:
    """A response that goes on: server-sent events, as they come."""

    pieces: AsyncGenerator[bytes]
    """Each is one event or more."""


@dataclass(frozen=True, slots=True)
class Takeover:
    """From here on the connection speaks another protocol, such as WebSocket."""

    answer: bytes
    """The last one in HTTP, as it goes out."""
    speak: Callable[[trio.abc.Stream], Awaitable[None]]
    """Returns when the connection is of no more use."""


class Refusal(Exception):
    """The answer to a request that is not carried out, in words for who sent it."""

    def __init__(self, status: int, words: str, *headers: tuple[str, str]) -> None:
        """`words`: what is wrong, and what to do."""
        super().__init__(words)
        self.answer = json_answer({"success": False, "error": words}, status, *headers)


def json_answer(value: Any, status: int = 200, *headers: tuple[str, str]) -> Answer:
    """An answer in JSON, on a line of its own for people at a terminal."""
    return Answer(status, json.dumps(value, ensure_ascii=False).encode("utf-8", "replace") + b"\n", JSON, headers)


class Request:
    """A whole request, its bounds kept."""

    __slots__ = ("body", "client", "headers", "is_last", "method", "path", "query_text")

    client: ClientStream
    """Lets a handler notice a disconnect. Set by the connection that received the request."""

    def __init__(self, method: str, target: bytes, headers: dict[bytes, bytes], body: bytes = b"") -> None:
        """`headers`: by their names in small letters."""
        path, _, self.query_text = target.partition(b"?")
        self.method = method
        self.path = path.decode("ascii", "replace")
        """As it was sent, without the query."""
        self.headers = headers
        self.body = body
        self.is_last = False
        """Whether the client wants the connection to end with the answer."""

    @property
    def query(self) -> dict[str, str]:
        """What follows the `?`; a name without a value has an empty one."""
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
            raise Refusal(400, f"the query is at most {QUERY_FIELDS_MAX} fields, in UTF-8 with %") from None
        return dict(fields)

    def header(self, name: bytes) -> str:
        """A header's value; empty if it is not there."""
        return self.headers.get(name, b"").decode("latin-1").strip()

    def number(self, name: str, otherwise: float, least: float, most: float) -> float:
        """A number of the query within its range."""
        text = self.query.get(name)
        if text is None:
            return otherwise
        try:
            value = float(text)
        except ValueError:
            value = float("nan")
        if not least <= value <= most:
            raise Refusal(400, f"{name} must be a number from {least:g} to {most:g}")
        return value

    def json(self) -> Any:
        """The body, which must be JSON."""
        try:
            return json.loads(self.body)
        except (ValueError, RecursionError) as error:
            raise Refusal(400, f"the body is no JSON: {error}") from None


def from_path(part: str, what: str) -> str:
    """A part of a path as text."""
    try:
        text = unquote_to_bytes(part).decode()
    except UnicodeDecodeError:
        raise Refusal(400, f"{what} in the path must be UTF-8, with % where needed") from None
    if not text:
        raise Refusal(400, f"{what} is missing in the path")
    return text
