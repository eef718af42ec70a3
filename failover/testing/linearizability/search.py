"""The depth-first search for a linearization. `check.py` describes the algorithm and its sources.

An operation that certainly took effect is required: every linearization must include it. An operation with an
unknown outcome is optional.

The required operations are numbered in order of invocation. A `_SearchNode` uses two fields to record which
required operations have been linearized:

- `low`: all operations with a lower number have been linearized.
- `window`: a bitmask in which bit i is set if operation `low + i` has been linearized.
"""

import math
from collections.abc import Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass

from failover.testing.linearizability.history import ANY_REPLY, Operation
from failover.testing.linearizability.models import Model, OnlyGrows


@dataclass(frozen=True, slots=True)
class _SearchNode:
    """A node in the search: the set of linearized operations and the resulting model state."""

    low: int
    window: int
    options: int
    """A bitmask over the operations with an unknown outcome. A set bit marks a linearized operation."""
    state: Hashable

    def with_certain(self, number: int, state: Hashable) -> _SearchNode:
        window, low = self.window | 1 << (number - self.low), self.low
        while window & 1:
            window, low = window >> 1, low + 1
        return _SearchNode(low, window, self.options, state)

    def with_option(self, number: int, state: Hashable) -> _SearchNode:
        return _SearchNode(self.low, self.window, self.options | 1 << number, state)


Step = tuple[Operation, _SearchNode]


class Search:
    """Searches one partition of a history for a linearization."""

    def __init__(self, operations: Iterable[Operation], model: Model, steps_max: int) -> None:
        by_asking = sorted(operations, key=lambda each: each.invoked_event)
        self._certain = [each for each in by_asking if each.is_certain]
        self._options = [each for each in by_asking if each.may_have_happened and not each.is_certain]
        self._model = model
        self._grows = model if isinstance(model, OnlyGrows) else None
        self._places = self._places_of(by_asking)
        self._steps_max = steps_max
        self._final_read = self._find_final_read()
        self.steps = 0
        """Number of calls to `Model.apply` so far."""
        self.order: list[Operation] = []
        """A valid linearization, if one was found. It may differ from the actual order of execution."""
        self.state: Hashable = model.initial()
        """The model state after applying the operations in `order`."""

    def _places_of(self, operations: list[Operation]) -> Mapping[int, float]:
        """Map each operation's number to its likely position in the linearization.

        The search tries the operations in order of these positions. Positions reported by the cluster are
        preferred. If the cluster reported none, the positions are inferred from the replies.
        """
        claimed = {each.number: each.place for each in operations if each.place is not None}
        if not claimed and self._grows is not None:
            return self._grows.shown_places(operations)
        return claimed

    def run(self) -> bool | None:
        """Return True if a linearization exists, False if none does, or None if the step limit is reached."""
        node = _SearchNode(0, 0, 0, self.state)
        seen = {node}
        stack = [self._next(node)]
        path: list[Step] = []
        while node.low < len(self._certain):
            if self.steps > self._steps_max:
                return None
            step = next(stack[-1], None)
            if step is None:
                stack.pop()
                if not stack:
                    return False
                path.pop()
            elif step[1] not in seen:
                node = step[1]
                seen.add(node)
                path.append(step)
                stack.append(self._next(node))
        self.order, self.state = [operation for operation, _ in path], node.state
        return True

    def _find_final_read(self) -> Operation | None:
        """Return the history's final read, or None if there is no final read.

        A read is final if it was invoked after all other acknowledged operations completed. It must therefore be
        linearized after them, so the search can discard any state that cannot lead to the read's reply.
        """
        certain = self._certain
        if len(certain) < 2 or not self._model.changes_nothing(certain[-1].asked, certain[-1].reply):
            return None
        is_last = all(each.answered_event < certain[-1].invoked_event for each in certain[:-1])
        return certain[-1] if is_last else None

    def _next(self, node: _SearchNode) -> Iterator[Step]:
        """Yield the operations that can be linearized next, most likely first."""
        limit, due = self._due(node)
        if self._is_dead_end(node, due):
            return
        steps = []
        for number in due:
            each = self._certain[number]
            state = self._apply(node, each)
            if state is None:
                continue
            after = node.with_certain(number, state[0])
            if self._model.changes_nothing(each.asked, each.reply):
                # This operation does not modify the state, and it gives the recorded reply in the current state.
                # Any valid order of the remaining operations therefore stays valid if this operation is moved to
                # the front, so there is no need to try alternatives.
                yield each, after
                return
            steps.append((each, after))
        claimed, others = self._open_options(node, limit)
        steps += [step for number in claimed for step in self._option(node, number)]
        # Sort the candidates by their likely position. Break ties by trying the earliest response first.
        steps.sort(key=lambda step: (self._places.get(step[0].number, math.inf), step[0].answered_event))
        yield from steps
        for number in others:
            yield from self._option(node, number)

    def _due(self, node: _SearchNode) -> tuple[float, list[int]]:
        """Return a deadline and a list of the acknowledged operations that can be linearized next.

        The deadline is the sequence number of the earliest response to an acknowledged operation that has not been
        linearized yet. An operation can come next only if it was invoked before the deadline.
        """
        limit, due = math.inf, []
        window, number = node.window, node.low
        while number < len(self._certain) and self._certain[number].invoked_event < limit:
            if not window & 1:
                due.append(number)
                limit = min(limit, self._certain[number].answered_event)
            window, number = window >> 1, number + 1
        return limit, due

    def _is_dead_end(self, node: _SearchNode, due: list[int]) -> bool:
        """Return True if the state has grown too far for a remaining operation to give its recorded reply.

        Only the operations in `due` and the result of `_find_final_read` are checked.
        """
        if self._grows is None:
            return False
        must_follow = [self._certain[number] for number in due]
        if self._final_read is not None:
            must_follow.append(self._final_read)
        return any(
            each.reply is not ANY_REPLY and self._grows.is_too_late(node.state, each.asked, each.reply)
            for each in must_follow
        )

    def _open_options(self, node: _SearchNode, limit: float) -> tuple[Iterable[int], Iterable[int]]:
        """Return the operations with an unknown outcome that can be linearized next, in two groups.

        The first group contains the operations whose likely position is known, and the second contains the rest.

        Duplicates, such as two calls of `Add(1)`, appear only once per group. They are interchangeable, because
        both have been invoked and neither has a deadline for taking effect.
        """
        claimed: dict[object, int] = {}
        others: dict[object, int] = {}
        for number, each in enumerate(self._options):
            if each.invoked_event > limit:
                break
            if node.options >> number & 1:
                continue
            at = self._places.get(each.number)
            if at is None:
                others.setdefault(each.asked, number)
            elif each.asked not in claimed or at < self._places[self._options[claimed[each.asked]].number]:
                claimed[each.asked] = number
        return claimed.values(), others.values()

    def _option(self, node: _SearchNode, number: int) -> Iterator[Step]:
        each = self._options[number]
        state = self._apply(node, each)
        # This operation's outcome is unknown, so a linearization need not include it. Try the operation only if it
        # changes the state.
        if state is not None and state[0] != node.state:
            yield each, node.with_option(number, state[0])

    def _apply(self, node: _SearchNode, each: Operation) -> tuple[Hashable] | None:
        """Apply an operation to the node's state, and return the new state wrapped in a tuple.

        Returns None if the model's reply differs from the recorded reply. The tuple is needed because None can
        also be a valid state.
        """
        self.steps += 1
        state, reply = self._model.apply(node.state, each.asked)
        if each.is_certain and each.reply is not ANY_REPLY and each.reply != reply:
            return None
        return (state,)
