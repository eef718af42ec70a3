"""HTTP handlers for the member itself: health probes, status, the log, and handing over, removing and stopping."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import Any

import failover
from failover.service.http.messages import TEXT, Answer, Refusal, Request, Stream, json_answer
from failover.service.http.served import AGAIN, Served
from failover.service.log_stream import LEVELS


async def is_host(served: Served, _: Request, path: str) -> Answer:
    """Handle `GET /host`: respond with 200 on the host and 503 on other members."""
    return _yes("host") if served.member.is_host else _no("this member is not the host")


async def is_ready(served: Served, _: Request, path: str) -> Answer:
    """Handle `GET /ready`: respond with 200 if this member knows of a host, and 503 otherwise."""
    served.member.check_open()
    return _yes("ready") if served.member.status().host is not None else _no("no host is known")


async def is_live(served: Served, _: Request, path: str) -> Answer:
    """Handle `GET /live`: respond with 200 while the member is running."""
    served.member.check_open()
    return _yes("live")


async def status(served: Served, _: Request, path: str) -> Answer:
    """Handle `GET /status`: return `Member.status()` as JSON."""
    now = served.clock()
    picture = served.member.status()
    timeline = [{"ago_s": now - change.at, "event": plain(change.event)} for change in picture.timeline]
    return json_answer(plain(picture) | {"timeline": timeline})


async def hand_over(served: Served, request: Request, _: str) -> Answer:
    """Handle `POST /hand-over`: transfer the host role, to the member named by `to` if given."""
    to = request.query.get("to")
    await served.member.hand_over(_member(served, to) if to else None)
    return json_answer({"success": True}, 202)


async def remove(served: Served, _: Request, path: str) -> Answer:
    """Handle `POST /members/{id}/remove`: remove a member from the cluster permanently."""
    await served.member.remove(_member(served, path))
    return json_answer({"success": True})


async def stop(served: Served, _: Request, path: str) -> Answer:
    """Handle `POST /stop`: shut this member down once the response has been sent."""
    if served.stop is None:
        raise Refusal(409, "this member cannot be stopped over HTTP; stop its process instead")
    return dataclasses.replace(json_answer({"success": True}, 202), afterwards=served.stop)


async def follow_log(served: Served, request: Request, _: str) -> Stream:
    """Handle `GET /log`: stream the member's log as server-sent events."""
    level = request.query.get("level", "info")
    if level not in LEVELS:
        raise Refusal(400, f"level must be one of {', '.join(LEVELS)}")
    return Stream(_log(served, level))


async def _log(served: Served, level: str) -> AsyncGenerator[bytes]:
    async with aclosing(served.logs.follow(level)) as batches:
        async for lines in batches:
            yield b"".join(b"data: %s\n\n" % json.dumps(plain(line)).encode() for line in lines) or b": quiet\n\n"


def plain(value: Any) -> Any:
    """Convert a library value, such as a status or an event, to JSON types. Bytes become hex and exceptions
    strings.
    """
    match value:
        case None | bool() | int() | float() | str():
            return value
        case bytes():
            return value.hex()
        case failover.Epoch():
            return {"generation": value.generation.hex(), "term": value.term}
        case Mapping():
            return {str(key): plain(each) for key, each in value.items()}
        case tuple() | list():
            return [plain(each) for each in value]
        case BaseException():
            return f"{type(value).__name__}: {value}"
    assert dataclasses.is_dataclass(value), f"cannot convert {type(value)} to JSON"
    return {field.name: plain(getattr(value, field.name)) for field in dataclasses.fields(value)}


def _member(served: Served, text: str) -> failover.MemberId:
    """Look up a member by its name, its hex ID, or an ID prefix of at least 8 digits. The match must be unique."""
    members = served.member.status().members
    found = [
        each.member
        for each in members
        if each.name == text or (len(text) >= 8 and each.member.hex().startswith(text))
    ]
    if len(found) != 1:
        words = "no member has" if not found else "several members have"
        raise Refusal(404, f"{words} this name or id; see /status for the list of members")
    return found[0]


def _yes(words: str) -> Answer:
    return Answer(200, words.encode() + b"\n", TEXT)


def _no(words: str) -> Answer:
    return Answer(503, words.encode() + b"\n", TEXT, (AGAIN,))
