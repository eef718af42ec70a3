"""The `Host` that the server function receives.

Every method checks the lease in the calling thread. A process that was paused is therefore refused from the moment
it resumes, even before its server function is cancelled.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Generic, Literal, cast

import trio

from failover.errors import NotHost, OutcomeUnknown, Overloaded
from failover.ids import Epoch, LogIndex, MemberId
from failover.node.requests.host_session import HostSession, Request
from failover.node.requests.unreliable import Unreliable
from failover.node.runtime.trio_tools import unbroken
from failover.state.state_machine import View

_OVERLOADED = "too many commands are waiting for a quorum; nothing was appended"


@unbroken
class Host(Generic[View]):
    """This member is the host, for as long as its tenure lasts."""

    def __init__(self, tenure: HostSession, me: MemberId) -> None:
        self._session = tenure
        self.id = me
        """This member."""

    @property
    def epoch(self) -> Epoch:
        """The fencing token of this tenure."""
        return self._session.epoch

    @property
    def state(self) -> View:
        """The newest picture of the application's state (`StateMachine.view`).

        Raises:
            NotHost: the tenure is over; somebody else may have changed the state since.
        """
        view = self._session.context.replica.view
        self._session.check()
        return cast(View, view)

    @property
    def time(self) -> float:
        """Cluster seconds now: never backwards, standing still while there is no host."""
        return self._session.time_us(self._session.context.loop.clock()) / 1_000_000

    def is_running(self) -> bool:
        """Whether the tenure goes on at this moment; from any thread."""
        return self._session.is_running()

    @property
    def lease_s(self) -> float:
        """For how many seconds from now no other member can host, even if nothing is heard of this one; 0 = the
        tenure is over. For what must have ended by then though this process may not be able to end it.

        The value holds even if this process dies. An exit notice would cut it short, so reading it turns off this
        member's notice, as `Settings(exit_notice=False)` does. To check whether this is still the host, use
        `is_running`.
        """
        if self._session.is_running():
            self._session.context.exit_notice.turn_off()
        return max(0.0, self._session.lease_until - self._session.clock())

    def alive(self) -> None:
        """Say that the server function lives. Once called, it must be called again within `Settings.alive_s`.

        Raises:
            NotHost: the tenure is over.
        """
        self._session.check()
        self._session.alive_at = self._session.clock()

    def requests(self) -> AsyncIterator[Request]:
        """Yield the members' requests in the order of their arrival, each once in this tenure.

        Ends only by cancellation, with the tenure. A request that is taken and neither proposed nor refused is
        asked again by its sender, and yielded again by the next host only. Several tasks may share the work.

        Raises:
            NotHost: the tenure is over.
        """
        return _Requests(self._session)

    def propose(self, command: bytes, answering: Request | None = None) -> LogIndex:
        """Append a command; returns its index at once, before it is stored or committed anywhere.

        Args:
            command: 1 to 65,536 bytes.
            answering: the request whose sender gets the reply.

        Raises:
            NotHost: this member is no longer the host; nothing happened.
            Overloaded: too many commands are waiting for a quorum; nothing happened. This is a `NotHost`, too.
            UsageError: the request was proposed or refused before.
        """
        index = self._session.propose(command, answering)
        if index is None:
            raise Overloaded(_OVERLOADED)
        return index

    def send_unreliable(self, body: bytes, to: MemberId | Literal["all"] = "all") -> None:
        """Send what is not worth a commit, such as all positions, 60 times a second; see `Member.send_unreliable`.

        Args:
            body: 1 to 1,024 bytes.
            to: "all" members, also the one on this machine, whose window wants it as well; or one member.

        It arrives marked as from the host, only on members that follow this very tenure.

        Raises:
            NotHost: the tenure is over; nothing was sent.
            UsageError: the size, or nobody to send to.
        """
        self._session.check()
        self._session.unreliable.host_sends(self._session.epoch, body, to)

    def poll_unreliable(self) -> list[Unreliable]:
        """Return what members sent to the host of this tenure since the last call, oldest first; never blocks.

        Raises:
            NotHost: the tenure is over.
        """
        taken = self._session.unreliable.for_host.take()
        self._session.check()
        return taken

    def unreliable(self) -> AsyncIterator[Unreliable]:
        """Yield what members send to the host of this tenure, each to one reader.

        Ends only by cancellation, with the tenure. The last 1,024 wait for a reader that is slow.

        Raises:
            NotHost: the tenure is over.
        """
        return _UnreliableReader(self._session)

    async def commit(self, command: bytes) -> bytes:
        """Append a command and wait until it is applied here; returns `apply`'s reply.

        When this has returned, every later host has the entry.

        Raises:
            NotHost: the tenure was over before; nothing happened.
            Overloaded: too many commands are waiting for a quorum; nothing happened.
            OutcomeUnknown: the tenure ended meanwhile; it may have happened or not.

        If cancelled, it may have happened or not.
        """
        done, replies = trio.Event(), list[bytes | None]()

        def on_reply(reply: bytes | None) -> None:
            replies.append(reply)
            done.set()

        if self._session.propose(command, None, on_reply) is None:
            raise Overloaded(_OVERLOADED)
        await done.wait()
        if replies[0] is None or not self._session.is_running():
            raise OutcomeUnknown("the tenure ended before the command was known to be applied")
        return replies[0]


@unbroken
class _Requests:
    """Not a generator, because one that is abandoned midway would be finalized by the garbage collector."""

    def __init__(self, session: HostSession) -> None:
        self._session = session

    def __aiter__(self) -> _Requests:
        return self

    async def __anext__(self) -> Request:
        session = self._session
        await trio.lowlevel.checkpoint_if_cancelled()
        while not session.queue:
            session.check()
            await session.arrived.park()
        request = session.queue.popleft()
        session.taken_at = session.context.loop.clock()
        if session.held is None or session.held[0].is_answered:
            session.held = request, session.taken_at
        session.check()
        return request


@unbroken
class _UnreliableReader:
    def __init__(self, session: HostSession) -> None:
        self._session = session

    def __aiter__(self) -> _UnreliableReader:
        return self

    async def __anext__(self) -> Unreliable:
        await trio.lowlevel.checkpoint_if_cancelled()
        session, waiting = self._session, self._session.unreliable.for_host
        session.check()
        while (item := waiting.take_one()) is None:
            await waiting.wait()
            session.check()
        if item.epoch != session.epoch:
            raise NotHost("the tenure is over")
        return item
