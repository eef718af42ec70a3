"""Summary statistics for timing samples."""

import math
from collections.abc import Sequence
from itertools import pairwise


def percentile(values: Sequence[float], part: float) -> float:
    """Return the nearest-rank percentile of `values`, where `part` is a fraction between 0 and 1."""
    ordered = sorted(values)
    return ordered[max(0, math.ceil(part * len(ordered)) - 1)]


def summary(values: Sequence[float], scale: float = 1.0) -> dict[str, float]:
    """Return the number of values, and their p50, p99 and maximum multiplied by `scale`."""
    return {
        "count": len(values),
        "p50": percentile(values, 0.5) * scale,
        "p99": percentile(values, 0.99) * scale,
        "worst": max(values) * scale,
    }


def longest_gap(moments: Sequence[float], start: float, end: float) -> float:
    """Return the longest interval between consecutive `moments` from `start` to `end`, which count as moments
    too.
    """
    inside = [start, *sorted(m for m in moments if start < m < end), end]
    return max(b - a for a, b in pairwise(inside))
