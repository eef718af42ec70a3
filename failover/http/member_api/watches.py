"""`GET /kv?watch`: streams the changes to the key-value store as server-sent events.

The store keeps no history. A watch instead compares the view that it sent last with the current one, so it reports
only the latest value of a key that changes quickly.

An event ID names a state of the store by its log index and digest, which are the same on every member. A client
can resume from an ID if the store is still in that state, or if this member has kept the view. Any other ID gets a
`reset` event and all entries.
"""

import json
import math
from collections.abc import AsyncGenerator, Iterable, Iterator
from itertools import islice

import trio

from failover.http.member_api.app_state import AppState
from failover.http.member_api.entries import entry, scan
from failover.http.messages import HttpError, unavailable_event
from failover.machines.service.state import ServiceView
from failover.machines.tree import Tree, differences

KEEPALIVE_INTERVAL_S = 15.0
"""Seconds between keepalive comments on an idle event stream, so that proxies do not close it."""
CONFIRM_INTERVAL_S = 2.0
"""Seconds between the read barriers with which a watch confirms that its member is up to date."""
CONFIRM_TIMEOUT_S = 6.0
"""Seconds that a watch waits for such a barrier before it ends. An ordinary failover takes less."""
ENTRIES_PER_CHUNK = 64
"""Number of entries sent per chunk of an event stream. The member's other tasks run between chunks."""
RESUMABLE_MAX = 16
"""Number of views kept for watches that have ended. Each one holds on to the values overwritten since then."""

_INCOMPLETE = b"id: incomplete\n\n"
"""Precedes each group of entries, so that a client that disconnects in the middle of one gets a reset.

Resuming from the previous ID would miss a key that the group changed and that has since changed back. IDs are sent
in blocks of their own, so an entry is always a single `data:` line for clients that parse the stream by hand.
"""


async def watch(
    app: AppState, prefix: bytes, last_id: str, *, with_present: bool, allow_stale: bool
) -> AsyncGenerator[bytes]:
    """Yield the events that bring a client up to date, then a `present` event, and then each change.

    Unless `allow_stale` is true, the caller must have passed a read barrier, and the stream ends with an
    `unavailable` event when this member can no longer confirm that it is up to date.
    """
    seen = app.view
    for chunk in _catch_up(app, seen, prefix, last_id, with_present=with_present):
        yield chunk
    sent_at = trio.current_time()
    confirm_at = math.inf if allow_stale else sent_at + CONFIRM_INTERVAL_S
    announced = seen
    try:
        yield b"event: present\nretry: 1000\nid: %s\ndata: {}\n\n" % _id(seen).encode()
        while True:
            with trio.move_on_at(min(confirm_at, sent_at + KEEPALIVE_INTERVAL_S)):
                await _wait_for_change(app, seen)
            if trio.current_time() >= confirm_at:
                try:
                    await app.catch_up(CONFIRM_TIMEOUT_S)
                except HttpError:
                    yield unavailable_event("this member has lost contact with the host")
                    return
                confirm_at = trio.current_time() + CONFIRM_INTERVAL_S
            before, seen = seen, app.view
            has_sent = False
            for chunk in _chunks(_changes(before.dictionary.tree, seen, prefix)):
                yield chunk if has_sent else _INCOMPLETE + chunk
                has_sent = True
            if has_sent or trio.current_time() >= sent_at + KEEPALIVE_INTERVAL_S:
                announced, sent_at = seen, trio.current_time()
                yield b"%sid: %s\n\n" % (b"" if has_sent else b": nothing new\n", _id(seen).encode())
    finally:
        _keep_for_resuming(app, announced)


def _catch_up(
    app: AppState, view: ServiceView, prefix: bytes, last_id: str, *, with_present: bool
) -> Iterator[bytes]:
    """Yield the events that precede the `present` event."""
    known = view.dictionary.tree if last_id == _id(view) else app.resumable.get(last_id)
    yield _INCOMPLETE
    if known is not None:
        yield from _chunks(_changes(known, view, prefix))
        return
    if last_id:
        yield b"event: reset\ndata: {}\n\n"
    if last_id or with_present:
        yield from _chunks(scan(view.dictionary.tree, prefix))


async def _wait_for_change(app: AppState, seen: ServiceView) -> None:
    await app.wait_for(seen.dictionary.hub, lambda: app.view.dictionary.tree is not seen.dictionary.tree)


def _id(view: ServiceView) -> str:
    # The index alone is ambiguous, because a restored or recreated cluster uses the same indexes again.
    return f"{view.dictionary.index}-{view.dictionary_digest[:8].hex()}"


def _keep_for_resuming(app: AppState, view: ServiceView) -> None:
    app.resumable[_id(view)] = view.dictionary.tree
    if len(app.resumable) > RESUMABLE_MAX:
        del app.resumable[next(iter(app.resumable))]


def _changes(before: Tree[bytes], view: ServiceView, prefix: bytes) -> Iterator[tuple[bytes, bytes | None]]:
    return ((key, new) for key, _, new in differences(before, view.dictionary.tree) if key.startswith(prefix))


def _chunks(entries: Iterable[tuple[bytes, bytes | None]]) -> Iterator[bytes]:
    remaining = iter(entries)
    while some := list(islice(remaining, ENTRIES_PER_CHUNK)):
        yield b"".join(b"data: %s\n\n" % json.dumps(entry(key, value)).encode() for key, value in some)
