"""Checks whether a history is linearizable (Herlihy and Wing 1990).

A history is linearizable if each operation appears to take effect at one instant between its invocation and its
response. Those instants put the operations in an order. When a sequential model executes the operations in that
order, it must give the recorded replies.

The search follows Wing and Gong (1993), with Lowe's memoization (2017). It builds an order one operation at a
time. An operation cannot come next if another remaining operation completed before its invocation. The search
never revisits the same set of operations with the same model state. The worst case is exponential in the number of
concurrent operations, so the search has a step limit and may return `UNDECIDED`.

Three optimizations let the search check a typical history in linear time:

- Independent partitions of the state are checked separately (`Model.part`).
- A read whose reply matches the current state is linearized immediately, because delaying it cannot help.
- The search tries the most likely order first, and verifies that order like any other. The likely order is
  reported by the cluster (`Operation.place`) or inferred from the replies (`OnlyGrows`).
"""

from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from enum import Enum

from failover.testing.checkers import Violation
from failover.testing.linearizability.history import ANY_REPLY, Operation, Outcome, prefix
from failover.testing.linearizability.models import Model
from failover.testing.linearizability.search import Search

STEPS_MAX = 500_000
"""Default limit on calls to `Model.apply` before a check is undecided. Reaching it takes a few seconds."""
EXPLAINING_STEPS_MAX = 50_000
"""Limit on calls to `Model.apply` in each of the extra searches that explain a violation.

These searches look for the shortest prefix of the history that is not linearizable.
"""
SHOWN_MAX = 12
"""Maximum length of each list of operations in the explanation of a violation."""


class Undecided(Exception):
    """Raised when the linearizability search reaches its step limit without proving or refuting the history."""


class Result(Enum):
    """The result of a linearizability check. `UNDECIDED` means that the search reached its step limit."""

    LINEARIZABLE = "linearizable"
    VIOLATED = "not linearizable"
    UNDECIDED = "undecided"


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of `check_linearizable`, with an explanation if the check did not pass."""

    result: Result
    """Whether the history is linearizable, not linearizable, or undecided."""
    steps: int
    """Number of times that the search called `Model.apply`."""
    explanation: str = ""
    """A readable description of the shortest failing prefix of the history, or of why the check is undecided."""
    operations: tuple[Operation, ...] = ()
    """For a violation, the shortest non-linearizable prefix of the failing partition. Otherwise empty."""

    @property
    def is_linearizable(self) -> bool:
        """True if the search found a valid linearization. False if the result is violated or undecided."""
        return self.result is Result.LINEARIZABLE

    def require(self) -> None:
        """Raise an exception unless the history is linearizable.

        Raises:
            Violation: The history is not linearizable. The message contains the explanation.
            Undecided: The search reached its step limit. Increase `steps_max`, record `Operation.place`, or use
                replies that reveal the order of operations.
        """
        if self.result is Result.VIOLATED:
            raise Violation(self.explanation)
        if self.result is Result.UNDECIDED:
            raise Undecided(self.explanation)


def check_linearizable(operations: Iterable[Operation], model: Model, *, steps_max: int = STEPS_MAX) -> Verdict:
    """Check whether a history is linearizable with respect to a sequential model.

    Independent partitions of the state, such as the keys of a store, are checked one after another. The check
    stops as soon as it finds a violation. If it reaches the step limit, it goes on to the remaining partitions,
    which may still contain a violation. Those share a second allowance of `steps_max` steps.

    Args:
        operations: A `History`, or an iterable of its operations.
        model: The sequential specification that defines the correct replies.
        steps_max: The step limit, in calls to `Model.apply`. At this limit, the result is `UNDECIDED`, unless a
            later partition contains a violation.

    Returns:
        A `Verdict` with the result, and with an explanation if the check did not pass.
    """
    steps, undecided = 0, ""
    parts = _parts(operations, model)
    for number, (part, members) in enumerate(parts):
        # Divide the second allowance evenly, so that another hard partition cannot use all of it.
        allowance = (2 * steps_max - steps) // (len(parts) - number) if undecided else steps_max - steps
        search = Search(members, model, allowance)
        found = search.run()
        steps += search.steps
        if found is False:
            return _explain_violation(part, members, model, steps, min(steps_max, EXPLAINING_STEPS_MAX))
        if found is None and not undecided:
            undecided = f"undecided after {steps} steps{_named(part)}: {len(members)} operations"
    return Verdict(Result.UNDECIDED if undecided else Result.LINEARIZABLE, steps, undecided)


def check_order(operations: Iterable[Operation], model: Model) -> None:
    """Check that the order of execution reported by the cluster is a valid linearization.

    `Operation.place` gives each operation's position in that order, such as its log index. This check needs no
    search. It is stricter than `check_linearizable`, which accepts any valid order.

    Every acknowledged operation must have a place. Any other operation without a place is treated as not executed.
    Operations with the same place are ordered by invocation. For example, a write at log index 7 has place 7, and
    so does a read of the state at that index.

    Raises:
        Violation: A reply differs from the model's reply, or the order contradicts real time. Also raised if an
            acknowledged operation has no place, or if a refused operation has a place.
    """
    everything = list(operations)
    order = [(each.place, each.invoked_event, each) for each in everything if each.place is not None]
    ordered = [each for _, _, each in sorted(order, key=lambda item: item[:2])]
    for each in everything:
        if each.place is None and each.is_certain:
            raise Violation(f"an acknowledged operation has no place in the cluster's execution order:\n  {each}")
        if each.place is not None and not each.may_have_happened:
            raise Violation(
                "a refused operation has a place in the cluster's execution order, so it was executed "
                f"anyway:\n  {each}"
            )
    _check_real_time(ordered)
    state: Hashable = model.initial()
    for each in ordered:
        state, reply = model.apply(state, each.asked)
        if each.is_certain and each.reply is not ANY_REPLY and each.reply != reply:
            raise Violation(
                "an operation received the wrong reply; when the operations are replayed in the cluster's "
                f"order, the model replies {_short(reply)}:\n  {each}"
            )


def check_exactly_once(operations: Iterable[Operation], effects: Iterable[int]) -> None:
    """Check that acknowledged operations took effect exactly once, and other operations at most once.

    Args:
        operations: A complete `History`.
        effects: The operations that the state machine applied, in order. Each is given by its `Operation.number`.

    Raises:
        Violation: An operation took effect twice, or an acknowledged operation did not take effect. Also raised if
            a refused or unrecorded operation took effect, or if the order of `effects` contradicts real time.
    """
    known = {each.number: each for each in operations}
    happened: list[Operation] = []
    positions: dict[int, int] = {}
    for position, number in enumerate(effects):
        each = known.get(number)
        if each is None:
            raise Violation(f"operation #{number} took effect but was never invoked")
        if number in positions:
            raise Violation(
                f"an operation took effect twice, at positions {positions[number]} and {position}:\n  {each}"
            )
        if not each.may_have_happened:
            raise Violation(
                f"a refused operation took effect anyway, at position {position} in `effects`:\n  {each}"
            )
        positions[number] = position
        happened.append(each)
    for each in known.values():
        if each.is_certain and each.number not in positions:
            raise Violation(f"an acknowledged operation did not take effect:\n  {each}")
    _check_real_time(happened)


def _check_real_time(order: Iterable[Operation]) -> None:
    """Check that `order` respects real time: if A completed before B was invoked, A must come first."""
    latest: Operation | None = None
    for each in order:
        if latest is not None and each.ends_event < latest.invoked_event:
            raise Violation(
                "two operations are in the wrong order: the first one below completed before the second "
                f"was invoked, but took effect later:\n  {each}\n  {latest}"
            )
        if latest is None or each.invoked_event > latest.invoked_event:
            latest = each


def _parts(operations: Iterable[Operation], model: Model) -> list[tuple[Hashable, list[Operation]]]:
    everything = list(operations)
    parts: dict[Hashable, list[Operation]] = {}
    for each in everything:
        part = model.part(each.asked)
        if part is None:
            return [(None, everything)]
        parts.setdefault(part, []).append(each)
    return list(parts.items())


def _named(part: Hashable) -> str:
    return "" if part is None else f" in partition {part!r}"


def _explain_violation(
    part: Hashable, operations: list[Operation], model: Model, steps: int, effort: int
) -> Verdict:
    """Return a verdict that describes the shortest prefix of the history that is not linearizable.

    If a prefix is linearizable, so is every shorter prefix. A binary search therefore finds the shortest one that
    is not.
    """
    ends = sorted(each.answered_event for each in operations if each.outcome in (Outcome.REPLIED, Outcome.REFUSED))
    low, high = 0, len(ends) - 1  # invariant: the prefix up to ends[high] is not linearizable
    while low < high:
        middle = (low + high) // 2
        if Search(prefix(operations, ends[middle]), model, effort).run() is False:
            high = middle
        else:
            low = middle + 1
    beginning = prefix(operations, ends[high])
    culprit = next(each for each in beginning if each.answered_event == ends[high])
    lines = [
        f"not linearizable{_named(part)}: the first {len(beginning)} of {len(operations)} operations have "
        "no valid order"
    ]
    lines += _describe_failure(beginning, culprit, model, effort)
    return Verdict(Result.VIOLATED, steps, "\n".join(lines), tuple(beginning))


def _describe_failure(beginning: list[Operation], culprit: Operation, model: Model, effort: int) -> list[str]:
    """Return the lines of text that explain why the response to the operation `culprit` is impossible.

    The text first shows a valid order of the earlier operations. It then shows `culprit` and the operations that
    ran concurrently with `culprit`.
    """
    search = Search(prefix(beginning, culprit.answered_event - 1), model, effort)
    lines = []
    if search.run():
        shown = search.order[-SHOWN_MAX:]
        lines += [f"  valid order of the {len(search.order)} preceding operations:"]
        lines += ["    ..."] if len(shown) < len(search.order) else []
        lines += [f"    {each}" for each in shown]
        lines += [f"    resulting state: {_short(search.state)}"]
        lines += [f"    expected reply: {_short(_reply_of(culprit, search.order, model))}"]
    lines += ["  no order explains this response:", f"    {culprit}"]
    around = [
        each
        for each in beginning
        if each is not culprit and each.may_have_happened and each.answered_event > culprit.invoked_event
    ]
    if around:
        lines += [f"  concurrent operations ({len(around)}):", *(f"    {each}" for each in around[-SHOWN_MAX:])]
    return lines


def _reply_of(culprit: Operation, order: list[Operation], model: Model) -> object:
    """Apply the operations in `order` to the model, and return the model's reply to `culprit`.

    If `order` does not contain `culprit`, then `culprit` is applied last.
    """
    state: Hashable = model.initial()
    for each in order:
        after, reply = model.apply(state, each.asked)
        if each.number == culprit.number:
            return reply
        state = after
    return model.apply(state, culprit.asked)[1]


def _short(value: object) -> str:
    text = repr(value)
    return text if len(text) <= 200 else f"{text[:90]} ... {text[-90:]}"
