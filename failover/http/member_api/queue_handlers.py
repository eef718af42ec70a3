"""HTTP handlers for the replicated queue: `/topic`, `/message` and `/taken`. Messages are JSON values.

`GET /message/{topic}` returns a message and removes it immediately. The message is lost if the consumer crashes
while processing it.

To avoid that loss, a consumer can receive the message with `POST /message/{topic}`, and acknowledge it after
processing. The message is redelivered if it is not acknowledged within the visibility timeout. The `hold` query
parameter sets that timeout.
"""

import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import trio

import failover
from failover.http.member_api.app_state import AppState
from failover.http.member_api.json_fields import field_text
from failover.http.messages import JSON, RETRY_AFTER, HttpError, Request, Response, from_path, json_response
from failover.machines import Full
from failover.machines.changes import DONE, NOT_HELD, UNMET
from failover.machines.coding import Reader, number, sized
from failover.machines.dictionary_machine import Command, value_hash
from failover.machines.queue_machine import (
    BODY_SIZE_MAX,
    CONSUMERS_MAX,
    HOLD_MAX_S,
    HOLD_MIN_S,
    PUT,
    TIDY,
    TOPIC_SIZE_MAX,
    encode,
)
from failover.machines.service.receipts import FINISH, GIVE_BACK, KEEP, pop, receive, settle
from failover.machines.service.state import JSON as ITEMS
from failover.machines.service.state import QUEUE, TOPICS, ServiceView

log = logging.getLogger("failover")

RESERVED = "\0"
"""Keys of the topic dictionary that start with this prefix hold the service's own flags, and are not topics."""
WAIT_MAX_S = 60.0
HOLD_S = 30.0
POLL_INTERVAL_S = 1.0
"""Seconds between checks for messages whose visibility timeout has expired."""


async def make_topic(app: AppState, request: Request, path: str) -> Response:
    """Handle `PUT /topic`: create a topic."""
    (topic,) = _fields(request, "topic")
    name = _topic(topic)
    command = Command(((name, value_hash(None)),), ((name, b""),))
    _, code, _ = await app.write(number(TOPICS, 1) + command.encode(), request)
    if code == UNMET:
        raise HttpError(409, "topic already exists")
    return json_response({"success": True})


async def list_topics(app: AppState, request: Request, _: str) -> Response:
    """Handle `GET /topic`: list all topics."""
    view = await app.read(request)
    names = sorted(name for name in {*view.topics, *view.queue.topics} if not name.startswith(RESERVED))
    return json_response({"success": True, "topics": names})


async def count_messages(app: AppState, request: Request, path: str) -> Response:
    """Handle `GET /topic/{topic}`: return the number of waiting messages."""
    topic = _topic(from_path(path, "the topic")).decode()
    view = await app.read(request)
    if not _has_topic(view, topic):
        raise HttpError(404, "topic not found")
    return json_response({"success": True, "waiting": view.queue.waiting(topic)})


async def forget_topic(app: AppState, request: Request, path: str) -> Response:
    """Handle `DELETE /topic/{topic}`: remove a topic from the list of topics.

    The topic's messages are not deleted, and consumers can still receive them.
    """
    command = Command((), ((_topic(from_path(path, "the topic")), None),))
    await app.write(number(TOPICS, 1) + command.encode(), request)
    return json_response({"success": True})


async def put_message(app: AppState, request: Request, _: str) -> Response:
    """Handle `PUT /message`: append a message to a topic."""
    topic, message = _fields(request, "topic", "message")
    ITEMS.encode(message)  # rejects NaN and numbers that would be read as infinity
    name, body = _topic(topic), field_text(request.body, "message")
    if len(body) > BODY_SIZE_MAX:
        raise HttpError(413, f"the message must be at most {BODY_SIZE_MAX} bytes as JSON, got {len(body)}")
    if not _has_topic(app.view, topic) and not _has_topic(await app.read(request), topic):
        raise HttpError(404, "topic not found; create it with `PUT /topic`")
    await app.write(_put(name, body), request)
    return json_response({"success": True})


async def pop_message(app: AppState, request: Request, path: str) -> Response:
    """Handle `GET /message/{topic}`: remove and return the oldest message."""
    topic = from_path(path, "the topic")
    _, rest = await _receive_message(app, request, topic, pop(_topic(topic)))
    rest.number_untrusted()
    message = rest.rest()

    async def requeue() -> None:
        # The message was removed from the queue, but never reached the consumer. A removal cannot be undone, so
        # append the message to the queue again.
        try:
            await app.write(_put(_topic(topic), message))
        except failover.FailoverError as error:
            log.error(
                "a message from topic %r may be lost: the consumer disconnected, and the message could "
                "not be requeued: %s",
                topic,
                error,
            )

    return _with_message({"success": True}, message, requeue)


async def borrow_message(app: AppState, request: Request, path: str) -> Response:
    """Handle `POST /message/{topic}`: return the oldest message and hide it for the visibility timeout."""
    topic = from_path(path, "the topic")
    hold_s = request.number("hold", HOLD_S, HOLD_MIN_S, HOLD_MAX_S)
    receipt, rest = await _receive_message(app, request, topic, receive(_topic(topic), hold_s))
    item = rest.number_untrusted()

    async def nack() -> None:
        # Try to return the message to the queue now. If that fails, the message is redelivered later, when its
        # visibility timeout expires.
        with suppress(failover.FailoverError):
            await app.write(settle(GIVE_BACK, receipt, item))

    return _with_message({"success": True, "id": f"{receipt}-{item}", "hold": hold_s}, rest.rest(), nack)


async def finish_message(app: AppState, _: Request, path: str) -> Response:
    """Handle `POST /taken/{id}/done`: acknowledge a message, which deletes it."""
    return await _settle(app, FINISH, path)


async def return_message(app: AppState, _: Request, path: str) -> Response:
    """Handle `POST /taken/{id}/back`: return a message to the queue for immediate redelivery (nack)."""
    return await _settle(app, GIVE_BACK, path)


async def keep_message(app: AppState, _: Request, path: str) -> Response:
    """Handle `POST /taken/{id}/keep`: restart a message's visibility timeout."""
    return await _settle(app, KEEP, path)


async def requeue_expired(app: AppState) -> None:
    """Requeue messages that were not acknowledged in time. Runs until canceled.

    The queue checks for overdue messages only when it applies a command, so an idle queue would never requeue
    them. When a message is overdue, the host therefore submits a command that only triggers the check.
    """
    time_seen, seen_at = 0, trio.current_time()
    while True:
        await trio.sleep(POLL_INTERVAL_S)
        queue, now = app.view.queue, trio.current_time()
        if queue.time_us != time_seen:
            time_seen, seen_at = queue.time_us, now
        due = min((consumer.until_us for _, consumer in queue.takers), default=None)
        if due is not None and app.member.is_host and time_seen + (now - seen_at) * 1_000_000 > due:
            with suppress(failover.FailoverError):
                await app.write(number(QUEUE, 1) + encode(TIDY, number(0, 1)))


async def _receive_message(app: AppState, request: Request, topic: str, command: bytes) -> tuple[int, Reader]:
    """Take the oldest message from a topic.

    If the topic is empty, wait for a message. The `wait` query parameter limits the wait, in seconds.

    Returns a receipt and a `Reader`. The receipt is a number that the client needs to acknowledge the message. The
    `Reader` contains the message's ID in the queue, followed by the message itself.
    """
    deadline = trio.current_time() + request.number("wait", 0.0, 0.0, WAIT_MAX_S)
    if request.headers.get(b"idempotency-key"):
        raise HttpError(
            400,
            "Idempotency-Key is not supported when receiving a message; for safe retries, use `POST "
            "/message/{topic}`, which redelivers unacknowledged messages",
        )
    view = await app.read(request)
    while True:
        if view.queue.waiting(topic):
            if await request.client.is_gone():
                raise HttpError(400, "the client disconnected; no message was taken")
            try:
                receipt, code, rest = await app.write(command)
            except Full:
                raise HttpError(
                    503,
                    f"too many messages are awaiting acknowledgment (the limit is {CONSUMERS_MAX})",
                    RETRY_AFTER,
                ) from None
            if code == DONE:
                return receipt, rest
        if trio.current_time() < deadline and not request.client.at_eof:
            app.check_capacity()
            with app.counted(), trio.move_on_at(deadline), request.client.move_on_at_eof():
                await app.wait_for(view.queue.hub, lambda: app.view.queue.waiting(topic))
        if not app.view.queue.waiting(topic):
            problem = "no message in this topic" if _has_topic(view, topic) else "topic not found"
            raise HttpError(404, problem)
        view = app.view


async def _settle(app: AppState, kind: int, path: str) -> Response:
    receipt, _, item = path.partition("-")
    if not all(part.isascii() and part.isdigit() and len(part) < 19 for part in (receipt, item)):
        raise HttpError(
            400, "invalid message ID; use the ID that `POST /message/{topic}` returned, such as 4711-4700"
        )
    _, code, _ = await app.write(settle(kind, int(receipt), int(item)))
    if code == NOT_HELD:
        raise HttpError(
            409,
            "this message was already acknowledged or requeued, or its visibility timeout expired; "
            "another consumer may have received it",
        )
    return json_response({"success": True})


def _put(topic: bytes, message: bytes) -> bytes:
    return number(QUEUE, 1) + encode(PUT, sized(topic, 1), sized(message))


def _with_message(
    start: dict[str, Any], message: bytes, if_undelivered: Callable[[], Awaitable[None]]
) -> Response:
    """Return a JSON response that consists of the fields in `start`, plus `message` under the key "message".

    `message` must already be encoded as JSON.
    """
    head = bytes(json_response(start).body).rstrip(b"}\n")
    return Response(200, head + b', "message": ' + message + b"}\n", JSON, if_undelivered=if_undelivered)


def _has_topic(view: ServiceView, topic: str) -> bool:
    return topic in view.topics or view.queue.waiting(topic) > 0


def _fields(request: Request, *names: str) -> list[Any]:
    value = request.json()
    if not isinstance(value, dict) or not value.keys() >= set(names):
        wanted = " and ".join(f'"{name}"' for name in names)
        raise HttpError(
            400, f'the body must be a JSON object with {wanted}, such as {{"topic": "mail", "message": "hello"}}'
        )
    return [value[name] for name in names]


def _topic(topic: Any) -> bytes:
    try:
        coded = topic.encode() if isinstance(topic, str) else b""
    except UnicodeEncodeError:
        coded = b""
    if not 1 <= len(coded) <= TOPIC_SIZE_MAX:
        raise HttpError(400, f"topic must be a string of 1 to {TOPIC_SIZE_MAX} bytes")
    if topic.startswith(RESERVED):
        raise HttpError(400, "topic must not start with a null character")
    return coded
