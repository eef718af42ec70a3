"""A seeded model of impaired links that decides whether and when each datagram arrives. It uses no clock or
sockets.

The model has two parts. Each home has an uplink and a downlink (`Line`), each with a rate and a queue that all of
the home's traffic shares. Each direction between two homes has a route with its own delay, jitter, loss,
duplication and reordering. The random choices for a datagram depend only on the seed, the two homes and the number
of earlier datagrams on that route.
"""

import heapq
import itertools
import random
from collections import Counter
from dataclasses import dataclass

HEADERS_SIZE = 14
"""The size of an Ethernet header. Packets here start at the IP header, but routers count whole frames toward a
rate.
"""


@dataclass(frozen=True, kw_only=True)
class Route:
    """The impairments of the route from one home to another, in one direction."""

    delay_s: float = 0.0
    jitter_s: float = 0.0
    """The maximum extra delay, uniformly distributed. Jitter models queueing, so it never reorders datagrams."""
    loss: float = 0.0
    """The probability that a datagram is lost, independently of the others."""
    double: float = 0.0
    """The probability that a datagram is duplicated."""
    straggle: float = 0.0
    """The probability that a datagram is delayed by another `straggle_s`, so that later datagrams overtake it."""
    straggle_s: float = 0.010


@dataclass(frozen=True, kw_only=True)
class Line:
    """A home's access line in one direction."""

    rate: float = 0.0
    """The bandwidth in bits per second, or 0 for no limit."""
    queue_s: float = 0.100
    """A datagram that would wait in the queue for longer than this is dropped."""
    queue_bytes: int = 0
    """A datagram that would grow the queue beyond this size is dropped. 0 means that only `queue_s` applies."""


@dataclass
class _Direction:
    """The state of the route between two homes, in one direction."""

    dice: random.Random
    latest: float = 0.0
    """The arrival time of the latest datagram that was not reordered."""


@dataclass
class _Queue:
    """The state of an access line: a token bucket with a capacity of one datagram."""

    free_at: float = 0.0


_Event = tuple[float, int, bytes, int, bool]
"""The due time, a tie-breaker, the datagram, the destination home, and whether the datagram has passed all
queues.
"""


class Links:
    """The routes and access lines of all homes, which are identified by number."""

    def __init__(self, seed: int = 0) -> None:
        self.seed = seed
        self.way = Route()
        """The default route, for pairs of homes that have no entry in `ways`."""
        self.up = Line()
        self.down = Line()
        self.ways: dict[tuple[int, int], Route] = {}
        self.ups: dict[int, Line] = {}
        self.downs: dict[int, Line] = {}
        self.counters: Counter[str] = Counter()
        """The number of datagrams per outcome: `carried`, `lost`, `doubled`, `straggled` and `queue full`."""
        self._directions: dict[tuple[int, int], _Direction] = {}
        self._queues: dict[tuple[str, int], _Queue] = {}
        self._events: list[_Event] = []
        self._numbers = itertools.count()

    @property
    def deadline(self) -> float | None:
        """The time at which to call `due` next, or None if no datagram is in flight."""
        return self._events[0][0] if self._events else None

    def enter(self, sender: int, receiver: int, data: bytes, now: float) -> None:
        """Accept a datagram that leaves home `sender` at time `now`."""
        leaves = self._through_line("up", sender, self.ups.get(sender, self.up), len(data), now)
        if leaves is None:
            return
        way = self.ways.get((sender, receiver), self.way)
        direction = self._direction(sender, receiver)
        # Always draw five random numbers, so that changing one impairment does not affect the others' outcomes.
        lost, doubled, straggles, *jitters = (direction.dice.random() for _ in range(5))
        if lost < way.loss:
            self.counters["lost"] += 1
            return
        is_late = straggles < way.straggle
        self.counters["straggled"] += is_late
        self.counters["doubled"] += doubled < way.double
        for jitter in jitters[: 2 if doubled < way.double else 1]:
            arrives = leaves + way.delay_s + jitter * way.jitter_s
            if is_late:
                arrives += way.straggle_s
            else:
                arrives = direction.latest = max(arrives, direction.latest)
            self._plan(arrives, data, receiver, is_through=False)

    def due(self, now: float) -> list[tuple[float, bytes]]:
        """Return the datagrams that have arrived by `now`, each with its scheduled arrival time."""
        arrived = []
        while self._events and self._events[0][0] <= now:
            at, _, data, to, is_through = heapq.heappop(self._events)
            if is_through:
                self.counters["carried"] += 1
                arrived.append((at, data))
                continue
            passed = self._through_line("down", to, self.downs.get(to, self.down), len(data), at)
            if passed is not None:
                self._plan(passed, data, to, is_through=True)
        return arrived

    def _plan(self, at: float, data: bytes, to: int, *, is_through: bool) -> None:
        heapq.heappush(self._events, (at, next(self._numbers), data, to, is_through))

    def _through_line(self, which: str, home: int, line: Line, size: int, now: float) -> float | None:
        """Return when a datagram that reaches `line` at `now` has been transmitted, or None if the queue is
        full.
        """
        if not line.rate:
            return now
        queue = self._queues.setdefault((which, home), _Queue())
        waits_s = max(0.0, queue.free_at - now)
        waiting_bytes = waits_s * line.rate / 8
        if waits_s > line.queue_s or 0 < line.queue_bytes < waiting_bytes + size:
            self.counters["queue full"] += 1
            return None
        queue.free_at = now + waits_s + 8 * (size + HEADERS_SIZE) / line.rate
        return queue.free_at

    def _direction(self, sender: int, receiver: int) -> _Direction:
        found = self._directions.get((sender, receiver))
        if found is None:
            dice = random.Random(f"{self.seed} {sender} {receiver}")
            found = self._directions[sender, receiver] = _Direction(dice)
        return found
