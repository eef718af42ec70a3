"""HTTP handlers for monitoring and administration: probes, status, log, handover, removal and shutdown."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import Any

import failover
from failover.service.http.app_state import RETRY_AFTER, AppState
from failover.service.http.messages import TEXT, HttpError, Request, Response, Stream, json_response
from failover.service.log_stream import LEVELS


async def is_host(app: AppState, _: Request, path: str) -> Response:
    """Handle `GET /host`: respond with 200 on the host and 503 on other members."""
    return _ok("host") if app.member.is_host else _unavailable("this member is not the host")


async def is_ready(app: AppState, _: Request, path: str) -> Response:
    """Handle `GET /ready`: respond with 200 if this member knows of a host, and 503 otherwise."""
    app.member.check_open()
    return _ok("ready") if app.member.status().host is not None else _unavailable("no host is known")


async def is_live(app: AppState, _: Request, path: str) -> Response:
    """Handle `GET /live`: respond with 200 while the member is running."""
    app.member.check_open()
    return _ok("live")


async def status(app: AppState, _: Request, path: str) -> Response:
    """Handle `GET /status`: return `Member.status()` as JSON."""
    now = app.clock()
    report = app.member.status()
    timeline = [{"ago_s": now - change.at, "event": to_json_value(change.event)} for change in report.timeline]
    return json_response(to_json_value(report) | {"timeline": timeline})


async def hand_over(app: AppState, request: Request, _: str) -> Response:
    """Handle `POST /hand-over`: transfer the host role to another member.

    The optional query parameter `to` names the new host.
    """
    to = request.query.get("to")
    await app.member.hand_over(_find_member(app, to) if to else None)
    return json_response({"success": True}, 202)


async def remove(app: AppState, _: Request, path: str) -> Response:
    """Handle `POST /members/{id}/remove`: remove a member from the cluster permanently."""
    await app.member.remove(_find_member(app, path))
    return json_response({"success": True})


async def stop(app: AppState, _: Request, path: str) -> Response:
    """Handle `POST /stop`: shut this member down once the response has been sent."""
    if app.stop is None:
        raise HttpError(409, "this member cannot be stopped over HTTP; stop its process instead")
    return dataclasses.replace(json_response({"success": True}, 202), afterwards=app.stop)


async def follow_log(app: AppState, request: Request, _: str) -> Stream:
    """Handle `GET /log`: stream the member's log as server-sent events."""
    level = request.query.get("level", "info")
    if level not in LEVELS:
        raise HttpError(400, f"level must be one of {', '.join(LEVELS)}")
    return Stream(_log(app, level))


async def _log(app: AppState, level: str) -> AsyncGenerator[bytes]:
    async with aclosing(app.logs.follow(level)) as batches:
        async for lines in batches:
            yield (
                b"".join(b"data: %s\n\n" % json.dumps(to_json_value(line)).encode() for line in lines)
                or b": quiet\n\n"
            )


def to_json_value(value: Any) -> Any:
    """Convert a library value, such as a status or an event, to JSON-compatible types.

    Bytes are converted to hex strings, and exceptions to their type name and message.
    """
    match value:
        case None | bool() | int() | float() | str():
            return value
        case bytes():
            return value.hex()
        case failover.Epoch():
            return {"generation": value.generation.hex(), "term": value.term}
        case Mapping():
            return {str(key): to_json_value(each) for key, each in value.items()}
        case tuple() | list():
            return [to_json_value(each) for each in value]
        case BaseException():
            return f"{type(value).__name__}: {value}"
    assert dataclasses.is_dataclass(value), f"cannot convert {type(value)} to JSON"
    return {field.name: to_json_value(getattr(value, field.name)) for field in dataclasses.fields(value)}


def _find_member(app: AppState, text: str) -> failover.MemberId:
    """Look up a member by its name, its hex ID, or an ID prefix of at least 8 digits. The match must be unique."""
    members = app.member.status().members
    found = [
        each.member
        for each in members
        if each.name == text or (len(text) >= 8 and each.member.hex().startswith(text))
    ]
    if len(found) != 1:
        problem = "no member has" if not found else "several members have"
        raise HttpError(404, f"{problem} this name or ID; see /status for the list of members")
    return found[0]


def _ok(text: str) -> Response:
    return Response(200, text.encode() + b"\n", TEXT)


def _unavailable(text: str) -> Response:
    return Response(503, text.encode() + b"\n", TEXT, (RETRY_AFTER,))
