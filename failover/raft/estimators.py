"""Running estimates for adaptive timeouts: a smoothed round-trip time, and a maximum that decays over time."""

import math


class RoundTrip:
    """A smoothed round-trip time and its deviation, in seconds (the estimator of RFC 6298)."""

    def __init__(self, first_guess_s: float) -> None:
        self.smoothed_s = first_guess_s
        self.deviation_s = first_guess_s / 2
        self.is_measured = False
        """False while the values are only the initial guess."""

    def add(self, sample_s: float) -> None:
        """Add a measured round-trip time."""
        if not self.is_measured:
            self.is_measured = True
            self.smoothed_s, self.deviation_s = sample_s, sample_s / 2
            return
        self.deviation_s += (abs(sample_s - self.smoothed_s) - self.deviation_s) / 4
        self.smoothed_s += (sample_s - self.smoothed_s) / 8

    def timeout_s(self, least_s: float) -> float:
        """Return the retransmission timeout."""
        return max(least_s, 2 * self.smoothed_s, self.smoothed_s + 4 * self.deviation_s)


class DecayingMax:
    """The largest recent sample, with exponential decay."""

    def __init__(self, half_life_s: float) -> None:
        self._half_life_s = half_life_s
        self._value = 0.0
        self._at = -math.inf

    def add(self, sample: float, now: float) -> None:
        self._value = max(sample, self.value(now))
        self._at = now

    def value(self, now: float) -> float:
        """Return the decayed maximum, or 0 before the first sample."""
        if self._value == 0.0:
            return 0.0
        return self._value * math.exp2(-max(0.0, now - self._at) / self._half_life_s)
