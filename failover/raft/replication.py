"""The leader's side of log replication: what to send, and what is committed (Raft paper, §5.3, 5.4.2)."""

import math
from collections.abc import Container, Hashable

from failover.ids import LogIndex, MemberId
from failover.raft.member_state import MemberState
from failover.raft.membership import Membership
from failover.raft.messages import AppendEntries, AppendResponse, CommitNotice, Entry
from failover.raft.progress import PROBE, REPLICATE, SNAPSHOT, Progress
from failover.raft.status import FollowerStatus, HeldAppends


class Replication:
    """Replicates the log during one term as leader."""

    def __init__(self, state: MemberState) -> None:
        self._state = state
        self.progress: dict[MemberId, Progress] = {}
        self._witnesses: frozenset[MemberId] = frozenset()
        self.notice_at = math.inf
        """When the next `CommitNotice` messages are due.

        Only followers that have not been sent the new commit index by that time get a notice.
        """
        self.unannounced_index = LogIndex(0)
        """An entry whose commit gets no notice of its own. The next append or heartbeat reports it."""
        self.commit_min = LogIndex(0)
        """Nothing is committed until the entry at this index can be (rule 2 in `survivor.py`)."""
        self.is_commit_held = False
        """Whether to commit nothing, because this leader may yield to a fitter voter (see `leader.py`)."""
        assert state.log.membership is not None
        self.set_membership(state.log.membership)

    def set_membership(self, membership: Membership) -> None:
        """Start tracking new followers and forget removed ones. Existing followers keep their progress."""
        self._witnesses = membership.witnesses
        followers = membership.members - {self._state.me}
        for member in self.progress.keys() - followers:
            del self.progress[member]
        for member in sorted(followers.difference(self.progress)):
            self.progress[member] = Progress(self._state.timing, self._state.log.last_index)

    def match_index(self, member: MemberId) -> LogIndex:
        """Return the last index of the leader's log that `member` is known to have stored.

        `member` can be the leader itself.
        """
        progress = self.progress.get(member)
        if progress is not None:
            return progress.match_index
        return self._state.disk_progress.durable_index if member == self._state.me else LogIndex(0)

    def followers(self, now: float) -> dict[MemberId, FollowerStatus]:
        log = self._state.log
        committed = self._state.commit_index
        found = {}
        for member, progress in self.progress.items():
            received = max(progress.match_index, progress.reported_index)
            after = min(max(received, log.base_index), committed)
            missing_bytes = log.size_between(after, committed)
            found[member] = FollowerStatus(progress.match_index, received, missing_bytes, now - progress.heard_at)
        return found

    def on_restart(self, member: MemberId) -> None:
        if (progress := self.progress.get(member)) is not None:
            progress.on_restart(self._state.log.base_index)

    # --- responses ---

    def on_response(self, sender: MemberId, progress: Progress, message: AppendResponse, now: float) -> None:
        """Handle a follower's response to an append."""
        progress.record_contact(now)
        if not message.success:
            self._on_rejection(sender, progress, message, now)
            return
        log = self._state.log
        index = min(message.index, log.last_index)
        if progress.predates_snapshot(index) and (index < log.base_index or progress.skip_index):
            # While the snapshot is in transit, this is a late response to an append, and must not restart it.
            if index > progress.match_index and progress.has_snapshot_arrived:
                progress.end_snapshot(log.last_index)  # the snapshot that the follower installed is outdated
            return
        if progress.sending is SNAPSHOT:
            progress.on_snapshot_installed(lag=log.last_index - index)
        if progress.record_match(index, now):
            if index > self._state.commit_index:
                self.advance_commit(now)
            elif index > progress.commit_sent:  # this follower has not been sent the commit index yet
                self._schedule_notice(now)
        if sender in self._witnesses:
            self._update_witness(sender, progress, message.witness_snapshot_index, now)

    def _on_rejection(self, sender: MemberId, progress: Progress, message: AppendResponse, now: float) -> None:
        log = self._state.log
        if progress.has_snapshot(message.hint_index, message.hint_term):
            # The snapshot transfer succeeded. The follower rejected the probe only because it also lacks later
            # entries, which the leader compacted in the meantime.
            progress.end_snapshot(log.last_index)
            return
        if progress.should_have_snapshot:
            progress.on_snapshot_failed(log.last_index, now)
            return
        hint_index = min(message.hint_index, log.last_index)
        found_index, found_term = log.find_conflict(hint_index, message.hint_term)
        if progress.sending is REPLICATE and progress.match_index:
            if message.hint_index < progress.match_index:
                return  # ignore an outdated rejection, since later entries are known to match
            if message.index > hint_index and (found_index, found_term) == (hint_index, message.hint_term):
                self._fill_gap(sender, progress, hint_index, message.index, now)
                return
        # A member with an empty log gets the snapshot even if no entry has been compacted yet, because restoring
        # it is faster than replaying the entries that it covers.
        is_new = hint_index == 0 and log.snapshot is not None
        needs_snapshot = is_new or hint_index < log.base_index or found_term > message.hint_term
        if found_index >= message.index and not needs_snapshot:
            # The rejection suggests no earlier index, so a new probe would fail in the same way. Wait for the
            # retransmission timer instead.
            return
        if progress.record_rejection(message.index, LogIndex(found_index + 1)) and needs_snapshot:
            self._begin_snapshot(sender, progress, now)

    def _fill_gap(self, member: MemberId, progress: Progress, after: LogIndex, end: LogIndex, now: float) -> None:
        """Retransmit the entries that a follower is missing, without waiting for the retransmission timeout.

        The entries were probably lost, because the follower has already received a later append.
        """
        log = self._state.log
        progress.record_gap(after, now)
        upto = progress.fast_retransmit(after, end, now) if after >= log.base_index else None
        if upto is not None:
            self._state.send_now(member, self._append_after(after, tuple(log.between(after, upto))))

    # --- snapshots ---

    def _begin_snapshot(self, member: MemberId, progress: Progress, now: float) -> None:
        snapshot = self._state.log.snapshot
        assert snapshot is not None, "entries were compacted without a snapshot"
        if progress.begin_snapshot(snapshot.last_index, snapshot.last_term, now):
            self._state.out.send_snapshot.append(member)

    def request_skip(self, member: MemberId, now: float) -> None:
        progress = self.progress.get(member)
        if progress is not None and progress.sending is not SNAPSHOT and member not in self._witnesses:
            progress.wants_skip = True
            if self._state.apply_progress.applied_index > self._state.log.snapshot_index:
                self._state.apply_progress.request_snapshot()
            else:  # the stored snapshot is current, so send it now: no commit may come until this follower has it
                self.begin_skips(now)

    def begin_skips(self, now: float) -> None:
        """Send the stored snapshot to the followers for which it was requested."""
        index = self._state.log.snapshot_index
        for member, progress in self.progress.items():
            is_due = progress.wants_skip and progress.sending is not SNAPSHOT and progress.match_index < index
            progress.wants_skip = False
            if is_due:
                self._begin_snapshot(member, progress, now)
                progress.skip_index = index

    def _update_witness(self, witness: MemberId, progress: Progress, held_index: LogIndex, now: float) -> None:
        """Send the leader's latest snapshot to a witness, if the witness does not have it yet.

        A witness cannot take snapshots of its own, so it needs the leader's snapshot to compact its log. It
        replays nothing, so it skips the frequent snapshots that only shorten a replay.
        """
        log, snapshot = self._state.log, self._state.log.snapshot
        if snapshot is None:
            return
        is_recent = (
            log.base_index < held_index < snapshot.last_index
            and log.size_between(held_index, snapshot.last_index) < self._state.timing.snapshot_bytes
        )
        if not is_recent and progress.offer_snapshot(held_index, snapshot.last_index, now):
            self._state.out.send_snapshot.append(witness)

    def on_snapshot_sent(self, member: MemberId, now: float, *, arrived: bool) -> None:
        """Record the end of a snapshot transfer."""
        progress = self.progress.get(member)
        if progress is not None and arrived:
            progress.on_snapshot_arrived()
        elif progress is not None:
            progress.on_snapshot_failed(self._state.log.last_index, now)

    def catch_up_indexes(self, snapshot_index: LogIndex, now: float) -> list[LogIndex]:
        """Return `Progress.catch_up_index` for each follower that has one."""
        indexes = (progress.catch_up_index(snapshot_index, now) for progress in self.progress.values())
        return [index for index in indexes if index is not None]

    # --- committing ---

    def advance_commit(self, now: float) -> None:
        """Commit the entries that a quorum has stored.

        A quorum is enough only for an entry from the current term. Entries from earlier terms are committed
        indirectly, when a later entry is committed (Raft, figure 8).

        The leader commits nothing while the application is blocking its thread, because the leader cannot apply
        entries during that time. Otherwise the followers would apply the entries first, and reply to requests. The
        host's server function would then resume with an outdated state, which would contradict those replies.
        """
        state, membership = self._state, self._state.log.membership
        if state.is_application_busy or self.is_commit_held:
            return
        assert membership is not None
        index = membership.quorum_value(self.match_index)
        if index > state.commit_index and index >= self.commit_min and state.log.term_at(index) == state.term:
            state.commit(index)
            self._schedule_notice(now)

    def _schedule_notice(self, now: float) -> None:
        if self.notice_at == math.inf:
            self.notice_at = now + self._state.timing.notice_s

    # --- sending ---

    def tick(self, now: float, held: HeldAppends) -> None:
        """Handle retransmission timeouts, and send the commit index to followers that still lack it."""
        state, log = self._state, self._state.log
        for member, progress in self.progress.items():
            if progress.retransmit_at > now:
                continue
            if progress.sending is SNAPSHOT:
                # Every log matches at index 0, so a probe there could not show whether the snapshot is installed.
                after = max(log.base_index, progress.skip_index, LogIndex(1))
                state.send_now(member, self._append_after(after, ()))
                progress.record_snapshot_probe(now)
            else:
                self._on_timeout(member, progress, held.get(member, ()), now)
        self._send_due_notices(now)

    def _on_timeout(self, member: MemberId, progress: Progress, held: Container[Hashable], now: float) -> None:
        state = self._state
        if not progress.wait_for_transport(lambda index: (state.term, index) in held, now):
            progress.on_timeout(state.log.base_index)
            return
        for after, upto in progress.take_overdue():
            if after >= state.log.base_index:
                state.send_now(member, self._append_after(after, tuple(state.log.between(after, upto))))

    def _send_due_notices(self, now: float) -> None:
        state = self._state
        if now >= self.notice_at:
            self.notice_at = math.inf
            # Followers share one message object, so that it is encoded only once.
            notice = CommitNotice(state.term, state.commit_index)
            for member, progress in self.progress.items():
                index = min(state.commit_index, progress.match_index)
                can_wait = index == self.unannounced_index == progress.commit_sent + 1
                if index > progress.commit_sent and not can_wait:
                    progress.commit_sent = index
                    state.send_now(
                        member, notice if index == state.commit_index else CommitNotice(state.term, index)
                    )

    def is_idle(self) -> bool:
        """Return True if it is certain that `flush` would send nothing."""
        last_index = self._state.log.last_index
        for progress in self.progress.values():
            if progress.next_index <= last_index or progress.sending is PROBE:
                return False
        return True

    def flush(self, now: float) -> None:
        """Send each follower as many entries as its window allows, batching the newly proposed entries."""
        state, log = self._state, self._state.log
        shared: dict[LogIndex, AppendEntries] = {}
        for member, progress in self.progress.items():
            # A probe is sent even without entries, because its response shows where the logs match.
            while (progress.next_index <= log.last_index or progress.sending is PROBE) and progress.may_send():
                after = LogIndex(progress.next_index - 1)
                if after < log.base_index:
                    self._begin_snapshot(member, progress, now)
                    break
                # Send an empty probe first, to check that the follower is reachable before sending it any entries.
                if progress.is_unresponsive:
                    message = self._append_after(after, ())
                elif after in shared:
                    message = shared[after]
                else:
                    entries = log.from_index(progress.next_index, state.timing.batch_bytes)
                    message = shared[after] = self._append_after(after, entries)
                state.send_now(member, message)
                progress.record_sent(message, now)
        if state.timing.notice_s == 0:  # this spares a timer for each commit
            self._send_due_notices(now)

    def _append_after(self, prev_index: LogIndex, entries: tuple[Entry, ...]) -> AppendEntries:
        prev_term = self._state.log.term_at(prev_index)
        assert prev_term is not None
        return AppendEntries(self._state.term, prev_index, prev_term, entries, self._state.commit_index)
