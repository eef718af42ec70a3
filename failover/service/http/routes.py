"""The route table of the HTTP API, used both to dispatch requests and to generate the OpenAPI description."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from failover.service.http import dictionary_handlers as kv
from failover.service.http import member_handlers as member
from failover.service.http import queue_handlers as queue
from failover.service.http.app_state import AppState
from failover.service.http.auth import Access
from failover.service.http.messages import Request, Response, Stream
from failover.service.http.metrics import metrics

Handler = Callable[[AppState, Request, str], Awaitable[Response | Stream]]


@dataclass(frozen=True, slots=True)
class Route:
    """One endpoint of the HTTP API, with its handler and its documentation."""

    method: str
    path: str
    """The path template, with at most one parameter in braces. In `/kv/{key}`, the key may contain slashes."""
    handler: Handler
    summary: str
    access: Access = Access.USERS
    query: tuple[tuple[str, str], ...] = ()
    """The name and description of each query parameter."""
    headers: tuple[tuple[str, str], ...] = ()
    body: str = ""
    """An example request body for the API documentation.

    If the example starts with `{`, the documentation gives its content type as JSON.
    """

    @property
    def is_safe(self) -> bool:
        """Whether the route is read-only, and may therefore also be requested with HEAD."""
        return self.method == "GET" and self.handler is not queue.pop_message


STALE = (
    "stale",
    "Read this member's local state without contacting the host; the result may be slightly out of date",
)
WAIT = ("wait", "Seconds to wait for a message, from 0 to 60 (default 0)")
KEY = (
    "Idempotency-Key",
    "A unique key of 1 to 128 bytes; a write that is retried with the same key is applied only once",
)

ROUTES = (
    Route("GET", "/host", member.is_host, "Return 200 on the host and 503 on other members", Access.ANYBODY),
    Route(
        "GET",
        "/ready",
        member.is_ready,
        "Return 200 if this member knows which member is the host, and 503 otherwise",
        Access.ANYBODY,
    ),
    Route("GET", "/live", member.is_live, "Return 200 if this member is running", Access.ANYBODY),
    Route("GET", "/status", member.status, "Get the status of this member and its view of the cluster"),
    Route("GET", "/metrics", metrics, "Get metrics in the Prometheus text format"),
    Route(
        "GET",
        "/log",
        member.follow_log,
        "Stream this member's recent and new log lines as server-sent events",
        query=(("level", "Minimum level: trace, debug, info, warning, error or critical (default info)"),),
    ),
    Route(
        "GET",
        "/kv",
        kv.list_values,
        "List key-value pairs in key order; with `watch`, stream changes as server-sent events",
        query=(
            ("prefix", "Return only keys that start with this prefix"),
            ("limit", "Maximum number of entries, from 1 to 1000 (default 100)"),
            (
                "after",
                "Return only keys after this one; pass `next` from the previous response to get the next page",
            ),
            (
                "watch",
                "Stream the current entries and then each change as server-sent events; `watch=changes` "
                "streams only the changes",
            ),
            STALE,
        ),
    ),
    Route(
        "GET",
        "/kv/{key}",
        kv.get_value,
        "Get the value of a key and its ETag",
        query=(STALE,),
        headers=(("If-None-Match", "Return 304 if the value still has this ETag"),),
    ),
    Route(
        "PUT",
        "/kv/{key}",
        kv.put_value,
        "Set the value of a key (at most 60000 bytes)",
        headers=(
            ("If-Match", "Write only if the current value has this ETag; otherwise return 412"),
            ("If-None-Match", "With `*`, write only if the key does not exist; otherwise return 412"),
            KEY,
        ),
        body="blue",
    ),
    Route(
        "DELETE",
        "/kv/{key}",
        kv.delete_value,
        "Delete a key",
        headers=(("If-Match", "Delete only if the current value has this ETag; otherwise return 412"), KEY),
    ),
    Route("PUT", "/topic", queue.make_topic, "Create a topic", headers=(KEY,), body='{"topic": "mail"}'),
    Route("GET", "/topic", queue.list_topics, "List all topics", query=(STALE,)),
    Route("GET", "/topic/{topic}", queue.count_messages, "Count the messages waiting in a topic", query=(STALE,)),
    Route(
        "DELETE",
        "/topic/{topic}",
        queue.forget_topic,
        "Delete a topic; once its remaining messages are consumed, it is no longer listed and accepts no new ones",
    ),
    Route(
        "PUT",
        "/message",
        queue.put_message,
        "Append a message to a topic (any JSON value of at most 60000 bytes)",
        headers=(KEY,),
        body='{"topic": "mail", "message": "hello"}',
    ),
    Route(
        "GET",
        "/message/{topic}",
        queue.pop_message,
        "Remove and return the oldest message of a topic",
        query=(WAIT,),
    ),
    Route(
        "POST",
        "/message/{topic}",
        queue.borrow_message,
        "Receive the oldest message of a topic; the message is redelivered unless acknowledged within "
        "`hold` seconds",
        query=(WAIT, ("hold", "Visibility timeout in seconds, from 1 to 3600 (default 30)")),
    ),
    Route("POST", "/taken/{id}/done", queue.finish_message, "Acknowledge a received message, which deletes it"),
    Route(
        "POST",
        "/taken/{id}/back",
        queue.return_message,
        "Return a received message to the queue for immediate redelivery",
    ),
    Route(
        "POST",
        "/taken/{id}/keep",
        queue.keep_message,
        "Postpone the redelivery of a received message by restarting its visibility timeout",
    ),
    Route(
        "POST",
        "/hand-over",
        member.hand_over,
        "Transfer the host role to another member",
        Access.PROVEN,
        query=(("to", "Name or ID of the member that should become the host"),),
    ),
    Route(
        "POST",
        "/members/{id}/remove",
        member.remove,
        "Remove a member from the cluster permanently",
        Access.PROVEN,
    ),
    Route(
        "POST",
        "/stop",
        member.stop,
        "Stop this member; if it is the host, transfer that role to another member first",
        Access.PROVEN,
    ),
)
