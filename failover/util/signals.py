"""Lets background tasks sleep until something has changed, so that an idle member does little work."""

import trio


class Signal:
    """Wakes the trio tasks that are waiting for the next change. Use it only in the trio thread."""

    def __init__(self) -> None:
        self._waiting = trio.lowlevel.ParkingLot()
        self.count = 0
        """How often `notify` has been called."""

    def notify(self) -> None:
        """Wake the tasks that are waiting now."""
        self.count += 1
        if self._waiting:
            self._waiting.unpark_all()

    async def wait(self) -> None:
        """Wait for the next call to `notify`."""
        await self._waiting.park()


class Poller:
    """Paces a loop that polls while it has work, and otherwise sleeps until a signal is notified.

    A notification is never lost, even if it arrives while the loop's body is running. The body runs at most once
    per interval, so a stream of changes costs no more than polling, and a body that notifies cannot spin.
    """

    def __init__(self, signal: Signal, interval_s: float) -> None:
        self._signal = signal
        self._interval_s = interval_s
        self._seen = signal.count

    async def wait(self, *, is_idle: bool) -> None:
        """Wait until the body must run again.

        Args:
            is_idle: Whether the body would do nothing until the signal is notified. This must be false if it is
                waiting for a timeout, or for anything else that the signal does not report.
        """
        earliest = trio.current_time() + self._interval_s
        if is_idle and self._seen == self._signal.count:
            await self._signal.wait()
        if trio.current_time() < earliest:
            await trio.sleep_until(earliest)
        else:
            await trio.lowlevel.checkpoint()  # the change may have been the member's last
        self._seen = self._signal.count
