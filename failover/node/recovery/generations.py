"""Going on without a quorum, and what members of two generations say to each other.

A generation is a line of history. A member that goes on alone founds a new one; the others stay in the old one,
where they may have gone on, too. The two never mix: a channel between them carries nothing but where each of them
went. A member that then gives up its own generation opens its storage again and joins the other
(`node.bootstrap.rejoin`).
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
from failover.messages import LINE_MAX, Lineage
from failover.net.peers import Peers
from failover.node.bootstrap.rejoin import BEEN_MAX, MET_MAX, NOTE_BEEN, NOTE_REJOIN, NOTES, Rejoin
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.recovery.divergence import DivergenceCheck
from failover.node.requests.client import RequestClient
from failover.node.runtime.context import NodeContext
from failover.node.runtime.trio_tools import unbroken
from failover.raft.core import Core
from failover.state.log_records import RECORDS, TERMS_MAX, Ancestor, Caller, NewGeneration, TermEnd

log = logging.getLogger("failover")

ANNOUNCE_INTERVAL_S = 1.0


@dataclass(frozen=True, slots=True)
class Loss:
    """What going on alone gives up, as far as this member knows. There may be more: only the others know."""

    held: LogIndex
    """The last entry that this member has; all of them stay, accepted or not."""
    accepted: LogIndex
    """The last entry that a host said was accepted."""
    own_requests: int
    """RequestClient of this member that were answered, and of which it does not have the entry."""
    left_behind: tuple[MemberId, ...]
    """The members that do not come along. Each may rejoin."""

    @property
    def entries(self) -> int:
        """How many entries are known to be accepted and are not here."""
        return max(0, self.accepted - self.held, self.own_requests)

    def __str__(self) -> str:
        if not self.entries:
            return f"nothing is known to be lost; {len(self.left_behind)} members stay behind"
        return f"{self.entries} accepted commands would be lost; {len(self.left_behind)} members stay behind"


@immutable
class _Met:
    generation: Generation
    has_host: bool
    shared: Ancestor
    """What of this member's own log may be in the other generation, too."""


@unbroken
class Generations:
    """Handles forced recovery after quorum loss, and rejoining after a fork."""

    def __init__(
        self, context: NodeContext, requests: RequestClient, directory: PeerDirectory, divergence: DivergenceCheck
    ) -> None:
        self._context = context
        self._loop, self._engine = context.loop, context.loop.engine
        self._replica = context.replica
        self._emit = context.events.put
        self._requests = requests
        self._directory = directory
        self._divergence = divergence
        been = context.storage.get_note(NOTE_BEEN) or b""
        self._been = {Generation(been[at : at + GENERATION_SIZE]) for at in range(0, len(been), GENERATION_SIZE)}
        """The generations that this storage has left."""
        self._begun: Generation | None = directory.begun
        """Founded here, and not applied yet; maybe by the run before, which crashed then."""
        self._met: dict[MemberId, _Met] = {}
        """By member: as many as there are members, and members left behind."""
        self._is_leaving = False

    # --- going on alone ---

    def loss(self) -> Loss:
        """Return what `begin` would give up."""
        return self._engine.with_core(self._loss)

    def _loss(self, core: Core, now: float) -> Loss:
        log, is_new = core.log, self._replica.answered_requests.is_new
        others = log.membership.members - {self._context.me} if log.membership is not None else frozenset()
        records = self._replica.kinds.records_of(log.between(core.applied_index, log.last_index))
        kept = {_key(caller) for record in records if (caller := getattr(record, "caller", None))}
        unseen = self._requests.unseen(lambda caller: is_new(caller) and _key(caller) not in kept)
        committed = max(log.last_index, core.status(now).leader_commit_index)
        return Loss(log.last_index, committed, unseen, tuple(sorted(others)))

    def begin(self, *, accept_loss: bool) -> Loss:
        """Start a generation of this member alone. It becomes the host as soon as that is durable."""
        loss = self._loop.command(partial(self._begin, accept_loss=accept_loss))
        self._divergence.clear()
        self._directory.sync()
        log.warning("this member goes on alone, as generation %s: %s", self._engine.generation.hex()[:6], loss)
        return loss

    def _begin(self, core: Core, now: float, *, accept_loss: bool) -> Loss:
        """Switch the core and the network in one step, so that no message crosses between the generations."""
        reason = core.recovery_blocker(now)
        if self._begun is not None or self._is_leaving:
            reason = "it does so already, or joins another generation"
        if reason:
            raise Refused(f"this member cannot go on alone: {reason}")
        loss = self._loss(core, now)
        if loss.entries and not accept_loss:
            raise LossNotAccepted(f"{loss}; give accept_loss=True to go on all the same")
        generation = self._begun = Generation(self._context.surroundings.entropy(GENERATION_SIZE))
        core.begin_generation(RECORDS.encode(NewGeneration(generation, self._context.me, self._own_line())), now)
        self._engine.discard_messages()
        self._engine.with_peers(lambda peers, _: peers.set_generation(generation))
        return loss

    def on_applied(self) -> None:
        """Emit `GenerationBegan` once the entry from `begin` has been applied."""
        cluster_info = self._replica.cluster_info
        if cluster_info is not None and cluster_info.generation == self._begun:
            parent = cluster_info.ancestors[0]
            self._begun = None
            self._emit(GenerationBegan(cluster_info.generation, parent.generation, parent.index))

    # --- members of other generations ---

    async def announce_lineage(self) -> NoReturn:
        """Periodically contact the members that were left behind, and send the lineage to other generations."""
        while True:
            await trio.sleep(ANNOUNCE_INTERVAL_S)
            if not self._is_leaving and self._begun is None:  # a new generation must be durable first
                self._loop.with_peers(self._announce)

    def _announce(self, peers: Peers, now: float) -> None:
        cluster_info = self._replica.cluster_info
        for member in cluster_info.former if cluster_info is not None else ():
            peers.connect(member, now, is_wanted=False)
        for member in peers.of_other_generations:
            peers.send_to_guest(
                member, Lineage(self._line()[:LINE_MAX], self._engine.view.leader is not None), now
            )

    def is_relative(self, sender: MemberId) -> bool:
        """Return whether `sender` is a current or former member, which may belong to a related generation."""
        cluster_info = self._replica.cluster_info
        former = cluster_info.former if cluster_info is not None else {}
        return sender in former or sender in self._directory.members

    def on_lineage(self, sender: MemberId, said: Lineage) -> None:
        """A member of another generation says where that comes from."""
        own = self._engine.generation
        if not said.line or said.line[0].generation == own:
            return
        shared = shared_part(self._line(), said.line)
        if shared is None or self._is_leaving:
            return  # nothing in common any more: a new storage and a ticket are left
        met = _Met(said.line[0].generation, said.has_host, shared)
        before = self._met.get(sender)
        self._met[sender] = met
        if before is None or (before.generation, before.has_host) != (met.generation, met.has_host):
            self._emit(GenerationMet(sender, met.generation, shared.index, met.has_host))
        came_from_ours = any(each.generation == own for each in said.line)
        view, core = self._engine.view, self._engine.with_core(Core.status)
        is_alone = view.leader is None and view.quorum_loss is not None
        # A leader since then, or what is known to be accepted beyond: that is for people to give up.
        had_no_other = core.last_term <= shared.terms[0].term if shared.terms else False
        is_behind = had_no_other and core.commit_index <= shared.index
        if self._context.settings.rejoins and came_from_ours and met.has_host and is_alone and is_behind:
            self.rejoin(met.generation)

    def rejoin(self, generation: Generation) -> None:
        """Give this member's own generation up for one that it has met; the member stops when that is noted."""
        met = {member: each for member, each in self._met.items() if each.generation == generation}
        if not met:
            raise UsageError("no member of that generation was met; wait for GenerationMet")
        line = tuple(each.generation for each in self._line())
        if generation in {*line, *self._been}:
            raise Refused(
                "this member was in that generation, and counts there still: it cannot come back with another "
                "past; join it with a new storage and a ticket"
            )
        self._is_leaving = True
        contacts = tuple(map(self._directory.info, met))[:MET_MAX]
        been = tuple({*line, *self._been})[:BEEN_MAX]
        shared = next(iter(met.values())).shared
        noted = NOTES.encode(Rejoin(generation, self._engine.generation, shared, been, contacts))
        error = Superseded(f"rejoining generation {generation.hex()[:6]}: open this storage again")
        note = partial(self._context.storage.set_note, NOTE_REJOIN, noted)
        self._engine.writer.run(note, lambda _: self._context.lifecycle.stop(error))

    def _own_line(self) -> Ancestor:
        """This member's generation, as far as its log goes by now."""
        ends = self._engine.with_core(lambda core, _: core.log.last_terms(TERMS_MAX))
        return Ancestor(self._engine.generation, ends[0][0], tuple(TermEnd(term, index) for index, term in ends))

    def _line(self) -> tuple[Ancestor, ...]:
        """This member's generation, and those before; by the stored log as far as it is not applied (again)."""
        at, cluster_info = self._engine.generation, self._replica.cluster_info
        line = [self._own_line()]
        while cluster_info is None or at != cluster_info.generation:
            parent = self._directory.parents.get(at)
            if parent is None:
                return tuple(line)
            line.append(parent)
            at = parent.generation
        return (*line, *cluster_info.ancestors)


def _key(caller: Caller) -> tuple[MemberId, int, int]:
    return caller.member, caller.session, caller.number


def shared_part(mine: Sequence[Ancestor], theirs: Sequence[Ancestor]) -> Ancestor | None:
    """The newest generation that both lines have, how far both have it at most, and the terms of their log."""
    own = {each.generation: each for each in mine}
    for each in theirs:
        if each.generation in own:
            index = min(each.index, own[each.generation].index)
            return Ancestor(each.generation, index, each.terms)
    return None
