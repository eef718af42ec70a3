"""Deterministic fault injection: a seed decides which datagrams are dropped, delayed or duplicated.

Players' networks drop, delay and reorder datagrams far more often than a developer's network does. This module
reproduces such conditions without system tools or administrator rights. It does no I/O itself; `faulty_transport`
applies the faults to a real transport.
"""

import heapq
import math
from collections.abc import Iterator
from hashlib import blake2s
from typing import Literal

from failover.net.addresses import Address
from failover.net.link_profiles import Episodes, LinkProfile
from failover.net.settings import Faults

WAITING_MAX = 8192
"""The maximum number of datagrams that may be in flight in one direction. Further datagrams are dropped."""

Direction = Literal["sent", "received"]


class SeededRandom:
    """A random number generator that gives the same sequence for a seed on every platform and Python version."""

    __slots__ = ("_count", "_pool", "_seed")

    def __init__(self, seed: str) -> None:
        self._seed = seed.encode()
        self._count = 0
        self._pool = b""

    def draw(self) -> float:
        """Return the next random number in [0, 1)."""
        if not self._pool:
            self._pool = blake2s(self._seed + self._count.to_bytes(8, "little")).digest()
            self._count += 1
        drawn, self._pool = self._pool[:4], self._pool[4:]
        return int.from_bytes(drawn, "little") / 2**32

    def uniform(self, low: float, high: float) -> float:
        """Return a random number in [low, high)."""
        return low + (high - low) * self.draw()


def _intervals(episodes: Episodes, rng: SeededRandom, now: float) -> Iterator[tuple[float, float]]:
    """Yield the start and end time of each episode (a stall or a period of congestion) after `now`, forever."""
    start = now + rng.uniform(0, episodes.every_s) if episodes.is_periodic else now
    while True:
        if not episodes.is_periodic:
            start -= episodes.every_s * math.log(1 - rng.draw())
        at = start
        for _ in range(episodes.burst):
            end = at + rng.uniform(*episodes.length_s)
            yield at, end
            at = end + episodes.gap_s
        # Vary each interval by up to 2%, so that two computers do not keep stalling at the same moments.
        start = start + episodes.every_s * rng.uniform(0.98, 1.02) if episodes.is_periodic else at


class _Timeline:
    """Tracks when a link is stalled or congested.

    Each `Episodes` object describes one recurring disturbance. This class merges several into a single timeline.
    """

    def __init__(self, series: tuple[Episodes, ...], seed: str, now: float) -> None:
        rng = SeededRandom(seed)
        self._upcoming = heapq.merge(*(_intervals(episodes, rng, now) for episodes in series))
        self._next = next(self._upcoming, None)
        self._busy_until = now

    def advance(self, now: float) -> float:
        """Advance to the time `now`, and return the time at which the current stall or congestion ends.

        Returns `now` if the link is clear. `now` must not decrease from one call to the next.
        """
        while self._next is not None and self._next[0] <= max(now, self._busy_until):
            self._busy_until = max(self._busy_until, self._next[1])
            self._next = next(self._upcoming)
        return max(now, self._busy_until)


class AccessLink:
    """Simulates one computer's network connection, as described by a `LinkProfile`.

    Both `FaultyTransport` and the simulator use this class. A stall affects incoming and outgoing datagrams at the
    same time, and datagrams are never reordered. The timing of stalls depends only on the seed, not on the
    traffic. Two versions of a program can therefore be compared under the same conditions.
    """

    def __init__(self, profile: LinkProfile, seed: str, now: float) -> None:
        self._profile = profile
        self._rng = SeededRandom(f"crossings {seed}")
        self._stalls = _Timeline(profile.stalls, f"stalls {seed}", now)
        self._congestion = _Timeline(profile.congestion, f"congestion {seed}", now)
        self._last_exit: dict[Direction, float] = {"sent": now, "received": now}

    def cross(self, direction: Direction, now: float) -> float | None:
        """Return the time at which a datagram that is sent at `now` arrives, or None if the datagram is lost."""
        profile = self._profile
        if self._rng.draw() < profile.loss:
            return None
        exits_at = self._stalls.advance(now) + self._rng.uniform(*profile.delay_s)
        if self._congestion.advance(now) > now:
            exits_at += profile.queue_delay_s
        self._last_exit[direction] = max(exits_at, self._last_exit[direction])
        return self._last_exit[direction]


class FaultyLink:
    """Drops, delays and duplicates the datagrams that travel in one direction, as specified by `Faults`.

    All times are in seconds on the same clock.

    The link draws a fixed number of random values for each datagram, regardless of which faults are configured.
    This makes runs with the same seed comparable. For example, after you raise the loss rate, the link still drops
    every datagram that it dropped before.
    """

    __slots__ = ("_count", "_faults", "_free_at", "_rng", "_waiting", "lost", "overflowed")

    def __init__(self, faults: Faults, seed: str) -> None:
        self._faults = faults
        self._rng = SeededRandom(seed)
        self._waiting: list[tuple[float, int, bytes, Address]] = []
        self._free_at = 0.0
        self._count = 0
        self.lost = 0
        """The number of datagrams dropped by injected packet loss."""
        self.overflowed = 0
        """The number of datagrams dropped because the link's queue was full."""

    def put(self, data: bytes, address: Address, now: float) -> None:
        """Add a datagram that enters this link at the time `now`.

        `now` can lie in the future. During a simulated stall, the caller passes the time at which the stall ends.
        """
        faults, draw = self._faults, self._rng.draw
        is_lost, is_doubled, is_held_back = (
            draw() < share for share in (faults.loss, faults.duplication, faults.reordering)
        )
        delays = [faults.delay_s + draw() * faults.jitter_s for _ in range(2)]
        if is_lost:
            self.lost += 1
            return
        leaves_at = now
        if faults.rate_bytes_per_s:
            begins_at = max(now, self._free_at)
            if begins_at - now > faults.queue_s:
                self.overflowed += 1
                return
            leaves_at = self._free_at = begins_at + len(data) / faults.rate_bytes_per_s
        if is_held_back:
            leaves_at += faults.reordering_s
        for delay in delays[: 1 + is_doubled]:
            if len(self._waiting) >= WAITING_MAX:
                self.overflowed += 1
                return
            self._count += 1
            heapq.heappush(self._waiting, (leaves_at + delay, self._count, data, address))

    def take(self, now: float) -> tuple[bytes, Address] | None:
        """Remove and return the next datagram that is due by `now`, with its address, or return None."""
        if not self._waiting or self._waiting[0][0] > now:
            return None
        _, _, data, address = heapq.heappop(self._waiting)
        return data, address

    @property
    def deadline(self) -> float:
        """When the next datagram is due, or infinity if none is in flight."""
        return self._waiting[0][0] if self._waiting else float("inf")
