"""The state and the helper functions that all HTTP handlers share.

The helpers read and write the replicated state, enforce timeouts, and convert library exceptions to HTTP errors.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

import trio

import failover
from failover.http.member_api.log_stream import LogStream
from failover.http.member_api.service_control import ServiceControl
from failover.http.member_api.shared_barrier import SharedBarrier
from failover.http.member_api.shared_writes import SharedWrites
from failover.http.messages import RETRY_AFTER, HttpError, Request
from failover.machines import DictionaryView, Full, QueueView
from failover.machines.changes import FULL, Listeners, read_reply, wait_for_index, wait_until
from failover.machines.coding import Reader
from failover.machines.service.idempotency_cache import KEY_REUSED, KEY_SIZE_MAX
from failover.machines.service.state import DICTIONARY, TOPICS, ServiceView, once
from failover.machines.tree import Tree

CLUSTER_TIMEOUT_S = 10.0
"""Seconds to wait for the cluster before failing an HTTP request.

This is long enough to cover a failover, which takes a few seconds.
"""
WAITING_MAX = 64
"""Maximum number of event streams and long polls that can be open at the same time.

Every change to the replicated state wakes each open stream and poll, so their number must be limited.
"""
COALESCE_DELAY_S = 0.02
"""Seconds that an event stream or long poll sleeps after a change to the state has woken it.

The delay lets it handle a burst of changes in one pass.
"""
STALE_HINT = "add ?stale to the URL"
NO_HOST = f"no host is available; {STALE_HINT} to read this member's possibly outdated copy"


@dataclass
class AppState:
    """The member that an HTTP server exposes, and the state that the server's handlers share."""

    member: failover.Member
    logs: LogStream
    stop: Callable[[], None] | None = None
    """The function that `POST /stop` calls to shut the member down. If None, that endpoint is disabled."""
    clock: Callable[[], float] = field(default_factory=lambda: failover.Surroundings().clock)
    """The clock that the member uses for the timestamps in its status."""
    coordinator: ServiceControl | None = None
    """Set for `failover run` and `failover member`, and None for a program that calls `serve_http` itself."""
    barrier: SharedBarrier = field(init=False)
    writes: SharedWrites = field(init=False)
    response_counts: Counter[tuple[str, int]] = field(default_factory=Counter)
    """Number of responses sent, by method and status code."""
    waiting: int = 0
    """Number of open event streams and long polls."""
    resumable: dict[str, Tree[bytes]] = field(default_factory=dict)
    """The contents of the key-value store at the last event ID of each recently ended watch, oldest first."""

    def __post_init__(self) -> None:
        """Create the helpers that batch the reads and the writes of all connections."""
        self.barrier = SharedBarrier(self.member)
        self.writes = SharedWrites(self.member, CLUSTER_TIMEOUT_S)

    @property
    def view(self) -> ServiceView:
        """This member's local view of the state, which may be stale."""
        view = self.member.state
        assert isinstance(view, ServiceView)
        return view

    def check_capacity(self) -> None:
        """Raise HttpError (503) if the limit on event streams and long polls has been reached."""
        if self.waiting >= WAITING_MAX:
            message = f"the limit of {WAITING_MAX} concurrent event streams and long polls has been reached"
            raise HttpError(503, message, RETRY_AFTER)

    @contextmanager
    def counted(self) -> Iterator[None]:
        """Count the `with` block as one open event stream or long poll, toward the limit `WAITING_MAX`."""
        self.waiting += 1
        try:
            yield
        finally:
            self.waiting -= 1

    async def wait_for(self, hub: Listeners, condition: Callable[[], object]) -> None:
        """Wait until `condition()` is true.

        The condition is checked again whenever the replicated state has changed. Raises Closed if the member stops
        during the wait.
        """
        while not condition():
            seen = self.member.state
            await wait_until(self.member, hub, lambda: self.member.state is not seen)  # noqa: B023
            await trio.sleep(COALESCE_DELAY_S)

    async def read(self, request: Request) -> ServiceView:
        """Return a view of the state that includes every write that was committed before the request arrived.

        If the request has the `stale` query parameter, return this member's local view without contacting the
        host.
        """
        if not request.flag("stale"):
            await self.catch_up()
        return self.view

    async def catch_up(self, timeout_s: float = CLUSTER_TIMEOUT_S) -> None:
        """Wait until `view` includes every write committed so far. Raises HttpError (503) on a timeout."""
        with trio.CancelScope(deadline=trio.current_time() + timeout_s) as scope:
            await self.barrier.wait()
        if scope.cancelled_caught:
            raise HttpError(503, NO_HOST, RETRY_AFTER)

    async def write(self, command: bytes, request: Request | None = None) -> tuple[int, int, Reader]:
        """Submit a command, and wait until this member has applied it.

        If `request` has an Idempotency-Key header, a retry with the same key does not apply the command again.

        Returns the command's log index, the status code from the state machine's reply, and a `Reader` for the
        rest of that reply.
        """
        key = idempotency_key(request) if request else b""
        payload, kind = once(key, command) if key else command, command[0]
        if kind == DICTIONARY:
            answer = await self.writes.request(payload)
        else:
            answer = await self.member.request(payload, CLUSTER_TIMEOUT_S)
        if answer[0] == KEY_REUSED:
            raise HttpError(422, "this Idempotency-Key was already used for a different write")
        code, index, rest = read_reply(answer)
        if code == FULL:
            raise Full("the size limit of the replicated state has been reached")
        await wait_for_index(self.member, self._part(kind).hub, lambda: self._part(kind).index, index)
        return index, code, rest

    def _part(self, kind: int) -> DictionaryView[str, bytes] | QueueView:
        view = self.view
        return view.dictionary if kind == DICTIONARY else view.topics if kind == TOPICS else view.queue


def idempotency_key(request: Request) -> bytes:
    """Return the request's idempotency key, which may be bare or a quoted string (RFC 8941, section 3.3.3)."""
    key = request.headers.get(b"idempotency-key", b"")
    if len(key) > 2 and key[0] == key[-1] == ord('"'):
        key = re.sub(rb'\\(["\\])', rb"\1", key[1:-1])
    if len(key) > KEY_SIZE_MAX:
        raise HttpError(400, f"Idempotency-Key must be at most {KEY_SIZE_MAX} bytes, got {len(key)}")
    return key


def to_http_error(error: failover.FailoverError) -> HttpError:
    """Map a library exception to an HTTP error response."""
    match error:
        case failover.UsageError():
            return HttpError(400, str(error))
        case Full():
            return HttpError(
                507, f"{error}, so nothing was written; delete keys or consume messages to free space"
            )
        case failover.OutcomeUnknown():
            return HttpError(504, f"{error}; retrying is safe if the write had an Idempotency-Key header")
        case failover.NotHost() | failover.Closed():
            return HttpError(503, str(error), RETRY_AFTER)
        case failover.Refused():
            return HttpError(409, str(error))
        case _:
            return HttpError(500, str(error))
