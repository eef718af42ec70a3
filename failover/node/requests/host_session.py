"""Holds the state of one period as host: the lease, the members' requests, and the proposed commands.

Each request is applied at most once and gets one answer. The replicated state records which requests were applied.
The host checks that record before it passes a request to the server function.

Nothing else about a request is replicated. Only the current host knows whether a request is pending, was refused,
or was abandoned by its sender. After a host migration, members send their unanswered requests to the new host.
"""

import math
from collections import deque
from collections.abc import Callable

import trio

from failover.encoding.bounds import check_bytes
from failover.errors import NotHost, UsageError
from failover.ids import Epoch, LogIndex, MemberId
from failover.messages import Answer, Ask, KeyedAsk, Verdict
from failover.node.requests.unreliable import UnreliableMessages
from failover.node.runtime.context import NodeContext
from failover.node.runtime.lease_clock import LeaseClock
from failover.state.deduplication import KeyStatus, digest_of
from failover.state.log_records import (
    COMMAND_SIZE_MAX,
    RECORDS,
    AppCommand,
    Caller,
    IdempotencyKey,
    KeyedCommand,
    encode_host_command,
)
from failover.state.versions import feature_gate_error
from failover.util.trio_tools import ki_protected

PENDING_MAX = 1024
"""The maximum number of pending requests on the host. Further requests are dropped, and their senders retry."""
UNAPPLIED_MAX = 4096
"""The maximum number of proposed log entries that have not been applied yet. At this limit, `Request.propose`
waits.
"""

PendingId = tuple[MemberId, int, int]
"""Identifies a pending request by the sender's id, the sender's session number and the request number."""


@ki_protected
class Request:
    """A request that a member has sent to this host. Each request results in at most one command."""

    __slots__ = ("_session", "body", "caller", "is_answered", "mark")

    def __init__(
        self, tenure: HostSession, caller: Caller, body: bytes, mark: IdempotencyKey | None = None
    ) -> None:
        self._session = tenure
        self.is_answered = False
        """Whether the request has been proposed or refused."""
        self.caller = caller
        self.mark = mark
        self.body = body
        """The bytes that the member sent."""

    @property
    def sender(self) -> MemberId:
        """The authenticated member that sent the request."""
        return self.caller.member

    async def propose(self, command: bytes | None = None) -> None:
        """Append a command for this request. The sender gets the reply once the command is applied.

        Args:
            command: the command, 1 to 65,536 bytes long. The default is the request's own body.

        Raises:
            NotHost: this member is no longer the host. Nothing was appended, and the sender retries with the next
                host.
            UsageError: the request has already been proposed or refused.

        This method returns as soon as the command is appended, so that many commands can be replicated together.
        It waits only while the backlog of unapplied commands is large. If the call is cancelled, nothing was
        appended.
        """
        await trio.lowlevel.checkpoint_if_cancelled()
        session, command = self._session, self.body if command is None else command
        if session.held is not None and session.held[0] is self:
            session.held = None
        while session.is_backlogged or session.propose(command, self) is None:
            session.check()
            await session.progressed.park()

    def refuse(self, reason: str) -> None:
        """Reject the request, and notify its sender that it will not be applied.

        If you neither refuse nor propose a request, its sender keeps retrying.

        Raises:
            NotHost: this member is no longer the host.
            UsageError: the request has already been proposed or refused.
        """
        self.check_unanswered()
        self._session.check()
        self._session.refuse(self.caller, reason[:200])
        self.answered()

    def check_unanswered(self) -> None:
        """Raise `UsageError` if the request has already been proposed or refused."""
        if self.is_answered:
            raise UsageError("this request has already been proposed or refused")

    def answered(self) -> None:
        """Record that the server function has dealt with this request, by proposing or refusing it."""
        self.is_answered = True


@ki_protected
class HostSession:
    """Holds the host's lease and pending requests. A session lasts until this member stops being the host.

    `is_running`, `reserve_lease`, `check` and `time_us` may be called from any thread.
    """

    def __init__(
        self, context: NodeContext, epoch: Epoch, clock: LeaseClock, unreliable: UnreliableMessages
    ) -> None:
        self.context, self.epoch, self.clock, self.unreliable = context, epoch, clock, unreliable
        self._loop, self._engine, self._replica = context.loop, context.loop.engine, context.replica
        self._began_at, self._began_us = self._loop.clock(), self._replica.time_us
        self._latest_us = self._began_us
        """The highest result of `time_us` so far."""
        self._is_time_held = False
        self.ended = trio.Event()
        self._is_over = False
        self.queue: deque[Request] = deque()
        """The requests that the server function has not taken yet."""
        self.arrived = trio.lowlevel.ParkingLot()
        self.progressed = trio.lowlevel.ParkingLot()
        """Tasks wait here to be woken after each batch of log entries is applied."""
        self.commits: dict[LogIndex, Callable[[bytes | None], None]] = {}
        """Maps a log index to the callback that is waiting for that entry's reply.

        The callback is called with the reply when the entry is applied. If this member stops being the host first,
        the callback is called with None.
        """
        self.taken_at = self._began_at
        """When the server function last took a request from the queue, or when the queue was last empty. It is
        used to detect a hung server function.
        """
        self.held: tuple[Request, float] | None = None
        """The oldest request that the server function has taken but not answered, and the time at which it was
        taken.
        """
        self.alive_at: float | None = None
        """When the server function last called `Host.alive`."""
        self._last_proposed = LogIndex(0)
        self._pending: dict[PendingId, IdempotencyKey | None] = {}
        self._pending_keys: set[tuple[MemberId, bytes]] = set()
        self._oldest_awaited: dict[MemberId, tuple[int, int]] = {}
        """The oldest request that each member is still waiting on, as (session number, request number).

        A member's session number increases every time the member starts.
        """
        self._refused: dict[MemberId, dict[int, tuple[str, bytes | None]]] = {}
        """The refusal reason and idempotency key of each refused request, by sender and request number. An item is
        kept until the sender acknowledges the refusal.
        """

    # --- the lease ---

    @property
    def lease_until(self) -> float:
        """When the host's lease expires on this member's clock, or -inf once this member has stopped hosting."""
        term, until = self._engine.lease
        return until if term == self.epoch.term and not self._is_over else -math.inf

    def is_running(self) -> bool:
        """Return whether the host's lease is still valid.

        This method reads the clock on every call, so its result is correct even right after the process was
        paused.
        """
        return self.clock() < self.lease_until

    def reserve_lease(self) -> float:
        """Make sure that no other host starts before the lease ends, and return the seconds until then."""
        if not self.is_running():
            return 0.0
        self.context.exit_notice.turn_off()
        until = self._engine.with_core(
            lambda core, now: core.reserve_lease(now) if core.host_term == self.epoch.term else -math.inf
        )
        return max(0.0, until - self.clock())

    def check(self) -> None:
        """Raise `NotHost` unless the host's lease is still valid."""
        if not self.is_running():
            raise NotHost("this member is no longer the host; the call had no effect")

    def end(self) -> None:
        """End this period as host permanently, and wake all tasks that are waiting on this session."""
        self._is_over = True
        self.ended.set()
        self.queue.clear()
        self.progressed.unpark_all()
        while self.commits:
            self.commits.popitem()[1](None)

    def time_us(self, now: float) -> int:
        """Return the time on the cluster's shared clock, in microseconds.

        Each new host resumes the clock from the time recorded in the previous host's last log entry.
        """
        if self._is_time_held and not self._is_over:
            return max(self._latest_us, self._replica.time_us)
        time_us = 0 if self._is_over else self._began_us + int((now - self._began_at) * 1_000_000)
        self._latest_us = max(time_us, self._latest_us)
        return max(time_us, self._replica.time_us)

    def discard_time(self, now: float) -> None:
        self._began_at = now - (self._latest_us + 1 - self._began_us) / 1_000_000  # 1 µs covers the rounding

    def advance_time(self, time_us: int, now: float) -> None:
        """Set the cluster's clock forward, unless it has already passed `time_us`."""
        self._began_us += max(0, time_us - self.time_us(now))
        self._latest_us = max(time_us, self._latest_us)

    def hold_time(self, is_held: bool, now: float) -> None:
        if self._is_time_held and not is_held:
            self.discard_time(now)
        self._is_time_held = is_held

    # --- commands ---

    @property
    def is_backlogged(self) -> bool:
        """Whether `Request.propose` should wait because too many proposed entries are still unapplied."""
        return self._last_proposed - self._replica.applied_index >= UNAPPLIED_MAX

    def propose(
        self, command: bytes, request: Request | None, on_reply: Callable[[bytes | None], None] | None = None
    ) -> LogIndex | None:
        """Append an application command to the log, and return its index.

        Returns None, without appending, if too many entries are still uncommitted.
        """
        check_bytes("a command", command, COMMAND_SIZE_MAX)
        if request is not None:
            request.check_unanswered()
        now = self.clock.read_for_batch()
        if now >= self.lease_until:
            raise NotHost("this member is no longer the host; nothing was appended")
        if request is None:
            record = encode_host_command(self.time_us(now), command)
        elif request.mark is None:
            record = RECORDS.encode(AppCommand(self.time_us(now), request.caller, command))
        else:
            record = RECORDS.encode(KeyedCommand(self.time_us(now), request.caller, request.mark, command))
        appended = None if on_reply is None else lambda index: self.commits.update({index: on_reply})
        index = self._loop.propose(record, now, appended)
        if index is None:
            self.check()
            return None
        self._last_proposed = index
        if request is not None:
            request.is_answered = True
        return index

    # --- incoming requests ---

    def accept(self, sender: MemberId, ask: Ask | KeyedAsk) -> Request | None:
        """Register and return a new request.

        Returns None for a duplicate or a request that has already been decided. Such a request is answered
        directly or dropped.
        """
        assert self._replica.cluster_info is not None
        # Drop requests from removed members. The cluster no longer records which of their requests were applied,
        # so a retransmitted request would be applied a second time.
        if sender not in self._replica.cluster_info.members or not self._is_awaited(sender, ask):
            return None
        caller = Caller(sender, ask.session, ask.number, ask.answered_below)
        mark = IdempotencyKey(ask.key, digest_of(ask.body)) if isinstance(ask, KeyedAsk) else None
        if (decision := self._decision(caller, mark)) is not None:
            self._send_answer(caller, *decision)
            return None
        if _id(caller) in self._pending or not self._make_room():
            return None
        if mark is not None:
            if (sender, mark.key) in self._pending_keys:
                # Drop this request, because another request with the same idempotency key is pending. If both were
                # accepted, the server function could propose one and refuse the other.
                return None
            self._pending_keys.add((sender, mark.key))
        self._pending[_id(caller)] = mark
        return Request(self, caller, ask.body, mark)

    def enqueue(self, request: Request) -> None:
        """Pass an accepted request to the server function."""
        if not self.queue:
            self.taken_at = self._loop.clock()
        self.queue.append(request)
        self.arrived.unpark_all()

    def _is_awaited(self, sender: MemberId, ask: Ask | KeyedAsk) -> bool:
        """Return whether the sender is still waiting for a reply to this request.

        If the sender is not waiting, the host must ignore the request. It might be a late duplicate of a request
        that the host refused. The host forgets a refusal once the sender has acknowledged it, so the duplicate
        would look new and could be applied.
        """
        oldest = self._oldest_awaited.get(sender, (0, 0))
        if (ask.session, ask.number) < oldest:
            return False
        if (ask.session, ask.answered_below) > oldest:
            self._oldest_awaited[sender] = ask.session, ask.answered_below
            refused = self._refused.pop(sender, {})
            if ask.session != oldest[0]:
                refused = {}  # the member has restarted, and numbers its requests from 1 again
            if unconfirmed := {number: why for number, why in refused.items() if number >= ask.answered_below}:
                self._refused[sender] = unconfirmed
        return True

    def _decision(self, caller: Caller, idempotency_key: IdempotencyKey | None) -> tuple[Verdict, bytes] | None:
        """Return the answer to a request if the host can give it without asking the server function.

        This is possible if the request was already applied or refused. It is also possible if the request is too
        old to be checked for duplicates, in which case the answer is that the outcome is unknown. Returns None for
        a new request.
        """
        requests, keys = self._replica.client_sessions, self._replica.idempotency_table
        if (reply := requests.reply(caller)) is not None:
            return Verdict.APPLIED, reply
        if not requests.is_new(caller):
            return Verdict.UNKNOWN, b""
        if (
            idempotency_key is not None
            and (key_status := keys.status(caller.member, idempotency_key)) is not KeyStatus.NEW
        ):
            if key_status is KeyStatus.DONE:
                return Verdict.APPLIED, keys.reply(caller.member, idempotency_key.key)
            return Verdict.MISUSED if key_status is KeyStatus.MISUSED else Verdict.UNKNOWN, b""
        reason = self._refusal(caller, idempotency_key)
        return None if reason is None else (Verdict.REFUSED, reason.encode())

    def _refusal(self, caller: Caller, idempotency_key: IdempotencyKey | None) -> str | None:
        """Return the reason for refusing this request, or None if there is none.

        A request is refused in any of these cases:

        - The host has already refused this request.
        - The host has already refused a newer request with the same idempotency key.
        - The request has an idempotency key, but the cluster does not support such keys yet.
        """
        refused = self._refused.get(caller.member, {})
        if caller.number in refused:
            return refused[caller.number][0]
        if idempotency_key is None:
            return None
        assert self._replica.cluster_info is not None
        if (reason := feature_gate_error(KeyedCommand, self._replica.cluster_info)) is not None:
            return reason
        later = (
            why for number, (why, key) in refused.items() if number > caller.number and key == idempotency_key.key
        )
        return next(later, None)

    def _make_room(self) -> bool:
        """Try to make room for another pending request, and return whether there is room.

        If `PENDING_MAX` requests are pending, this method drops the requests whose senders have stopped waiting.
        It never drops a request that has an idempotency key. The sender might retry with the same key later, and
        must then get the outcome of the original request.
        """
        if len(self._pending) >= PENDING_MAX:
            self._pending = {
                request_id: mark
                for request_id, mark in self._pending.items()
                if mark is not None or request_id[1:] >= self._oldest_awaited.get(request_id[0], (0, 0))
            }
            self.queue = deque(each for each in self.queue if _id(each.caller) in self._pending)
        return len(self._pending) < PENDING_MAX

    # --- answers ---

    def answer(self, caller: Caller, reply: bytes | None, verdict: Verdict = Verdict.APPLIED) -> None:
        """Remove a request from the pending requests, and send `reply` to the member that made the request.

        If `reply` is None, nothing is sent, and that member will retransmit the request.
        """
        mark = self._pending.pop(_id(caller), None)
        if mark is not None:
            self._pending_keys.discard((caller.member, mark.key))
        if reply is not None:
            self._send_answer(caller, verdict, reply)

    def refuse(self, caller: Caller, reason: str) -> None:
        """Refuse a pending request, and remember the refusal so that a delayed duplicate is refused too."""
        mark = self._pending.get(_id(caller))
        if (caller.session, caller.number) >= self._oldest_awaited.get(caller.member, (0, 0)):
            self._refused.setdefault(caller.member, {})[caller.number] = reason, mark.key if mark else None
        self.answer(caller, reason.encode(), Verdict.REFUSED)

    def _send_answer(self, caller: Caller, verdict: Verdict, body: bytes) -> None:
        self._loop.send(caller.member, Answer(self.epoch.term, caller.session, caller.number, verdict, body))


def _id(caller: Caller) -> PendingId:
    return caller.member, caller.session, caller.number
