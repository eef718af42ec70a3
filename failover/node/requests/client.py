"""Sends this member's requests to the current host, and ensures that each is applied at most once.

A request keeps its request number across retransmissions and host migrations. It is retransmitted until this
member has the reply. The reply either comes from the host, or is computed locally when this member applies the
request's log entry.
"""

import itertools
import math
from collections import deque
from collections.abc import Callable
from dataclasses import field

import trio

from failover.encoding.bounds import check_bytes
from failover.encoding.displayed_text import displayed_reason
from failover.errors import Closed, FailoverError, NotHost, OutcomeUnknown, Refused, UsageError
from failover.ids import MemberId, Term, mutable
from failover.messages import Answer, Ask, KeyedAsk, Verdict
from failover.node.runtime.context import NodeContext
from failover.state.deduplication import OUTSTANDING_MAX, WINDOW
from failover.state.log_records import (
    COMMAND_SIZE_MAX,
    REQUEST_KEY_SIZE_MAX,
    REQUESTED_ACTIONS,
    Admit,
    Caller,
    OpenInviteFor,
    Readmit,
    SystemAction,
)

RETRY_FIRST_S = 0.1
RETRY_MAX_S = 1.0


class Undecided(FailoverError):
    """The host has not yet decided on a system action, such as admitting a joiner.

    The request had no effect, and may be sent again.
    """


@mutable
class _Pending:
    number: int
    body: bytes
    is_system: bool
    key: bytes | None
    has_entry: bool
    """Whether an answer of APPLIED proves that the host's log has an entry for this request."""
    done: trio.Event = field(default_factory=trio.Event)
    asked: set[MemberId] = field(default_factory=set)
    """The hosts that this request was sent to. An answer from any other member is ignored."""
    asked_term: Term = Term(0)
    """The term of the host that this request was last sent to, or 0 if it was never sent."""
    reply: bytes | None = None
    error: Exception | None = None

    def outcome(self) -> bytes:
        """Return the reply, or raise the error."""
        if self.error is not None:
            raise self.error
        assert self.reply is not None
        return self.reply


class RequestClient:
    """Sends this member's requests to the host, and matches replies to requests.

    The `session` argument is a number that increases every time the member starts. Every request carries this
    number, so that the host can distinguish new requests from requests sent before a restart.
    """

    def __init__(self, context: NodeContext, session: int) -> None:
        self._me = context.me
        self._send = context.loop.send
        self._act_within_s = context.settings.request_timeout_s
        self._session = session
        self._next_number = 1
        self._pending: dict[int, _Pending] = {}
        self._host: MemberId | None = None
        self._term = Term(0)
        self._slots = trio.Semaphore(OUTSTANDING_MAX)
        self._request_ended = trio.Event()
        """An event that wakes waiting tasks whenever a request finishes. It is then replaced with a new event."""
        self._confirmed: deque[tuple[int, bytes | None]] = deque(maxlen=WINDOW)
        """The number and the idempotency key of the most recent requests that a host reported as applied."""
        self._closed = False
        self._keys = itertools.count(1)

    def new_key(self) -> bytes:
        """Return a new idempotency key that sorts after all of this member's earlier keys. This is thread-safe."""
        return self._session.to_bytes(8, "big") + next(self._keys).to_bytes(8, "big")

    async def request(
        self,
        body: bytes,
        *,
        timeout_s: float = math.inf,
        is_system: bool = False,
        key: bytes | None = None,
        has_entry: bool = True,
    ) -> bytes:
        """Send a request and return its reply. See `Member.request`."""
        check_bytes("a request", body, COMMAND_SIZE_MAX)
        if key is not None:
            check_bytes("a key", key, REQUEST_KEY_SIZE_MAX)
        pending: _Pending | None = None
        with trio.move_on_after(timeout_s):
            async with self._slots:
                # The host can detect duplicates only within a range of WINDOW consecutive request numbers. That
                # range starts at this member's oldest unanswered request. Wait until the next request number falls
                # inside the range.
                while self._next_number >= self._answered_below() + WINDOW:
                    await self._request_ended.wait()
                if self._closed:
                    raise Closed("this member is closed; the request was not sent")
                pending = _Pending(self._next_number, body, is_system, key, has_entry)
                self._next_number += 1
                await self._until_answered(pending)
        # The request may have completed just as the timeout expired.
        if pending is not None and pending.done.is_set():
            return pending.outcome()
        # Raise `OutcomeUnknown` if the request was sent. A system action, such as a membership change, gets this
        # error even if it was never sent. System actions are safe to repeat, so their callers handle both cases
        # alike.
        if is_system or (pending is not None and pending.asked_term):
            raise OutcomeUnknown(
                f"no response within {timeout_s:g} s; the request may have been applied, so check the state"
            )
        if pending is None and self._host is not None:
            raise NotHost(
                f"request not sent: this member still had too many other requests pending after {timeout_s:g} s"
            )
        raise NotHost(f"request not sent: there was no host within {timeout_s:g} s")

    async def act(self, action: SystemAction | OpenInviteFor | Readmit) -> bytes:
        """Ask the host to perform a system action, and return the reply.

        A system action is a request that the library handles itself, such as a membership change. The action is
        applied at most once.

        Raises:
            OutcomeUnknown: there was no answer within `Settings.request_timeout_s`.
        """
        # Several members can forward the same joiner. The host confirms each request, but appends only the first.
        has_entry = not isinstance(action, Admit | Readmit)
        body = REQUESTED_ACTIONS.encode(action)
        return await self.request(body, timeout_s=self._act_within_s, is_system=True, has_entry=has_entry)

    async def _until_answered(self, pending: _Pending) -> None:
        self._pending[pending.number] = pending
        try:
            retry_s = RETRY_FIRST_S
            while not pending.done.is_set():
                self._ask(pending)
                with trio.move_on_after(retry_s):
                    await pending.done.wait()
                retry_s = min(2 * retry_s, RETRY_MAX_S)
        finally:
            del self._pending[pending.number]
            self._request_ended.set()
            self._request_ended = trio.Event()

    def set_host(self, host: MemberId | None, term: Term) -> None:
        """Record the current host. If the host or its term has changed, send all pending requests again."""
        if (host, term) == (self._host, self._term):
            return
        self._host, self._term = host, term
        for pending in list(self._pending.values()):
            # Do not resend a request that is already finished. The old host may have just refused it, and a
            # refused request must never be applied.
            if not pending.done.is_set():
                self._ask(pending)

    def on_answer(self, sender: MemberId, answer: Answer) -> None:
        pending = self._pending.get(answer.number)
        if pending is None or answer.session != self._session or sender not in pending.asked:
            return
        if answer.verdict == Verdict.APPLIED:
            if pending.has_entry:
                self._confirmed.append((answer.number, pending.key))
            self._resolve(pending, answer.body)
        elif answer.term < pending.asked_term:
            # Ignore a refusal from an old host. The request has since been sent to a newer host, which may have
            # applied it.
            return
        elif answer.verdict == Verdict.REFUSED:
            self._resolve(pending, None, Refused(displayed_reason(answer.body.decode("utf-8", "replace"))))
        elif answer.verdict == Verdict.WAITING and pending.is_system:
            self._resolve(
                pending, None, Undecided("the host has not yet accepted or refused this request; try again")
            )
        elif answer.verdict == Verdict.MISUSED:
            self._resolve(
                pending,
                None,
                UsageError("this idempotency key was already used for a request with a different body"),
            )
        else:
            self._resolve(
                pending,
                None,
                OutcomeUnknown(
                    "the request is too old for the host to know whether it was applied; check the game "
                    "state before you retry"
                ),
            )

    def on_applied(self, caller: Caller, reply: bytes) -> None:
        """Complete a pending request with its reply, because this member has applied the request's log entry."""
        pending = self._pending.get(caller.number)
        if caller.session == self._session and pending is not None:
            self._resolve(pending, reply)

    @property
    def has_confirmed(self) -> bool:
        """Whether `unseen` has any requests to check."""
        return bool(self._confirmed)

    def unseen(self, is_new: Callable[[Caller, bytes | None], bool]) -> int:
        """Count this member's requests that a host reported as applied, but that this member's log lacks.

        The `is_new` callback identifies such requests, given the caller and the idempotency key. It returns True
        if this member has neither applied the request nor stored it in the log.
        """
        return sum(is_new(Caller(self._me, self._session, number, 0), key) for number, key in self._confirmed)

    def forget_confirmed(self) -> None:
        """Leave the requests that have been confirmed so far out of `unseen`."""
        self._confirmed.clear()

    def close(self) -> None:
        """Fail all pending requests, and refuse new ones."""
        self._closed = True
        for pending in list(self._pending.values()):
            error = OutcomeUnknown(
                "this member was closed while waiting for a reply; the request may have been applied"
            )
            never = Closed("this member was closed before the request could be sent")
            self._resolve(pending, None, error if pending.asked_term else never)

    def _resolve(self, pending: _Pending, reply: bytes | None, error: Exception | None = None) -> None:
        if not pending.done.is_set():
            pending.reply, pending.error = reply, error
            pending.done.set()

    def _ask(self, pending: _Pending) -> None:
        if self._host is None:
            return
        pending.asked_term = self._term
        pending.asked.add(self._host)
        which = (self._term, self._session, pending.number, self._answered_below())
        if pending.key is None:
            self._send(self._host, Ask(*which, pending.is_system, pending.body))
        else:
            self._send(self._host, KeyedAsk(*which, pending.key, pending.body))

    def _answered_below(self) -> int:
        # The first key is the lowest, since requests are added in order.
        return next(iter(self._pending), self._next_number)
