"""The depth-first search for a linearization. `check.py` describes the algorithm and its sources.

A linearization must include every operation that certainly took effect. Those operations are numbered in order of
invocation, and each `_SearchNode` records which of them have been linearized. All operations numbered below `low`
have been linearized. Bit i of `window` is set if operation `low + i` has been linearized too.

Operations with an unknown outcome are optional: a linearization may include any subset of them.
"""

from __future__ import annotations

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
    """A bitmask with one bit per operation whose outcome is unknown, set once it is linearized."""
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
        """Return each operation's likely position in the order, which the search tries first.

        The positions are those that the cluster reported or, if there are none, those that the replies imply.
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
        """Return the read that was invoked after all other acknowledged operations completed, if any.

        That read must be linearized last. The search can therefore discard any state that cannot lead to the
        read's reply.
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
                # This operation changes nothing and its reply matches the current state, so postponing it cannot
                # help. Linearize it now, and skip the alternatives.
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
        """Return a deadline, and the acknowledged operations that can be linearized next.

        The deadline is the earliest response among the acknowledged operations that remain to be linearized. An
        operation can come next only if it was invoked before the deadline.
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
        """Return True if an operation in `due`, or the final read, can no longer return its recorded reply."""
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

        An operation with an unknown outcome can take effect at any later time. Two equal operations, such as two
        calls of `Add(1)`, are therefore interchangeable, and each group includes only one of the two.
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
        # Skip an operation with an unknown outcome if it would not change the state, since it may be left out.
        if state is not None and state[0] != node.state:
            yield each, node.with_option(number, state[0])

    def _apply(self, node: _SearchNode, each: Operation) -> tuple[Hashable] | None:
        """Apply the operation `each`, and return the new model state as a 1-tuple.

        Returns None if the model's reply differs from the recorded reply.
        """
        self.steps += 1
        state, reply = self._model.apply(node.state, each.asked)
        if each.is_certain and each.reply is not ANY_REPLY and each.reply != reply:
            return None
        return (state,)
