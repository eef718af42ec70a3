"""One member's Raft state machine. It takes inputs, and returns the actions to perform as `Effects`.

The caller invokes any number of input methods, such as `receive`, `tick`, `propose` and `on_stored`. It then calls
`take_effects` to get the actions that it must perform, such as sending messages and writing to disk. The core is
deterministic, because the caller supplies both the time and the random numbers.

`Core` compares terms and makes every change of role. It delegates the work within each role to a private object.
Each election round and each term as leader gets a new object, so no stale state carries over. Two fields determine
the current role:

    role             _candidate_role.election   _leader_role
    follower         None                       None
    pre-candidate    a pre-vote                 None
    candidate        a vote                     None
    leader           None                       set

Every input method first checks whether the leader's lease has expired. A host that resumes after a long pause
therefore stops hosting before it does anything else.
"""

import math
from collections.abc import Callable, Iterable, Sequence
from typing import assert_never

from failover.ids import LogIndex, MemberId, Term
from failover.raft.candidate import CandidateRole
from failover.raft.connectivity import Connectivity
from failover.raft.effects import Effects, HardState, SnapshotMeta, StopReason
from failover.raft.election import Election, Stage
from failover.raft.follower import FollowerRole
from failover.raft.leader import LeaderRole
from failover.raft.log import LogReader
from failover.raft.member_state import MemberState
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendEntries,
    AppendResponse,
    CommitNotice,
    Entry,
    ExitCommitment,
    FitnessHandover,
    HandOver,
    Heartbeat,
    HeartbeatResponse,
    InstallSnapshot,
    Message,
    PeerCommitment,
    PreVoteRequest,
    PreVoteResponse,
    RankingNotice,
    ReleaseNotice,
    VoteRequest,
    VoteResponse,
)
from failover.raft.status import CoreStatus, CoreView, FollowerStatus, HeldAppends, Role
from failover.raft.survivor import Survivor
from failover.raft.timing import Timing

__all__ = ["Core", "LogReader"]  # `LogReader` is the type of `Core.log`


class Core:
    """One member's Raft state machine. It never blocks, does no I/O and is not thread-safe."""

    def __init__(
        self,
        me: MemberId,
        *,
        timing: Timing,
        hard_state: HardState,
        snapshot: SnapshotMeta | None,
        entries: Iterable[Entry],
        rng: Callable[[], float],
        now: float,
        votes_from_index: int = 0,
        survivor_incarnation: int = 0,
        term_skip: int = 0,
    ) -> None:
        """Start as a follower, with the state that was loaded from the storage file.

        Args:
            me: this member's id.
            timing: timeouts and limits.
            hard_state: the stored term and vote. It also records the longest time for which this member might have
                promised not to vote for another leader.
            snapshot: the log position of the stored snapshot. The state machine has already been restored from
                that snapshot.
            entries: the stored log.
            rng: returns uniform random numbers in [0, 1).
            now: the current time in seconds, on a monotonic clock that keeps running during system suspend.
            votes_from_index: this member takes no part in elections until its log reaches this index. See
                `MemberState.is_recovering`.
            survivor_incarnation: a number that increases with every start of this member, if it may continue alone
                after the other of two voters has crashed (see `survivor.py`). Otherwise 0.
            term_skip: how many terms a campaign skips until this member has known a leader. If each start has
                another value, a restored backup reuses no term of the original, so the two logs can be told apart.
        """
        self._state = MemberState(me, timing, hard_state, snapshot, entries, now)
        self._state.votes_from_index = votes_from_index
        self._state.survivor = Survivor(me, survivor_incarnation) if survivor_incarnation else None
        self._follower_role = FollowerRole(self._state)
        self._candidate_role = CandidateRole(self._state, rng, term_skip)
        self._leader_role: LeaderRole | None = None
        self._resigned_term: Term | None = None
        """The term in which this member resigned as leader, or None if no resignation is pending.

        The resignation is pending until the server function has stopped. This member then notifies the other
        members that they may elect a new leader immediately.
        """
        self._candidate_role.reset_timer(now)

    # --- queries ---

    @property
    def me(self) -> MemberId:
        return self._state.me

    @property
    def term(self) -> Term:
        return self._state.term

    @property
    def leader(self) -> MemberId | None:
        """The leader of the current term, if it is known."""
        return self._state.leader

    @property
    def role(self) -> Role:
        if self._leader_role is not None:
            return Role.LEADER
        election = self._candidate_role.election
        if election is None:
            return Role.FOLLOWER
        return Role.PRE_CANDIDATE if election.stage is Stage.PRE_VOTE else Role.CANDIDATE

    @property
    def log(self) -> LogReader:
        """Read-only access to the entries in memory."""
        return self._state.log

    @property
    def commit_index(self) -> LogIndex:
        """The index of the last entry that this member knows to be committed."""
        return self._state.commit_index

    @property
    def applied_index(self) -> LogIndex:
        """The index of the last entry that the state machine has applied, as reported to `on_applied`."""
        return self._state.apply_progress.applied_index

    @property
    def host_term(self) -> Term | None:
        """The term in which this member is the host, or None if it is not."""
        return self._state.host_term

    @property
    def lease_until(self) -> float:
        """When this host's lease ends, or -inf if this member is not the host.

        The core stops the host `Timing.margin_s` before that time.
        """
        if self._state.host_term is None or self._leader_role is None:
            return -math.inf
        return self._leader_role.lease.until(self._leader_role.membership)

    def leader_contact(self, now: float) -> tuple[float, float]:
        """Return the time of the last contact with a leader, and the current election timeout.

        If this member is the leader, the time of the last contact is `now`. The election timeout is the time for
        which this member most recently promised not to vote for another leader.
        """
        state = self._state
        return state.leader_heard_at if self._leader_role is None else now, state.promise.granted_s

    def view(self) -> CoreView:
        """Return this member's role, the current leader and the membership."""
        state, log = self._state, self._state.log
        return CoreView(
            self.role,
            state.term,
            state.leader,
            log.membership,
            log.membership_index,
            log.membership_in_doubt(state.commit_index),
            self._candidate_role.quorum_loss,
            state.crashed_term,
            state.promise.released_term,
            state.survivor.exited if state.survivor is not None else frozenset(),
            state.policy.fitness.handover,
        )

    def status(self, now: float) -> CoreStatus:
        """Return this member's log indexes, the members' fitness scores and the likely next hosts."""
        state, leader_role, fitness = self._state, self._leader_role, self._state.policy.fitness
        progress = leader_role.replication.progress if leader_role else {}
        return CoreStatus(
            last_index=state.log.last_index,
            last_term=state.log.last_term,
            commit_index=state.commit_index,
            applied_index=self.applied_index,
            durable_index=state.disk_progress.durable_index,
            snapshot_index=state.log.snapshot_index,
            leader_commit_index=self._follower_role.leader_commit_index,
            fitness={each.member: each.hint for each in fitness.order} | {state.me: fitness.hint},
            next_hosts=fitness.next_hosts(state.log.membership, state.leader),
            promise_s=leader_role.promise_s(now) if leader_role else 0.0,
            closing=frozenset(member for member, each in progress.items() if each.is_leaving),
            partner=state.survivor.partner(state.log.membership)
            if state.survivor and state.exit_commitment
            else None,
        )

    def followers(self, now: float) -> dict[MemberId, FollowerStatus]:
        """Return the progress of the other members, or nothing if this member is not the leader."""
        return self._leader_role.replication.followers(now) if self._leader_role is not None else {}

    # --- messages and time ---

    def receive(self, sender: MemberId, message: Message, now: float) -> None:  # noqa: PLR0912  # a case per kind
        """Handle a message whose sender is authenticated and whose fields are within their bounds.

        `now` must have been read after the message arrived, because a promise not to vote counts from it.
        """
        self._check_lease(now)
        match message:  # the most frequent message types come first, for speed
            case AppendResponse() | HeartbeatResponse():
                if self._observe_term(message.term, now) and self._leader_role is not None:
                    self._leader_role.on_response(sender, message, now)
            case AppendEntries() | CommitNotice() | Heartbeat() | InstallSnapshot():
                self._on_leader_message(sender, message, now)
            case RankingNotice() | ExitCommitment():
                if message.term == self._state.term and sender == self._state.leader:
                    self._follower_role.on_announcement(message)
            case PeerCommitment():
                self._on_peer_commitment(sender, message)
            case PreVoteRequest():
                self._candidate_role.on_pre_vote_request(sender, message, self._vote_withheld_until(now), now)
            case VoteRequest():
                self._on_vote_request(sender, message, now)
            case PreVoteResponse() | VoteResponse():
                stage = Stage.PRE_VOTE if isinstance(message, PreVoteResponse) else Stage.VOTE
                self._on_vote_response(stage, sender, message, now)
            case HandOver():
                self._candidate_role.on_hand_over(sender, message, now)
            case FitnessHandover():  # the successor's first messages may have overtaken it
                self._state.policy.fitness.handover = message
            case ReleaseNotice():
                self._on_release(message, now)
            case _:
                assert_never(message)

    def receive_exit_notice(self, secret: bytes, now: float) -> bool:
        """Handle a report that a member's process has died, and return whether the report is genuine.

        The report comes from that member's watchdog process, in a datagram that is not authenticated. The report
        is genuine if the hash of `secret` was announced earlier, by the current leader or in a `PeerCommitment`.
        """
        self._check_lease(now)
        survivor = self._state.survivor
        is_known = survivor is not None and survivor.on_exit_notice(secret)
        if is_known and self._leader_role is not None and not self._leader_role.on_member_exited():
            self._step_down(now)
        if is_known and self._leader_role is None and self._state.membership_alone() is not None:
            self._candidate_role.restart(now)
        is_leader = self._follower_role.is_exit_notice(secret)
        if is_leader:
            self._on_release(ReleaseNotice(self._state.term, crashed=True), now)
        return is_known or is_leader

    def tick(self, now: float, held: HeldAppends | None = None) -> None:
        """Run the timers that have expired. Early and repeated calls are harmless.

        The appends in `held` are not retransmitted, because the transport repairs their losses itself.
        """
        self._check_lease(now)
        if self._leader_role is None:
            self._candidate_role.tick(now)
        elif not self._leader_role.tick(now, held or {}):
            self._step_down(now)

    # --- commands ---

    def propose(self, command: bytes, now: float) -> Entry | None:
        """Append the host's command to the log, and return the new entry.

        Returns None if this member is not the host, or if the uncommitted entries exceed their size limit.
        """
        self._check_lease(now)
        state = self._state
        if state.host_term is None or state.apply_progress.backlog_bytes > state.timing.uncommitted_bytes:
            return None
        entry = Entry(LogIndex(state.log.last_index + 1), state.term, command)
        state.log.append(entry)
        return entry

    def change_membership(
        self,
        voters: Iterable[MemberId],
        learners: Iterable[MemberId],
        command: bytes,
        now: float,
        new_witnesses: Iterable[MemberId] = (),
    ) -> Entry | None:
        """Begin a membership change that results in exactly these voters and learners.

        The first log entry of the change carries `command`, which the core does not interpret. The members in
        `new_witnesses` are added as witnesses. An existing member never becomes a witness.

        The change is refused in these cases:

        - This member is not the leader, or would no longer be a voter.
        - Another membership change or a leadership transfer is in progress.
        - This leader has not committed an entry in its own term yet.
        - All the new voters would be witnesses.
        - This leader would have no valid lease under the new voters.

        Returns:
            The first entry of the change, or None if the change is refused.
        """
        self._check_lease(now)
        if self._leader_role is None:
            return None
        return self._leader_role.change_membership(
            frozenset(voters), frozenset(learners), command, now, frozenset(new_witnesses)
        )

    def skip_ahead(self, member: MemberId, now: float) -> None:
        """Take a snapshot, and send it to a follower in place of the entries that the follower still lacks."""
        if self._leader_role is not None:
            self._leader_role.replication.request_skip(member, now)

    def skip_notice(self, index: LogIndex) -> None:
        """Send no `CommitNotice` for one entry, because no follower is waiting to apply it."""
        if self._leader_role is not None:
            self._leader_role.replication.unannounced_index = index

    def restart_commit_timeout(self, now: float) -> None:
        """Keep a leader from stepping down for lack of commits, because its entries are arriving, if slowly."""
        if self._leader_role is not None:
            self._leader_role.policy.restart_commit_timeout(now)

    def reserve_lease(self, now: float) -> float:
        """Return a time before which no other host can start, or -inf if this member is not the host.

        The reservation holds even if this member hands over, resigns or restarts. The caller must make sure that
        no exit notice is sent.
        """
        if self._leader_role is None or self._state.host_term is None:
            return -math.inf
        return self._leader_role.reserve_lease(now)

    def read_index(self, now: float) -> LogIndex | None:
        """Return the index that a linearizable read must wait for, or None if this member has no lease."""
        self._check_lease(now)
        return self._leader_role.read_index(now) if self._leader_role is not None else None

    def read(self, now: float) -> int | None:
        """Begin a linearizable read that does not rely on clocks.

        The read completes once a quorum has confirmed that this member is still the leader. A `ReadAnswer` then
        appears in `Effects.reads`.

        Returns:
            The number that the `ReadAnswer` will carry, or None if the read is refused immediately.
        """
        self._check_lease(now)
        return self._leader_role.begin_read() if self._leader_role is not None else None

    def hand_over(self, target: MemberId | None, now: float) -> bool:
        """Begin a leadership transfer to `target`, or to the best-suited voter if `target` is None.

        Returns False if this member is not the leader, or if there is no suitable target.
        """
        self._check_lease(now)
        return self._leader_role is not None and self._leader_role.begin_transfer(target, now)

    def nominate(self, member: MemberId | None) -> None:
        """Have this leader give `member` a vote once it is healthy, so that it can host. None cancels that."""
        if self._leader_role is not None:
            self._leader_role.policy.nominee = member

    def resign(self, now: float, campaign_after_s: float = 0.0, reason: StopReason = StopReason.CLOSED) -> None:
        """Step down as leader now, without naming a successor.

        After its server function has stopped, this member notifies the other members that they may hold an
        election immediately.
        """
        self._check_lease(now)
        if self._leader_role is not None:
            self._step_down(now, reason)
            self._candidate_role.back_off(now, campaign_after_s)
            self._resigned_term = self._state.term
            self._release_resigned_term(now)

    def resign_if_replaceable(self, now: float) -> None:
        """Resign if the other members can elect a host without this one."""
        if self._leader_role is not None and self._leader_role.policy.others_can_elect(now):
            self.resign(now, reason=StopReason.HANDED_OVER)

    def abdicate(self, backoff_s: float, now: float) -> None:
        """Give up leadership, by a leadership transfer if possible and otherwise by resigning.

        For the next `backoff_s` seconds, this member lets the other voters campaign first.
        """
        state = self._state
        state.policy.deprioritize(now + backoff_s)
        if not self.hand_over(None, now):
            is_alone = state.log.membership is not None and state.log.membership.voters == {state.me}
            self.resign(now, campaign_after_s=backoff_s if is_alone else 0.0)

    def set_leaving(self, is_leaving: bool) -> None:
        """Set whether this member is closing, so that the leader demotes it and never picks it as successor."""
        self._state.is_leaving = is_leaving

    def advance_leaving(self, now: float, *, is_overdue: bool) -> bool:
        """Take the next step of a graceful shutdown, and return True if this member must not close yet.

        Call this after `set_leaving`. A follower normally waits until the leader confirms that the follower's vote
        is not needed. That confirmation might never arrive, so set `is_overdue` once the shutdown has taken too
        long. The follower then stops waiting, unless it is a voter and `timing.voters_kept` is 1.
        """
        state = self._state
        if self._leader_role is not None:
            if not self._leader_role.policy.has_successor(now):
                return False
            self.hand_over(None, now)
            return True
        if self._candidate_role.is_vote_needed(now):
            must_wait = not (is_overdue and state.timing.voters_kept > 1)
        else:
            # This member is not a voter, but the leader might be promoting it right now. If this member closed and
            # then became a voter, the cluster could lose its quorum. Wait until the leader confirms that no
            # promotion is pending.
            must_wait = state.leader is not None and not self._follower_role.is_dismissed and not is_overdue
        if must_wait:
            self._follower_role.announce_closing()
        return must_wait

    def close(self, now: float) -> None:
        """Resign, or notify the leader that this member is closing. No other input may follow this call."""
        self.resign(now)
        self._follower_role.announce_closing()

    def set_fitness(self, hint: int) -> None:
        """Set how fit this member is to host, from 1 to 255 with higher being fitter, or 0 for unknown."""
        self._state.policy.fitness.set_hint(hint)

    def set_connectivity(self, connectivity: Connectivity) -> None:
        """Set which members reach each other. A leader uses this only to select the voters."""
        self._state.policy.connectivity = connectivity

    def deprioritize(self, until: float) -> None:
        """Let every other voter campaign before this member, until the given time."""
        self._state.policy.deprioritize(until)

    def set_exit_commitment(self, digest: bytes | None) -> None:
        """Set the SHA-256 hash that peers use to verify a report of this process's death.

        A helper process, the watchdog, sends that report. The report contains a secret, and `digest` is the hash
        of that secret. None means that the watchdog has ended.
        """
        self._state.exit_commitment = digest
        self._send_commitments()
        if self._leader_role is not None:
            for member in self._leader_role.replication.progress:
                self._leader_role.resend_commitment(member)

    def set_application_busy(self, is_busy: bool, now: float) -> None:
        """Report whether the application is blocking its thread. While it is, a leader commits nothing."""
        self._check_lease(now)
        self._state.is_application_busy = is_busy
        if self._leader_role is not None:
            self._leader_role.replication.advance_commit(now)

    # --- forced recovery after quorum loss ---

    def recovery_blocker(self, now: float, *, may_lead: bool = False) -> str:
        """Return why forced recovery (`begin_generation`) is not allowed now, or "" if it is allowed.

        `may_lead` also allows it for the leader, which then stops hosting first.
        """
        self.tick(now)
        state, membership = self._state, self._state.log.membership
        if membership is None or state.installing is not None or state.is_recovering:
            return "it has not received the state yet"
        if state.me not in membership.voters | membership.learners | membership.learners_next:
            return "its membership is ending"
        if state.is_witness:
            return "a witness has no application"
        if may_lead and state.leader == state.me:
            return ""
        if state.leader is not None:
            return "there is a host"
        if self._candidate_role.quorum_loss is None or state.promise.withheld_until() > now:
            return "a quorum may still be reachable; wait for QuorumLost"
        return ""

    def begin_generation(self, command: bytes, now: float, term_min: int = 0) -> Entry:
        """Force recovery from quorum loss, by appending a membership that contains only this member.

        This operation breaks Raft's guarantees. The other members might have committed entries that
        this member lacks, so the cluster's history forks. Each branch of the history is called a generation. After
        this call, the caller must discard all messages from the old generation.

        This member keeps its whole log. Even entries that look uncommitted here might have been committed by other
        members. This member then wins an election as the only voter, and commits every entry.

        The new generation starts in the next term, or in `term_min` if that is higher.
        """
        assert not self.recovery_blocker(now, may_lead=True)
        state = self._state
        self._follower_role.leader_commit_index = LogIndex(0)
        # The new term and the new membership entry reach the disk in the same write.
        self._become_follower(Term(max(state.term + 1, term_min)), None, now)
        entry = Entry(LogIndex(state.log.last_index + 1), state.term, command, Membership(frozenset({state.me})))
        state.log.append(entry)
        return entry

    # --- completions of effects ---

    def on_stored(self, number: int, now: float) -> bool:
        """Record that the disk write with this `number` is durable, along with all earlier writes.

        Returns True if the caller should call `take_effects`, because there may be new actions to perform.
        """
        self._check_lease(now)
        state, disk = self._state, self._state.disk_progress
        was_candidate, commit_index = self._candidate_role.election is not None, state.commit_index
        disk.on_stored(number)
        if disk.hard_state_is_durable:
            state.promise.on_ceiling_stored()
            if was_candidate and self._candidate_role.on_own_vote_stored(now):
                self._become_leader(now)
        if self._leader_role is not None and disk.durable_index > commit_index:
            self._leader_role.replication.advance_commit(now)
        return was_candidate or state.commit_index > commit_index or state.apply_progress.wants_snapshot

    def on_applied(self, index: LogIndex, now: float, took_s: float = 0.0) -> bool:
        """Record that all entries up to `index` are applied. Return True if there may be new effects.

        `took_s` is the time that the state machine spent on this batch of entries.
        """
        self._check_lease(now)
        progress = self._state.apply_progress
        progress.on_applied(index, took_s, now)
        may_host_now = self._leader_role is not None and not self._leader_role.has_hosted
        return may_host_now or progress.wants_snapshot or progress.handed_out < self._state.commit_index

    def on_host_stopped(self, now: float) -> None:
        """Record that the canceled server function has finished its cleanup and exited."""
        self._check_lease(now)
        self._state.host_is_stopped = self._state.host_term is None
        self._state.promise.unwinding_until = -math.inf
        self._release_resigned_term(now)

    def on_snapshot_stored(self, meta: SnapshotMeta | None, now: float, size: int = 0) -> None:
        """Record the result of a `take_snapshot` or `keep_snapshot` effect.

        `meta` is None if storing the snapshot failed, in which case the core requests a snapshot again later.
        `size` is the snapshot's size in bytes, for `Timing.snapshot_stretch`.
        """
        self._check_lease(now)
        self._state.keeping = None
        catch_up_indexes = []
        if meta is not None and self._leader_role is not None:
            catch_up_indexes = self._leader_role.replication.catch_up_indexes(meta.last_index, now)
        if (upto := self._state.apply_progress.on_snapshot_stored(meta, now, catch_up_indexes, size)) is not None:
            self._state.disk_progress.compact_to(upto)
        if meta is not None and self._leader_role is not None:
            self._leader_role.replication.begin_skips(now)

    def on_snapshot_installed(self, now: float, *, succeeded: bool = True) -> None:
        """Record whether the `Effects.install_snapshot` action succeeded.

        If it failed because the snapshot was unreadable, the core behaves as if the snapshot had never arrived.
        """
        self._check_lease(now)
        if succeeded:
            self._follower_role.on_snapshot_installed()
        self._state.installing = None

    def on_snapshot_sent(self, member: MemberId, now: float, *, arrived: bool) -> None:
        """Record whether a snapshot has reached `member`.

        Arrival does not guarantee that `member` stores the snapshot, because `member` could crash first.
        """
        self._check_lease(now)
        if self._leader_role is not None:
            self._leader_role.replication.on_snapshot_sent(member, now, arrived=arrived)

    def on_member_restarted(self, member: MemberId, incarnation: int = 0) -> None:
        """Record that a new process of `member` has connected. `incarnation` increases with each of its starts.

        A leader then resends its `ExitCommitment`, which `member` needs to verify a report of the leader's crash.
        """
        if self._state.survivor is not None:
            self._state.survivor.on_contact(member, incarnation)
        if self._leader_role is not None:
            self._leader_role.replication.on_restart(member)
            self._leader_role.resend_commitment(member)

    # --- output ---

    def take_effects(self, now: float) -> Effects:
        """Return the actions that have accumulated since the last call, which the caller must now perform."""
        state, disk, progress = self._state, self._state.disk_progress, self._state.apply_progress
        if self._leader_role is not None and not self._leader_role.flush(now):
            self._step_down(now)
        if state.survivor is not None and state.announced_index != state.log.membership_index:
            self._send_commitments()
        become_host = self._begin_hosting(now)
        write = disk.next_write(state.hard_state, now)
        apply = () if state.installing else progress.next_entries(state.commit_index)
        state.deadline = self._next_deadline(now)
        take_snapshot = (
            progress.wants_snapshot
            and self._may_take_snapshot()
            and progress.begin_snapshot(disk.durable_index, now)
        )
        return state.out.take(write, apply, take_snapshot, become_host, state.deadline)

    def restore_compacted_terms(self, ends: Sequence[tuple[LogIndex, Term]]) -> None:
        """Set `Log.compacted_terms` after a restart. Each must name an entry that the snapshot covers."""
        self._state.log.compacted_terms = ends

    def idle_deadline(self, now: float) -> float | None:
        """Return when `tick` is next due, or None if the caller must call `take_effects` instead.

        Most inputs leave the caller nothing to do. Examples are heartbeat responses, and acknowledgements of
        entries that are already committed. In those cases, this check is much cheaper than building an empty
        `Effects`.
        """
        state, progress = self._state, self._state.apply_progress
        if state.out or state.disk_progress.has_changes or progress.wants_snapshot:
            return None
        if progress.handed_out < state.commit_index and state.installing is None:
            return None
        if not (state.leader is not None if self._leader_role is None else self._leader_role.is_idle(now)):
            return None
        state.deadline = self._next_deadline(now)
        return state.deadline

    def _send_commitments(self) -> None:
        """Send a changed `PeerCommitment` between the leader and the voters, without waiting for a heartbeat."""
        state, membership = self._state, self._state.log.membership
        if state.survivor is not None and membership is not None:
            state.announced_index = state.log.membership_index
            for voter in sorted(membership.voters - {state.me}):
                if state.leader in (state.me, voter):
                    state.send_commitment(voter)

    def _next_deadline(self, now: float) -> float:
        state = self._state
        if state.apply_progress.handed_out < state.commit_index and not state.installing:
            return now
        return self._candidate_role.deadline if self._leader_role is None else self._leader_role.deadline(now)

    def _may_take_snapshot(self) -> bool:
        # Do not take a snapshot during joint consensus. A joint membership lists some members twice, which could
        # make the snapshot's header too large for one datagram.
        at = self._state.log.membership_at(self.applied_index)
        return not self._state.is_witness and not (at is not None and at.membership.is_joint)

    def _begin_hosting(self, now: float) -> Term | None:
        state, leader_role = self._state, self._leader_role
        if leader_role is None or not state.host_is_stopped or not leader_role.may_host(now):
            return None
        leader_role.has_hosted = True
        state.host_term, state.host_is_stopped = state.term, False
        self._candidate_role.on_leader_known()
        return state.term

    # --- terms and votes ---

    def _observe_term(self, term: Term, now: float) -> bool:
        """Adopt `term` if it is higher than this member's term. Return False if `term` is outdated."""
        if term > self._state.term:
            self._become_follower(term, None, now)
        return term == self._state.term

    def _on_leader_message(
        self, sender: MemberId, message: AppendEntries | CommitNotice | Heartbeat | InstallSnapshot, now: float
    ) -> None:
        state, follower_role = self._state, self._follower_role
        if isinstance(message, AppendEntries) and not message.is_well_formed:
            # Only a faulty leader sends a malformed append. Ignoring the message is safer than applying part of
            # it.
            return
        if message.term < state.term:
            follower_role.reject_stale(sender, message)
            return
        if isinstance(message, Heartbeat) and message.term == state.promise.released_term:
            # This is a delayed heartbeat from a leader that has since stopped. Answering it would restart this
            # member's election timeout, and only delay the next election.
            return
        assert message.term > state.term or self._leader_role is None, "two leaders in one term"
        if message.term > state.term or self._candidate_role.election is not None or state.leader != sender:
            self._become_follower(message.term, sender, now)
            state.policy.predecessor = sender
            state.policy.promise_length.on_leader_known(now)
        state.leader_heard_at = now
        self._candidate_role.on_leader_known()
        match message:
            case AppendEntries():
                follower_role.on_append(sender, message)
            case CommitNotice():
                follower_role.commit(message.commit_index)
            case Heartbeat():
                follower_role.on_heartbeat(sender, message, now)
                state.send_commitment(sender, is_heartbeat=True)
                self._candidate_role.reset_timer(now)
            case InstallSnapshot():
                follower_role.on_snapshot(sender, message)
            case _:
                assert_never(message)

    def _on_vote_request(self, candidate: MemberId, request: VoteRequest, now: float) -> None:
        """Grant or refuse a vote (Raft paper, §5.2 and 5.4.1), and respond once the term and vote are durable."""
        state, granted, retry_after_s = self._state, False, 0.0
        if request.term >= state.term:
            if request.release is not None:
                state.promise.void(request.release.term)
            # This member may have promised the leader not to vote for another leader yet. In that case, refuse the
            # vote and do not adopt the candidate's term. If this member adopted the higher term, its next response
            # to the leader would carry that term. The leader would then step down, even though its lease is still
            # valid.
            retry_after_s = max(0.0, self._vote_withheld_until(now) - now)
            if not retry_after_s:
                self._observe_term(request.term, now)
                is_up_to_date = state.log.is_up_to_date(request.last_log_index, request.last_log_term)
                granted = state.voted_for in (None, candidate) and is_up_to_date and not state.is_recovering
        if granted:
            state.vote_for(candidate)
            self._candidate_role.yield_to_other(now)
        state.send_after_store(candidate, VoteResponse(state.term, request.term, granted, retry_after_s))

    def _on_vote_response(
        self, stage: Stage, sender: MemberId, response: PreVoteResponse | VoteResponse, now: float
    ) -> None:
        election: Election | None = self._candidate_role.election
        is_grant = election is not None and election.is_answered_by(stage, response) and response.granted
        if response.term > self._state.term and not is_grant:
            self._become_follower(response.term, None, now)
        elif self._candidate_role.on_response(stage, sender, response, now):
            self._become_leader(now)

    def _vote_withheld_until(self, now: float) -> float:
        if self._leader_role is not None and not self._leader_role.has_released:
            # A leader does not vote. Ask the candidate to retry after one election timeout, because this member
            # might no longer be the leader by then.
            return now + self._state.timing.promise_s
        return self._state.promise.withheld_until()

    # --- exits and releases ---

    def _on_peer_commitment(self, sender: MemberId, message: PeerCommitment) -> None:
        if self._state.survivor is not None:
            self._state.survivor.on_commitment(sender, message)
            self._state.send_commitment(sender)

    def _on_release(self, notice: ReleaseNotice, now: float) -> None:
        state = self._state
        if notice.crashed and notice.term <= state.term:
            # Record the crash even if the notice is late, so that the `HostChanged` event can report it.
            state.crashed_term = max(state.crashed_term, notice.term)
        is_current = self._observe_term(notice.term, now) and self._leader_role is None
        if is_current and state.promise.released_term != notice.term:
            self._release(notice)
            self._candidate_role.on_release(now, crashed=notice.crashed)

    def _release(self, notice: ReleaseNotice) -> None:
        """Handle a notice that the leader has stopped, and forward the notice to the other members.

        The notice releases this member from its promise not to vote for another leader. Forwarding is needed
        because some members might have no direct route to the old leader.
        """
        state = self._state
        state.promise.void(notice.term)
        members = state.log.membership.members if state.log.membership is not None else frozenset()
        for member in sorted(members - {state.me, state.leader}):
            state.send_now(member, notice)

    def _release_resigned_term(self, now: float) -> None:
        # If the lease is still reserved, no release is ever sent. The promises end soon after it anyway.
        if self._resigned_term == self._state.term and self._state.may_release(now):
            self._resigned_term = None
            self._release(ReleaseNotice(self._state.term, crashed=False))

    # --- changes of role ---

    def _check_lease(self, now: float) -> None:
        state = self._state
        if now < state.deadline:
            return  # fast path: the lease cannot expire before `state.deadline`
        state.deadline = math.inf if self._leader_role is None else self._leader_role.expires_at(now)
        if self._leader_role is not None and now >= state.deadline:
            self._leader_role.on_expired(now)
            self._step_down(now)
            state.deadline = math.inf

    def _become_follower(self, term: Term, leader: MemberId | None, now: float) -> None:
        state = self._state
        assert term >= state.term
        self._leave_role(StopReason.HIGHER_TERM, now)
        if term > state.term:
            state.begin_term(term, None)
        state.leader = leader
        self._candidate_role.reset_timer(now)

    def _become_leader(self, now: float) -> None:
        state = self._state
        self._candidate_role.election = None
        state.leader = state.me
        state.policy.promise_length.on_leader_known(now)
        self._leader_role = LeaderRole(state, now)
        self._leader_role.tick(now, {})

    def _step_down(self, now: float, reason: StopReason = StopReason.LEASE_LOST) -> None:
        self._leave_role(reason, now)
        self._state.leader = None
        self._candidate_role.back_off(now)

    def _leave_role(self, reason: StopReason, now: float) -> None:
        if self._leader_role is not None:
            self._state.stop_hosting(reason, self.lease_until, now)
            self._leader_role.reads.refuse_all()
            self._state.leader_heard_at = now
        self._candidate_role.election = self._leader_role = None
