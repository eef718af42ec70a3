"""Decides whether the link to one receiver has room for another state. A state that does not fit is skipped.

The receiver's reports set the rate. A window also limits the unacknowledged bytes, for the times without reports:
at the start, and after a link has failed. While states are skipped, small probes keep the reports coming.
"""

import math
from collections import deque

from failover.rooms.stream.messages import HEADERS_SIZE, KEEP, RATE_MAX, REPORT_NOW, REPORT_S, Fragment, Report

SHARED_WINDOW = 12_000
"""The bytes that all receivers together can be sent before any report. The last state may exceed it."""
FIRST_BURSTS_MAX = 64_000
"""If one state for every receiver takes more than this, a probe must be answered first."""
LATE_S = 0.06
LATE_GROWTH = 1.05
"""A report that is `LATE_S` late lets the window grow only by this factor, and by one fragment's headers."""
PAUSE_S = 0.12
"""A report that is this late, and lowers the rate, pauses the flow until the queue has drained."""
STARTUP_S = 1.5
"""A receiver cannot detect a queue that its first datagrams met. For this long, lateness alone causes a pause."""
STALL_S = 0.5
"""The window also holds what was acknowledged in a round trip plus this time, so it outlasts a Wi-Fi stall."""
REPORTS_MAX = 256
CREDIT_S = 0.02
"""How much unused time a flow can make up for, because it can send only when there is a tick."""
BURST_S = 0.25
"""A state that would occupy the link for longer would delay heartbeats, and be no faster than the log."""
PROBE_MAX_S = 1.0


class Flow:
    """The host's side of the stream to one receiver."""

    def __init__(self, round_trip_s: float, now: float) -> None:
        """`round_trip_s` is the round-trip time without queuing, or 0 if it is unknown."""
        self.bases: tuple[int, ...] | None = None
        """The keys of the states that the receiver has, if they are known."""
        self.is_relayed = False
        self.is_unstreamable = False
        """Whether the latest delta had no base, or was too large for any link."""
        self.served_at = -math.inf
        """When the latest state was sent."""
        self._began_at = now
        self._sent_at = -math.inf
        self._ready_at = now
        self._paused_until = now
        self._rate = RATE_MAX
        self._sent_bytes = 0
        self._acknowledged_bytes = 0
        self._unanswered_since = math.inf
        self._round_trip_min_s = round_trip_s or math.inf
        self._window = 0
        self._reports: deque[tuple[float, int]] = deque(maxlen=REPORTS_MAX)
        """The time of each recent report, and the acknowledged bytes before it."""

    def is_ready(self, receivers: int, now: float) -> bool:
        """Return whether the rate and the window allow another state."""
        in_flight = self._sent_bytes - self._acknowledged_bytes
        has_room = in_flight < self._window + SHARED_WINDOW / receivers
        return has_room and now >= max(self._ready_at, self._paused_until)

    def can_carry(self, size: int, receivers: int) -> bool:
        """Return whether a burst of this many bytes is acceptable."""
        return size <= (self._rate * BURST_S if self._reports else FIRST_BURSTS_MAX / receivers)

    def postpone(self, now: float) -> None:
        """Skip the next states, so that the host does not compute a useless delta for each."""
        self._ready_at = now + REPORT_S

    def needs_probe(self, now: float) -> bool:
        """Return whether a probe is due. They back off while there is no answer."""
        interval_s = min(max((now - self._unanswered_since) / 4, REPORT_S), PROBE_MAX_S)
        return now >= self._sent_at + interval_s

    def base_flag(self, now: float) -> int:
        """Return `KEEP` for the first state of each period. All flows that keep up thus have the same bases."""
        return KEEP if self.served_at < now - now % REPORT_S else 0

    def pack(self, number: int, parts: list[bytes], flags: int, now: float) -> list[bytes]:
        """Return the messages for a state, or a probe if there are no parts, and record them as sent."""
        sent_before = self._sent_bytes
        if sent_before - self._acknowledged_bytes >= self._window / 2:
            flags |= REPORT_NOW
        sent_us = int((now - self._began_at) * 1e6)
        messages = []
        for position, data in enumerate(parts or [b""]):
            self._sent_bytes += HEADERS_SIZE + len(data)
            fragment = Fragment(sent_us, self._sent_bytes, flags, number, position, len(parts), data)
            messages.append(fragment.encode())
        self._sent_at = now
        self._unanswered_since = min(self._unanswered_since, now)
        if parts:
            self.served_at = now
            self._ready_at = max(self._ready_at, now - CREDIT_S) + (self._sent_bytes - sent_before) / self._rate
        return messages

    def on_report(self, report: Report, now: float) -> None:
        """Apply a report, unless a later one has overtaken it."""
        if not self._acknowledged_bytes < report.sent_bytes <= self._sent_bytes:
            return
        round_trip_s = max(now - self._began_at - report.sent_us / 1e6, 0.0)
        self._round_trip_min_s = min(self._round_trip_min_s, round_trip_s)
        self._reports.append((now, self._acknowledged_bytes))
        while self._reports[0][0] < now - self._round_trip_min_s - STALL_S:
            self._reports.popleft()
        window = report.sent_bytes - self._reports[0][1]
        queue_s = round_trip_s - self._round_trip_min_s
        if queue_s <= PAUSE_S:
            self._paused_until = now
        elif report.rate < self._rate or now < self._began_at + STARTUP_S:
            self._paused_until = now + min(queue_s, STALL_S)
        if queue_s > LATE_S:
            # A queue must not enlarge the window, and a stall must not shrink it.
            window = min(max(window, self._window), int(LATE_GROWTH * self._window) + HEADERS_SIZE)
        self._window = window
        self._acknowledged_bytes = report.sent_bytes
        self._unanswered_since = math.inf
        self._rate = report.rate
        self.bases = report.bases
