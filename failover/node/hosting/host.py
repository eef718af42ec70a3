"""Defines `Host`, the object that is passed to the server function.

Every method checks that the host's lease has not expired. The check runs in the caller's thread, and does not
depend on the main loop. This matters if the process is paused for longer than the lease. When the process resumes,
calls fail immediately, even before the server function is cancelled.
"""

from collections.abc import AsyncIterator
from typing import Literal, cast

import trio

from failover.errors import NotHost, OutcomeUnknown, Overloaded
from failover.ids import Epoch, LogIndex, MemberId
from failover.node.membership.presence import MemberPresence, Presence
from failover.node.requests.host_session import HostSession, Request
from failover.node.requests.unreliable import Unreliable
from failover.util.trio_tools import ki_protected

_OVERLOADED = "too many commands are waiting for a quorum; nothing was appended"


@ki_protected
class Host[View = object]:
    """The server function's handle to the cluster. It is valid until this member stops being the host."""

    def __init__(self, tenure: HostSession, me: MemberId, presence: Presence | None = None) -> None:
        self._session = tenure
        self._presence = presence or Presence(tenure.context)
        self.id = me
        """This member's id."""

    @property
    def epoch(self) -> Epoch:
        """The epoch, which identifies this member's current period as host.

        Use it as a fencing token for external systems.
        """
        return self._session.epoch

    @property
    def state(self) -> View:
        """The latest read-only view of the application's state, as returned by `StateMachine.view`.

        Raises:
            NotHost: this member is no longer the host, so another host may have changed the state.
        """
        view = self._session.context.replica.view
        self._session.check()
        return cast(View, view)

    @property
    def members(self) -> tuple[MemberPresence, ...]:
        """Every member of the cluster, including the host, in the order in which they joined.

        A disconnected member stays in the list until it leaves or is removed. `is_connected` agrees with the
        `MemberConnected` and `MemberDisconnected` events, and a host migration does not change it. The tuple is
        cached, so polling it is cheap.

        Raises:
            NotHost: this member is no longer the host.
        """
        members = self._presence.members
        self._session.check()
        return members

    @property
    def time(self) -> float:
        """The cluster's shared clock, in seconds. It never decreases, and it pauses while there is no host."""
        return self._session.time_us(self._session.context.loop.clock()) / 1_000_000

    def discard_time(self) -> None:
        """Continue `time` from its latest reading, as if no time had passed since then.

        Call this right after code that has blocked the host, so that the delay does not use up a player's turn.
        Proposing a command also counts as a reading, so the times in the log never decrease. Another thread that
        reads `time` during this call can get a value from before the correction.
        """
        self._session.discard_time(self._session.context.loop.clock())

    def hold_time(self, is_held: bool) -> None:
        """Stop `time` at its latest reading, or let it continue from there. See `discard_time` about readings.

        The hold ends with this member's period as host, so the next host must repeat the call.
        """
        self._session.hold_time(is_held, self._session.context.loop.clock())

    @property
    def version(self) -> int:
        """The version of the rules that the cluster uses. Commands that are proposed now get at least this one."""
        info = self._session.context.replica.cluster_info
        assert info is not None
        return info.version

    def is_running(self) -> bool:
        """Return whether this member is still the host. Any thread may call this."""
        return self._session.is_running()

    @property
    def lease_s(self) -> float:
        """The time left on the host's lease in seconds, or 0 if this member is no longer the host.

        No other host starts before this time has passed, even if this member is disconnected, hands over, closes
        or crashes. If you start work in an external system, you can give that system this value as a timeout. The
        work then ends before another host takes over, even if this process is unable to stop it. The value is
        always finite. In a new cluster, it can be below 0.1 s until a moment after the first read.

        The guarantee slows down host migration. After a read, a handover waits until the returned time has passed,
        and fast crash detection is off for this member, as with `Settings(exit_notice=False)`. If you only need to
        know whether this member is still the host, use `is_running`.
        """
        return self._session.reserve_lease()

    @property
    def unreserved_lease_s(self) -> float:
        """Like `lease_s`, for work that the server function itself stops before it exits.

        A handover then proceeds as soon as the server function has exited, and only a crash or a lost connection
        makes the next host wait for the lease. The value is infinite while this member is the only voter.
        """
        if self._session.is_running():
            self._session.context.exit_notice.turn_off()
        return max(0.0, self._session.lease_until - self._session.clock())

    def alive(self) -> None:
        """Report that the server function is healthy.

        Calling this method is optional. After the first call, you must call it at least every `Settings.alive_s`
        seconds, or this member gives up the host role.

        Raises:
            NotHost: this member is no longer the host.
        """
        self._session.check()
        self._session.alive_at = self._session.clock()

    def requests(self) -> AsyncIterator[Request]:
        """Yield the members' requests in order of arrival. This host yields each request only once.

        The iteration never ends normally. It is cancelled when this member stops being the host. Several tasks may
        iterate at once to share the work.

        If you neither propose nor refuse a request, its sender keeps retransmitting it. This host ignores the
        retransmissions, so the request stays unanswered until the next host receives it.

        Raises:
            NotHost: this member is no longer the host.
        """
        return _Requests(self._session)

    def propose(self, command: bytes, answering: Request | None = None) -> LogIndex:
        """Append a command to the log and return its index, without waiting for it to be stored or committed.

        Args:
            command: the command, 1 to 65,536 bytes long.
            answering: the request that this command is for, if any. The sender of that request gets the command's
                reply.

        Raises:
            NotHost: this member is no longer the host. Nothing was appended.
            Overloaded: too many commands are waiting for a quorum. Nothing was appended. `Overloaded` is a
                subclass of `NotHost`.
            UsageError: the request passed as `answering` has already been proposed or refused.
        """
        index = self._session.propose(command, answering)
        if index is None:
            raise Overloaded(_OVERLOADED)
        return index

    def send_unreliable(self, body: bytes, to: MemberId | Literal["all"] = "all") -> None:
        """Send an unreliable message as the host, such as a 60 Hz position update.

        The message arrives with `is_from_host` set. It is delivered only to members that are in this host's epoch,
        that is, members that regard this member as the current host. See also `Member.send_unreliable`.

        Args:
            body: the payload, 1 to 1,024 bytes long.
            to: a member id, or "all" for all members including this one.

        Raises:
            NotHost: this member is no longer the host. Nothing was sent.
            UsageError: the size or the recipient is invalid.
        """
        self._session.check()
        self._session.unreliable.send_as_host(self._session.epoch, body, to)

    def poll_unreliable(self) -> list[Unreliable]:
        """Return the unreliable messages sent to this host since the last call, oldest first. This never blocks.

        Raises:
            NotHost: this member is no longer the host.
        """
        taken = self._session.unreliable.for_host.take()
        self._session.check()
        return taken

    def unreliable(self) -> AsyncIterator[Unreliable]:
        """Yield the unreliable messages that members send to this host.

        If several tasks iterate at once, each message goes to only one of them. The iteration ends only by
        cancellation, when this member stops being the host. If the reader falls behind, only the latest 1,024
        messages are kept.

        Raises:
            NotHost: this member is no longer the host.
        """
        return _UnreliableReader(self._session)

    async def commit(self, command: bytes) -> bytes:
        """Append a command, wait until this member has applied it, and return the reply from `apply`.

        Once this method has returned, the command is committed, and every later host will have it.

        Raises:
            NotHost: this member was no longer the host. Nothing was appended.
            Overloaded: too many commands are waiting for a quorum. Nothing was appended.
            OutcomeUnknown: this member lost the host role while waiting. The command may or may not be applied.

        If the call is cancelled, the command may or may not be applied.
        """
        done, replies = trio.Event(), list[bytes | None]()

        def on_reply(reply: bytes | None) -> None:
            replies.append(reply)
            done.set()

        if self._session.propose(command, None, on_reply) is None:
            raise Overloaded(_OVERLOADED)
        await done.wait()
        if replies[0] is None or not self._session.is_running():
            raise OutcomeUnknown(
                "this member lost the host role while the command was pending; the command might still be applied"
            )
        return replies[0]


@ki_protected
class _Requests:
    """The async iterator that `Host.requests` returns.

    It is a class rather than an async generator, because an abandoned async generator has to be finalized by the
    garbage collector.
    """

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


@ki_protected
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
            raise NotHost("this member is no longer the host")
        return item
