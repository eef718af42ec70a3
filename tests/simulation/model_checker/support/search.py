"""Breadth-first search over the states of a model, which makes every counterexample as short as possible.

Each visited state is stored exactly, as one integer, so there are no hash collisions. Its parent and the action
that led to it are stored too, for reconstructing the trace. There is no symmetry reduction: a member's name
determines its rank and clock rate, so states that differ only in names are treated as distinct.
"""

import time
from array import array
from dataclasses import dataclass, field

from tests.simulation.model_checker.support.abstractions import abstracted
from tests.simulation.model_checker.support.cluster import WIDTH, Cluster
from tests.simulation.model_checker.support.model import Model
from tests.simulation.model_checker.support.prologue import elect

Way = list[tuple[int, int]]
"""A path from an initial state, as (member index, action ID) pairs."""


@dataclass
class Found:
    """The result of a search."""

    states: int = 0
    depth: int = 0
    """Number of actions from an initial state to the deepest state that was expanded."""
    seconds: float = 0.0
    is_complete: bool = False
    """True if every state within the model's bounds was reached."""
    broken: str | None = None
    """A description of the violated guarantee, or None if there was no violation."""
    first: int = 0
    """The initial state of the counterexample."""
    way: Way = field(default_factory=list)
    levels: list[int] = field(default_factory=list)
    """Number of states at each depth."""


class Search:
    """A breadth-first search of one model."""

    def __init__(self, model: Model) -> None:
        self.cluster = Cluster(model)
        self._parents = array("I")
        self._actions = array("Q")
        self.firsts: list[int] = []

    def run(self, states_max: int) -> Found:
        """Search until all states are visited, `states_max` is reached, or a guarantee is violated."""
        began, found = time.perf_counter(), Found()
        with abstracted():
            self.firsts = [self._first(rates) for rates in self.cluster.model.rates]
            self._breadth_first(states_max, found)
        found.seconds = time.perf_counter() - began
        return found

    def _first(self, rates: tuple[float, ...]) -> int:
        first = self.cluster.first(rates)
        return elect(self.cluster, first, 0) if self.cluster.model.elected else first

    def _breadth_first(self, states_max: int, found: Found) -> None:
        cluster, together = self.cluster, self.cluster.together
        reached = set(self.firsts)
        level = list(dict.fromkeys(self.firsts))
        for number in range(len(level)):
            self._parents.append(number)
            self._actions.append(0)
        offset = 0
        while level and len(reached) < states_max:
            found.levels.append(len(level))
            following: list[int] = []
            for position, state in enumerate(level):
                parts = cluster.apart(state)
                for place, action in cluster.possible(parts):
                    next_ = cluster.after(parts, place, action)
                    if next_ is None:
                        continue
                    if next_[1] is not None:
                        found.broken = next_[1]
                        self._tell(found, offset + position, (place, action))
                        found.states, found.depth = len(reached), len(found.way)
                        return
                    number = together(next_[0])
                    if number not in reached:
                        reached.add(number)
                        following.append(number)
                        self._parents.append(offset + position)
                        self._actions.append(place + 1 << WIDTH | action)
                if len(reached) >= states_max:
                    break
            else:
                found.depth += 1
            offset += len(level)
            level = following
        found.is_complete = not level
        found.states = len(reached)

    def _tell(self, found: Found, position: int, last: tuple[int, int]) -> None:
        way = [last]
        while self._parents[position] != position:
            code = self._actions[position]
            way.append(((code >> WIDTH) - 1, code & (1 << WIDTH) - 1))
            position = self._parents[position]
        found.first, found.way = self.firsts[position], way[::-1]
