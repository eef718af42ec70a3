"""`Route`, which pairs an HTTP handler with a description of its requests and responses."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from failover.http.member_api.app_state import AppState
from failover.http.member_api.auth import Access
from failover.http.messages import BYTES, EVENTS, JSON, TEXT, Request, Response, Stream

Handler = Callable[[AppState, Request, str], Awaitable[Response | Stream]]
"""Takes the shared state, the request and the path parameter, which is still percent-encoded."""
Schema = Mapping[str, Any]
"""A JSON Schema, as used in OpenAPI 3.1."""

STRING: Schema = {"type": "string"}
INTEGER: Schema = {"type": "integer"}
NUMBER: Schema = {"type": "number"}
BOOLEAN: Schema = {"type": "boolean"}
OPTIONAL_STRING: Schema = {"type": ["string", "null"]}


def object_of(**fields: Schema) -> Schema:
    """Return the schema of a JSON object that has at least these fields. Later releases may add fields."""
    return {"type": "object", "properties": fields, "required": list(fields)}


def array_of(items: Schema) -> Schema:
    """Return the schema of a JSON array."""
    return {"type": "array", "items": items}


@dataclass(frozen=True, slots=True)
class Parameter:
    """A parameter of a request. Only a path parameter is required."""

    where: Literal["path", "query", "header"]
    name: str
    description: str
    schema: Schema = field(default_factory=lambda: STRING)
    example: str | None = None


@dataclass(frozen=True, slots=True)
class Body:
    """The body of a request or a response."""

    description: str
    content: Mapping[str, Schema] = field(default_factory=dict)
    """The schema for each content type that the body can have. Empty for a response without a body."""
    example: Any = None
    """An example of a request body, which the server must accept."""
    headers: tuple[tuple[str, str], ...] = ()
    """The name and description of each header that the response always has."""


def json_body(description: str, example: Any = None, /, **fields: Schema) -> Body:
    """Describe a body that is a JSON object with at least the given fields."""
    return Body(description, {JSON: object_of(**fields)}, example)


def text_body(description: str) -> Body:
    """Describe a plain text body."""
    return Body(description, {TEXT.partition(";")[0]: STRING})


def bytes_body(description: str, example: str | None = None, *headers: tuple[str, str]) -> Body:
    """Describe a body of arbitrary bytes."""
    return Body(description, {BYTES: {"type": "string", "format": "binary"}}, example, headers)


def events_body(description: str) -> Body:
    """Describe a stream of server-sent events."""
    return Body(description, {EVENTS: STRING})


SUCCESS = json_body("Success", success={"const": True})


@dataclass(frozen=True, slots=True)
class Route:
    """One endpoint of the HTTP API, with its handler and its documentation."""

    method: str
    path: str
    """The path template, with at most one parameter in braces. In `/kv/{key}`, the key may contain slashes."""
    handler: Handler
    summary: str
    access: Access = Access.USERS
    parameters: tuple[Parameter, ...] = ()
    """The path, query and header parameters."""
    body: Body | None = None
    responses: Mapping[int, Body] = field(default_factory=lambda: {200: SUCCESS})
    """The responses that the handler returns, by status."""
    errors: Mapping[int, str] = field(default_factory=dict)
    """What each status means that the handler raises as an `HttpError`.

    `openapi` adds the errors that all routes share, such as 400, 401 and 503.
    """
    consumes: bool = False
    """True for a GET route that changes the state."""

    @property
    def is_safe(self) -> bool:
        """Whether the route is read-only, and may therefore also be requested with HEAD."""
        return self.method == "GET" and not self.consumes
