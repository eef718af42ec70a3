"""What the leader knows about one follower, and the flow control for it.

    0 <= match_index < next_index <= last_index + 1

The three states are those of etcd's raft. PROBE sends one message and waits for its response, REPLICATE pipelines
appends within a window of messages and bytes, and SNAPSHOT waits for a snapshot transfer.
"""

from __future__ import annotations

import math
from collections import deque
from enum import Enum

from failover.ids import LogIndex, Term, mutable
from failover.raft.estimators import RoundTrip
from failover.raft.log import total_size
from failover.raft.messages import AppendEntries, HeartbeatResponse
from failover.raft.timing import Timing

RETRANSMIT_MAX_S = 1.0
"""The longest interval between retransmissions to an unresponsive follower."""
INITIAL_ROUND_TRIP_S = 0.010
CAUGHT_UP_ENTRIES = 64
"""A follower that is closer than this to the end of the log counts as caught up."""
SNAPSHOT_BACKOFF_FIRST_S = 0.1
SNAPSHOT_BACKOFF_MAX_S = 10.0
"""The first failed transfer is retried immediately. After that the delay doubles between these two values."""
REACHABLE_S = 1.0
"""A follower that has responded within this time counts as reachable."""
FAST_RETRANSMIT_BYTES_MAX = 1024
"""Larger appends travel as transfers, which retransmit their own chunks."""


class Sending(Enum):
    """How entries are sent to one follower."""

    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


PROBE, REPLICATE, SNAPSHOT = Sending.PROBE, Sending.REPLICATE, Sending.SNAPSHOT  # faster than enum lookups


@mutable
class Sent:
    """An append in flight."""

    last_index: LogIndex
    size: int
    at: float
    """When the append was last sent."""
    is_retransmitted: bool = False
    """After a retransmission, a response may belong to either copy, so it is not an RTT sample (Karn's
    algorithm).
    """


class Progress:
    """One follower, as one leader sees it."""

    def __init__(self, timing: Timing, last_index: LogIndex) -> None:
        self._timing = timing
        self.match_index = LogIndex(0)
        self.next_index = LogIndex(last_index + 1)
        self.sending = PROBE
        self.commit_sent = LogIndex(0)
        """The highest commit index that was sent to the follower."""
        self.heard_at = -math.inf
        """The time of the follower's last response of any kind."""

        # What the follower reports in its heartbeat responses.
        self.reported_index = LogIndex(0)
        """The end of the follower's log, which need not be durable or match the leader's."""
        self.is_leaving = self.is_deprioritized = False
        self._leaving_round = 0
        """The heartbeat round during which the follower reported closing. Only a later round's response can undo
        that.
        """
        self.hint: int | None = None
        self._caught_up_at = -math.inf
        self._ready_since = math.inf

        # Heartbeats.
        self.heartbeat_due = math.inf
        """When an unanswered heartbeat is retransmitted."""
        self.heartbeat_attempts = 0
        self.heartbeat_round_trip = RoundTrip(INITIAL_ROUND_TRIP_S)
        self.commitment_acks = 0
        """The number of heartbeats that the follower has answered since the exit commitment began to accompany
        them.
        """
        self.first_commitment_round = 0
        """Earlier heartbeats did not bring the commitment to this process, so their responses do not count."""

        # Appends.
        self._append_round_trip = RoundTrip(2 * INITIAL_ROUND_TRIP_S)
        self._in_flight: deque[Sent] = deque()
        self._in_flight_bytes = 0
        self._probe_in_flight = False
        self._waiting_since = math.inf
        """When the oldest unanswered append was first sent. A probe's round trip is measured from here."""
        self._backoff_factor = 1
        self.retransmit_at = math.inf

        # Snapshots.
        self._snapshot_index, self._snapshot_term = LogIndex(0), Term(0)
        """In SNAPSHOT, the snapshot in transfer covers at least this entry."""
        self._has_snapshot_arrived = False
        self.should_have_snapshot = False
        """True once the follower has been probed after the snapshot arrived. A rejection then means that it did
        not install the snapshot, because it crashed or was busy with another one."""
        self.offered_index = self._held_index = LogIndex(0)
        """For a witness, the latest snapshot that it was sent, and the latest that it has reported."""
        self._snapshot_due = -math.inf
        self._snapshot_backoff_s = 0.0

    # --- health ---

    @property
    def is_unresponsive(self) -> bool:
        """Whether three retransmission timeouts have passed without any response."""
        return self._backoff_factor > 4

    def is_reachable(self, now: float) -> bool:
        """Return whether the follower has responded recently."""
        return self.heard_at > now - REACHABLE_S

    def is_caught_up(self, last_index: LogIndex) -> bool:
        """Return whether the follower is close enough that its vote would not delay commits."""
        return self.sending is REPLICATE and self.match_index + CAUGHT_UP_ENTRIES > last_index

    def record_contact(self, now: float) -> None:
        """Record a response of any kind. This ends the backoff, so a follower that is back need not wait."""
        self.heard_at = now
        if self._backoff_factor > 1 or not self._append_round_trip.is_measured:
            self._backoff_factor = 1
            if self.sending is PROBE:
                self.retransmit_at = min(self.retransmit_at, now + self._timeout_s())

    def record_report(self, response: HeartbeatResponse, current_round: int) -> bool:
        """Record what the follower reports about itself, and return whether its willingness to host changed."""
        self.reported_index = response.last_log_index
        if response.is_leaving:
            self._leaving_round = current_round
        elif self.is_leaving and response.round <= self._leaving_round:
            return False  # an older response that arrived out of order
        before = self.is_leaving, self.is_deprioritized
        self.is_leaving, self.is_deprioritized = response.is_leaving, response.stands_last
        self.hint = response.hint
        return before != (self.is_leaving, self.is_deprioritized)

    def update_readiness(self, last_index: LogIndex, now: float) -> float:
        """Return since when the follower has been reachable and caught up, or inf if it is not.

        Call this periodically. A follower that is briefly behind after a burst of entries still counts as ready.
        """
        if self.is_caught_up(last_index):
            self._caught_up_at = now
        is_ready = self.is_reachable(now) and self._caught_up_at > now - REACHABLE_S
        self._ready_since = min(self._ready_since, now) if is_ready else math.inf
        return self._ready_since

    # --- appends ---

    def may_send(self) -> bool:
        """Return whether another append fits into the window."""
        if self.sending is PROBE:
            return not self._probe_in_flight
        return (
            self.sending is REPLICATE
            and len(self._in_flight) < self._timing.window_messages
            and self._in_flight_bytes < self._timing.window_bytes
        )

    def record_sent(self, message: AppendEntries, now: float) -> None:
        """Record an append that is sent now."""
        if self._waiting_since == math.inf:
            self._waiting_since = now
        if self.retransmit_at == math.inf:
            self.retransmit_at = now + self._timeout_s()
        self.commit_sent = max(self.commit_sent, message.commit_index)
        if self.sending is PROBE:
            self._probe_in_flight = True
            return
        sent = Sent(message.last_index, total_size(message.entries), now)
        self._in_flight.append(sent)
        self._in_flight_bytes += sent.size
        self.next_index = LogIndex(sent.last_index + 1)

    def record_match(self, index: LogIndex, now: float) -> bool:
        """Record that the follower's log matches up to `index`, and return whether that is further than before.

        Delayed and duplicated responses never move anything back.
        """
        has_advanced = index > self.match_index
        if index < self.match_index or (not has_advanced and self.sending is REPLICATE):
            return False
        self.match_index, self._backoff_factor = index, 1
        if self.sending is REPLICATE:
            self._acknowledge(index, now)
        else:
            if self._waiting_since < math.inf:
                self._append_round_trip.add(max(0.0, now - self._waiting_since))
            self._snapshot_backoff_s = 0.0
            self._enter(REPLICATE)
            self.next_index = LogIndex(index + 1)
        return has_advanced

    def _acknowledge(self, index: LogIndex, now: float) -> None:
        """Remove the appends up to `index` from the window, and measure the round trip of the last one."""
        in_flight, last, is_ambiguous = self._in_flight, None, False
        while in_flight and in_flight[0].last_index <= index:
            last = in_flight.popleft()
            self._in_flight_bytes -= last.size
            is_ambiguous |= last.is_retransmitted
        if last is not None and last.last_index == index and not is_ambiguous:
            self._append_round_trip.add(now - last.at)
        if self.next_index <= index:
            self.next_index = LogIndex(index + 1)
        if in_flight:
            self._waiting_since, self.retransmit_at = now, now + self._timeout_s()
        else:
            self._waiting_since = self.retransmit_at = math.inf

    def record_rejection(self, at: LogIndex, next_index: LogIndex) -> bool:
        """Record that the log does not match at `at`. Returns False if the rejection is stale."""
        if self.sending is REPLICATE:
            if at <= self.match_index:
                return False  # a match is never undone within a term
        elif self.sending is SNAPSHOT or at != self.next_index - 1:
            return False
        self._enter(PROBE)
        self.next_index = max(LogIndex(self.match_index + 1), next_index)
        return True

    def fast_retransmit(self, after: LogIndex, end: LogIndex, now: float) -> LogIndex | None:
        """Return up to where to retransmit, given that the follower lacks the entries from `after + 1` to `end`.

        Returns None if they were retransmitted less than a round trip ago, if the two appends were sent so close
        together that one may merely have overtaken the other, or if the missing one is a transfer.
        """
        missing = next((sent for sent in self._in_flight if sent.last_index > after), None)
        beyond = next((sent for sent in self._in_flight if sent.last_index > end), None)
        if missing is None or beyond is None or missing.size > FAST_RETRANSMIT_BYTES_MAX:
            return None
        jitter_s = 2 * self._append_round_trip.deviation_s
        if missing.is_retransmitted:
            is_early = now < missing.at + self._append_round_trip.smoothed_s + jitter_s
        else:
            is_early = beyond.at < missing.at + jitter_s
        if is_early:
            return None
        missing.at, missing.is_retransmitted = now, True
        return missing.last_index

    def on_timeout(self, base_index: LogIndex) -> None:
        """Treat the appends in flight as lost: probe from the last known match, and double the timeout.

        The probe never goes below `base_index`. A snapshot is sent only once the follower responds, because for an
        unreachable one it would be read and sent over and over.
        """
        waiting_since = self._waiting_since
        self._enter(PROBE)
        if self.match_index:
            self.next_index = LogIndex(self.match_index + 1)
        self.next_index = LogIndex(max(self.next_index, base_index + 1))
        self._waiting_since = waiting_since  # so that a slow response is measured as slow
        self._backoff_factor = min(2 * self._backoff_factor, 256)

    # --- snapshots ---

    def begin_snapshot(self, last_index: LogIndex, last_term: Term, now: float) -> bool:
        """Enter SNAPSHOT and return True, unless recent failures require a delay and another probe first."""
        if now < self._snapshot_due:
            self._enter(PROBE)
            self._probe_in_flight, self.retransmit_at = True, self._snapshot_due
            return False
        self._enter(SNAPSHOT)
        self._snapshot_index, self._snapshot_term = last_index, last_term
        self.record_snapshot_probe(now)
        return True

    def record_snapshot_probe(self, now: float) -> None:
        """Record a periodic probe during a transfer, which is needed if the acknowledgement gets lost."""
        self.retransmit_at = now + RETRANSMIT_MAX_S
        self.should_have_snapshot = self._has_snapshot_arrived

    def on_snapshot_arrived(self) -> None:
        """Record that the transfer is complete, although the follower may not have stored the snapshot yet."""
        self._has_snapshot_arrived = self.sending is SNAPSHOT

    def predates_snapshot(self, index: LogIndex) -> bool:
        """Return whether a match up to `index` falls short of the snapshot in transfer."""
        return self.sending is SNAPSHOT and index < self._snapshot_index

    def has_snapshot(self, hint_index: LogIndex, hint_term: Term) -> bool:
        """Return whether a log with this last entry includes the snapshot in transfer."""
        return self.sending is SNAPSHOT and hint_index >= self._snapshot_index and hint_term >= self._snapshot_term

    def end_snapshot(self, last_index: LogIndex) -> None:
        """Stop waiting for the snapshot and probe again, which may lead to another transfer."""
        if self.sending is SNAPSHOT:
            self._enter(PROBE)
            self.next_index = LogIndex(max(self.match_index, last_index) + 1)

    def on_snapshot_failed(self, last_index: LogIndex, now: float) -> None:
        """Like `end_snapshot`, but back off, because each transfer reads a whole snapshot."""
        backoff_s = self._snapshot_backoff_s
        self._snapshot_due = now + backoff_s
        self._snapshot_backoff_s = min(max(2 * backoff_s, SNAPSHOT_BACKOFF_FIRST_S), SNAPSHOT_BACKOFF_MAX_S)
        self.offered_index = LogIndex(0)
        self.end_snapshot(last_index)

    def offer_snapshot(self, held_index: LogIndex, last_index: LogIndex, now: float) -> bool:
        """Return True, once, if a witness whose snapshot ends at `held_index` should get that at `last_index`."""
        if held_index > self._held_index:
            self._held_index, self._snapshot_backoff_s = held_index, 0.0
        is_useful = self.sending is REPLICATE and max(held_index, self.offered_index) < last_index
        if not is_useful or last_index > self.match_index or now < self._snapshot_due:
            return False
        self.offered_index = last_index
        return True

    def _enter(self, sending: Sending) -> None:
        self.sending = sending
        self._in_flight.clear()
        self._in_flight_bytes = 0
        self._probe_in_flight = self._has_snapshot_arrived = self.should_have_snapshot = False
        self._waiting_since = self.retransmit_at = math.inf

    def _timeout_s(self) -> float:
        least_s = self._timing.repeat_min_s
        timeout_s = self._append_round_trip.timeout_s(least_s)
        if not self._append_round_trip.is_measured:
            # The disk's latency is still a guess, but a lost first append must not delay a new host for long.
            timeout_s = min(timeout_s, self.heartbeat_round_trip.timeout_s(least_s) + INITIAL_ROUND_TRIP_S)
        return min(RETRANSMIT_MAX_S, timeout_s * self._backoff_factor)
