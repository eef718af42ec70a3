"""Asks the host's application to approve each joiner, if `Settings.confirm_identity` is set.

A `JoinRequested` event is emitted for each new joiner. An application that missed events can also read the list of
waiting joiners. A join request stays pending as long as the joiner keeps retransmitting it and this member remains
the host. After a host migration, the new host asks its own application.

The application gives its decision by calling `Member.admit` or `Member.refuse`. The library does not await a
callback for the decision. A game with its own event loop can therefore answer from a dialog, and an unanswered
request leaves no task running.
"""

from collections.abc import Callable
from enum import Enum

from failover.events import JoinRequested
from failover.ids import MemberId, fingerprint, mutable
from failover.node.runtime.context import NodeContext
from failover.state.log_records import MemberInfo

APPROVALS_MAX = 16
"""The maximum number of join requests that are awaiting approval or were decided recently. Further joiners wait
for a free slot.
"""
GIVEN_UP_S = 5.0
"""A joiner is assumed to have given up if no request from it arrives for this many seconds. While it is waiting, a
joiner retransmits its request four times a second.
"""
REMEMBERED_S = 30.0
"""A refusal is remembered for this many seconds, so that the joiner's retransmitted requests get the same answer.
Afterward the joiner may try again.
"""
REASON_SIZE_MAX = 160


class Decision(Enum):
    """The application's decision on a join request: undecided, approved or refused."""

    OPEN = "open"
    YES = "yes"
    NO = "no"


@mutable
class _Approval:
    event: JoinRequested
    asked_at: float
    last_request_at: float
    verdict: Decision = Decision.OPEN
    answered_at: float = 0.0
    reason: str = ""

    def answer(self, verdict: Decision, now: float, reason: str = "") -> None:
        """Record the decision, unless one has already been made."""
        if self.verdict is Decision.OPEN:
            self.verdict, self.answered_at, self.reason = verdict, now, reason


class JoinApproval:
    """Tracks the joiners that are waiting for the application's approval."""

    def __init__(self, context: NodeContext) -> None:
        self.on_unsuitable: Callable[[str, str], None] = lambda name, reason: None
        """Receives each joiner that has a valid invite, but is refused for its program or for lack of a place."""
        self._settings = context.settings
        self._clock = context.surroundings.clock
        self._emit = context.events.put
        self._approvals: dict[MemberId, _Approval] = {}

    def clear(self) -> None:
        """Forget all pending and decided join requests, because this member is no longer the host."""
        self._approvals.clear()

    def on_request(self, info: MemberInfo, *, is_witness: bool = False) -> tuple[Decision, str]:
        """Return the current decision on a join request, and the reason if the request was refused.

        The first request from each joiner emits a `JoinRequested` event.
        """
        if not self._settings.confirm_identity:
            return Decision.YES, ""
        now = self._clock()
        self._forget(now)
        approval = self._approvals.get(info.member)
        if approval is None:
            if len(self._approvals) < APPROVALS_MAX:
                name, key = info.sanitized().name, fingerprint(info.member)
                event = JoinRequested(info.member, name, key, is_witness)
                self._approvals[info.member] = _Approval(event, now, now)
                self._emit(event)
            return Decision.OPEN, ""
        approval.last_request_at = now
        if now - approval.asked_at > self._settings.confirm_within_s:
            seconds = f"{self._settings.confirm_within_s:g}"
            approval.answer(Decision.NO, now, f"the request was not approved within {seconds} s; try again")
        return approval.verdict, approval.reason

    def answer(self, member: MemberId, *, is_yes: bool, reason: str = "") -> None:
        """Record the application's decision. Does nothing if the joiner is no longer waiting."""
        approval = self._approvals.get(member)
        if approval is not None:
            verdict = Decision.YES if is_yes else Decision.NO
            approval.answer(verdict, self._clock(), (reason or "the host refused the request")[:REASON_SIZE_MAX])

    @property
    def waiting(self) -> tuple[JoinRequested, ...]:
        """The joiners that are waiting for a decision, oldest first."""
        now = self._clock()
        return tuple(
            q.event for q in self._approvals.values() if q.verdict is Decision.OPEN and not _has_given_up(q, now)
        )

    def _forget(self, now: float) -> None:
        for member, approval in list(self._approvals.items()):
            is_fresh = approval.verdict is Decision.NO and now - approval.answered_at <= REMEMBERED_S
            is_over = approval.verdict is Decision.NO or _has_given_up(approval, now)
            if is_over and not is_fresh:
                del self._approvals[member]


def _has_given_up(approval: _Approval, now: float) -> bool:
    return now - approval.last_request_at > GIVEN_UP_S
