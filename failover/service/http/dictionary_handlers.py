"""HTTP handlers for `/kv`, the replicated dictionary. Keys are strings and values are bytes.

The dictionary supports conditional writes, which take effect only if the key's current value has a given hash. The
handlers use the same hash as the value's ETag. A request with `If-Match` thus becomes a conditional write, so the
check and the write are atomic.
"""

from __future__ import annotations

import base64
import json
from collections.abc import AsyncGenerator, Iterable
from itertools import islice
from typing import Any

import trio

from failover.machines.changes import UNMET
from failover.machines.coding import number
from failover.machines.dictionary_machine import KEY_SIZE_MAX, VALUE_HASH_SIZE, VALUE_SIZE_MAX, Command, value_hash
from failover.machines.tree import Tree, differences
from failover.service.http.app_state import AppState
from failover.service.http.messages import BYTES, HttpError, Request, Response, Stream, from_path, json_response
from failover.service.state import DICTIONARY

LIMIT, LIMIT_MAX = 100, 1_000
LIST_SIZE_MAX = 256 * 1024
"""Approximate limit on the total size of the values in one `GET /kv` response, in bytes.

Encoding this much data as JSON blocks the member's event loop for about 2 ms.
"""
KEEPALIVE_INTERVAL_S = 15.0
"""Seconds between keepalive comments on an idle event stream, so that proxies do not close it."""
ENTRIES_PER_CHUNK = 64
"""Number of entries sent per chunk of an event stream. The member's other tasks run between chunks."""


async def get_value(app: AppState, request: Request, path: str) -> Response:
    """Handle `GET /kv/{key}`: return the value and its ETag."""
    key = _key(path)
    value = (await app.read(request)).dictionary.tree.get(key)
    if value is None:
        raise HttpError(404, "key not found")
    tag = _etag(value)
    is_known = request.headers.get(b"if-none-match") == tag.encode()
    return Response(304 if is_known else 200, b"" if is_known else value, BYTES, (("etag", tag),))


async def put_value(app: AppState, request: Request, path: str) -> Response:
    """Handle `PUT /kv/{key}`: set the value and return its ETag."""
    if len(request.body) > VALUE_SIZE_MAX:
        raise HttpError(413, f"the value must be at most {VALUE_SIZE_MAX} bytes, got {len(request.body)}")
    await _write(app, request, _key(path), request.body)
    return Response(204, headers=(("etag", _etag(request.body)),))


async def delete_value(app: AppState, request: Request, path: str) -> Response:
    """Handle `DELETE /kv/{key}`: delete the key if it exists."""
    await _write(app, request, _key(path), None)
    return Response(204)


async def list_values(app: AppState, request: Request, _: str) -> Response | Stream:
    """Handle `GET /kv`: return one page of entries, or stream changes if the query contains `watch`."""
    prefix = request.query.get("prefix", "").encode()
    if "watch" in request.query:
        return Stream(_watch(app, prefix, with_present=request.query["watch"] != "changes"))
    limit = int(request.number("limit", LIMIT, 1, LIMIT_MAX))
    after = request.query.get("after", "").encode()
    tree = (await app.read(request)).dictionary.tree
    entries: list[dict[str, Any]] = []
    size = 0
    for key, value in _scan(tree, prefix, after):
        if len(entries) == limit or size > LIST_SIZE_MAX:
            return json_response({"entries": entries, "next": entries[-1]["key"]})
        entries.append(_entry(key, value))
        size += len(value)
    return json_response({"entries": entries, "next": None})


async def _write(app: AppState, request: Request, key: bytes, value: bytes | None) -> None:
    expected = _expected(request)
    conditions = () if expected is None else ((key, expected),)
    command = number(DICTIONARY, 1) + Command(conditions, ((key, value),)).encode()
    _, code, _ = await app.write(command, request)
    if code == UNMET:
        raise HttpError(
            412,
            "the If-Match or If-None-Match condition failed, so nothing was written; read the key again and retry",
        )


def _expected(request: Request) -> bytes | None:
    """Return the hash that the key's current value must have for a conditional write to succeed.

    The hash is derived from the `If-Match` or `If-None-Match` header. Returns None if the request has neither
    header.
    """
    match, none_match = request.header(b"if-match"), request.header(b"if-none-match")
    if none_match:
        if none_match != "*" or match:
            raise HttpError(
                400,
                "a conditional write needs either `If-None-Match: *` (the key must not exist) or "
                "`If-Match` with one ETag",
            )
        return value_hash(None)
    if not match:
        return None
    try:
        expected = bytes.fromhex(match.strip('"'))
    except ValueError:
        expected = b""
    if len(expected) != VALUE_HASH_SIZE:
        raise HttpError(400, "`If-Match` must be a single ETag from a GET or PUT of the key")
    return expected


def _key(path: str) -> bytes:
    key = from_path(path, "the key").encode()
    if len(key) > KEY_SIZE_MAX:
        raise HttpError(400, f"the key must be at most {KEY_SIZE_MAX} bytes, got {len(key)}")
    return key


def _etag(value: bytes) -> str:
    return f'"{value_hash(value).hex()}"'


def _entry(key: bytes, value: bytes | None) -> dict[str, Any]:
    """Return a dictionary entry as JSON data.

    If the value is valid UTF-8, it goes into the field "value" as a string. Otherwise it is Base64-encoded and
    goes into the field "base64". For a deleted key, the field "value" is null.
    """
    entry: dict[str, Any] = {"key": key.decode("utf-8", "replace")}
    if value is None:
        return entry | {"value": None}
    try:
        entry["value"] = value.decode()
    except UnicodeDecodeError:
        entry["base64"] = base64.b64encode(value).decode()
    return entry | {"etag": _etag(value)}


def _scan(tree: Tree[bytes], prefix: bytes, after: bytes = b"") -> Iterable[tuple[bytes, bytes]]:
    """Yield the entries whose keys start with `prefix` and sort after `after`."""
    for key, value in tree.items(max(prefix, after)):
        if not key.startswith(prefix):
            return
        if key != after:
            yield key, value


async def _watch(app: AppState, prefix: bytes, *, with_present: bool) -> AsyncGenerator[bytes]:
    """Yield a server-sent event for each change to a key that starts with `prefix`.

    The stream has three parts: the existing entries (only if `with_present` is true), a marker event named
    `present`, and then the changes. If a key changes several times in quick succession, only its latest value is
    sent.
    """
    seen = app.view.dictionary
    entries = iter(_scan(seen.tree, prefix)) if with_present else iter(())
    while present := list(islice(entries, ENTRIES_PER_CHUNK)):
        yield _events(present)
    yield b"event: present\ndata: {}\n\n"
    while True:
        with trio.move_on_after(KEEPALIVE_INTERVAL_S):
            await app.wait_for(seen.hub, lambda: app.view.dictionary.tree is not seen.tree)  # noqa: B023
        now = app.view.dictionary
        changes = ((key, new) for key, _, new in differences(seen.tree, now.tree) if key.startswith(prefix))
        seen, has_sent = now, False
        while some := list(islice(changes, ENTRIES_PER_CHUNK)):
            yield _events(some)
            has_sent = True
        if not has_sent:
            yield b": nothing new\n\n"


def _events(entries: Iterable[tuple[bytes, bytes | None]]) -> bytes:
    return b"".join(b"data: %s\n\n" % json.dumps(_entry(key, value)).encode() for key, value in entries)
