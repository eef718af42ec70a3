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

import logging
import os
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager
from types import TracebackType
from typing import Any, Literal, cast

import trio

from failover.errors import Closed, OutcomeUnknown, Superseded, UsageError
from failover.events import Event, Stopped
from failover.ids import Epoch, Generation, LogEnd, MemberId
from failover.member import Member, open_member
from failover.net.sockets import Transport
from failover.node.bootstrap.group import Group
from failover.node.discovery.shared_codes import Invitation
from failover.node.discovery.short_codes import CODE_S
from failover.node.hosting.host import Host
from failover.node.membership.presence import MemberPresence
from failover.node.recovery.forks.generations import Loss
from failover.node.recovery.forks.reopening import run_member
from failover.node.requests.unreliable import Unreliable, check_unreliable
from failover.node.runtime.event_queue import EventQueue
from failover.node.runtime.fitness import Fitness
from failover.node.runtime.surroundings import Surroundings
from failover.node.status import Status
from failover.settings import Settings
from failover.state.cluster_info import Invite
from failover.state.state_machine import StateMachine
from failover.storage.contract import Storage
from failover.storage.memory import MemoryStorage
from failover.util.call_result import CallResult, is_in_asyncio
from failover.util.loop_thread import LoopThread

log = logging.getLogger("failover")


SEND_QUEUE_MAX = 256
"""The maximum number of unreliable messages that can wait for the member's thread to send them.

If the queue is full, the oldest message is dropped.
"""

CLOSE_TIMEOUT_S = 10.0
"""How many seconds `close` waits for the server function to exit before logging that it is stuck.

After logging, `close` keeps waiting, unless it was called from an asyncio event loop.
"""


class MemberThread[View = object]:
    """A `Member` that runs in a background thread and can be used from any other thread.

    Methods do not block unless their documentation says so. Most return a `concurrent.futures.Future`, which
    asyncio programs can also `await`. The future raises the same exceptions as the corresponding `Member` method.
    If the member is closed during the call, the future raises `OutcomeUnknown`. If the member was already closed,
    the future raises `Closed`, and the call had no effect.

    Normally, `start_member` creates and opens a `MemberThread` for you. To keep drawing during a slow join, and to
    let the player cancel it, take these steps instead:

    1. Call the constructor. Pass the keyword arguments for `open_member` in the `options` dictionary.
    2. Call `start(wait=False)`, and use the member once the returned future has succeeded.
    3. To cancel, call `close`. The future then raises `Closed`.
    """

    def __init__(
        self, machine: StateMachine[View] | Callable[[], StateMachine[View]], options: dict[str, Any]
    ) -> None:
        self._machine, self._options = machine, options
        self._rejoins = callable(machine) and (isinstance(machine, type) or not hasattr(machine, "apply"))
        self._thread: LoopThread[None] = LoopThread("member", self._main)
        self._latest: Member[View] | None = None
        self._unread: deque[Callable[[], list[Event]]] = deque()
        """The sources of events, oldest first. Only the last one can still receive new events."""
        self._polling = threading.Lock()
        self._nursery: trio.Nursery | None = None
        """The nursery for calls, or None while the member is being reopened."""
        self._deferred: list[Callable[[], None]] | None = []
        """The calls that wait for the member to be reopened, or None once it is closed for good."""
        self._to_send: deque[tuple[bytes, MemberId | Literal["host", "all"]]] = deque(maxlen=SEND_QUEUE_MAX)

    # --- lifecycle ---

    def start(self, *, wait: bool = True) -> CallResult[None]:
        """Start the thread and block until the member is open. Raises the same exceptions as `open_member`.

        With `wait=False`, the call does not block, and the returned future reports the outcome.
        """
        self._thread.start()
        try:
            if wait:
                self._thread.wait_until_open()
        # Close the member on any error, including Ctrl+C. If `start_member` raises, its caller never receives this
        # object and so cannot close it.
        except BaseException:
            self.close()
            raise
        return self._thread.opened

    def close(self, *, wait: bool = True) -> CallResult[None]:
        """Stop the member and wait for its thread to exit. Calling this method again is harmless.

        If this member is the host, it first hands over the host role. The call blocks for up to two seconds, plus
        the time that the server function takes to exit. With `wait=False`, the call does not block, and the
        returned future completes when the member has closed.

        In an asyncio program, use `async with` or `await member.close(wait=False)`. A blocking call stalls the
        event loop. If the server function is waiting for that loop, the two threads deadlock. To break such a
        deadlock, `close` gives up after ten seconds when it is called from an event loop.
        """
        self._thread.cancel()
        if wait and not self._thread.join(CLOSE_TIMEOUT_S):
            if is_in_asyncio():
                log.error(
                    "the server function has not exited after %g s; possible deadlock: close() is blocking an "
                    "asyncio loop that the function might need",
                    CLOSE_TIMEOUT_S,
                )
            else:
                log.warning(
                    "the server function has not exited after %g s; close() is still waiting for it",
                    CLOSE_TIMEOUT_S,
                )
                self._thread.join()
        return self._thread.ended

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

    async def _main(self, on_open: Callable[[None], None]) -> None:
        async def run_calls(member: Member[View]) -> None:
            async with trio.open_nursery() as nursery:
                try:
                    self._latest, self._nursery = member, nursery
                    self._unread.append(member.poll)
                    if not self._thread.opened.done():
                        on_open(None)
                    else:  # the member's first events were queued before `poll` could return them
                        EventQueue(self._options.get("wake")).wake()
                    self._begin_deferred(then=[])
                    await trio.sleep_forever()
                finally:
                    self._nursery = None

        try:
            if self._rejoins:
                await self._run_with_rejoins(run_calls)
            else:
                async with open_member(cast(StateMachine[View], self._machine), **self._options) as member:
                    await run_calls(member)
        finally:
            self._begin_deferred(then=None)

    async def _run_with_rejoins(self, main: Callable[[Member[View]], Awaitable[None]]) -> None:
        storage = self._options.get("storage")
        storage = MemoryStorage() if storage is None else storage
        if self._options.get("transport") or not isinstance(storage, str | os.PathLike | MemoryStorage):
            raise UsageError(
                "a member cannot be reopened with a transport or storage object that it has closed; pass an "
                "instance of the state machine, or use run_member"
            )

        def opener() -> AbstractAsyncContextManager[Member[View]]:
            machine = cast(Callable[[], StateMachine[View]], self._machine)()
            options: dict[str, Any] = self._options | {"storage": storage}
            if self._latest is not None:
                options |= {"ticket": None, "create": False}
            return open_member(machine, **options)

        try:
            await run_member(opener, main)
        except Exception as error:
            if self._latest is None:
                raise
            if error is not self._latest._lifecycle.error:  # reopening failed, so no member reports the error
                events = EventQueue(self._options.get("wake"))
                self._unread.append(events.take)
                events.put(Stopped(error))

    def _begin_deferred(self, *, then: list[Callable[[], None]] | None) -> None:
        deferred, self._deferred = self._deferred, then
        for begin in deferred or ():
            begin()

    # --- queries: thread-safe, return immediately ---

    @property
    def _member(self) -> Member[View]:
        if self._latest is None:
            self._thread.opened.result()
        return cast(Member[View], self._latest)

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
        """How many members can fail at once without stopping the game. See `Member.failures_survived`."""
        return self._member.failures_survived

    @property
    def survives_crash(self) -> bool:
        """Whether the game would continue if any one member's process crashed. See `Member.survives_crash`."""
        return self._member.survives_crash

    @property
    def epoch(self) -> Epoch | None:
        """The current `Epoch` if this member is the host, or else None.

        An epoch identifies the period during which one member is the host.
        """
        return self._member.epoch

    def poll(self) -> list[Event]:
        """Return the events that have occurred since the last call."""
        with self._polling:
            events = []
            while len(self._unread) > 1:
                events += self._unread.popleft()()
            return events + (self._unread[0]() if self._unread else [])

    # --- unreliable messages: thread-safe, return immediately ---

    def send_unreliable(self, body: bytes, to: MemberId | Literal["host", "all"] = "host") -> None:
        """Queue a best-effort message for the member's thread to send. Never blocks.

        `Member.send_unreliable` explains when a message is dropped. This method adds two more cases: the member is
        not open, or the queue overflows. The queue keeps the newest 256 messages. These two kinds of drops are not
        counted in the member's status.

        Raises:
            UsageError: `body` has an invalid size, or `to` is not a valid recipient.
        """
        check_unreliable(body, to)
        if self._latest is None:
            return
        self._to_send.append((body, to))
        self._thread.run_soon(self._send_waiting, idempotent=True)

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
        return self.run(lambda own: own.request(body, timeout, key=key))

    def new_key(self) -> bytes:
        """Return a new idempotency key directly, not as a future. Thread-safe. See `Member.new_key`."""
        return self._member.new_key()

    def invite(self, *, uses: int = 1, expires_s: float = 86_400.0) -> CallResult[str]:
        """Open an invite and return a future for its ticket. See `Member.invite`."""
        return self.run(lambda own: own.invite(uses=uses, expires_s=expires_s))

    def short_code(self, *, uses: int = 1, valid_s: float = CODE_S, listed: str = "") -> CallResult[str]:
        """Create a short code that players can type to join, and return a future for it.

        If you pass a title as the `listed` argument, the code is published on the LAN, and anyone on the LAN can
        join. See `Member.short_code`.
        """
        return self.run(lambda own: own.short_code(uses=uses, valid_s=valid_s, listed=listed))

    @property
    def invitation(self) -> Invitation | None:
        """The cluster's newest open short code with a matching ticket, or None. See `Member.invitation`."""
        return self._member.invitation

    def relist(self, title: str | None) -> CallResult[None]:
        """Change the title under which the short code is listed, or hide it with None. See `Member.relist`."""
        return self._run_sync(lambda own: own.relist(title))

    def keep_invitation(
        self, is_open: bool = True, *, listed: str = "", is_hidden: bool = False
    ) -> CallResult[None]:
        """Keep a short code and a ticket available in `invitation`, or close them. See `Member.keep_invitation`.

        A member that has rejoined its game needs a new call.
        """
        return self._run_sync(lambda own: own.keep_invitation(is_open, listed=listed, is_hidden=is_hidden))

    def close_short_code(self) -> CallResult[None]:
        """Close the open short code, if any. See `Member.close_short_code`."""
        return self._run_sync(Member.close_short_code)

    def invites(self) -> tuple[Invite, ...]:
        """Return the open invites directly, not as a future. See `Member.invites`."""
        return self._member.invites()

    def close_invite(self, invite_id: bytes) -> CallResult[None]:
        """Permanently close an invite. See `Member.close_invite`."""
        return self.run(lambda own: own.close_invite(invite_id))

    @property
    def fingerprint(self) -> str:
        """A 16-character hash of this member's public key, which players can read aloud to verify its identity."""
        return self._member.fingerprint

    def admit(self, member: MemberId) -> CallResult[None]:
        """Approve a waiting joiner. See `Member.admit`."""
        return self._run_sync(lambda own: own.admit(member))

    def refuse(self, member: MemberId, reason: str = "") -> CallResult[None]:
        """Reject a waiting joiner. See `Member.refuse`."""
        return self._run_sync(lambda own: own.refuse(member, reason))

    def hand_over(self, to: MemberId | None = None) -> CallResult[None]:
        """Ask the host to hand over its role (leadership transfer). See `Member.hand_over`."""
        return self.run(lambda own: own.hand_over(to))

    def read_barrier(self) -> CallResult[None]:
        """Return a future that completes once `state` includes every command committed before this call.

        See `Member.read_barrier`.
        """
        return self.run(Member.read_barrier)

    def remove(self, member: MemberId) -> CallResult[None]:
        """Permanently remove another member from the cluster. See `Member.remove`."""
        return self.run(lambda own: own.remove(member))

    def leave(self) -> CallResult[None]:
        """Permanently leave the cluster. See `Member.leave`."""
        return self.run(Member.leave)

    def loss(self) -> CallResult[Loss]:
        """Return a future for a report of which commands `continue_alone` would lose. See `Member.loss`."""
        return self._run_sync(Member.loss)

    def continue_alone(self, *, accept_loss: bool = False, give_up: Sequence[LogEnd] = ()) -> CallResult[Loss]:
        """Recover from quorum loss by becoming the cluster's only member. See `Member.continue_alone`."""
        return self.run(lambda own: own.continue_alone(accept_loss=accept_loss, give_up=give_up))

    def rejoin(self, generation: Generation) -> CallResult[None]:
        """Abandon this member's branch of the cluster's history and join another branch. See `Member.rejoin`."""
        return self._run_sync(lambda own: own.rejoin(generation))

    def status(self) -> CallResult[Status]:
        """Return a future for a report on this member and its peers. See `Member.status`."""
        return self._run_sync(Member.status)

    def run[T](self, function: Callable[[Member[View]], Awaitable[T]]) -> CallResult[T]:
        """Run `await function(member)` as a task in the member's thread, and return a future for its result.

        Closing the member cancels the task, and the future then raises `OutcomeUnknown`. If the future raises
        `Closed`, the task never started. Canceling the future has no effect once the task has started.

        The function must not block, because that would keep the member from handling requests and commands. With
        the built-in UDP transport, a member that blocks anyway stays connected for up to `Settings.serve_hang_s`,
        because a separate thread sends its heartbeats. A custom transport has no such thread.
        """
        future: CallResult[T] = CallResult()
        closed = "this member is closed; the call had no effect"

        async def run_call(member: Member[View]) -> None:
            try:
                future.set_result(await function(member))
            except Exception as error:
                future.set_exception(error)
            finally:
                if not future.done():
                    message = (
                        "this member was closed during the call, which may have taken effect; check the state "
                        "before retrying"
                    )
                    future.set_exception(OutcomeUnknown(message))

        def begin() -> None:
            member = self._latest
            is_reopening = member is None or (self._rejoins and isinstance(member._lifecycle.error, Superseded))
            if is_reopening and self._deferred is not None:
                self._deferred.append(begin)
            elif future.set_running_or_notify_cancel():
                if self._nursery is None:
                    future.set_exception(Closed(closed))
                else:
                    self._nursery.start_soon(run_call, self._member)

        def post(opened: object) -> None:
            if not self._thread.run_soon(begin) and future.set_running_or_notify_cancel():
                future.set_exception(Closed(closed))

        self._thread.opened.add_done_callback(post)
        return future

    def _run_sync[T](self, function: Callable[[Member[View]], T]) -> CallResult[T]:
        async def call(member: Member[View]) -> T:
            return function(member)

        return self.run(call)


def start_member[View = object](
    machine: StateMachine[View] | Callable[[], StateMachine[View]],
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
    port_mapping: bool | None = None,
    settings: Settings | None = None,
    transport: Transport | None = None,
    group: Group | None = None,
    wake: Callable[[], None] | None = None,
    fitness: Fitness | None = None,
    surroundings: Surroundings | None = None,
) -> MemberThread[View]:
    """Open a member in a background thread, and block until it is open.

    The arguments and exceptions are those of `open_member`. The state machine, `serve` and `wake` run in the
    background thread. Use the result as a context manager, or call its `close` method.

    If `machine` is the state machine's class, or another function that creates one, the member also rejoins its
    game by itself after another player has continued alone, as in `run_member`. `poll` then returns a `Stopped`
    event with the error `Superseded`, followed by the events of the reopened member. Calls that you make in
    between wait for that member. This form does not support `transport`, or a `Storage` other than
    `MemoryStorage`.
    """
    options = {option: value for option, value in locals().items() if option != "machine"}
    member = MemberThread(machine, options)
    member.start()
    return member
