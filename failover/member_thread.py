"""A member in a thread of its own, for programs with their own loop: pyglet, pygame, asyncio, `while True`.

with failover.start_member(Board(), storage="game.db", ticket=ticket, serve=serve, wake=post) as member:
    while running:
        for event in member.poll():
            show(event)
        draw(member.state)

In an asyncio program, what its calls return can be awaited:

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
from failover.node.discovery.short_codes import CODE_S
from failover.node.hosting.host import Host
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

TO_SEND_MAX = 256
"""Unreliable sendings on their way to the member's thread; the newest are kept."""

CLOSE_S = 10.0
"""A server function that needs longer to end is told of; in an asyncio loop nobody waits for it any more."""
CTRL_C_S = 0.1
"""On Windows, Ctrl+C may wait this long while a member is being opened."""


class MemberThread(Generic[View]):
    """The same member as `Member`, seen from another thread. Nothing here blocks unless it says so.

    What its calls return is a `concurrent.futures.Future` that asyncio programs can `await`.

    `start_member` makes and opens one. A program that may want to give up while it is being opened, since players
    tire of waiting, makes it from the same options as a dictionary, calls `start` in one thread, and `close` in
    another: `start` then raises `Closed`.

    A future raises what the method of `Member` raises; `OutcomeUnknown` if the member is closed while the call is
    under way, and `Closed` if that was before: then nothing happened.
    """

    def __init__(self, machine: StateMachine[View], options: dict[str, Any]) -> None:
        self._machine = machine
        self._options = options
        self._opened: Future[Member[View]] = Future()
        self._token: trio.lowlevel.TrioToken | None = None
        self._has_begun = threading.Event()
        """Whether there is a token, or never will be."""
        self._is_closed = False
        self._scope = trio.CancelScope()
        self._nursery: trio.Nursery | None = None
        self._to_send: deque[tuple[bytes, MemberId | Literal["host", "all"]]] = deque(maxlen=TO_SEND_MAX)
        self._thread = threading.Thread(target=self._run, name="failover member", daemon=True)

    # --- life ---

    def start(self) -> None:
        """Open the member; blocks until it is open, and raises what `open_member` raises."""
        switch_threads_quickly()
        self._thread.start()
        try:
            _result_or_ctrl_c(self._opened)
        except BaseException:  # Ctrl+C too: nobody else could close it
            self.close()
            raise

    def close(self) -> None:
        """Hand over if this member hosts, stop, and join the thread. Idempotent.

        Blocks for up to two seconds, and for as long as the server function takes to end. In an asyncio loop use
        `async with`, or `await asyncio.to_thread(member.close)`: a server function that ends by way of a loop
        that stands still would never end, so there this gives up after ten seconds.
        """
        self._is_closed = True
        if self._thread.ident is None:
            return  # not started; if it is started later, the thread sees the flag
        self._has_begun.wait()
        if self._token is not None:
            with suppress(trio.RunFinishedError):
                self._token.run_sync_soon(self._scope.cancel)
        self._thread.join(CLOSE_S)
        if not self._thread.is_alive():
            return
        if is_in_asyncio():
            log.error("the server function has not ended for %g s, maybe since it waits for this loop", CLOSE_S)
            return
        log.warning("the server function has not ended for %g s; closing the member waits for it", CLOSE_S)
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
            error: BaseException = Closed("this member was closed while it was being opened")
        except BaseException as raised:
            if self._opened.done():
                raise
            error = _only(raised)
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

    # --- looking: from any thread, at once ---

    @property
    def _member(self) -> Member[View]:
        return self._opened.result()

    @property
    def id(self) -> MemberId:
        """This member's id."""
        return self._member.id

    @property
    def state(self) -> View:
        """The newest picture of the state, by one reference."""
        return self._member.state

    @property
    def is_host(self) -> bool:
        """Whether this member is host at this very moment."""
        return self._member.is_host

    @property
    def epoch(self) -> Epoch | None:
        """The tenure that runs here, None if this member is not host."""
        return self._member.epoch

    def poll(self) -> list[Event]:
        """Return what happened since the last call."""
        return self._member.poll()

    # --- unreliable messages: from any thread, at once ---

    def send_unreliable(self, body: bytes, to: MemberId | Literal["host", "all"] = "host") -> None:
        """`Member.send_unreliable`, by way of the member's thread. Never blocks. Dropped if the member is closed,
        or if 256 newer ones wait for that thread; these are not counted.

        Raises:
            UsageError: the size, or nobody to send to.
        """
        check_unreliable(body, to)
        self._to_send.append((body, to))
        assert self._token is not None
        with suppress(trio.RunFinishedError):
            self._token.run_sync_soon(self._send_waiting, idempotent=True)

    def poll_unreliable(self) -> list[Unreliable]:
        """`Member.poll_unreliable`."""
        return self._member.poll_unreliable()

    def _send_waiting(self) -> None:
        try:
            while self._to_send:
                self._member.send_unreliable(*self._to_send.popleft())
        except Closed:
            self._to_send.clear()

    # --- calling: each returns a future at once ---

    def request(self, body: bytes, timeout: float | None = None, *, key: bytes | None = None) -> CallResult[bytes]:
        """`Member.request`. Cancelling the future does not call the request back."""
        return self._call(lambda: self._member.request(body, timeout, key=key))

    def new_key(self) -> bytes:
        """`Member.new_key`, at once, from any thread."""
        return self._member.new_key()

    def invite(self, *, uses: int = 1, expires_s: float = 86_400.0) -> CallResult[str]:
        """`Member.invite`."""
        return self._call(lambda: self._member.invite(uses=uses, expires_s=expires_s))

    def short_code(self, *, uses: int = 1, valid_s: float = CODE_S, listed: str = "") -> CallResult[str]:
        """`Member.short_code`. With `listed`, everybody on the LAN may join."""
        return self._call(lambda: self._member.short_code(uses=uses, valid_s=valid_s, listed=listed))

    def relist(self, title: str) -> CallResult[None]:
        """`Member.relist`."""

        async def relist() -> None:
            self._member.relist(title)

        return self._call(relist)

    def close_short_code(self) -> CallResult[None]:
        """`Member.close_short_code`."""

        async def close() -> None:
            self._member.close_short_code()

        return self._call(close)

    def invites(self) -> tuple[Invite, ...]:
        """`Member.invites`, at once."""
        return self._member.invites()

    def close_invite(self, invite_id: bytes) -> CallResult[None]:
        """`Member.close_invite`."""
        return self._call(lambda: self._member.close_invite(invite_id))

    @property
    def fingerprint(self) -> str:
        """`Member.fingerprint`."""
        return self._member.fingerprint

    def admit(self, member: MemberId) -> CallResult[None]:
        """`Member.admit`, in the member's thread."""

        async def admit() -> None:
            self._member.admit(member)

        return self._call(admit)

    def refuse(self, member: MemberId, reason: str = "") -> CallResult[None]:
        """`Member.refuse`, in the member's thread."""

        async def refuse() -> None:
            self._member.refuse(member, reason)

        return self._call(refuse)

    def hand_over(self, to: MemberId | None = None) -> CallResult[None]:
        """`Member.hand_over`."""
        return self._call(lambda: self._member.hand_over(to))

    def read_barrier(self) -> CallResult[None]:
        """`Member.read_barrier`."""
        return self._call(self._member.read_barrier)

    def remove(self, member: MemberId) -> CallResult[None]:
        """`Member.remove`."""
        return self._call(lambda: self._member.remove(member))

    def leave(self) -> CallResult[None]:
        """`Member.leave`."""
        return self._call(self._member.leave)

    def loss(self) -> CallResult[Loss]:
        """`Member.loss`, in the member's thread."""

        async def look() -> Loss:
            return self._member.loss()

        return self._call(look)

    def continue_alone(self, *, accept_loss: bool = False) -> CallResult[Loss]:
        """`Member.continue_alone`."""
        return self._call(lambda: self._member.continue_alone(accept_loss=accept_loss))

    def rejoin(self, generation: Generation) -> CallResult[None]:
        """`Member.rejoin`, in the member's thread."""

        async def rejoin() -> None:
            self._member.rejoin(generation)

        return self._call(rejoin)

    def status(self) -> CallResult[Status]:
        """`Member.status`, taken in the member's thread."""

        async def take() -> Status:
            return self._member.status()

        return self._call(take)

    def run(self, function: Callable[[Member[View]], Awaitable[_T]]) -> CallResult[_T]:
        """Run an async function of the `Member` in the member's thread, beside what else runs there.

        It is cancelled when the member closes, and the future then raises `OutcomeUnknown`; `Closed` means that it
        never began. Cancelling the future after it has begun does nothing. The function must not block: heartbeats
        come from the same thread.
        """
        return self._call(lambda: function(self._member))

    def _call(self, function: Callable[[], Awaitable[_T]]) -> CallResult[_T]:
        future: CallResult[_T] = CallResult()

        async def carry_out() -> None:
            try:
                future.set_result(await function())
            except trio.Cancelled:
                words = "this member was closed meanwhile; it may have happened, look at the state"
                future.set_exception(OutcomeUnknown(words))
                raise
            except Exception as error:
                future.set_exception(error)

        def begin() -> None:
            assert self._nursery is not None
            if not future.set_running_or_notify_cancel():
                return
            try:
                self._nursery.start_soon(carry_out)
            except RuntimeError:  # the nursery is closed
                future.set_exception(Closed("this member is closed; nothing happened"))

        try:
            assert self._token is not None
            self._token.run_sync_soon(begin)
        except trio.RunFinishedError:
            future.set_exception(Closed("this member is closed; nothing happened"))
        return future


def _result_or_ctrl_c(future: Future[_T]) -> _T:
    """Wait for a result so that Ctrl+C ends the waiting.

    On Windows it cannot interrupt a wait for a lock (CPython: Python/thread_nt.h), only come between two.
    """
    while sys.platform == "win32" and not future.done():
        wait((future,), CTRL_C_S)
    return future.result()


def _only(error: BaseException) -> BaseException:
    """The one error inside a group of one."""
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    return error


def start_member(
    machine: StateMachine[View],
    *,
    storage: Storage | str | os.PathLike[str] | None = None,
    ticket: str | None = None,
    found: bool = False,
    serve: Callable[[Host[View]], Awaitable[None]] | None = None,
    name: str = "member",
    bind: str = "::",
    port: int = 0,
    addresses: Sequence[str] = (),
    settings: Settings | None = None,
    transport: Transport | None = None,
    group: Group | None = None,
    wake: Callable[[], None] | None = None,
    fitness: Fitness | None = None,
    surroundings: Surroundings | None = None,
) -> MemberThread[View]:
    """Open a member in a thread of its own and return when it is open; options and errors as `open_member`.

    The machine, `serve` and `wake` run in that thread. Use the result as a context manager, or call `close`.
    """
    options = {option: value for option, value in locals().items() if option != "machine"}
    member = MemberThread(machine, options)
    member.start()
    return member
