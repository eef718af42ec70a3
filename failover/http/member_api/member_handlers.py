"""HTTP handlers for monitoring and administration: probes, status, log, handover, pause and shutdown."""

import dataclasses
import json
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing, suppress
from typing import Any

import trio

import failover
from failover.http.member_api.app_state import AppState
from failover.http.member_api.log_stream import LEVELS
from failover.http.member_api.service_control import ServiceControl
from failover.http.messages import RETRY_AFTER, TEXT, HttpError, Request, Response, Stream, json_response
from failover.machines.coding import number
from failover.machines.dictionary_machine import Command
from failover.machines.service.state import PAUSED, TOPICS

CONFIRM_TIMEOUT_S = 5.0
"""Seconds that `GET /status?confirm` waits for the host. This exceeds a service's longest election timeout."""
STOP_WAIT_S = 60.0
"""Seconds that one request to remove the host waits for its command. A grace period can outlast any request."""
STILL_STOPPING = "the host's command is still stopping; repeat the request to remove the host"


async def is_host(app: AppState, _: Request, path: str) -> Response:
    """Handle `GET /host`: respond with 200 on the host while its command, if any, runs and passes its checks."""
    if not app.member.is_host:
        return _unavailable("this member is not the host")
    if app.coordinator is not None and (state := app.coordinator.state_if_down()) is not None:
        return _unavailable(f"this member is the host, but its command's state is: {state}")
    return _ok("host")


async def is_ready(app: AppState, _: Request, path: str) -> Response:
    """Handle `GET /ready`: respond with 200 if this member knows of a host, and has caught up with the cluster."""
    app.member.check_open()
    if app.member.status().host is None:
        return _unavailable("no host is known")
    if app.coordinator is not None and not app.coordinator.is_ready:
        return _unavailable("this machine is still catching up or waiting for its vote")
    return _ok("ready")


async def is_live(app: AppState, _: Request, path: str) -> Response:
    """Handle `GET /live`: respond with 200 while the member is running."""
    app.member.check_open()
    return _ok("live")


async def status(app: AppState, request: Request, _: str) -> Response:
    """Handle `GET /status`: return `Member.status()` as JSON, along with the state of the service."""
    if request.flag("confirm") and app.member.status().host is not None:
        # A follower still names a dead host until its election timeout expires. Either outcome ends that doubt.
        with suppress(failover.NotHost, failover.OutcomeUnknown), trio.move_on_after(CONFIRM_TIMEOUT_S):
            await app.barrier.wait()
    now = app.clock()
    report = app.member.status()
    timeline = [{"ago_s": now - change.at, "event": to_json_value(change.event)} for change in report.timeline]
    body = to_json_value(report) | {"timeline": timeline}
    if (coordinator := app.coordinator) is not None:
        body["service"] = to_json_value(coordinator.assess(report))
        for member, row in zip(report.members, body["members"], strict=True):
            row["command"] = to_json_value(coordinator.report_of(member.member) if member.is_connected else None)
            row["down_s"] = None if member.is_connected else coordinator.down_s(member.member)
    return json_response(body)


async def hand_over(app: AppState, request: Request, _: str) -> Response:
    """Handle `POST /hand-over`: transfer the host role to another member.

    The optional query parameter `to` names the new host.
    """
    to = request.query.get("to")
    await (app.coordinator or app.member).hand_over(_find_member(app, to) if to else None)
    return json_response({"success": True}, 202)


async def restart(app: AppState, _: Request, path: str) -> Response:
    """Handle `POST /restart`: restart the command on the host, without a hand-over."""
    await _coordinator(app).restart()
    return json_response({"success": True}, 202)


async def pause(app: AppState, _: Request, path: str) -> Response:
    """Handle `POST /pause`: leave a running command alone, and start no command until `POST /resume`."""
    return await _set_paused(app, b"")


async def resume(app: AppState, _: Request, path: str) -> Response:
    """Handle `POST /resume`: end a pause."""
    return await _set_paused(app, None)


async def _set_paused(app: AppState, value: bytes | None) -> Response:
    _coordinator(app)
    await app.write(number(TOPICS, 1) + Command((), ((PAUSED.encode(), value),)).encode())
    return json_response({"success": True})


def _coordinator(app: AppState) -> ServiceControl:
    if app.coordinator is None:
        raise HttpError(409, "this member was not started with `failover run` or `failover member`")
    return app.coordinator


async def remove(app: AppState, _: Request, path: str) -> Response:
    """Handle `POST /members/{id}/remove`: remove a member from the cluster permanently."""
    member = _find_member(app, path, or_absent=True)
    if app.coordinator is not None:
        with trio.move_on_after(STOP_WAIT_S) as waiting:
            await app.coordinator.prepare_removal(member)
        if waiting.cancelled_caught:
            raise HttpError(503, STILL_STOPPING, RETRY_AFTER)
    await app.member.remove(member)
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


def _find_member(app: AppState, text: str, *, or_absent: bool = False) -> failover.MemberId:
    """Look up a member by its name, its hex ID, or an ID prefix of at least 8 digits. The match must be unique.

    With `or_absent`, the members that are inactive or were left behind are searched if no other member matches.
    """

    def matches(member: failover.MemberId, name: str) -> bool:
        return name == text or (len(text) >= 8 and member.hex().startswith(text))

    found = [each.member for each in app.member.status().members if matches(each.member, each.name)]
    if or_absent and not found:
        found = [each.id for each in app.member.members if matches(each.id, each.name)]
    if len(found) != 1:
        problem = "no member has" if not found else "several members have"
        raise HttpError(404, f"{problem} this name or ID; see /status for the list of members")
    return found[0]


def _ok(text: str) -> Response:
    return Response(200, text.encode() + b"\n", TEXT)


def _unavailable(text: str) -> Response:
    return Response(503, text.encode() + b"\n", TEXT, (RETRY_AFTER,))
