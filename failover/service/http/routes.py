"""The route table of the HTTP API, used both to dispatch requests and to generate the OpenAPI description."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from failover.service.http import dictionary_calls as kv
from failover.service.http import member_calls as member
from failover.service.http import queue_calls as queue
from failover.service.http.guard import Access
from failover.service.http.messages import Answer, Request, Stream
from failover.service.http.metrics import metrics
from failover.service.http.served import Served

Call = Callable[[Served, Request, str], Awaitable[Answer | Stream]]


@dataclass(frozen=True, slots=True)
class Route:
    """One endpoint of the HTTP API, with its handler and its documentation."""

    method: str
    path: str
    """The path template, with at most one parameter in braces. In `/kv/{key}`, the key may contain slashes."""
    call: Call
    summary: str
    access: Access = Access.USERS
    query: tuple[tuple[str, str], ...] = ()
    """The name and description of each query parameter."""
    headers: tuple[tuple[str, str], ...] = ()
    body: str = ""
    """An example request body. It is documented as JSON if it starts with a brace."""

    @property
    def is_safe(self) -> bool:
        """Whether the route is read-only, and may therefore also be requested with HEAD."""
        return self.method == "GET" and self.call is not queue.pop_message


STALE = ("stale", "do not ask the host: answer with what this member knows, which may be a moment old")
WAIT = ("wait", "seconds to wait for a message, 0 to 60; 0 if missing")
KEY = ("Idempotency-Key", "1 to 128 bytes: the same write sent again with it happens once")

ROUTES = (
    Route("GET", "/host", member.is_host, "200 on the host, 503 on the others", Access.ANYBODY),
    Route("GET", "/ready", member.is_ready, "200 if this member knows a host, else 503", Access.ANYBODY),
    Route("GET", "/live", member.is_live, "200 if this member runs", Access.ANYBODY),
    Route("GET", "/status", member.status, "All that this member knows of itself and the others"),
    Route("GET", "/metrics", metrics, "Figures for Prometheus"),
    Route(
        "GET",
        "/log",
        member.follow_log,
        "The newest lines of this member's log, then new ones as they come: server-sent events",
        query=(("level", "trace, debug, info, warning, error or critical; info if missing"),),
    ),
    Route(
        "GET",
        "/kv",
        kv.list_values,
        "Keys and values in the order of the keys, or their changes as server-sent events",
        query=(
            ("prefix", "only keys that begin so"),
            ("limit", "1 to 1000 entries; 100 if missing"),
            ("after", "only keys behind this one: `next` of the answer before"),
            (
                "watch",
                "server-sent events: the present entries, then each change; `watch=changes` leaves out the first",
            ),
            STALE,
        ),
    ),
    Route(
        "GET",
        "/kv/{key}",
        kv.get_value,
        "The value of a key, and its ETag",
        query=(STALE,),
        headers=(("If-None-Match", "an ETag: 304 if the value is still that one"),),
    ),
    Route(
        "PUT",
        "/kv/{key}",
        kv.put_value,
        "Give a key a value, of at most 60000 bytes",
        headers=(
            ("If-Match", "an ETag: 412 if the key has another value"),
            ("If-None-Match", "`*`: 412 if the key is there"),
            KEY,
        ),
        body="blue",
    ),
    Route(
        "DELETE",
        "/kv/{key}",
        kv.delete_value,
        "Have a key not be there",
        headers=(("If-Match", "an ETag: 412 if the key has another value"), KEY),
    ),
    Route("PUT", "/topic", queue.make_topic, "Make a topic", headers=(KEY,), body='{"topic": "mail"}'),
    Route("GET", "/topic", queue.list_topics, "All topics", query=(STALE,)),
    Route("GET", "/topic/{topic}", queue.count_messages, "How many messages wait in a topic", query=(STALE,)),
    Route("DELETE", "/topic/{topic}", queue.forget_topic, "Forget a topic; messages in it can still be taken"),
    Route(
        "PUT",
        "/message",
        queue.put_message,
        "Put a message behind all others of a topic: any JSON value of at most 60000 bytes",
        headers=(KEY,),
        body='{"topic": "mail", "message": "hello"}',
    ),
    Route(
        "GET", "/message/{topic}", queue.pop_message, "Take the oldest message of a topic for good", query=(WAIT,)
    ),
    Route(
        "POST",
        "/message/{topic}",
        queue.borrow_message,
        "Take the oldest message of a topic for a while: without a word, another gets it then",
        query=(WAIT, ("hold", "seconds until then, 1 to 3600; 30 if missing")),
    ),
    Route("POST", "/taken/{id}/done", queue.finish_message, "A message that was taken is done with"),
    Route("POST", "/taken/{id}/back", queue.return_message, "Give it back: another gets it at once"),
    Route("POST", "/taken/{id}/keep", queue.keep_message, "Hold it for its time again, from now on"),
    Route(
        "POST",
        "/hand-over",
        member.hand_over,
        "Have the host hand over to another member",
        Access.PROVEN,
        query=(("to", "to this one, by its name or id"),),
    ),
    Route("POST", "/members/{id}/remove", member.remove, "End a membership for good", Access.PROVEN),
    Route("POST", "/stop", member.stop, "End this member; it hands over first", Access.PROVEN),
)
