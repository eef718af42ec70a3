"""Implements forced recovery after quorum loss, which forks the cluster's history.

Raft cannot make progress without a quorum. `Member.continue_alone` overrides that rule by making one member the
only voter. The missing members might have committed entries that this member lacks, and might even still be
running. The cluster's history therefore forks. Each branch is called a generation, and is identified by a random
id:

    generation A   1 - 2 - 3 - 4 - 5        the members that were left behind
                           |
    generation B           +-- 4' - 5'      the member that continued alone

Raft's guarantees hold only within a generation, so Raft messages must never cross between generations. `begin`
therefore starts a generation atomically, under the engine's lock. It appends the new membership, discards the
queued messages, and switches the network layer to the new id. `begin` also reports which data is known to be lost.
If committed entries would be lost, `begin` raises an error unless `accept_loss` is set.

`fork_rules` decides what happens when members of different generations meet.
"""

import logging
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from failover.errors import LossNotAccepted, Refused, Superseded
from failover.events import GenerationBegan
from failover.ids import GENERATION_SIZE, Generation, LogEnd, LogIndex, MemberId, Term
from failover.logs import remembering
from failover.node.bootstrap.fallback import NOTE_FALL_BACK_NOW, NOTE_FALLBACK
from failover.node.bootstrap.history_notes import (
    LOG_ENDS_MAX,
    NOTE_DEPARTURES,
    NOTE_GIVEN_UP,
    encode_log_ends,
    stored_log_ends,
)
from failover.node.bootstrap.rejoin import NOTE_PAST_GENERATIONS, NOTE_VOTES_FROM, finish_rejoin, only_copy
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.recovery.divergence import DivergenceCheck
from failover.node.recovery.interruption import ONLY_COPY
from failover.node.requests.client import RequestClient
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.state.deduplication import KeyStatus
from failover.state.log_records import (
    RECORDS,
    TERMS_MAX,
    Ancestor,
    Caller,
    IdempotencyKey,
    KeyedCommand,
    NewGeneration,
    TermEnd,
)
from failover.state.versions import decode_records
from failover.util.trio_tools import ki_protected

log = remembering(logging.getLogger("failover"))

LOG_END_EXPIRY_S = 5.0
"""A member that has not announced the end of its log for this many seconds no longer counts as a survivor."""


@dataclass(frozen=True, slots=True)
class Loss:
    """The data and members that `Member.continue_alone` would give up, as far as this member knows.

    The unreachable members may have committed further entries that this member does not know about.
    """

    held: LogIndex
    """The index of the last entry in this member's log. All entries up to this index are kept, whether or not they
    were committed.
    """
    accepted: LogIndex
    """The highest commit index that a host has reported to this member, or `held` if that is higher.

    `held` is the last index in this member's log. Any entries after `held` and up to this index are lost.
    """
    own_requests: int
    """The number of this member's own requests that a host confirmed as applied, but whose entries are missing
    from this member's log.
    """
    left_behind: tuple[MemberId, ...]
    """The members that stay in the old generation (branch of the cluster's history). Each of them may rejoin
    later.
    """
    ahead: tuple[MemberId, ...] = ()
    """The members that are still running and have a more up-to-date log, so that less would be lost if one of them
    continued instead. Only the members of a `Group` exchange this information.
    """
    logs_ahead: tuple[LogEnd, ...] = ()
    """The logs of the members in `ahead`. To give these up as well, pass them to `continue_alone`."""

    @property
    def entries(self) -> int:
        """The number of entries that are known to be committed but are missing from this member's log."""
        return max(0, self.accepted - self.held, self.own_requests)

    def __str__(self) -> str:
        members = "1 member is" if len(self.left_behind) == 1 else f"{len(self.left_behind)} members are"
        if not self.entries and self.ahead:
            return f"other members have later commands; {members} left behind"
        if not self.entries:
            return f"no commands are known to be lost; {members} left behind"
        noun = "command" if self.entries == 1 else "commands"
        return f"{self.entries} committed {noun} would be lost; {members} left behind"


@ki_protected
class Generations:
    """Handles forced recovery after quorum loss, and tracks the ancestry of this member's generation."""

    def __init__(
        self,
        context: NodeContext,
        requests: RequestClient,
        directory: PeerDirectory,
        divergence: DivergenceCheck,
        *,
        is_group: bool = False,
    ) -> None:
        self.is_group = is_group
        self._context = context
        self._loop, self._engine = context.loop, context.loop.engine
        self._replica = context.replica
        self._emit = context.events.put
        self._requests = requests
        self._directory = directory
        self._divergence = divergence
        self._begun: Generation | None = directory.started_generation
        """The generation (branch of the cluster's history) that this member is starting, or None.

        The field is reset to None once the generation's first log entry has been applied. If the member crashes
        before then, the field is restored from the log on the next start.
        """
        self.is_leaving = False
        """Whether this member has decided to move to another generation."""
        self._log_ends: dict[MemberId, tuple[tuple[int, int], float]] = {}
        """The term and index of each peer's last log entry, with the time at which the peer announced them."""
        past = context.storage.get_note(NOTE_PAST_GENERATIONS) or b""
        self._past = {Generation(past[at : at + GENERATION_SIZE]) for at in range(0, len(past), GENERATION_SIZE)}
        """The generations that this member has left."""
        self._departures = stored_log_ends(context.storage, NOTE_DEPARTURES)
        self._given_up = stored_log_ends(context.storage, NOTE_GIVEN_UP)
        self._only_copy = only_copy(context.storage)
        self._has_fallback = bool(context.storage.get_note(NOTE_FALLBACK))
        self._readmitted_at = int(context.storage.get_note(NOTE_VOTES_FROM) or 0)
        self._replica.on_fork = self._record_fork

    @property
    def is_switching(self) -> bool:
        """Whether this member is starting a generation or leaving for another one."""
        return self._begun is not None or self.is_leaving

    def record_log_end(self, member: MemberId, term: int, index: int, now: float) -> None:
        """Remember the last log entry that a member of this generation has announced, for `Loss.ahead`."""
        self._log_ends = {peer: end for peer, end in self._log_ends.items() if now - end[1] < LOG_END_EXPIRY_S}
        self._log_ends[member] = (term, index), now

    def loss(self) -> Loss:
        """Return the entries and members that this member would give up if it continued alone now."""
        return self._engine.with_core(self._loss)

    def _loss(self, core: Core, now: float) -> Loss:
        log = core.log
        others = log.membership.members - {self._context.me} if log.membership is not None else frozenset()
        unseen = self._count_missing_requests(core)
        status = core.status(now)
        committed = max(log.last_index, status.leader_commit_index)
        # Logs are compared as in an election: a longer log can still be the older one.
        logs_ahead = tuple(
            LogEnd(peer, self._engine.generation, Term(term), LogIndex(index))
            for peer, ((term, index), announced_at) in sorted(self._log_ends.items())
            if (term, index) > (status.last_term, status.last_index) and now - announced_at < LOG_END_EXPIRY_S
        )
        ahead = tuple(each.member for each in logs_ahead)
        return Loss(log.last_index, committed, unseen, tuple(sorted(others)), ahead, logs_ahead)

    def _count_missing_requests(self, core: Core) -> int:
        if not self._requests.has_confirmed:
            return 0  # this avoids decoding the whole log, none of which is applied after a restart
        replica = self._replica
        records = list(decode_records(core.log.between(core.applied_index, core.log.last_index)))
        callers = {_key(caller) for record in records if (caller := getattr(record, "caller", None))}
        keys = {(each.caller.member, each.mark.key) for each in records if isinstance(each, KeyedCommand)}

        def is_missing(caller: Caller, key: bytes | None) -> bool:
            if key is None:
                return replica.client_sessions.is_new(caller) and _key(caller) not in callers
            # A retry is answered from the original's entry, which has another request number.
            status = replica.idempotency_table.status(caller.member, IdempotencyKey(key, b""))
            return status is KeyStatus.NEW and (caller.member, key) not in keys

        return self._requests.unseen(is_missing)

    @property
    def can_fall_back(self) -> bool:
        """Whether this member is still downloading the game that it rejoined, and has kept its old history."""
        return self._has_fallback and self._engine.with_core(Core.status).last_index < self._readmitted_at

    def fall_back(self) -> bool:
        """If the host was lost during a rejoin, stop in order to continue the old history, and return True."""

        def stop_if_stranded(core: Core, now: float) -> bool:
            view = core.view()
            is_stranded = (
                core.log.last_index < self._readmitted_at and view.leader is None and bool(view.quorum_loss)
            )
            if is_stranded:
                self._engine.stop()
            return is_stranded

        if not self._has_fallback or self.is_switching or not self._engine.with_core(stop_if_stranded):
            return False
        self.is_leaving = True
        error = Superseded(
            "this member stopped in order to continue the game that it had before rejoining; open the same "
            "storage file again"
        )
        note = partial(self._context.storage.set_note, NOTE_FALL_BACK_NOW, self._engine.generation)
        self._engine.writer.run(note, lambda _: self._context.lifecycle.stop(error))
        return True

    def begin(self, *, accept_loss: bool, give_up: Sequence[LogEnd] = ()) -> Loss:
        """Start a new generation (branch of the cluster's history) with this member as the only voter.

        This member becomes the host once the log entry that starts the generation is durable.
        """
        loss = self._loop.command(partial(self._begin, accept_loss=accept_loss))
        if give_up:
            self._given_up = (*self._given_up, *give_up)
            self._store(NOTE_GIVEN_UP, self._given_up)
        self._requests.forget_confirmed()  # any that were lost must not count against the next recovery
        self._divergence.clear()
        self._directory.sync()
        log.warning(
            "this member is continuing alone, on a new branch of the cluster's history (generation %s): %s",
            self._engine.generation.hex()[:6],
            loss,
        )
        return loss

    def _begin(self, core: Core, now: float, *, accept_loss: bool) -> Loss:
        """Switch the Raft core and the network layer to a new generation (branch of the cluster's history).

        Both are switched in one step, so that no message from one generation reaches the other.
        """
        has_conflict = bool(self._engine.checkpoints.conflicts)
        reason = core.recovery_blocker(now, may_lead=has_conflict)
        if reason and self._only_copy is not None:
            reason += f"{ONLY_COPY}{self._only_copy}"
        if self.is_switching:
            reason = "it is already starting or joining another generation"
        if reason:
            raise Refused(f"this member cannot continue alone: {reason}")
        loss = self._loss(core, now)
        if loss.entries and not accept_loss:
            raise LossNotAccepted(f"{loss}; pass accept_loss=True to continue anyway")
        generation = self._begun = Generation(self._context.surroundings.entropy(GENERATION_SIZE))
        # A service uses the term alone as its fencing token, and the missing members may have reached terms that
        # this member never saw. A group's terms start at the Unix time of its creation and grow more slowly than
        # the clock, so the current time is higher than all of them.
        term_min = int(self._context.surroundings.unix_time()) if self.is_group else 0
        # Conflicting logs can use the same term for different entries, so nothing is known to match.
        parent = Ancestor(self._engine.generation, LogIndex(0), ()) if has_conflict else self._own_ancestor()
        record = NewGeneration(generation, self._context.me, parent)
        core.begin_generation(RECORDS.encode(record), now, term_min)
        self._engine.discard_messages()
        self._engine.with_peers(lambda peers, _: peers.set_generation(generation))
        return loss

    def on_applied(self) -> None:
        """Emit `GenerationBegan` once the log entry that `begin` appended has been applied."""
        cluster_info = self._replica.cluster_info
        if cluster_info is not None and cluster_info.generation == self._begun:
            parent = cluster_info.ancestors[0]
            self._begun = None
            self._emit(GenerationBegan(cluster_info.generation, parent.generation, parent.index))

    async def finish_rejoin(self) -> None:
        """Wait until this member has the game that it rejoined, and then stop protecting its archive."""
        if self._only_copy is None and not self._has_fallback:
            return
        while self._replica.applied_index < self._readmitted_at:
            await self._context.lifecycle.changed.wait()
        if self.is_leaving:
            return
        # The writer runs this job after it has stored the entries.
        self._engine.writer.run(partial(finish_rejoin, self._context.storage, self._only_copy), lambda _: None)
        self._only_copy = None
        self._has_fallback = False

    def _record_fork(self, record: NewGeneration) -> None:
        parent = record.parent
        if not parent.terms:
            return
        departure = LogEnd(record.founder, parent.generation, parent.terms[0].term, parent.index)
        if departure not in self._departures:
            self._departures = (*self._departures, departure)[-LOG_ENDS_MAX:]
            self._store(NOTE_DEPARTURES, self._departures)

    def _store(self, key: str, ends: Sequence[LogEnd]) -> None:
        note = partial(self._context.storage.set_note, key, encode_log_ends(ends))
        self._engine.writer.run(note, lambda _: None)

    def departures_from(self, generation: Generation) -> tuple[LogEnd, ...]:
        """Return where the logs of members ended when they left `generation`, as far as this member knows."""
        return tuple(each for each in self._departures if each.generation == generation)

    def given_up_by(self, member: MemberId) -> LogEnd | None:
        """Return the log of `member` whose loss was accepted when this member continued alone, if any."""
        return next((each for each in reversed(self._given_up) if each.member == member), None)

    def visited(self) -> set[Generation]:
        """Return the generations to which this member may have belonged."""
        return {*(each.generation for each in self.lineage()), *self._past}

    def _own_ancestor(self) -> Ancestor:
        """Return the `Ancestor` record that a new branch of the cluster's history would store.

        The record describes the current branch, with the fork at the last entry of the local log.
        """
        ends = self._engine.with_core(lambda core, _: core.log.last_terms(TERMS_MAX))
        return Ancestor(self._engine.generation, ends[0][0], tuple(TermEnd(term, index) for index, term in ends))

    def lineage(self) -> tuple[Ancestor, ...]:
        """Return the current generation (branch of the cluster's history) and its ancestors, newest first.

        Generations whose first entry has not been applied yet are looked up in the stored log.
        """
        at, cluster_info = self._engine.generation, self._replica.cluster_info
        lineage = [self._own_ancestor()]
        while cluster_info is None or at != cluster_info.generation:
            parent = self._directory.parents.get(at)
            if parent is None:
                return tuple(lineage)
            lineage.append(parent)
            at = parent.generation
        return (*lineage, *cluster_info.ancestors)


def _key(caller: Caller) -> tuple[MemberId, int, int]:
    return caller.member, caller.session, caller.number
