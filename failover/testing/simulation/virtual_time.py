"""Virtual time for simulations: the clock jumps from one event to the next instead of waiting."""

import heapq
from collections.abc import Callable

from failover.testing.checkers import NoProgress, Violation

TIMED_OUT = "the awaited condition did not become true"
EVENTS_AT_ONE_TIME_MAX = 20_000
"""Maximum number of events at one instant. More than this indicates a busy loop."""

Action = Callable[[], None]


class VirtualTime:
    """A discrete-event scheduler that holds the simulation's event queue and its current time."""

    def __init__(self) -> None:
        self.now = 0.0
        """Simulated seconds since the start of the simulation."""
        self.events = 0
        """Number of events processed so far."""
        self._queue: list[tuple[float, int, Action]] = []
        self._number = 0
        self._at_this_time = 0

    def at(self, when: float, action: Action) -> None:
        """Schedule `action` at simulation time `when`. Simultaneous events run in the order of scheduling."""
        self._number += 1
        heapq.heappush(self._queue, (when if when > self.now else self.now, self._number, action))

    def after(self, seconds: float, action: Action) -> None:
        """Schedule `action` to run `seconds` from now."""
        self.at(self.now + seconds, action)

    def run(self, seconds: float) -> None:
        """Process all events in the next `seconds` of simulation time. An event may call this method again."""
        end = self.now + seconds
        queue = self._queue
        while queue and queue[0][0] <= end:
            self._step()
        self.now = max(self.now, end)  # a nested call may have run past the end

    def run_until(self, condition: Callable[[], bool], limit_s: float, problem: str = TIMED_OUT) -> float:
        """Process events until `condition` is true, and return the elapsed simulated seconds.

        Raises:
            NoProgress: The condition did not become true within `limit_s` seconds.
                The message begins with `problem`.
        """
        began = self.now
        while not condition():
            if not self._queue or self._queue[0][0] > began + limit_s:
                raise NoProgress(f"{problem} within {limit_s:g} s of simulated time")
            self._step()
        return self.now - began

    def _step(self) -> None:
        when, _, action = heapq.heappop(self._queue)
        self.events += 1
        if when > self.now:
            self.now, self._at_this_time = when, 0
        self._at_this_time += 1
        if self._at_this_time > EVENTS_AT_ONE_TIME_MAX:
            raise Violation(f"busy loop: virtual time is stuck at {self.now:.6f}")
        action()
