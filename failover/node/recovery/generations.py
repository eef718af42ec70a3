"""Implements forced recovery after quorum loss, and resolves the forked histories that result.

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

Members of different generations can still connect, but they exchange only join messages and `Lineage` messages. A
`Lineage` lists a generation's ancestors. For each fork, it gives the log index and the last Raft terms before the
fork. Members of a new generation keep contacting the members that were left behind. When two such members meet,
each uses the other's `Lineage` to compute how far their logs match, and emits `GenerationMet`.

Generations are never merged. Instead, a member abandons its own generation and moves to the other one. The member
stores a plan for the move, and stops with `Superseded`. On its next start, it writes a file with the commands that
the other generation lacks. It then joins that generation with an empty log (`node.bootstrap.rejoin`).

The application requests such a move with `Member.rejoin`. A member moves automatically only if all of the
following hold:

- `Settings.rejoins` is on.
- The other generation descends from this member's generation.
- The other generation has a host.
- This member has lost its quorum.
- This member has seen neither a commit nor a new leader since the fork.

A member must never return to a generation that it has left. That generation still relies on the member's votes and
log entries, but the member has discarded them.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import NoReturn

import trio

from failover.errors import LossNotAccepted, Refused, Superseded, UsageError
from failover.events import GenerationBegan, GenerationMet
from failover.ids import GENERATION_SIZE, Generation, LogIndex, MemberId, immutable
from failover.messages import LINEAGE_MAX, Lineage
from failover.net.peers import Peers
from failover.node.bootstrap.rejoin import (
    NOTE_PAST_GENERATIONS,
    NOTE_REJOIN,
    PAST_GENERATIONS_MAX,
    REJOIN_CODEC,
    REJOIN_CONTACTS_MAX,
    Rejoin,
)
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.recovery.divergence import DivergenceCheck
from failover.node.requests.client import RequestClient
from failover.node.runtime.context import NodeContext
from failover.node.runtime.trio_tools import ki_protected
from failover.raft.core import Core
from failover.state.log_records import RECORDS, TERMS_MAX, Ancestor, Caller, NewGeneration, TermEnd

log = logging.getLogger("failover")

ANNOUNCE_INTERVAL_S = 1.0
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

    @property
    def entries(self) -> int:
        """The number of entries that are known to be committed but are missing from this member's log."""
        return max(0, self.accepted - self.held, self.own_requests)

    def __str__(self) -> str:
        if not self.entries:
            return f"no commands are known to be lost; {len(self.left_behind)} members are left behind"
        return f"{self.entries} committed commands would be lost; {len(self.left_behind)} members are left behind"


@immutable
class _PeerGeneration:
    generation: Generation
    has_host: bool
    shared: Ancestor
    """The newest generation (branch of the history) that this member and the peer have in common.

    `shared.index` is the point where the two histories fork. The two logs can match at most up to that index.
    """


@ki_protected
class Generations:
    """Handles forced recovery after quorum loss, and rejoining after the cluster's history has forked."""

    def __init__(
        self,
        context: NodeContext,
        requests: RequestClient,
        directory: PeerDirectory,
        divergence: DivergenceCheck,
        *,
        is_group: bool = False,
    ) -> None:
        self._is_group = is_group
        self._context = context
        self._loop, self._engine = context.loop, context.loop.engine
        self._replica = context.replica
        self._emit = context.events.put
        self._requests = requests
        self._directory = directory
        self._divergence = divergence
        encoded_past = context.storage.get_note(NOTE_PAST_GENERATIONS) or b""
        self._past_generations = {
            Generation(encoded_past[at : at + GENERATION_SIZE])
            for at in range(0, len(encoded_past), GENERATION_SIZE)
        }
        """The generations (branches of the cluster's history) that this member has left."""
        self._begun: Generation | None = directory.started_generation
        """The generation (branch of the cluster's history) that this member is starting, or None.

        The field is reset to None once the generation's first log entry has been applied. If the member crashes
        before then, the field is restored from the log on the next start.
        """
        self._peer_generations: dict[MemberId, _PeerGeneration] = {}
        """The latest known generation (branch of the cluster's history) of each peer whose generation differs from
        this member's. Only current and former members are included.
        """
        self._is_leaving = False
        self._log_ends: dict[MemberId, tuple[tuple[int, int], float]] = {}
        """The term and index of each peer's last log entry, with the time at which the peer announced them."""

    # --- forced recovery ---

    def record_log_end(self, member: MemberId, term: int, index: int, now: float) -> None:
        """Remember the last log entry that a member of this generation has announced, for `Loss.ahead`."""
        self._log_ends = {peer: end for peer, end in self._log_ends.items() if now - end[1] < LOG_END_EXPIRY_S}
        self._log_ends[member] = (term, index), now

    def loss(self) -> Loss:
        """Return the entries and members that this member would give up if it continued alone now."""
        return self._engine.with_core(self._loss)

    def _loss(self, core: Core, now: float) -> Loss:
        log, is_new = core.log, self._replica.client_sessions.is_new
        others = log.membership.members - {self._context.me} if log.membership is not None else frozenset()
        records = self._replica.kinds.records_of(log.between(core.applied_index, log.last_index))
        kept = {_key(caller) for record in records if (caller := getattr(record, "caller", None))}
        unseen = self._requests.unseen(lambda caller: is_new(caller) and _key(caller) not in kept)
        status = core.status(now)
        committed = max(log.last_index, status.leader_commit_index)
        # Logs are compared as in an election: a longer log can still be the older one.
        ahead = [
            peer
            for peer, (end, announced_at) in self._log_ends.items()
            if end > (status.last_term, status.last_index) and now - announced_at < LOG_END_EXPIRY_S
        ]
        return Loss(log.last_index, committed, unseen, tuple(sorted(others)), tuple(sorted(ahead)))

    def begin(self, *, accept_loss: bool) -> Loss:
        """Start a new generation (branch of the cluster's history) with this member as the only voter.

        This member becomes the host once the log entry that starts the generation is durable.
        """
        loss = self._loop.command(partial(self._begin, accept_loss=accept_loss))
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
        reason = core.recovery_blocker(now)
        if self._begun is not None or self._is_leaving:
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
        term_min = int(self._context.surroundings.unix_time()) if self._is_group else 0
        record = NewGeneration(generation, self._context.me, self._own_ancestor())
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

    # --- members of other generations ---

    async def announce_lineage(self) -> NoReturn:
        """Periodically contact members that are in other generations (branches of the cluster's history).

        After `continue_alone`, this member keeps trying to connect to the members that stayed in the old
        generation. Every connected member of another generation is sent a `Lineage` message, which lists the
        ancestors of this member's generation.
        """
        while True:
            await trio.sleep(ANNOUNCE_INTERVAL_S)
            # Send nothing while this member is switching to another branch of the cluster's history. In
            # particular, peers must not learn of a branch that this member is creating until the branch's first
            # log entry is on disk.
            if not self._is_leaving and self._begun is None:
                self._loop.with_peers(self._announce)

    def _announce(self, peers: Peers, now: float) -> None:
        cluster_info = self._replica.cluster_info
        for member in cluster_info.former if cluster_info is not None else ():
            peers.connect(member, now, is_wanted=False)
        for member in peers.of_other_generations:
            peers.send_to_joiner(
                member, Lineage(self._lineage()[:LINEAGE_MAX], self._engine.view.leader is not None), now
            )

    def is_relative(self, sender: MemberId) -> bool:
        """Return whether `sender` is a current or former member of this cluster.

        Only such a member can be on another branch of this cluster's history.
        """
        cluster_info = self._replica.cluster_info
        former = cluster_info.former if cluster_info is not None else {}
        return sender in former or sender in self._directory.members

    def on_lineage(self, sender: MemberId, lineage: Lineage) -> None:
        """Handle a `Lineage` message, in which a peer describes its branch of the cluster's history.

        Emits `GenerationMet` if the peer is on a different branch. This member may then move to the peer's branch
        automatically, but only if no data would be lost. The module docstring lists the conditions.
        """
        own = self._engine.generation
        if not lineage.line or lineage.line[0].generation == own:
            return
        shared = common_ancestor(self._lineage(), lineage.line)
        if shared is None or self._is_leaving:
            # Ignore the peer. Either this member is already moving to another branch of the history, or the two
            # histories have no common ancestor. In the second case, joining the peer's cluster would require a new
            # storage file and a ticket.
            return
        met = _PeerGeneration(lineage.line[0].generation, lineage.has_host, shared)
        before = self._peer_generations.get(sender)
        self._peer_generations[sender] = met
        if before is None or (before.generation, before.has_host) != (met.generation, met.has_host):
            self._emit(GenerationMet(sender, met.generation, shared.index, met.has_host))
        came_from_ours = any(each.generation == own for each in lineage.line)
        view, core = self._engine.view, self._engine.with_core(Core.status)
        is_alone = view.leader is None and view.quorum_loss is not None
        # Check whether this member's branch has had a new leader or a commit since the fork. If so, moving to the
        # peer's branch would discard data, so the move must not happen automatically.
        had_no_other = core.last_term <= shared.terms[0].term if shared.terms else False
        is_behind = had_no_other and core.commit_index <= shared.index
        if self._context.settings.rejoins and came_from_ours and met.has_host and is_alone and is_behind:
            self.rejoin(met.generation)

    def rejoin(self, generation: Generation) -> None:
        """Prepare to move this member to `generation`, another branch of the cluster's history.

        This method stores a plan for the move, and then stops the member with `Superseded`. The move itself
        happens the next time the storage is opened.
        """
        met = {member: each for member, each in self._peer_generations.items() if each.generation == generation}
        if not met:
            raise UsageError(
                "cannot rejoin that generation (branch of the cluster's history), because this member has "
                "not met any of its members; wait for a GenerationMet event"
            )
        lineage = tuple(each.generation for each in self._lineage())
        if generation in {*lineage, *self._past_generations}:
            raise Refused(
                "cannot return to a branch of the cluster's history: this member has already belonged to "
                "that generation; join as a new member, with a ticket and a new storage file"
            )
        self._is_leaving = True
        contacts = tuple(map(self._directory.info, met))[:REJOIN_CONTACTS_MAX]
        past_generations = tuple({*lineage, *self._past_generations})[:PAST_GENERATIONS_MAX]
        shared = next(iter(met.values())).shared
        noted = REJOIN_CODEC.encode(
            Rejoin(generation, self._engine.generation, shared, past_generations, contacts)
        )
        error = Superseded(
            "this member stopped in order to move to another branch of the cluster's history (generation "
            f"{generation.hex()[:6]}); open the same storage file again to finish rejoining"
        )
        note = partial(self._context.storage.set_note, NOTE_REJOIN, noted)
        self._engine.writer.run(note, lambda _: self._context.lifecycle.stop(error))

    def _own_ancestor(self) -> Ancestor:
        """Return the `Ancestor` record that a new branch of the cluster's history would store.

        The record describes the current branch, with the fork at the last entry of the local log.
        """
        ends = self._engine.with_core(lambda core, _: core.log.last_terms(TERMS_MAX))
        return Ancestor(self._engine.generation, ends[0][0], tuple(TermEnd(term, index) for index, term in ends))

    def _lineage(self) -> tuple[Ancestor, ...]:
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


def common_ancestor(mine: Sequence[Ancestor], theirs: Sequence[Ancestor]) -> Ancestor | None:
    """Return the newest branch of the cluster's history that is in both lists, or None.

    `mine` lists the branches (generations) that this member's history descends from. `theirs` is the same list for
    a peer. The result's `index` is the log index at which the two histories fork, so the two logs can match at
    most up to that index. The result's `terms` field is copied from the peer's list.
    """
    own = {each.generation: each for each in mine}
    for each in theirs:
        if each.generation in own:
            index = min(each.index, own[each.generation].index)
            return Ancestor(each.generation, index, each.terms)
    return None
