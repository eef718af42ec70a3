"""Runs a member in a background thread, for programs with their own main loop, such as pygame, pyglet or asyncio.

with failover.start_member(Board(), storage="game.db", ticket=ticket, serve=serve, wake=post) as member:
    while running:
        for event in member.poll():
            show(event)
        draw(member.state)

An asyncio program can await the futures that the methods return:

async with failover.start_member(Board(), storage="game.db", ticket=ticket) as member:
    reply = await member.request(move)
"""

from __future__ import annotations

import logging
import os
import sys
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Future, wait
from contextlib import suppress
from types import TracebackType
from typing import Any, Generic, Literal, TypeVar

import trio

from failover.errors import Closed, OutcomeUnknown
from failover.events import Event
from failover.ids import Epoch, Generation, MemberId
from failover.member import Member, open_member
from failover.net.sockets import Transport
from failover.node.bootstrap.group import Group
from failover.node.discovery.shared_codes import Invitation
from failover.node.discovery.short_codes import CODE_S
from failover.node.hosting.host import Host
from failover.node.membership.presence import MemberPresence
from failover.node.recovery.generations import Loss
from failover.node.requests.unreliable import Unreliable, check_unreliable
from failover.node.runtime.call_result import CallResult, is_in_asyncio
from failover.node.runtime.fitness import Fitness
from failover.node.runtime.process_timing import switch_threads_quickly
from failover.node.runtime.surroundings import Surroundings
from failover.node.status import Status
from failover.settings import Settings
from failover.state.cluster_info import Invite
from failover.state.state_machine import StateMachine, View
from failover.storage.contract import Storage

log = logging.getLogger("failover")

_T = TypeVar("_T")

SEND_QUEUE_MAX = 256
"""The maximum number of unreliable messages that can wait for the member's thread to send them.

If the queue is full, the oldest message is dropped.
"""

CLOSE_TIMEOUT_S = 10.0
"""How many seconds `close` waits for the server function to exit before logging that it is stuck.

After logging, `close` keeps waiting, unless it was called from an asyncio event loop.
"""
CTRL_C_POLL_S = 0.1
"""On Windows, the interval in seconds between checks for Ctrl+C while waiting for a member to open."""


class MemberThread(Generic[View]):
    """A `Member` that runs in a background thread and can be used from any other thread.

    Methods do not block unless their documentation says so. Most return a `concurrent.futures.Future`, which
    asyncio programs can also `await`. The future raises the same exceptions as the corresponding `Member` method.
    If the member is closed during the call, the future raises `OutcomeUnknown`. If the member was already closed,
    the future raises `Closed`, and the call had no effect.

    Normally, `start_member` creates and opens a `MemberThread` for you. If the player must be able to cancel a
    slow join, take these steps instead:

    1. Call the constructor. Pass the keyword arguments for `open_member` in the `options` dictionary.
    2. Call `start`, which blocks until the member is open.
    3. To cancel, call `close` from another thread. `start` then raises `Closed`.
    """

    def __init__(self, machine: StateMachine[View], options: dict[str, Any]) -> None:
        self._machine = machine
        self._options = options
        self._opened: Future[Member[View]] = Future()
        self._token: trio.lowlevel.TrioToken | None = None
        self._has_begun = threading.Event()
        """Set once the member's thread has stored its trio token in `_token`.

        The event is also set if the thread fails earlier, so that `close` does not wait forever.
        """
        self._is_closed = False
        self._scope = trio.CancelScope()
        self._nursery: trio.Nursery | None = None
        self._to_send: deque[tuple[bytes, MemberId | Literal["host", "all"]]] = deque(maxlen=SEND_QUEUE_MAX)
        self._thread = threading.Thread(target=self._run, name="failover member", daemon=True)

    # --- lifecycle ---

    def start(self) -> None:
        """Start the thread and block until the member is open. Raises the same exceptions as `open_member`."""
        switch_threads_quickly()
        self._thread.start()
        try:
            _result_or_ctrl_c(self._opened)
        # Close the member on any error, including Ctrl+C. If `start_member` raises, its caller never receives this
        # object and so cannot close it.
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Stop the member and wait for its thread to exit. Calling this method again is harmless.

        If this member is the host, it first hands over the host role. The call blocks for up to two seconds, plus
        the time that the server function takes to exit.

        In an asyncio program, use `async with` or `await asyncio.to_thread(member.close)`. Calling `close`
        directly blocks the event loop. If the server function is waiting for that loop, the two threads deadlock.
        To break such a deadlock, `close` gives up after ten seconds when it is called from an event loop.
        """
        self._is_closed = True
        if self._thread.ident is None:
            return  # the thread has not started; if it starts later, it sees `_is_closed` and exits
        self._has_begun.wait()
        if self._token is not None:
            with suppress(trio.RunFinishedError):
                self._token.run_sync_soon(self._scope.cancel)
        self._thread.join(CLOSE_TIMEOUT_S)
        if not self._thread.is_alive():
            return
        if is_in_asyncio():
            log.error(
                "the server function has not exited after %g s; possible deadlock: close() is blocking an "
                "asyncio loop that the function might need",
                CLOSE_TIMEOUT_S,
            )
            return
        log.warning(
            "the server function has not exited after %g s; close() is still waiting for it", CLOSE_TIMEOUT_S
        )
        self._thread.join()

    def __enter__(self) -> MemberThread[View]:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    async def __aenter__(self) -> MemberThread[View]:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        import asyncio  # noqa: PLC0415

        await asyncio.to_thread(self.close)

    def _run(self) -> None:
        try:
            trio.run(self._main)
            error: BaseException = Closed("this member was closed before it finished starting")
        except BaseException as raised:
            if self._opened.done():
                raise
            error = _unwrap_group(raised)
        finally:
            self._has_begun.set()
        if not self._opened.done():
            self._opened.set_exception(error)

    async def _main(self) -> None:
        self._token = trio.lowlevel.current_trio_token()
        self._has_begun.set()
        if self._is_closed:
            return
        with self._scope:
            async with open_member(self._machine, **self._options) as member, trio.open_nursery() as nursery:
                self._nursery = nursery
                self._opened.set_result(member)
                await trio.sleep_forever()

    # --- queries: thread-safe, return immediately ---

    @property
    def _member(self) -> Member[View]:
        return self._opened.result()

    @property
    def id(self) -> MemberId:
        """This member's id."""
        return self._member.id

    @property
    def state(self) -> View:
        """The latest immutable view of the application's state. See `Member.state`."""
        return self._member.state

    @property
    def is_host(self) -> bool:
        """Whether this member is the host right now."""
        return self._member.is_host

    @property
    def members(self) -> tuple[MemberPresence, ...]:
        """Every member of the cluster, and whether it is connected. See `Member.members`."""
        return self._member.members

    @property
    def failures_survived(self) -> int:
        """How many members can crash at once without stopping the game. See `Member.failures_survived`."""
        return self._member.failures_survived

    @property
    def epoch(self) -> Epoch | None:
        """The current `Epoch` if this member is the host, or else None.

        An epoch identifies the period during which one member is the host.
        """
        return self._member.epoch

    def poll(self) -> list[Event]:
        """Return the events that have occurred since the last call."""
        return self._member.poll()

    # --- unreliable messages: thread-safe, return immediately ---

    def send_unreliable(self, body: bytes, to: MemberId | Literal["host", "all"] = "host") -> None:
        """Queue a best-effort message for the member's thread to send. Never blocks.

        `Member.send_unreliable` explains when a message is dropped. This method adds two more cases: the member is
        closed, or the queue overflows. The queue keeps the newest 256 messages. These two kinds of drops are not
        counted in the member's status.

        Raises:
            UsageError: `body` has an invalid size, or `to` is not a valid recipient.
        """
        check_unreliable(body, to)
        self._to_send.append((body, to))
        assert self._token is not None
        with suppress(trio.RunFinishedError):
            self._token.run_sync_soon(self._send_waiting, idempotent=True)

    def poll_unreliable(self) -> list[Unreliable]:
        """Return the unreliable messages received since the last call. See `Member.poll_unreliable`."""
        return self._member.poll_unreliable()

    def _send_waiting(self) -> None:
        try:
            while self._to_send:
                self._member.send_unreliable(*self._to_send.popleft())
        except Closed:
            self._to_send.clear()

    # --- calls that run in the member's thread and return a future ---

    def request(self, body: bytes, timeout: float | None = None, *, key: bytes | None = None) -> CallResult[bytes]:
        """Send a request to the host and return a future for the reply. See `Member.request`.

        Canceling the future does not withdraw the request.
        """
        return self._call(lambda: self._member.request(body, timeout, key=key))

    def new_key(self) -> bytes:
        """Return a new idempotency key directly, not as a future. Thread-safe. See `Member.new_key`."""
        return self._member.new_key()

    def invite(self, *, uses: int = 1, expires_s: float = 86_400.0) -> CallResult[str]:
        """Open an invite and return a future for its ticket. See `Member.invite`."""
        return self._call(lambda: self._member.invite(uses=uses, expires_s=expires_s))

    def short_code(self, *, uses: int = 1, valid_s: float = CODE_S, listed: str = "") -> CallResult[str]:
        """Create a short code that players can type to join, and return a future for it.

        If you pass a title as the `listed` argument, the code is published on the LAN, and anyone on the LAN can
        join. See `Member.short_code`.
        """
        return self._call(lambda: self._member.short_code(uses=uses, valid_s=valid_s, listed=listed))

    @property
    def invitation(self) -> Invitation | None:
        """The cluster's newest open short code with a matching ticket, or None. See `Member.invitation`."""
        return self._member.invitation

    def relist(self, title: str | None) -> CallResult[None]:
        """Change the title under which the short code is listed, or hide it with None. See `Member.relist`."""

        async def relist() -> None:
            self._member.relist(title)

        return self._call(relist)

    def close_short_code(self) -> CallResult[None]:
        """Close the open short code, if any. See `Member.close_short_code`."""

        async def close() -> None:
            self._member.close_short_code()

        return self._call(close)

    def invites(self) -> tuple[Invite, ...]:
        """Return the open invites directly, not as a future. See `Member.invites`."""
        return self._member.invites()

    def close_invite(self, invite_id: bytes) -> CallResult[None]:
        """Permanently close an invite. See `Member.close_invite`."""
        return self._call(lambda: self._member.close_invite(invite_id))

    @property
    def fingerprint(self) -> str:
        """A 16-character hash of this member's public key, which players can read aloud to verify its identity."""
        return self._member.fingerprint

    def admit(self, member: MemberId) -> CallResult[None]:
        """Approve a waiting joiner. See `Member.admit`."""

        async def admit() -> None:
            self._member.admit(member)

        return self._call(admit)

    def refuse(self, member: MemberId, reason: str = "") -> CallResult[None]:
        """Reject a waiting joiner. See `Member.refuse`."""

        async def refuse() -> None:
            self._member.refuse(member, reason)

        return self._call(refuse)

    def hand_over(self, to: MemberId | None = None) -> CallResult[None]:
        """Ask the host to hand over its role (leadership transfer). See `Member.hand_over`."""
        return self._call(lambda: self._member.hand_over(to))

    def read_barrier(self) -> CallResult[None]:
        """Return a future that completes once `state` includes every command committed before this call.

        See `Member.read_barrier`.
        """
        return self._call(self._member.read_barrier)

    def remove(self, member: MemberId) -> CallResult[None]:
        """Permanently remove another member from the cluster. See `Member.remove`."""
        return self._call(lambda: self._member.remove(member))

    def leave(self) -> CallResult[None]:
        """Permanently leave the cluster. See `Member.leave`."""
        return self._call(self._member.leave)

    def loss(self) -> CallResult[Loss]:
        """Return a future for a report of which commands `continue_alone` would lose. See `Member.loss`."""

        async def look() -> Loss:
            return self._member.loss()

        return self._call(look)

    def continue_alone(self, *, accept_loss: bool = False) -> CallResult[Loss]:
        """Recover from quorum loss by becoming the cluster's only member. See `Member.continue_alone`."""
        return self._call(lambda: self._member.continue_alone(accept_loss=accept_loss))

    def rejoin(self, generation: Generation) -> CallResult[None]:
        """Abandon this member's branch of the cluster's history and join another branch. See `Member.rejoin`."""

        async def rejoin() -> None:
            self._member.rejoin(generation)

        return self._call(rejoin)

    def status(self) -> CallResult[Status]:
        """Return a future for a report on this member and its peers. See `Member.status`."""

        async def take() -> Status:
            return self._member.status()

        return self._call(take)

    def run(self, function: Callable[[Member[View]], Awaitable[_T]]) -> CallResult[_T]:
        """Run `await function(member)` as a task in the member's thread, and return a future for its result.

        Closing the member cancels the task, and the future then raises `OutcomeUnknown`. If the future raises
        `Closed`, the task never started. Canceling the future has no effect once the task has started.

        The function must not block, because that would keep the member from handling requests and commands. With
        the built-in UDP transport, a member that blocks anyway stays connected for up to `Settings.serve_hang_s`,
        because a separate thread sends its heartbeats. A custom transport has no such thread.
        """
        return self._call(lambda: function(self._member))

    def _call(self, function: Callable[[], Awaitable[_T]]) -> CallResult[_T]:
        future: CallResult[_T] = CallResult()

        async def run_call() -> None:
            try:
                future.set_result(await function())
            except trio.Cancelled:
                message = (
                    "this member was closed during the call, which may have taken effect; check the state "
                    "before retrying"
                )
                future.set_exception(OutcomeUnknown(message))
                raise
            except Exception as error:
                future.set_exception(error)

        def begin() -> None:
            assert self._nursery is not None
            if not future.set_running_or_notify_cancel():
                return
            try:
                self._nursery.start_soon(run_call)
            except RuntimeError:  # `start_soon` fails if the member has stopped and closed its nursery
                future.set_exception(Closed("this member is closed; the call had no effect"))

        try:
            assert self._token is not None
            self._token.run_sync_soon(begin)
        except trio.RunFinishedError:
            future.set_exception(Closed("this member is closed; the call had no effect"))
        return future


def _result_or_ctrl_c(future: Future[_T]) -> _T:
    """Wait for the future's result in a way that Ctrl+C can interrupt.

    On Windows, Ctrl+C cannot interrupt a wait on a lock (CPython: Python/thread_nt.h), so this polls with a short
    timeout.
    """
    while sys.platform == "win32" and not future.done():
        wait((future,), CTRL_C_POLL_S)
    return future.result()


def _unwrap_group(error: BaseException) -> BaseException:
    """Unwrap any exception groups around `error` that contain just one exception, and return the result."""
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    return error


def start_member(
    machine: StateMachine[View],
    *,
    storage: Storage | str | os.PathLike[str] | None = None,
    ticket: str | None = None,
    create: bool = False,
    serve: Callable[[Host[View]], Awaitable[None]] | None = None,
    name: str = "member",
    bind: str = "::",
    port: int = 0,
    addresses: Sequence[str] = (),
    relay: str | Sequence[str] | None = None,
    settings: Settings | None = None,
    transport: Transport | None = None,
    group: Group | None = None,
    wake: Callable[[], None] | None = None,
    fitness: Fitness | None = None,
    surroundings: Surroundings | None = None,
    found: bool = False,  # the old name of `create`, kept for compatibility
) -> MemberThread[View]:
    """Open a member in a background thread, and block until it is open.

    The arguments and exceptions are those of `open_member`. The state machine, `serve` and `wake` run in the
    background thread. Use the result as a context manager, or call its `close` method.
    """
    options = {option: value for option, value in locals().items() if option != "machine"}
    member = MemberThread(machine, options)
    member.start()
    return member
