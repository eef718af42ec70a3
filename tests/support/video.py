"""The delay that a video or a download adds to other traffic on its link."""

PERIOD_S = 2.0
BURST_S = 1.0


def video_queue_s(now: float) -> float:
    """Return the length of the queue while TCP fetches 2.5 MB every 2 s over a link of 20 Mbit/s.

    The shape was measured with Linux's CUBIC and a `tbf` queue of 150 ms. Slow start fills most of the queue,
    which then grows slowly, and drains at the link's full speed. A game is too small a load to change that.
    """
    elapsed_s = now % PERIOD_S
    return max(min(elapsed_s, 0.1 + 0.04 * elapsed_s, BURST_S - elapsed_s), 0.0)


def download_queue_s(now: float) -> float:
    """Return the length of the same queue during a download. TCP fills it, and backs off by 30% after a loss."""
    elapsed_s = now % 5.0
    return max(0.15 - elapsed_s, min(0.1 + 0.02 * elapsed_s, 0.15))
