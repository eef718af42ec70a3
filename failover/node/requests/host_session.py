"""One period as host: the lease, the requests of members, and the commands that are proposed for them.

Each request is applied at most once and gets one answer. The replicated state records the requests that were
applied, and is checked before a request reaches the server function. The requests that are pending, refused or
abandoned by their sender are known only to the session, and members send them to the next host again.
"""

from __future__ import annotations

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
from failover.node.runtime.trio_tools import ki_protected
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

PENDING_MAX = 1024
"""Requests beyond this many are dropped, and their senders retry."""
UNAPPLIED_MAX = 4096
"""`Request.propose` waits while this many proposed entries have not been applied."""

PendingId = tuple[MemberId, int, int]
"""The sender, its session and the request's number."""


@ki_protected
class Request:
    """A member's request to this host. It results in at most one command."""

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
            command: 1 to 65,536 bytes; by default the request's own body.

        Raises:
            NotHost: this member is no longer the host. Nothing was appended, and the sender asks the next host.
            UsageError: the request has already been proposed or refused.

        This returns as soon as the command is appended, so that many can be replicated together. It waits only
        while the backlog of unapplied commands is large. If it is cancelled, nothing was appended.
        """
        await trio.lowlevel.checkpoint_if_cancelled()
        session, command = self._session, self.body if command is None else command
        if session.held is not None and session.held[0] is self:
            session.held = None
        while session.is_backlogged or session.propose(command, self) is None:
            session.check()
            await session.progressed.park()

    def refuse(self, reason: str) -> None:
        """Answer that the request will not be applied. Without a refusal or a proposal, the sender retries.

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
        """Mark the request as proposed or refused."""
        self.is_answered = True


@ki_protected
class HostSession:
    """One period as host. `is_running`, `check` and `time_us` may be called from any thread."""

    def __init__(
        self, context: NodeContext, epoch: Epoch, clock: LeaseClock, unreliable: UnreliableMessages
    ) -> None:
        self.context, self.epoch, self.clock, self.unreliable = context, epoch, clock, unreliable
        self._loop, self._engine, self._replica = context.loop, context.loop.engine, context.replica
        self._began_at, self._began_us = self._loop.clock(), self._replica.time_us
        self.ended = trio.Event()
        self._is_over = False
        self.queue: deque[Request] = deque()
        """The requests that the server function has not taken yet."""
        self.arrived = trio.lowlevel.ParkingLot()
        self.progressed = trio.lowlevel.ParkingLot()
        """Tasks park here to be woken after each batch of applied entries."""
        self.commits: dict[LogIndex, Callable[[bytes | None], None]] = {}
        """Callbacks for the replies to entries. They get None if the session ends first."""
        self.taken_at = self._began_at
        """When the server function last took a request, or had none to take."""
        self.held: tuple[Request, float] | None = None
        """The oldest request that the server function took and has not answered, and when it took it."""
        self.alive_at: float | None = None
        """When the server function last called `Host.alive`."""
        self._last_proposed = LogIndex(0)
        self._pending: dict[PendingId, IdempotencyKey | None] = {}
        self._pending_keys: set[tuple[MemberId, bytes]] = set()
        self._oldest_awaited: dict[MemberId, tuple[int, int]] = {}
        """Each member's current session, and the lowest request number that it still waits for."""
        self._refused: dict[MemberId, dict[int, tuple[str, bytes | None]]] = {}
        """The reason and key of each refusal, kept until the sender acknowledges the refusal."""

    # --- the lease ---

    @property
    def lease_until(self) -> float:
        """The end of the lease on this member's clock, or -inf once the session is over."""
        term, until = self._engine.lease
        return until if term == self.epoch.term and not self._is_over else -math.inf

    def is_running(self) -> bool:
        """Return whether the lease holds now. This reads the clock, so it is correct right after a pause."""
        return self.clock() < self.lease_until

    def check(self) -> None:
        """Raise `NotHost` unless the lease holds."""
        if not self.is_running():
            raise NotHost("this member is no longer the host; the call had no effect")

    def end(self) -> None:
        """End the session for good, and wake everything that waits for it."""
        self._is_over = True
        self.ended.set()
        self.queue.clear()
        self.progressed.unpark_all()
        while self.commits:
            self.commits.popitem()[1](None)

    def time_us(self, now: float) -> int:
        """Return the cluster time, which continues from the last entry of the previous host."""
        time_us = 0 if self._is_over else self._began_us + int((now - self._began_at) * 1_000_000)
        return max(time_us, self._replica.time_us)

    # --- commands ---

    @property
    def is_backlogged(self) -> bool:
        """Whether `Request.propose` should wait."""
        return self._last_proposed - self._replica.applied_index >= UNAPPLIED_MAX

    def propose(
        self, command: bytes, request: Request | None, on_reply: Callable[[bytes | None], None] | None = None
    ) -> LogIndex | None:
        """Append an application command. Returns None, without appending, if too much is uncommitted."""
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
        """Register a new request. Duplicates and requests that are already decided are answered or dropped."""
        assert self._replica.cluster_info is not None
        # A removed member's applied requests have been forgotten, so they would be applied again.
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
                return None  # otherwise one request with this key could be applied and the other refused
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
        """Return whether the sender still awaits this request. If not, it may have got a refusal that is forgotten
        here.
        """
        oldest = self._oldest_awaited.get(sender, (0, 0))
        if (ask.session, ask.number) < oldest:
            return False
        if (ask.session, ask.answered_below) > oldest:
            self._oldest_awaited[sender] = ask.session, ask.answered_below
            refused = self._refused.pop(sender, {}) if ask.session == oldest[0] else {}
            if unconfirmed := {number: why for number, why in refused.items() if number >= ask.answered_below}:
                self._refused[sender] = unconfirmed
        return True

    def _decision(self, caller: Caller, mark: IdempotencyKey | None) -> tuple[Verdict, bytes] | None:
        """Return the answer to a request that was applied, was refused or is outside the deduplication window."""
        requests, keys = self._replica.answered_requests, self._replica.answered_keys
        if (reply := requests.reply(caller)) is not None:
            return Verdict.APPLIED, reply
        if not requests.is_new(caller):
            return Verdict.UNKNOWN, b""
        if mark is not None and (fate := keys.status(caller.member, mark)) is not KeyStatus.NEW:
            if fate is KeyStatus.DONE:
                return Verdict.APPLIED, keys.reply(caller.member, mark.key)
            return Verdict.MISUSED if fate is KeyStatus.MISUSED else Verdict.UNKNOWN, b""
        reason = self._refusal(caller, mark)
        return None if reason is None else (Verdict.REFUSED, reason.encode())

    def _refusal(self, caller: Caller, mark: IdempotencyKey | None) -> str | None:
        """Return why this request, or a later one with its key, was refused, or why keys are not supported yet."""
        refused = self._refused.get(caller.member, {})
        if caller.number in refused:
            return refused[caller.number][0]
        if mark is None:
            return None
        assert self._replica.cluster_info is not None
        if (reason := feature_gate_error(KeyedCommand, self._replica.cluster_info)) is not None:
            return reason
        later = (why for number, (why, key) in refused.items() if number > caller.number and key == mark.key)
        return next(later, None)

    def _make_room(self) -> bool:
        """Drop abandoned requests if the table is full, and return whether another one fits.

        Requests with a key stay, because their sender may repeat them and must not get a different answer.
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
        """Finish a pending request. With a `reply` of None nothing is sent, so the sender will retry."""
        mark = self._pending.pop(_id(caller), None)
        if mark is not None:
            self._pending_keys.discard((caller.member, mark.key))
        if reply is not None:
            self._send_answer(caller, verdict, reply)

    def refuse(self, caller: Caller, reason: str) -> None:
        """Refuse a pending request. A delayed duplicate of it gets the same answer."""
        mark = self._pending.get(_id(caller))
        if (caller.session, caller.number) >= self._oldest_awaited.get(caller.member, (0, 0)):
            self._refused.setdefault(caller.member, {})[caller.number] = reason, mark.key if mark else None
        self.answer(caller, reason.encode(), Verdict.REFUSED)

    def _send_answer(self, caller: Caller, verdict: Verdict, body: bytes) -> None:
        self._loop.send(caller.member, Answer(self.epoch.term, caller.session, caller.number, verdict, body))


def _id(caller: Caller) -> PendingId:
    return caller.member, caller.session, caller.number
