"""Evens out the arrival of a game loop's states, so that a frame rarely gets two and the next frame none.

A commit crosses the network three times, and so has more jitter than a plain server's update. A state that arrives
earlier than usual is held back until the usual time. Late states are shown at once.
"""

from collections import deque

SAMPLES = 31
USUAL_QUANTILE = 0.7
"""A higher value gives smoother motion, but anything above 0.5 adds to the median latency."""
STREAMED_QUANTILE = 0.5
"""A streamed tick crosses the network only once, so it needs less smoothing."""
HOLD_MAX_S = 0.016


class Pacer:
    """Tracks the delay of the latest states. Only differences matter, so the two clocks need not agree."""

    def __init__(self, *, is_streamed: bool = False) -> None:
        self._quantile = STREAMED_QUANTILE if is_streamed else USUAL_QUANTILE
        self._delays: deque[float] = deque(maxlen=SAMPLES)

    def schedule(self, cluster_time: float, arrived_at: float) -> float:
        """Record a state's arrival, and return the local time from which frames should show it."""
        delay = arrived_at - cluster_time
        self._delays.append(delay)
        early_s = sorted(self._delays)[int(self._quantile * len(self._delays))] - delay
        if not 0 < early_s < 2 * HOLD_MAX_S:  # a larger difference means that a stall has ended
            return arrived_at
        return arrived_at + min(early_s, HOLD_MAX_S)
