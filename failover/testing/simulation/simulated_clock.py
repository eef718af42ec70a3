"""Simulated clocks with drift, an arbitrary origin and support for system sleep."""

from collections.abc import Callable


class SimulatedClock:
    """The two clocks of a simulated process: the member's clock and trio's clock.

    The member's clock keeps running while the computer sleeps, whereas trio's clock stops. Otherwise both run at
    the same rate, which can be up to 10% fast or slow. Each new process starts with a different reading, as after
    a reboot.

    Args:
        true_time: Returns the current simulation time.
        origin: The initial reading of the member's clock.
        rate: Clock seconds per second of simulation time.
        trio_offset: Seconds by which trio's clock is ahead of the member's clock.
    """

    def __init__(self, true_time: Callable[[], float], origin: float, rate: float, trio_offset: float) -> None:
        self._true_time = true_time
        self.rate = rate
        self._shown, self._since = origin, true_time()
        self._trio_offset = trio_offset
        self._jumped = 0.0

    def now(self) -> float:
        """Return the current reading of the member's clock."""
        return self._shown + (self._true_time() - self._since) * self.rate + self._jumped

    def trio_now(self) -> float:
        """Return the simulated time that `trio.current_time()` reports in this process."""
        return self.now() + self._trio_offset

    def true_time_at_trio(self, shown: float) -> float:
        """Return the simulation time at which trio's clock will read `shown` at its current rate.

        One nanosecond is added to the result, so that rounding errors cannot wake a process before its deadline.
        """
        return self._true_time() + max(0.0, shown - self.trio_now()) / self.rate + 1e-9

    def change_rate(self, rate: float) -> None:
        """Change how fast the member's clock and trio's clock run. Their current readings stay the same."""
        self._shown, self._since = self.now() - self._jumped, self._true_time()
        self.rate = rate

    def slept(self, seconds: float) -> None:
        """Record that the computer has just slept for `seconds`.

        trio's clock stops during system sleep, so this method sets it back by the length of the sleep.
        """
        self._trio_offset -= seconds * self.rate

    def jump_to_trio(self, shown: float) -> None:
        """Move both clocks forward until trio's clock reads `shown`. No simulation time passes.

        This lets a crashed process skip its remaining timeouts and exit immediately.
        """
        self._jumped += max(0.0, shown - self.trio_now()) + 1e-9
