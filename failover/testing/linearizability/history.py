"""Records client operations, with their invocation and response times, as input for the history checkers.

The history treats the cluster as a black box. An operation starts when the client invokes it and ends when the
client receives an outcome; it may take effect at any instant in between. Events are numbered as they are recorded,
so their order is known even when they share a timestamp in virtual time.

Example:
    history = History()
    number = history.begin("ann", Append("a"), now=1.0)
    history.replied(number, 1, now=1.2)
    check_linearizable(history, AppendOnlyList()).require()
"""

import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from enum import Enum


class Outcome(Enum):
    """The outcome of an operation, as observed by the client."""

    REPLIED = "replied"
    """The client received a reply. The operation took effect exactly once, between invocation and response."""
    REFUSED = "refused"
    """The operation was rejected: it did not take effect and never will."""
    UNKNOWN = "unknown"
    """The client does not know the outcome. The operation may take effect once, at any later time, or never."""
    UNANSWERED = "unanswered"
    """The client never received a response. The checkers treat this like `UNKNOWN`."""


class AnyReply(Enum):
    """The type of `ANY_REPLY`."""

    ANY_REPLY = "any reply"


ANY_REPLY = AnyReply.ANY_REPLY
"""A wildcard that matches any reply.

Use it for an operation that is known to have taken effect, but whose reply was not recorded.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Operation:
    """One client operation in a `History`. Retransmissions of a request belong to the same operation."""

    number: int
    """The operation's index in the history, counted from 0 in order of invocation."""
    caller: str
    """The name of the client, shown in explanations."""
    asked: object
    """The model operation that the client requested, such as `Append("a")`."""
    invoked_s: float
    """Time of the invocation in seconds, on the clock shared by the whole history."""
    invoked_event: int
    """The invocation's sequence number among all invocations and responses.

    Sequence numbers determine the order of events that have the same timestamp.
    """
    outcome: Outcome = Outcome.UNANSWERED
    """The outcome that the client observed."""
    reply: object = None
    """The reply that the client received. Meaningful only if `outcome` is `REPLIED`."""
    answered_s: float = math.inf
    """Time in seconds at which the client received the outcome, or infinity if it never did."""
    answered_event: float = math.inf
    """The response's sequence number among all invocations and responses, or infinity if there was none."""
    place: float | None = None
    """The operation's position in the cluster's order of execution, or None if it is unknown.

    This is typically the log index. The checkers do not assume that the position is correct; they verify it.
    """

    @property
    def is_certain(self) -> bool:
        """True if the operation is known to have taken effect."""
        return self.outcome is Outcome.REPLIED

    @property
    def ends_event(self) -> float:
        """The sequence number of the event by which the operation must have taken effect.

        That event is the operation's reply. If there was no reply, the value is infinity.
        """
        return self.answered_event if self.is_certain else math.inf

    @property
    def may_have_happened(self) -> bool:
        """True unless the operation was refused."""
        return self.outcome is not Outcome.REFUSED

    def __str__(self) -> str:
        until = f"{self.answered_s:.6f}" if self.answered_s < math.inf else "..."
        heard = f"-> {self.reply!r}" if self.is_certain else self.outcome.value
        if self.reply is ANY_REPLY:
            heard = "-> acknowledged"
        placed = f"  [place {self.place}]" if self.place is not None else ""
        return f"{self.invoked_s:.6f} .. {until}  {self.caller}: #{self.number} {self.asked!r} {heard}{placed}"


class History:
    """Records client operations for the checkers. Record invocations and responses in chronological order."""

    def __init__(self) -> None:
        self._operations: list[Operation] = []
        self._events = 0
        self._now = -math.inf

    def __iter__(self) -> Iterator[Operation]:
        return iter(self._operations)

    def __len__(self) -> int:
        return len(self._operations)

    def __getitem__(self, number: int) -> Operation:
        return self._operations[number]

    def begin(self, caller: str, asked: object, now: float) -> int:
        """Record the invocation of an operation.

        Args:
            caller: The client's name, shown in explanations.
            asked: An operation that the model understands, such as `Append("a")`.
            now: The current time in seconds. It must not be earlier than in any previous call.

        Returns:
            The operation's number. Pass it to `replied`, `refused` or `unknown` to record the outcome.
        """
        number = len(self._operations)
        event = self._next_event(now)
        self._operations.append(
            Operation(number=number, caller=caller, asked=asked, invoked_s=now, invoked_event=event)
        )
        return number

    def replied(self, number: int, reply: object, now: float, *, place: float | None = None) -> None:
        """Record that the operation took effect and returned `reply`. `place` is its log index, if known."""
        self._answered(number, Outcome.REPLIED, reply, now)
        if place is not None:
            self.placed(number, place)

    def refused(self, number: int, now: float) -> None:
        """Record that the operation was refused: it did not take effect and never will."""
        self._answered(number, Outcome.REFUSED, None, now)

    def unknown(self, number: int, now: float) -> None:
        """Record that the operation's outcome is unknown: it may have taken effect, or may do so later."""
        self._answered(number, Outcome.UNKNOWN, None, now)

    def placed(self, number: int, place: float) -> None:
        """Record the operation's position in the cluster's order of execution, such as its log index.

        The position can be recorded whatever the operation's outcome is.
        """
        self._operations[number] = replace(self._operations[number], place=place)

    def _answered(self, number: int, outcome: Outcome, reply: object, now: float) -> None:
        known = self._operations[number]
        assert known.outcome is Outcome.UNANSWERED, f"the operation already has an outcome: {known}"
        self._operations[number] = replace(
            known, outcome=outcome, reply=reply, answered_s=now, answered_event=self._next_event(now)
        )

    def _next_event(self, now: float) -> int:
        assert now >= self._now, "events must be recorded in chronological order"
        self._now = now
        self._events += 1
        return self._events


def prefix(operations: Iterable[Operation], last_event: float) -> list[Operation]:
    """Return the history as it was just after the event with the sequence number `last_event`.

    An operation that was answered only after that event is returned as unanswered.
    """
    return [
        each
        if each.answered_event <= last_event
        else replace(each, outcome=Outcome.UNANSWERED, reply=None, answered_s=math.inf, answered_event=math.inf)
        for each in operations
        if each.invoked_event <= last_event
    ]
