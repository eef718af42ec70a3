"""HTTP handlers for backups and for recovery from a lost quorum."""

import hashlib
from collections.abc import AsyncGenerator, Iterator

import trio

import failover
from failover.http.member_api.app_state import CLUSTER_TIMEOUT_S, AppState
from failover.http.messages import BYTES, RETRY_AFTER, HttpError, Request, Response, Stream, json_response


async def backup(app: AppState, _: Request, path: str) -> Stream:
    """Handle `GET /backup`: stream a backup that includes every write acknowledged before the request."""
    with trio.move_on_after(CLUSTER_TIMEOUT_S):
        return Stream(_paced(await app.member.backup()), BYTES)
    raise HttpError(503, "cannot take a backup, because the cluster has no host", RETRY_AFTER)


async def _paced(chunks: Iterator[bytes]) -> AsyncGenerator[bytes]:
    """Yield the chunks, and let the member send its heartbeats between any two."""
    for chunk in chunks:
        await trio.lowlevel.checkpoint()
        if chunk:
            yield chunk


async def preview_recovery(app: AppState, _: Request, path: str) -> Response:
    """Handle `GET /recover`: report what `POST /recover` would keep and lose."""
    app.member.check_open()
    return _describe(app, app.member.loss())


async def recover(app: AppState, request: Request, _: str) -> Response:
    """Handle `POST /recover`: make this member the only member and the host, after the quorum was lost."""
    accept_loss = request.flag("accept_loss")
    if not accept_loss and app.member.status().host is None and (ahead := _names_ahead(app, app.member.loss())):
        raise HttpError(
            409, f"{' and '.join(ahead)} received later writes; recover there, or pass accept_loss=true"
        )
    logs_ahead = app.member.loss().logs_ahead
    if "plan" in request.query and request.query["plan"] != _plan_id(logs_ahead):
        raise HttpError(409, "the survivors or their writes have changed since they were listed; try again")
    try:
        give_up = logs_ahead if accept_loss else ()
        return _describe(app, await app.member.continue_alone(accept_loss=accept_loss, give_up=give_up))
    except failover.LossNotAccepted:
        lost = app.member.loss().entries
        raise HttpError(
            409, f"this machine lacks {lost} committed log entries; recover on another, or pass accept_loss=true"
        ) from None
    except failover.Refused as error:
        raise HttpError(409, str(error).replace("wait for QuorumLost", "try again in a few seconds")) from None


def _plan_id(logs_ahead: tuple[failover.LogEnd, ...]) -> str:
    """Return a value that changes if a recovery would give up other writes."""
    return hashlib.sha256(repr(logs_ahead).encode()).hexdigest()[:16]


def _names_ahead(app: AppState, loss: failover.Loss) -> list[str]:
    names = {each.member: each.name for each in app.member.status().members}
    return sorted(names.get(member, member.hex()[:8]) for member in loss.ahead)


def _describe(app: AppState, loss: failover.Loss) -> Response:
    status = app.member.status()
    return json_response(
        {
            "success": True,
            "name": status.name,
            "has_host": status.host is not None,
            "last_log_index": loss.held,
            "entries_lost": loss.entries,
            "left_behind": [member.hex() for member in loss.left_behind],
            "ahead": _names_ahead(app, loss),
            "ahead_log_index": max((each.index for each in loss.logs_ahead), default=0),
            "plan": _plan_id(loss.logs_ahead),
        }
    )
