"""HTTP handlers for the replicated queue: `/topic`, `/message` and `/taken`. Messages are JSON values.

`GET /message/{topic}` removes a message immediately. A consumer that may crash while processing should use `POST`
instead and acknowledge the message afterward. An unacknowledged message is redelivered when its visibility timeout
(`hold`) expires.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import trio

import failover
from failover.machines import Full
from failover.machines.changes import DONE, NOT_HELD, UNMET
from failover.machines.coding import Reader, number, sized
from failover.machines.dictionary_machine import Command, mark
from failover.machines.queue_machine import (
    BODY_SIZE_MAX,
    HOLD_MAX_S,
    HOLD_MIN_S,
    PUT,
    TAKERS_MAX,
    TIDY,
    TOPIC_SIZE_MAX,
    encode,
)
from failover.service.http.messages import JSON, Answer, Refusal, Request, from_path, json_answer
from failover.service.http.served import AGAIN, Served
from failover.service.lending import FINISH, GIVE_BACK, KEEP, lend, let_go, pop
from failover.service.state import JSON as ITEMS
from failover.service.state import QUEUE, TOPICS, ServicePicture

log = logging.getLogger("failover")

WAIT_MAX_S = 60.0
HOLD_S = 30.0
LOOK_S = 1.0
"""Seconds between checks for messages whose visibility timeout has expired."""


async def make_topic(served: Served, request: Request, path: str) -> Answer:
    """Handle `PUT /topic`: create a topic."""
    (topic,) = _fields(request, "topic")
    name = _topic(topic)
    command = Command(((name, mark(None)),), ((name, b""),))
    _, code, _ = await served.write(number(TOPICS, 1) + command.encode(), request)
    if code == UNMET:
        raise Refusal(409, "topic already exists")
    return json_answer({"success": True})


async def list_topics(served: Served, request: Request, _: str) -> Answer:
    """Handle `GET /topic`: list all topics."""
    picture = await served.newest(request)
    return json_answer({"success": True, "topics": sorted({*picture.topics, *picture.queue.topics})})


async def count_messages(served: Served, request: Request, path: str) -> Answer:
    """Handle `GET /topic/{topic}`: return the number of waiting messages."""
    picture, topic = await served.newest(request), from_path(path, "the topic")
    if not _has_topic(picture, topic):
        raise Refusal(404, "topic not found")
    return json_answer({"success": True, "waiting": picture.queue.waiting(topic)})


async def forget_topic(served: Served, request: Request, path: str) -> Answer:
    """Handle `DELETE /topic/{topic}`: delete a topic. Messages that are already in it can still be received."""
    command = Command((), ((_topic(from_path(path, "the topic")), None),))
    await served.write(number(TOPICS, 1) + command.encode(), request)
    return json_answer({"success": True})


async def put_message(served: Served, request: Request, _: str) -> Answer:
    """Handle `PUT /message`: append a message to a topic."""
    topic, message = _fields(request, "topic", "message")
    name, body = _topic(topic), ITEMS.encode(message)
    if len(body) > BODY_SIZE_MAX:
        raise Refusal(413, f"the message must be at most {BODY_SIZE_MAX} bytes as JSON, got {len(body)}")
    if not _has_topic(served.picture, topic) and not _has_topic(await served.newest(request), topic):
        raise Refusal(404, "topic not found; create it with `PUT /topic`")
    await served.write(_put(name, body), request)
    return json_answer({"success": True})


async def pop_message(served: Served, request: Request, path: str) -> Answer:
    """Handle `GET /message/{topic}`: remove and return the oldest message."""
    topic = from_path(path, "the topic")
    _, rest = await _take(served, request, topic, pop(_topic(topic)))
    rest.number_untrusted()
    message = rest.rest()

    async def requeue() -> None:
        # The message has already been removed, so it can only be appended again as a new message.
        try:
            await served.write(_put(_topic(topic), message))
        except failover.FailoverError as error:
            log.error(
                "a message of topic %r may be lost: its consumer disconnected, and requeuing it failed: %s",
                topic,
                error,
            )

    return _with_message({"success": True}, message, requeue)


async def borrow_message(served: Served, request: Request, path: str) -> Answer:
    """Handle `POST /message/{topic}`: return the oldest message and hide it for the visibility timeout."""
    topic = from_path(path, "the topic")
    hold_s = request.number("hold", HOLD_S, HOLD_MIN_S, HOLD_MAX_S)
    loan, rest = await _take(served, request, topic, lend(_topic(topic), hold_s))
    item = rest.number_untrusted()

    async def give_back() -> None:
        with suppress(failover.FailoverError):  # the message is redelivered anyway when its timeout expires
            await served.write(let_go(GIVE_BACK, loan, item))

    return _with_message({"success": True, "id": f"{loan}-{item}", "hold": hold_s}, rest.rest(), give_back)


async def finish_message(served: Served, _: Request, path: str) -> Answer:
    """Handle `POST /taken/{id}/done`: acknowledge a message, which deletes it."""
    return await _let_go(served, FINISH, path)


async def return_message(served: Served, _: Request, path: str) -> Answer:
    """Handle `POST /taken/{id}/back`: return a message to the queue for immediate redelivery (nack)."""
    return await _let_go(served, GIVE_BACK, path)


async def keep_message(served: Served, _: Request, path: str) -> Answer:
    """Handle `POST /taken/{id}/keep`: restart a message's visibility timeout."""
    return await _let_go(served, KEEP, path)


async def return_overdue(served: Served) -> None:
    """Requeue messages whose visibility timeout has expired. Runs until cancelled.

    The queue checks its timeouts only when it applies a command, so the host submits one whenever a message is
    overdue.
    """
    time_seen, seen_at = 0, trio.current_time()
    while True:
        await trio.sleep(LOOK_S)
        queue, now = served.picture.queue, trio.current_time()
        if queue.time_us != time_seen:
            time_seen, seen_at = queue.time_us, now
        due = min((taker.until_us for _, taker in queue.takers), default=None)
        if due is not None and served.member.is_host and time_seen + (now - seen_at) * 1_000_000 > due:
            with suppress(failover.FailoverError):
                await served.write(number(QUEUE, 1) + encode(TIDY, number(0, 1)))


async def _take(served: Served, request: Request, topic: str, command: bytes) -> tuple[int, Reader]:
    """Receive the oldest message of a topic, waiting up to `?wait` seconds for one.

    Returns the receipt and a reader for the rest of the reply, which holds the item number and the message.
    """
    deadline = trio.current_time() + request.number("wait", 0.0, 0.0, WAIT_MAX_S)
    if request.headers.get(b"idempotency-key"):
        raise Refusal(
            400, "Idempotency-Key is not supported for receiving; use `POST` and acknowledge the message instead"
        )
    picture = await served.newest(request)
    while True:
        if picture.queue.waiting(topic):
            if await request.client.is_gone():
                raise Refusal(400, "the client disconnected; no message was taken")
            try:
                loan, code, rest = await served.write(command)
            except Full:
                raise Refusal(
                    503, f"the limit of {TAKERS_MAX} unacknowledged messages has been reached", AGAIN
                ) from None
            if code == DONE:
                return loan, rest
        if trio.current_time() < deadline and not request.client.at_eof:
            served.check_room()
            with served.counted(), trio.move_on_at(deadline), request.client.move_on_at_eof():
                await served.until(picture.queue.hub, lambda: served.picture.queue.waiting(topic))
        if not served.picture.queue.waiting(topic):
            words = "no message in this topic" if _has_topic(picture, topic) else "topic not found"
            raise Refusal(404, words)
        picture = served.picture


async def _let_go(served: Served, kind: int, path: str) -> Answer:
    loan, _, item = path.partition("-")
    if not all(part.isascii() and part.isdigit() and len(part) < 19 for part in (loan, item)):
        raise Refusal(400, "the id must be one that `POST /message/{topic}` returned, such as 4711-4700")
    _, code, _ = await served.write(let_go(kind, int(loan), int(item)))
    if code == NOT_HELD:
        raise Refusal(
            409,
            "the message is no longer held: it timed out, or was already acknowledged or returned; another "
            "consumer may have it",
        )
    return json_answer({"success": True})


def _put(topic: bytes, message: bytes) -> bytes:
    return number(QUEUE, 1) + encode(PUT, sized(topic, 1), sized(message))


def _with_message(start: dict[str, Any], message: bytes, if_undelivered: Callable[[], Awaitable[None]]) -> Answer:
    """Build the response around `message`, which is already JSON."""
    head = json_answer(start).body.rstrip(b"}\n")
    return Answer(200, head + b', "message": ' + message + b"}\n", JSON, if_undelivered=if_undelivered)


def _has_topic(picture: ServicePicture, topic: str) -> bool:
    return topic in picture.topics or picture.queue.waiting(topic) > 0


def _fields(request: Request, *names: str) -> list[Any]:
    value = request.json()
    if not isinstance(value, dict) or not value.keys() >= set(names):
        wanted = " and ".join(f'"{name}"' for name in names)
        raise Refusal(
            400, f'the body must be a JSON object with {wanted}, such as {{"topic": "mail", "message": "hello"}}'
        )
    return [value[name] for name in names]


def _topic(topic: Any) -> bytes:
    try:
        coded = topic.encode() if isinstance(topic, str) else b""
    except UnicodeEncodeError:
        coded = b""
    if not 1 <= len(coded) <= TOPIC_SIZE_MAX:
        raise Refusal(400, f"topic must be a string of 1 to {TOPIC_SIZE_MAX} bytes")
    return coded
