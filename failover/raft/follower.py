"""The follower's role: handles the leader's entries, heartbeats and snapshots (Raft paper, §5.3 and 7).

Datagrams may be duplicated, delayed and reordered. A follower therefore never deletes an entry that matches the
leader's log, and never lets an old message lower an index. It buffers an append that arrives out of order until
the missing entries have arrived.
"""

import math
from hashlib import sha256

from failover.ids import LogIndex, MemberId, Term
from failover.raft.effects import SnapshotMeta
from failover.raft.log import total_size
from failover.raft.member_state import MemberState
from failover.raft.messages import (
    AppendEntries,
    AppendResponse,
    CommitNotice,
    ExitCommitment,
    Heartbeat,
    HeartbeatResponse,
    InstallSnapshot,
    RankingNotice,
)

BUFFERED_MESSAGES_MAX = 64
BUFFERED_BYTES_MAX = 4 * 1024 * 1024
APPLY_LAG_S, APPLY_LAG_HEARTBEATS = 0.3, 3
"""A follower has a backlog if its state machine lags the commit index by more than both of these.

The lag is a time and not a number of entries, because an entry can take microseconds or milliseconds to apply.
"""
CATCH_UP_ROUNDS = 3
"""After this many rounds of catching up, any lag is the game's ordinary load, which must not prevent a vote."""
ABSENCE_S = 2.0
"""After this long without a heartbeat, a follower has to catch up again."""


class FollowerRole:
    """Handles the messages of the current term's leader. `Core` has already checked their terms."""

    def __init__(self, state: MemberState) -> None:
        self._state = state
        self._buffered: dict[LogIndex, AppendEntries] = {}
        """Appends that arrived out of order, keyed by `prev_log_index`. All are from the same term."""
        self.leader_commit_index = LogIndex(0)
        """The highest commit index received in an `AppendEntries`. It may be beyond the end of the local log."""
        self._commitment: ExitCommitment | None = None
        self._dismissed_in_term = Term(0)
        self._apply_target = LogIndex(0), -math.inf
        """A commit index that the state machine is working toward, and the time at which it was current."""
        self._applied_as_of = -math.inf
        """The state machine has applied every entry that was known to be committed at this time."""
        self._rounds = 0
        """How many rounds of catching up this follower has begun since it connected."""
        self._checked_at = -math.inf

    def reject_stale(
        self, sender: MemberId, message: AppendEntries | CommitNotice | Heartbeat | InstallSnapshot
    ) -> None:
        """Reject a message from a leader of an earlier term.

        The reply carries the current term, which makes that leader step down.
        """
        state = self._state
        if isinstance(message, Heartbeat):
            state.send_after_store(sender, HeartbeatResponse(state.term, message.round, 0.0, state.log.last_index))
        elif not isinstance(message, CommitNotice):
            index = message.prev_log_index if isinstance(message, AppendEntries) else message.last_index
            state.send_after_store(sender, AppendResponse(state.term, False, index))

    def on_heartbeat(self, sender: MemberId, message: Heartbeat, now: float) -> None:
        """Reply to a heartbeat with a promise not to vote.

        The length of the promise never exceeds the limit that this member has stored on disk.
        """
        state, policy = self._state, self._state.policy
        requested_s = min(message.promise_s, state.timing.promise_max_s)
        self._dismissed_in_term = message.term if state.is_leaving and requested_s == 0 else Term(0)
        policy.fitness.rank = message.rank
        if state.promise.raise_ceiling(requested_s, state.timing.promise_max_s):
            state.disk_progress.on_ceiling_changed()
        granted_s = state.promise.grant(message.term, requested_s, now)
        self.commit(message.commit_index)
        response = HeartbeatResponse(
            state.term,
            message.round,
            granted_s,
            LogIndex(0) if self._check_backlog(now) else state.log.last_index,
            state.is_leaving,
            policy.fitness.hint,
            now < policy.deprioritized_until,
        )
        state.out.coalesce(sender, response)
        # Before the response is sent, the term and the limit on promise length must both be on disk. The limit
        # always is, because `grant` uses only the stored limit. The response therefore has to wait only if the
        # term is not on disk yet.
        if state.disk_progress.vote_is_durable:
            state.send_now(sender, response)
        else:
            state.send_after_store(sender, response)

    def _check_backlog(self, now: float) -> bool:
        """Measure how far the state machine lags, and return whether it is too far behind to vote or host.

        The measurement uses rounds, as for catching up new servers in the Raft dissertation, §4.2.1.
        """
        state, (target_index, target_at) = self._state, self._apply_target
        applied, committed = state.apply_progress.applied_index, max(state.commit_index, self.leader_commit_index)
        is_connected = now - self._checked_at < ABSENCE_S + state.timing.heartbeat_s
        self._rounds, self._checked_at = (self._rounds if is_connected else 0), now
        if applied >= target_index:
            self._rounds += applied < committed
            self._applied_as_of = now if applied >= committed else target_at
            self._apply_target = committed, now
        is_lagging = now - self._applied_as_of > max(APPLY_LAG_S, APPLY_LAG_HEARTBEATS * state.timing.heartbeat_s)
        return is_lagging and self._rounds <= CATCH_UP_ROUNDS

    def on_announcement(self, message: RankingNotice | ExitCommitment) -> None:
        """Store the leader's ranking of the members, or the hash for verifying that the leader has crashed."""
        if isinstance(message, RankingNotice):
            self._state.policy.fitness.order = message.members
        else:
            self._commitment = message

    def is_exit_notice(self, secret: bytes) -> bool:
        """Return whether `secret` proves that the leader's process has died.

        The leader announces the hash of a secret in advance. A separate watchdog process monitors the leader, and
        reveals the secret only if the leader dies.
        """
        return self._commitment == ExitCommitment(self._state.term, sha256(secret).digest())

    @property
    def is_dismissed(self) -> bool:
        """Whether the leader has confirmed that this closing member will not be promoted to voter."""
        return self._dismissed_in_term == self._state.term

    def announce_closing(self) -> None:
        """Notify the leader now that this member is closing, without waiting for the next heartbeat.

        The notice is a heartbeat response with round 0, which marks it as unsolicited.
        """
        state = self._state
        if state.leader is not None and state.leader != state.me:
            last_index, hint = state.log.last_index, state.policy.fitness.hint
            state.send_now(state.leader, HeartbeatResponse(state.term, 0, 0.0, last_index, True, hint))

    def commit(self, index: LogIndex) -> None:
        """Advance the commit index to `index`.

        The leader has already verified that the two logs match up to that index.
        """
        self._state.commit(min(index, self._state.log.last_index))

    def on_append(self, sender: MemberId, message: AppendEntries) -> None:
        """Append the leader's entries, and reply with the last index at which the two logs match."""
        state = self._state
        self.leader_commit_index = max(self.leader_commit_index, message.commit_index)
        if state.installing is not None:
            return  # ignore appends while installing a snapshot; the leader will retransmit them
        if self._buffered:
            self._discard_stale_appends()
        is_out_of_order = message.prev_log_index > state.log.last_index
        if is_out_of_order:
            self._buffer(message)
        if is_out_of_order or not self._append(message):
            hint = state.log.find_conflict(message.prev_log_index, message.prev_log_term)
            state.send_after_store(sender, AppendResponse(state.term, False, message.prev_log_index, *hint))
            return
        matched = message.last_index
        while self._buffered and (first := min(self._buffered)) <= state.log.last_index:
            buffered = self._buffered.pop(first)
            if self._append(buffered):
                matched = max(matched, buffered.last_index)
        self._acknowledge(sender, max(matched, state.commit_index))

    def on_snapshot(self, sender: MemberId, message: InstallSnapshot) -> None:
        """Handle a snapshot that has been received in full.

        The snapshot is installed if it goes beyond this member's commit index. An older snapshot is only
        acknowledged, except that a witness may also store it.
        """
        state = self._state
        if state.installing is not None or state.keeping is not None:
            # Only one received snapshot can be held at a time, so ignore this one. The leader will send it again.
            return
        meta = SnapshotMeta(message.last_index, message.last_term, message.membership, message.membership_index)
        if meta.last_index > state.commit_index:
            state.installing = state.out.install_snapshot = meta
            return
        # A witness takes no snapshots of its own, so it needs the leader's snapshot to compact its log. The
        # witness stores the snapshot only if its own log is durable up to the snapshot's last entry. Otherwise
        # there would be a gap in the stored log.
        usable_index = min(state.apply_progress.applied_index, state.disk_progress.durable_index)
        if state.is_witness and state.log.snapshot_index < meta.last_index <= usable_index:
            state.keeping = state.out.keep_snapshot = meta
        self._acknowledge(sender, state.commit_index)

    def on_snapshot_installed(self) -> None:
        """Treat everything that the snapshot covers as received, durable and applied."""
        state, meta = self._state, self._state.installing
        assert meta is not None
        state.log.restore(meta)
        state.disk_progress.on_restored(meta.last_index)
        state.commit(meta.last_index)
        state.apply_progress.on_restored(meta.last_index)
        if state.leader is not None:
            self._acknowledge(state.leader, meta.last_index)

    def _acknowledge(self, leader: MemberId, index: LogIndex) -> None:
        state = self._state
        snapshot_index = state.log.snapshot_index if state.is_witness else LogIndex(0)
        state.send_after_store(leader, AppendResponse.acknowledgement(state.term, index, snapshot_index))

    def _append(self, message: AppendEntries) -> bool:
        """Append the new entries in `message`. Return False if the log does not match at `prev_log_index`."""
        state, log, entries = self._state, self._state.log, message.entries
        if message.prev_log_index < state.commit_index:
            # Skip the committed entries. They are identical on all members (Raft paper, §5.4.3), and this member
            # may already have compacted them.
            entries = entries[state.commit_index - message.prev_log_index :]
        elif log.term_at(message.prev_log_index) != message.prev_log_term:
            return False
        for position, entry in enumerate(entries):
            if log.term_at(entry.index) != entry.term:
                if entry.index <= log.last_index:  # only a real conflict truncates the log (Raft paper, §5.3)
                    state.truncate_from(entry.index)
                log.extend(entries[position:])
                break
        # Commit no further than the message's last entry, because later entries in this log may not match the
        # leader's (Raft, figure 2, AppendEntries step 5).
        self.commit(min(message.commit_index, message.last_index))
        return True

    def _buffer(self, message: AppendEntries) -> None:
        if message.prev_log_index in self._buffered or len(self._buffered) >= BUFFERED_MESSAGES_MAX:
            return
        if sum(total_size(each.entries) for each in (message, *self._buffered.values())) <= BUFFERED_BYTES_MAX:
            self._buffered[message.prev_log_index] = message

    def _discard_stale_appends(self) -> None:
        if next(iter(self._buffered.values())).term != self._state.term:
            self._buffered.clear()
