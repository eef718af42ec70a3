"""The leader's record of one follower's replication progress, including flow control.

The log indexes always satisfy this invariant:

    0 <= match_index < next_index <= last_index + 1

As in etcd's raft, replication to a follower is in one of three states:

- PROBE: the leader sends one message and waits for the response.
- REPLICATE: the leader pipelines appends, up to a limit on the messages and bytes in flight.
- SNAPSHOT: the leader waits for a snapshot transfer to finish.
"""

import math
from collections import deque
from collections.abc import Callable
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
"""A follower counts as caught up if it is fewer than this many entries behind the leader."""
SNAPSHOT_BACKOFF_FIRST_S = 0.1
SNAPSHOT_BACKOFF_MAX_S = 10.0
"""The longest delay before a failed snapshot transfer is retried.

The first retry is immediate. After that, the delay doubles from `SNAPSHOT_BACKOFF_FIRST_S` up to this value.
"""
REACHABLE_S = 1.0
"""A follower that has responded within this time counts as reachable."""
SNAPSHOT_SILENCE_MAX_S = 15.0
"""How long a follower that is receiving a snapshot may be unresponsive before its entries are no longer retained.

The network layer abandons a stalled snapshot transfer after the same time.
"""
LAG_GROWTH_MAX = 2
"""The factor by which a follower's lag may grow after a snapshot before its entries are no longer retained."""
FAST_RETRANSMIT_BYTES_MAX = 1024
"""The largest append, in bytes, that is retransmitted early when a follower reports a gap.

The network layer splits larger appends into chunks, and retransmits lost chunks itself.
"""
REPAIR_TIMEOUTS = 4
"""For how many retransmission timeouts the network layer may try to repair such an append."""


class Sending(Enum):
    """How entries are sent to one follower."""

    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


PROBE, REPLICATE, SNAPSHOT = Sending.PROBE, Sending.REPLICATE, Sending.SNAPSHOT  # faster than enum lookups


@mutable
class Sent:
    """An `AppendEntries` message that has been sent but not yet acknowledged."""

    last_index: LogIndex
    size: int
    at: float
    """When the append was last sent."""
    is_retransmitted: bool = False
    """Whether the append was sent more than once. If so, its response is not used to measure the round trip.

    The response could belong to either copy (Karn's algorithm).
    """
    is_held: bool = False
    """Whether the transport was still delivering the append at the latest timeout."""
    was_held: bool = False
    """The same for the timeout before that. The follower needs some time to store the append and respond."""
    is_overdue: bool = False
    """Whether `take_overdue` has returned the append."""


class Progress:
    """The leader's record of one follower: its replication progress, flow control and health."""

    def __init__(self, timing: Timing, last_index: LogIndex) -> None:  # noqa: PLR0915  # one for each field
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
        """The last log index that the follower reported.

        The follower's entries up to this index might not be durable yet, and might differ from the leader's.
        """
        self.has_backlog = False
        """Whether the follower has reported that it has yet to apply the committed entries."""
        self.is_leaving = self.is_deprioritized = False
        self._leaving_round = 0
        """The leader's heartbeat round number when the follower's latest report that it is closing arrived.

        Responses can arrive out of order, so an old response could wrongly suggest that the follower is staying.
        Only a response to a later round is therefore allowed to clear `is_leaving`.
        """
        self.hint: int | None = None
        self._caught_up_at = -math.inf
        self._ready_since = math.inf

        # The state of the heartbeats to this follower.
        self.heartbeat_due = math.inf
        """When an unanswered heartbeat is retransmitted."""
        self.heartbeat_attempts = 0
        self.heartbeat_round_trip = RoundTrip(INITIAL_ROUND_TRIP_S)
        self.commitment_acks = 0
        """How many heartbeats the follower has answered since the leader began to send it `ExitCommitment`.

        `ExitCommitment` is never acknowledged, so this count stands in for an acknowledgement.
        """
        self.first_commitment_round = 0
        """The first heartbeat round whose response is counted in `commitment_acks`.

        A follower forgets the leader's `ExitCommitment` message when it restarts, so the count then starts over.
        """

        # The state of the appends to this follower.
        self._append_round_trip = RoundTrip(2 * INITIAL_ROUND_TRIP_S)
        self._in_flight: deque[Sent] = deque()
        self._in_flight_bytes = 0
        self._probe_in_flight = False
        self._large_probe: Sent | None = None
        """The probe in flight, if the network layer delivers it in chunks."""
        self._waiting_since = math.inf
        """When the leader began to wait for the oldest unanswered append.

        The round-trip time of a probe is measured from this time.
        """
        self._backoff_factor = 1
        self.retransmit_at = math.inf

        # The state of snapshot transfers to this follower.
        self._snapshot_index, self._snapshot_term = LogIndex(0), Term(0)
        """The index and term of the last entry in the snapshot being sent.

        These are lower bounds: the snapshot that is actually sent may be newer.
        """
        self.has_snapshot_arrived = False
        self.should_have_snapshot = False
        """True if the snapshot has reached the follower, and the leader has sent a probe since then.

        If the follower rejects that probe, the snapshot was not installed. The follower either crashed or was busy
        with another snapshot.
        """
        self.offered_index = self._held_index = LogIndex(0)
        """For a witness, `offered_index` is the last log index in the newest snapshot that it was sent.

        `_held_index` is the last log index in the newest snapshot that the witness has stored. Neither field is
        used for other followers.
        """
        self.wants_skip = False
        """Whether the follower is to be sent the next snapshot, although the log still has its entries."""
        self.skip_index = LogIndex(0)
        """The last index of that snapshot while it is being sent, and otherwise 0."""
        self._snapshot_due = -math.inf
        self._snapshot_backoff_s = 0.0
        self._lag_max = 0
        """The most entries that the leader retains for this follower once it has installed a snapshot."""

    # --- health ---

    @property
    def is_unresponsive(self) -> bool:
        """Whether three retransmission timeouts have passed without any response."""
        return self._backoff_factor > 4

    def is_reachable(self, now: float) -> bool:
        """Return whether the follower has responded within the last `REACHABLE_S` seconds."""
        return self.heard_at > now - REACHABLE_S

    def is_caught_up(self, last_index: LogIndex) -> bool:
        """Return whether the follower is so nearly up to date that it would not delay commits as a voter."""
        return self.sending is REPLICATE and self.match_index + CAUGHT_UP_ENTRIES > last_index

    def is_close(self, last_index: LogIndex) -> bool:
        """Like `is_caught_up`, but also True while the leader is retransmitting after a loss."""
        if self.sending is PROBE and self.match_index:
            return self.match_index + CAUGHT_UP_ENTRIES > last_index
        return self.is_caught_up(last_index)

    def record_contact(self, now: float) -> None:
        """Record that the follower has responded, and reset the retransmission backoff.

        The reset lets a follower that was unreachable catch up quickly.
        """
        self.heard_at = now
        if self._backoff_factor > 1 or not self._append_round_trip.is_measured:
            self._backoff_factor = 1
            if self.sending is PROBE:
                self.retransmit_at = min(self.retransmit_at, now + self._timeout_s())

    def record_report(self, response: HeartbeatResponse, current_round: int) -> bool:
        """Record the status in a heartbeat response. Return True if the follower's willingness to host changed."""
        self.reported_index, self.has_backlog = response.last_log_index, response.last_log_index == 0
        if response.is_leaving:
            self._leaving_round = current_round
        elif self.is_leaving and response.round <= self._leaving_round:
            return False  # an older response that arrived out of order
        before = self.is_leaving, self.is_deprioritized
        self.is_leaving, self.is_deprioritized = response.is_leaving, response.stands_last
        self.hint = response.hint
        return before != (self.is_leaving, self.is_deprioritized)

    def update_readiness(self, last_index: LogIndex, now: float, *, must_have_applied: bool) -> float:
        """Return the time at which the follower became reachable and caught up, or inf if it is not both.

        Call this periodically. A follower that is briefly behind after a burst of entries still counts as ready.
        With `must_have_applied`, a follower that has stored the log but is still replaying it does not.
        """
        if self.is_caught_up(last_index):
            self._caught_up_at = now
        is_ready = self.is_reachable(now) and self._caught_up_at > now - REACHABLE_S
        is_ready = is_ready and not (must_have_applied and self.has_backlog)
        self._ready_since = min(self._ready_since, now) if is_ready else math.inf
        return self._ready_since

    # --- appends ---

    def may_send(self) -> bool:
        """Return whether the flow control window allows sending another append to the follower."""
        if self.sending is PROBE:
            return not self._probe_in_flight
        return (
            self.sending is REPLICATE
            and len(self._in_flight) < self._timing.window_messages
            and self._in_flight_bytes < self._timing.window_bytes
        )

    def record_sent(self, message: AppendEntries, now: float) -> None:
        if self._waiting_since == math.inf:
            self._waiting_since = now
        if self.retransmit_at == math.inf:
            self.retransmit_at = now + self._timeout_s()
        self.commit_sent = max(self.commit_sent, message.commit_index)
        sent = Sent(message.last_index, total_size(message.entries), now)
        if self.sending is PROBE:
            self._probe_in_flight = True
            self._large_probe = sent if sent.size > FAST_RETRANSMIT_BYTES_MAX else None
        else:
            self._add_to_window(sent)

    def _add_to_window(self, sent: Sent) -> None:
        self._in_flight.append(sent)
        self._in_flight_bytes += sent.size
        self.next_index = LogIndex(sent.last_index + 1)

    def record_match(self, index: LogIndex, now: float) -> bool:
        """Record that the follower's log matches up to `index`. Return True if the match index advanced.

        Delayed and duplicated responses never lower the match index or the next index.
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
            probe = self._large_probe if self.next_index <= index + 1 else None
            self._enter(REPLICATE)
            self.next_index = LogIndex(index + 1)
            if probe is not None and probe.last_index > index:
                # The response belongs to an earlier append, and the probe is still delivering the next entries.
                probe.is_retransmitted = True
                self._add_to_window(probe)
                self._waiting_since = now
                self.retransmit_at = now + self._timeout_s()
        return has_advanced

    def _acknowledge(self, index: LogIndex, now: float) -> None:
        """Remove the acknowledged appends from the window, and measure the last one's round-trip time."""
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
        """Record that the follower's log does not match at index `at`. Return False for a stale rejection."""
        if self.sending is REPLICATE:
            if at <= self.match_index:
                # A stale rejection: once the logs match at an index, they match there for the rest of the term.
                return False
        elif self.sending is SNAPSHOT or at != self.next_index - 1:
            return False
        self._enter(PROBE)
        self.next_index = max(LogIndex(self.match_index + 1), next_index)
        return True

    def fast_retransmit(self, after: LogIndex, end: LogIndex, now: float) -> LogIndex | None:
        """Decide whether to retransmit an append before its timeout.

        The follower has reported that it lacks the entries from `after + 1` to `end`. Returns the last index to
        retransmit, or None in these cases:

        - The missing append was already retransmitted less than a round trip ago.
        - The missing append and the next one were sent so close together that they may just have been reordered.
        - The missing append is so large that the network layer splits it into chunks and retransmits them itself.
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

    def record_gap(self, after: LogIndex, now: float) -> None:
        """Postpone the timeout while the network layer repairs a large append that follows index `after`.

        The follower's report shows that later appends arrive. A timeout would send all of them again, and stop
        the pipeline for a round trip.
        """
        missing = next((sent for sent in self._in_flight if sent.last_index > after), None)
        if missing is not None and missing.size > FAST_RETRANSMIT_BYTES_MAX:
            timeout_s = self._timeout_s()
            repaired_at = min(now + timeout_s, missing.at + REPAIR_TIMEOUTS * timeout_s)
            self.retransmit_at = max(self.retransmit_at, repaired_at)

    def wait_for_transport(self, is_held: Callable[[LogIndex], bool], now: float) -> bool:
        """Restart the expired timer and return True if the transport holds an append, or has only just let it go.

        On a slow link, an append can be queued for longer than any timeout. A second copy would queue behind it,
        and make the following appends time out as well. `is_held` is given the last index of each append.
        """
        pending = self._in_flight if self._large_probe is None else (self._large_probe,)
        for sent in pending:
            sent.was_held = sent.is_held
            sent.is_held = is_held(sent.last_index)
        if not pending or not (pending[0].was_held or any(sent.is_held for sent in pending)):
            return False
        self.retransmit_at = now + self._timeout_s() / 2
        return True

    def take_overdue(self) -> list[tuple[LogIndex, LogIndex]]:
        """Return the previous and the last index of each append before those that the transport holds.

        These appends may be lost. Each is returned only once, because the cause can also be a slow disk.
        """
        overdue = []
        after = self.match_index
        for sent in self._in_flight:
            if sent.is_held or sent.was_held:
                break
            if not sent.is_overdue:
                sent.is_overdue = True
                overdue.append((after, sent.last_index))
            after = sent.last_index
        return overdue

    def on_timeout(self, base_index: LogIndex) -> None:
        """Treat the appends in flight as lost: probe from the last known match, and double the timeout.

        The probe never starts before `base_index`, because the leader has compacted the earlier entries. A
        follower that needs those entries gets a snapshot, but only after it has answered the probe. The answer
        proves that the follower is reachable. Without that proof, the leader could send the snapshot to an
        unreachable follower over and over.
        """
        waiting_since = self._waiting_since
        self._enter(PROBE)
        if self.match_index:
            self.next_index = LogIndex(self.match_index + 1)
        self.next_index = LogIndex(max(self.next_index, base_index + 1))
        # Keep the original send time. If a late response arrives, its round-trip time is then measured correctly.
        self._waiting_since = waiting_since
        self._backoff_factor = min(2 * self._backoff_factor, 256)

    def on_restart(self, base_index: LogIndex) -> None:
        """Probe the last known match again, because a follower that runs from a backup has lost entries."""
        if self.match_index and self.sending is not SNAPSHOT:
            self._enter(PROBE)
            self.next_index = LogIndex(max(self.match_index, base_index) + 1)
        self.match_index = LogIndex(0)

    # --- snapshots ---

    def begin_snapshot(self, last_index: LogIndex, last_term: Term, now: float) -> bool:
        """Enter the SNAPSHOT state and return True, or return False to back off after failed attempts.

        When the backoff ends, the follower is probed again before a snapshot is sent.
        """
        if now < self._snapshot_due:
            self._enter(PROBE)
            self._probe_in_flight, self.retransmit_at = True, self._snapshot_due
            return False
        self._enter(SNAPSHOT)
        self._snapshot_index, self._snapshot_term = last_index, last_term
        self.record_snapshot_probe(now)
        return True

    def record_snapshot_probe(self, now: float) -> None:
        """Record that a probe was sent during a snapshot transfer.

        Such probes are needed because the follower's acknowledgement of the snapshot may get lost.
        """
        self.retransmit_at = now + RETRANSMIT_MAX_S
        self.should_have_snapshot = self.has_snapshot_arrived

    def on_snapshot_arrived(self) -> None:
        """Record that the whole snapshot has reached the follower. The follower might not have stored it yet."""
        self.has_snapshot_arrived = self.sending is SNAPSHOT

    def on_snapshot_installed(self, lag: int) -> None:
        """Record that the follower has installed the snapshot, and is still `lag` entries behind the leader."""
        self._lag_max = LAG_GROWTH_MAX * lag

    def catch_up_index(self, snapshot_index: LogIndex, now: float) -> LogIndex | None:
        """Return the index after which compaction should retain the entries for this follower, or None.

        A follower that is sent a snapshot needs the entries after it next. If the leader deleted them in favor of
        its newer snapshot at `snapshot_index`, the follower could download one snapshot after another forever.

        A follower whose lag keeps growing after the download is dead or too slow for the log. Retaining entries
        would not help it, whereas another snapshot lets it skip ahead.
        """
        if self.sending is SNAPSHOT:
            is_responsive = self.heard_at > now - SNAPSHOT_SILENCE_MAX_S
            return self._snapshot_index if is_responsive else None
        if snapshot_index - self.match_index <= self._lag_max:
            return self.match_index
        return None

    def predates_snapshot(self, index: LogIndex) -> bool:
        """Return whether a snapshot is being sent, and `index` comes before that snapshot's last entry."""
        return self.sending is SNAPSHOT and index < self._snapshot_index

    def has_snapshot(self, hint_index: LogIndex, hint_term: Term) -> bool:
        """Return whether the follower's log already reaches the end of the snapshot that is being sent.

        `hint_index` and `hint_term` identify the last entry in the follower's log.
        """
        return self.sending is SNAPSHOT and hint_index >= self._snapshot_index and hint_term >= self._snapshot_term

    def end_snapshot(self, last_index: LogIndex) -> None:
        """Leave the SNAPSHOT state and return to probing.

        The next probe shows whether the follower needs another snapshot.
        """
        if self.sending is SNAPSHOT:
            self._enter(PROBE)
            self.next_index = LogIndex(max(self.match_index, last_index) + 1)

    def on_snapshot_failed(self, last_index: LogIndex, now: float) -> None:
        """End a failed snapshot transfer, and back off before the next attempt.

        Attempts are expensive, because the leader reads the whole snapshot each time.
        """
        backoff_s = self._snapshot_backoff_s
        self._snapshot_due = now + backoff_s
        self._snapshot_backoff_s = min(max(2 * backoff_s, SNAPSHOT_BACKOFF_FIRST_S), SNAPSHOT_BACKOFF_MAX_S)
        self.offered_index = LogIndex(0)
        self.end_snapshot(last_index)

    def offer_snapshot(self, held_index: LogIndex, last_index: LogIndex, now: float) -> bool:
        """Return True if the leader should now send its snapshot to this follower, which is a witness.

        Each snapshot is sent only once, unless the transfer fails.

        `held_index` is the last log index in the witness's current snapshot. `last_index` is the last log index in
        the leader's snapshot.
        """
        if held_index > self._held_index:
            self._held_index, self._snapshot_backoff_s = held_index, 0.0
        is_useful = self.sending is REPLICATE and max(held_index, self.offered_index) < last_index
        if not is_useful or last_index > self.match_index or now < self._snapshot_due:
            return False
        self.offered_index = last_index
        return True

    def _enter(self, sending: Sending) -> None:
        self.sending = sending
        self.skip_index = LogIndex(0)
        self._large_probe = None
        self._in_flight.clear()
        self._in_flight_bytes = 0
        self._probe_in_flight = self.has_snapshot_arrived = self.should_have_snapshot = False
        self._waiting_since = self.retransmit_at = math.inf

    def _timeout_s(self) -> float:
        least_s = self._timing.repeat_min_s
        timeout_s = self._append_round_trip.timeout_s(least_s)
        if not self._append_round_trip.is_measured:
            # The round-trip time of appends has not been measured yet, so use that of heartbeats. A new leader
            # cannot host until its first append is committed, so a long timeout here could delay the failover.
            timeout_s = min(timeout_s, self.heartbeat_round_trip.timeout_s(least_s) + INITIAL_ROUND_TRIP_S)
        return min(RETRANSMIT_MAX_S, timeout_s * self._backoff_factor)
