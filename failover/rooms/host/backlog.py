"""Limits how far a game can run ahead of what the players see, and how long a move queues behind its ticks.

The limit is a congestion window. If a change was one of `n` uncommitted ones and took `t` seconds to commit, the
cluster commits about `n / t` changes a second. The window holds as many as it commits within the base latency plus
`QUEUE_MAX_S`. The base latency is that of a change that queues behind no other, so a long round trip or a slow
write does not shrink the window. If that latency rises, the window shrinks to one change, which measures it again.
"""

import math
from collections import deque
from typing import NamedTuple

IN_FLIGHT_MAX = 24
IN_FLIGHT_BYTES_MAX = 256_000
QUEUE_MAX_S = 0.35
"""Heartbeats can wait in the same router queue as the changes, so this must be well below the host's lease."""
JITTER_S = 0.1
"""A latency within this of the base is no sign of a queue."""
AGE_MAX_S = 0.5
"""The host also waits while a change is overdue by this much."""
BASE_INITIAL_S = 0.25
SAMPLES = 8


class _Change(NamedTuple):
    log_index: int
    size: int
    proposed_at: float
    position: int
    """How many changes were uncommitted when this one was proposed, including itself."""


class Backlog:
    """The uncommitted changes of ticks and timers."""

    def __init__(self) -> None:
        self._pending: deque[_Change] = deque()
        self._size = 0
        self._window = IN_FLIGHT_MAX
        self._base_s = BASE_INITIAL_S
        self._sizes: deque[int] = deque(maxlen=SAMPLES)
        self.latency_s = math.inf
        """How long the latest commit took."""

    @property
    def change_size(self) -> float:
        """The average size of the latest changes, in bytes."""
        return sum(self._sizes) / len(self._sizes)

    @property
    def is_empty(self) -> bool:
        """Whether every change is known to be committed."""
        return not self._pending

    def is_full(self, now: float) -> bool:
        """Whether the next change must wait."""
        # The window adapts only on commits, which come too late if a link has suddenly become much slower.
        if self._pending and now - self._pending[0].proposed_at > self._base_s + AGE_MAX_S:
            return True
        return len(self._pending) >= self._window or self._size >= IN_FLIGHT_BYTES_MAX

    @property
    def oldest_index(self) -> int:
        """The log index of the change that will be committed next."""
        return self._pending[0].log_index

    def add(self, log_index: int, size: int, now: float) -> None:
        self._pending.append(_Change(log_index, size, now, position=len(self._pending) + 1))
        self._size += size
        self._sizes.append(size)

    def record_commits(self, log_index: int, now: float) -> None:
        """Remove the changes up to a log index, and adapt the window to their latency."""
        while self._pending and self.oldest_index <= log_index:
            change = self._pending.popleft()
            self._size -= change.size
            latency_s = now - change.proposed_at
            if latency_s > 0:
                self.latency_s = latency_s
                self._adapt(change.position, latency_s)

    def _adapt(self, position: int, latency_s: float) -> None:
        if position == 1 or latency_s < self._base_s:
            self._base_s = latency_s
        target_s = self._base_s + QUEUE_MAX_S
        window = int(position * target_s / latency_s)
        if latency_s <= self._base_s + JITTER_S:
            window = max(window, position + 1, self._window)
        self._window = min(max(window, 1), IN_FLIGHT_MAX)
