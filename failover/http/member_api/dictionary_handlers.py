"""HTTP handlers for `/kv`, the replicated dictionary. Keys are strings and values are bytes.

The dictionary supports conditional writes, which take effect only if the key's current value has a given hash. The
handlers use the same hash as the value's ETag. A request with `If-Match` thus becomes a conditional write, so the
check and the write are atomic.
"""

from typing import Any

import trio

from failover.http.member_api.app_state import CLUSTER_TIMEOUT_S, AppState, idempotency_key
from failover.http.member_api.conditions import Conditions, etag
from failover.http.member_api.entries import entry, scan
from failover.http.member_api.watches import watch
from failover.http.messages import (
    BYTES,
    RETRY_AFTER,
    HttpError,
    Request,
    Response,
    Stream,
    from_path,
    json_response,
)
from failover.machines.changes import UNMET
from failover.machines.coding import number
from failover.machines.dictionary_machine import KEY_SIZE_MAX, VALUE_SIZE_MAX, Command, value_hash
from failover.machines.service.state import DICTIONARY

LIMIT, LIMIT_MAX = 100, 1_000
LIST_SIZE_MAX = 256 * 1024
"""Approximate limit on the total size of the values in one `GET /kv` response, in bytes.

Encoding this much data as JSON blocks the member's event loop for about 2 ms.
"""


async def get_value(app: AppState, request: Request, path: str) -> Response:
    """Handle `GET /kv/{key}`: return the value and its ETag."""
    key = _key(path)
    value = (await app.read(request)).dictionary.tree.get(key)
    if value is None:
        raise HttpError(404, "key not found")
    headers = (("etag", etag(value)),)
    if (conditions := Conditions.of(request)) is not None:
        current = value_hash(value)
        if not conditions.passes_match(current):
            raise HttpError(412, "the value does not have any of the ETags in If-Match")
        if not conditions.passes(current):
            return Response(304, b"", BYTES, headers)
    return Response(200, value, BYTES, headers)


async def put_value(app: AppState, request: Request, path: str) -> Response:
    """Handle `PUT /kv/{key}`: set the value and return its ETag."""
    if len(request.body) > VALUE_SIZE_MAX:
        raise HttpError(413, f"the value must be at most {VALUE_SIZE_MAX} bytes, got {len(request.body)}")
    if b"content-range" in request.headers:  # RFC 9110, section 14.5
        raise HttpError(400, "Content-Range is not supported; send the whole value")
    await _write(app, request, _key(path), request.body)
    return Response(204, headers=(("etag", etag(request.body)),))


async def delete_value(app: AppState, request: Request, path: str) -> Response:
    """Handle `DELETE /kv/{key}`: delete the key if it exists."""
    await _write(app, request, _key(path), None)
    return Response(204)


async def list_values(app: AppState, request: Request, _: str) -> Response | Stream:
    """Handle `GET /kv`: return one page of entries, or stream changes if the query contains `watch`."""
    prefix = request.query.get("prefix", "").encode()
    limit = request.integer("limit", LIMIT, 1, LIMIT_MAX)
    only_changes = request.query.get("watch") == "changes"
    if only_changes or request.flag("watch"):
        await app.read(request)
        last_id = request.header(b"last-event-id")
        return Stream(
            watch(app, prefix, last_id, with_present=not only_changes, allow_stale=request.flag("stale"))
        )
    after = request.query.get("after", "").encode()
    tree = (await app.read(request)).dictionary.tree
    entries: list[dict[str, Any]] = []
    size = 0
    for key, value in scan(tree, prefix, after):
        if len(entries) == limit or size > LIST_SIZE_MAX:
            return json_response({"entries": entries, "next": entries[-1]["key"]})
        entries.append(entry(key, value))
        size += len(value)
    return json_response({"entries": entries, "next": None})


async def _write(app: AppState, request: Request, key: bytes, value: bytes | None) -> None:
    conditions = Conditions.of(request)
    if conditions is None:
        await _write_if(app, request, key, value, None)
        return
    if conditions.none_match is not None and conditions.none_match.is_malformed:
        # Ignoring the header would overwrite a value that the client meant to protect.
        raise HttpError(400, "`If-None-Match` must be `*` or a list of quoted ETags")
    candidates = conditions.candidates()
    is_retryable = bool(idempotency_key(request))  # an invalid key is reported before a failed condition
    if candidates is not None and len(candidates) <= 1:
        is_written = bool(candidates) and await _write_if(app, request, key, value, candidates[0])
    elif is_retryable:
        # A retry would see another value and submit another command, which the cache would not recognize.
        raise HttpError(
            422, "with an Idempotency-Key, the condition must be `If-Match` with one ETag, or `If-None-Match: *`"
        )
    else:
        is_written = await _read_then_write(app, request, key, value, conditions)
    if not is_written:
        raise HttpError(
            412,
            "the If-Match or If-None-Match condition failed, so nothing was written; read the key again and retry",
        )


async def _read_then_write(
    app: AppState, request: Request, key: bytes, value: bytes | None, conditions: Conditions
) -> bool:
    """Write if the current value passes conditions that several values could pass. Return whether it did.

    A command can expect only one hash. This function evaluates the conditions itself, makes the write depend on
    the value that it saw, and starts over if another write came in between.
    """
    deadline = trio.current_time() + CLUSTER_TIMEOUT_S
    await app.catch_up()
    while trio.current_time() < deadline:
        current = value_hash(app.view.dictionary.tree.get(key))
        if not conditions.passes(current):
            return False
        if await _write_if(app, request, key, value, current):
            return True
    raise HttpError(503, "the value kept changing, so nothing was written; try again", RETRY_AFTER)


async def _write_if(
    app: AppState, request: Request, key: bytes, value: bytes | None, expected: bytes | None
) -> bool:
    """Write if `expected` is None or the hash of the current value. Return whether the write took effect."""
    command = Command(() if expected is None else ((key, expected),), ((key, value),))
    _, code, _ = await app.write(number(DICTIONARY, 1) + command.encode(), request)
    return code != UNMET


def _key(path: str) -> bytes:
    key = from_path(path, "the key").encode()
    if len(key) > KEY_SIZE_MAX:
        raise HttpError(400, f"the key must be at most {KEY_SIZE_MAX} bytes, got {len(key)}")
    return key
