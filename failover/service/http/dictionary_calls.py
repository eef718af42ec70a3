"""HTTP handlers for `/kv`, the replicated dictionary. Keys are strings and values are bytes.

A value's ETag is the hash that the dictionary's conditional writes compare. `If-Match` therefore becomes a
condition of the command, and is checked atomically when the write is applied.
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
from failover.machines.dictionary_machine import KEY_SIZE_MAX, MARK_SIZE, VALUE_SIZE_MAX, Command, mark
from failover.machines.tree import Tree, differences
from failover.service.http.messages import BYTES, Answer, Refusal, Request, Stream, from_path, json_answer
from failover.service.http.served import Served
from failover.service.state import DICTIONARY

LIMIT_MAX = 1_000
LIST_SIZE_MAX = 256 * 1024
"""Approximate limit in bytes for the values in one listing. Encoding this much JSON blocks the member for 2 ms."""
QUIET_S = 15.0
"""Seconds between keepalive comments on an idle event stream, so that proxies do not close it."""
PIECE = 64
"""Number of entries sent per chunk of an event stream. The member's other tasks run between chunks."""


async def get_value(served: Served, request: Request, path: str) -> Answer:
    """Handle `GET /kv/{key}`: return the value and its ETag."""
    key = _key(path)
    value = (await served.newest(request)).dictionary.tree.get(key)
    if value is None:
        raise Refusal(404, "key not found")
    tag = _tag(value)
    is_known = request.headers.get(b"if-none-match") == tag.encode()
    return Answer(304 if is_known else 200, b"" if is_known else value, BYTES, (("etag", tag),))


async def put_value(served: Served, request: Request, path: str) -> Answer:
    """Handle `PUT /kv/{key}`: set the value and return its ETag."""
    if len(request.body) > VALUE_SIZE_MAX:
        raise Refusal(413, f"the value must be at most {VALUE_SIZE_MAX} bytes, got {len(request.body)}")
    await _write(served, request, _key(path), request.body)
    return Answer(204, headers=(("etag", _tag(request.body)),))


async def delete_value(served: Served, request: Request, path: str) -> Answer:
    """Handle `DELETE /kv/{key}`: delete the key if it exists."""
    await _write(served, request, _key(path), None)
    return Answer(204)


async def list_values(served: Served, request: Request, _: str) -> Answer | Stream:
    """Handle `GET /kv`: return one page of entries, or stream changes if the query contains `watch`."""
    prefix = request.query.get("prefix", "").encode()
    if "watch" in request.query:
        return Stream(_watch(served, prefix, with_present=request.query["watch"] != "changes"))
    limit = int(request.number("limit", 100, 1, LIMIT_MAX))
    after = request.query.get("after", "").encode()
    tree = (await served.newest(request)).dictionary.tree
    entries: list[dict[str, Any]] = []
    size = 0
    for key, value in _from(tree, prefix, after):
        if len(entries) == limit or size > LIST_SIZE_MAX:
            return json_answer({"entries": entries, "next": entries[-1]["key"]})
        entries.append(_entry(key, value))
        size += len(value)
    return json_answer({"entries": entries, "next": None})


async def _write(served: Served, request: Request, key: bytes, value: bytes | None) -> None:
    expected = _expected(request)
    conditions = () if expected is None else ((key, expected),)
    command = number(DICTIONARY, 1) + Command(conditions, ((key, value),)).encode()
    _, code, _ = await served.write(command, request)
    if code == UNMET:
        raise Refusal(
            412, "the key's current value does not match the condition, so nothing was written; read it and retry"
        )


def _expected(request: Request) -> bytes | None:
    """Return the hash that the request's precondition requires of the current value, or None if there is none."""
    match, none_match = request.header(b"if-match"), request.header(b"if-none-match")
    if none_match:
        if none_match != "*" or match:
            raise Refusal(
                400,
                "a conditional write needs either `If-None-Match: *` (the key must not exist) or "
                "`If-Match` with one ETag",
            )
        return mark(None)
    if not match:
        return None
    try:
        expected = bytes.fromhex(match.strip('"'))
    except ValueError:
        expected = b""
    if len(expected) != MARK_SIZE:
        raise Refusal(400, "`If-Match` must be a single ETag from a GET or PUT of the key")
    return expected


def _key(path: str) -> bytes:
    key = from_path(path, "the key").encode()
    if len(key) > KEY_SIZE_MAX:
        raise Refusal(400, f"the key must be at most {KEY_SIZE_MAX} bytes, got {len(key)}")
    return key


def _tag(value: bytes) -> str:
    return f'"{mark(value).hex()}"'


def _entry(key: bytes, value: bytes | None) -> dict[str, Any]:
    """Return an entry's JSON form. The value is a string if it is UTF-8, base64 if not, and null if deleted."""
    entry: dict[str, Any] = {"key": key.decode("utf-8", "replace")}
    if value is None:
        return entry | {"value": None}
    try:
        entry["value"] = value.decode()
    except UnicodeDecodeError:
        entry["base64"] = base64.b64encode(value).decode()
    return entry | {"etag": _tag(value)}


def _from(tree: Tree[bytes], prefix: bytes, after: bytes = b"") -> Iterable[tuple[bytes, bytes]]:
    """Yield the entries whose keys start with `prefix` and sort after `after`."""
    for key, value in tree.items(max(prefix, after)):
        if not key.startswith(prefix):
            return
        if key != after:
            yield key, value


async def _watch(served: Served, prefix: bytes, *, with_present: bool) -> AsyncGenerator[bytes]:
    """Yield server-sent events: the current entries if `with_present`, then a `present` event, then each change.

    Changes to a key in quick succession are coalesced into one event with the latest value.
    """
    seen = served.picture.dictionary
    entries = iter(_from(seen.tree, prefix)) if with_present else iter(())
    while present := list(islice(entries, PIECE)):
        yield _events(present)
    yield b"event: present\ndata: {}\n\n"
    while True:
        with trio.move_on_after(QUIET_S):
            await served.until(seen.hub, lambda: served.picture.dictionary.tree is not seen.tree)  # noqa: B023
        now = served.picture.dictionary
        changes = ((key, new) for key, _, new in differences(seen.tree, now.tree) if key.startswith(prefix))
        seen, has_sent = now, False
        while some := list(islice(changes, PIECE)):
            yield _events(some)
            has_sent = True
        if not has_sent:
            yield b": nothing new\n\n"


def _events(entries: Iterable[tuple[bytes, bytes | None]]) -> bytes:
    return b"".join(b"data: %s\n\n" % json.dumps(_entry(key, value)).encode() for key, value in entries)
