"""Decides what happens when members of different generations (branches of the cluster's history) meet.

Members of a new generation keep contacting the members that were left behind. Two such members exchange only join
messages and `Lineage` messages. A `Lineage` lists a generation's ancestors, from which the recipient computes how
far the two logs match. It also reports whether the sender's side has a host, and whether that side has *played*:
whether its log has a move that the recipient's lacks.

Generations are never merged, so one side must give up its history. If the other side has a host, this member does
the following:

    this side               other side          this member
    has no quorum           any                 joins the other side
    has not played          has played          joins the other side
    has not played          has not played      joins the other side, if `_yields` breaks the tie that way
    has played              has not played      stays, because the other side joins this one
    has played              has played          stays, and reports the split; either side may call `rejoin`

With `Settings.rejoins` off, a member only reports what it meets. To join, the member stores a plan and stops with
`Superseded`. The move happens on its next start (`node.bootstrap.rejoin`).

The rule is policy. If stale information sends both sides to each other at once, both find no host, stay where they
were, and meet again.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import partial
from typing import NoReturn

import trio

from failover.errors import Refused, Superseded, UsageError
from failover.events import GenerationMet
from failover.ids import GENERATION_SIZE, Generation, LogIndex, MemberId, mutable
from failover.messages import LINEAGE_MAX, Lineage, LineageWithMoves
from failover.net.peers import Peers
from failover.node.bootstrap.rejoin import (
    NOTE_PAST_GENERATIONS,
    NOTE_REFUSED_BY,
    NOTE_REJOIN,
    PAST_GENERATIONS_MAX,
    REJOIN_CODEC,
    REJOIN_CONTACTS_MAX,
    Rejoin,
    RejoinByRequest,
    shared_index,
)
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.recovery.generations import Generations
from failover.node.runtime.context import NodeContext
from failover.node.runtime.trio_tools import ki_protected
from failover.raft.core import Core
from failover.raft.messages import Entry
from failover.state.log_records import Admit, Ancestor, RemoveMember, SystemCommand, TermEnd
from failover.state.machine_calls import is_move

ANNOUNCE_INTERVAL_S = 1.0
EXPIRY_S = 5.0
"""A peer that has sent no `Lineage` for this many seconds no longer counts as running."""
UNKNOWN_S = 3.0
"""A running side counts as having played if it has not reported otherwise within this many seconds.

Witnesses and members with an older library never know.
"""
OUTAGE_S = 5.0
"""A side that has played is given up only after this many seconds without a quorum, not after a brief outage."""
OWN_TERMS_MAX = 64
SPLIT_S = 10.0
"""Two sides that are still running after this many seconds are reported as split, whichever should have moved."""


@mutable
class _Meeting:
    """What this member knows about one peer in another generation."""

    theirs: Lineage
    heard_at: float
    both_run_since: float = math.inf
    have_both_run: bool = False
    sent: tuple[bool, bool | None] | None = None
    """The values of `has_host` and `has_played` that the peer was last sent."""
    reported: GenerationMet | None = None

    @property
    def generation(self) -> Generation:
        return self.theirs.line[0].generation


@ki_protected
class GenerationMeetings:
    """Exchanges `Lineage` messages with other generations, and applies the rule in the module docstring."""

    def __init__(self, context: NodeContext, directory: PeerDirectory, generations: Generations) -> None:
        self._context, self._directory, self._generations = context, directory, generations
        self._loop, self._engine, self._replica = context.loop, context.loop.engine, context.replica
        past = context.storage.get_note(NOTE_PAST_GENERATIONS) or b""
        self._past = {Generation(past[at : at + GENERATION_SIZE]) for at in range(0, len(past), GENERATION_SIZE)}
        """The generations that this member has left."""
        self._refused_by = context.storage.get_note(NOTE_REFUSED_BY)
        if self._refused_by:  # try again on the next start
            self._engine.writer.run(partial(context.storage.set_note, NOTE_REFUSED_BY, b""), lambda _: None)
        self._meetings: dict[MemberId, _Meeting] = {}
        self._no_quorum_since = math.inf

    def is_relative(self, sender: MemberId) -> bool:
        """Return whether `sender` is a current or former member. No other peer can be in another generation."""
        return sender in self._directory.former or sender in self._directory.members

    async def run(self) -> NoReturn:
        """Keep contacting the members that were left behind, and repeat this member's `Lineage`."""
        while True:
            self._loop.with_peers(self._connect)
            self.review(is_periodic=True)
            await trio.sleep(ANNOUNCE_INTERVAL_S)

    def _connect(self, peers: Peers, now: float) -> None:
        for member in self._directory.former:
            peers.connect(member, now, is_wanted=False)

    def on_lineage(self, sender: MemberId, lineage: Lineage) -> None:
        """Record what a peer reports about its generation, and act on it."""
        if not lineage.line or lineage.line[0].generation == self._engine.generation:
            return
        now, known = self._loop.clock(), self._meetings.get(sender)
        if known is None or known.generation != lineage.line[0].generation or now - known.heard_at > EXPIRY_S:
            self._meetings[sender] = _Meeting(lineage, now, reported=known.reported if known else None)
        elif isinstance(lineage, LineageWithMoves) or not isinstance(known.theirs, LineageWithMoves):
            known.theirs, known.heard_at = lineage, now
        self.review()

    def review(self, *, is_periodic: bool = False) -> None:
        """Send any change to the peers in other generations, report the meetings, and move if the rule says so."""
        view, now = self._engine.view, self._loop.clock()
        has_no_quorum = view.leader is None and view.quorum_loss is not None
        self._no_quorum_since = min(self._no_quorum_since, now) if has_no_quorum else math.inf
        # Peers must not learn of a new generation until its first log entry is on disk.
        if self._generations.is_switching or self._engine.is_stopped:
            return
        connected = self._engine.with_peers(lambda peers, _: peers.of_other_generations)
        for member in connected:
            if member not in self._meetings:
                self._send(member)
        for member, meeting in list(self._meetings.items()):
            if member in connected and now - meeting.heard_at <= EXPIRY_S:
                meeting.sent = None if is_periodic else meeting.sent
                if self._review_meeting(member, meeting, now):
                    self.rejoin(meeting.generation)
                    return
            else:
                self._on_absent(member, meeting, is_connected=member in connected)

    def _on_absent(self, member: MemberId, meeting: _Meeting, *, is_connected: bool) -> None:
        """End a reported split, because the peer has stopped or has joined this generation."""
        meeting.both_run_since = math.inf
        if (last := meeting.reported) is not None and last.is_split:
            self._report(meeting, GenerationMet(member, last.generation, last.index, False, False, last.name))
        if is_connected:
            self._send(member)

    def _review_meeting(self, member: MemberId, meeting: _Meeting, now: float) -> bool:
        """Apply the rule to one running peer, and return whether this member must join it."""
        theirs, lineage = meeting.theirs, self._generations.lineage()
        shared, matched = self._shared(theirs)
        has_host = self._has_host()
        we_played = self._has_played(matched)
        if meeting.sent != (has_host, we_played):
            meeting.sent = has_host, we_played
            self._send(member, we_played, matched, is_new=isinstance(theirs, LineageWithMoves))
        meeting.both_run_since = min(meeting.both_run_since, now) if has_host and theirs.has_host else math.inf
        both_run_s, is_split = now - meeting.both_run_since, False
        if both_run_s >= 0:
            meeting.have_both_run = True
            they_played = theirs.has_played if isinstance(theirs, LineageWithMoves) else None
            if None in (we_played, they_played) and both_run_s < UNKNOWN_S:
                return False
            we_played, they_played = we_played is not False, they_played is not False
            must_join = not we_played and (they_played or _yields(lineage, theirs.line))
            is_split = (we_played and they_played) or both_run_s >= SPLIT_S
        else:
            # A witness, or a follower that lags behind, may not know that its side has played.
            may_lose_moves = we_played or meeting.have_both_run or self._replica.is_witness
            must_join = theirs.has_host and now - self._no_quorum_since >= (OUTAGE_S if may_lose_moves else 0.0)
        name = self._directory.info(member).sanitized().name
        self._report(
            meeting, GenerationMet(member, meeting.generation, shared.index, theirs.has_host, is_split, name)
        )
        is_allowed = self._context.settings.rejoins and meeting.generation != self._refused_by
        return must_join and is_allowed and self._may_join(meeting)

    def _has_host(self) -> bool:
        """Return whether this side has a leader. After a pause, a member may follow one that has forked."""
        leader = self._engine.view.leader
        return leader is not None and leader not in self._engine.with_peers(
            lambda peers, _: peers.of_other_generations
        )

    def _shared(self, theirs: Lineage) -> tuple[Ancestor, LogIndex]:
        """Return the newest generation in common with a peer, and the index up to which the two logs match."""
        shared = common_ancestor(self._generations.lineage(), theirs.line)

        def match(core: Core, now: float) -> LogIndex:
            # The two logs diverge at the end of a term in one of them, or at the fork.
            ends = {index for index, _ in core.log.last_terms(OWN_TERMS_MAX)}
            ends |= {shared.index, *(end.last_index for end in shared.terms)}
            return shared_index([(at, term) for at in sorted(ends) if (term := core.log.term_at(at))], shared)

        claimed = min(theirs.matched, shared.index) if isinstance(theirs, LineageWithMoves) else LogIndex(0)
        return shared, max(self._engine.with_core(match), claimed)

    def _has_played(self, matched: LogIndex) -> bool | None:
        """Return whether this side has a move after index `matched`, or None if this member cannot tell."""
        replica = self._replica
        if replica.is_witness:
            return None
        if replica.last_move_index > matched:
            return True
        if replica.restored_index > matched and self._may_hide_moves(matched, replica.restored_index):
            return True

        def unapplied(core: Core, now: float) -> tuple[Sequence[Entry], bool]:
            log, applied = core.log, replica.applied_index
            is_current = (
                log.term_at(applied) == core.term and log.last_index >= core.status(now).leader_commit_index
            )
            return log.between(
                min(max(applied, matched, log.base_index), log.last_index), log.last_index
            ), is_current

        entries, is_current = self._engine.with_core(unapplied)
        records = zip(entries, replica.kinds.records_of(entries), strict=True)
        if any(is_move(replica.machine, entry.index, record) for entry, record in records):
            return True
        return False if is_current else None

    def _may_hide_moves(self, after: LogIndex, upto: LogIndex) -> bool:
        """Return whether a range of the log that a restored snapshot covers may have changed the game."""
        replica = self._replica
        entries = self._engine.with_core(
            lambda core, _: core.log.between(after, upto) if core.log.base_index <= after else None
        )
        return entries is None or any(
            isinstance(replica.kinds.action(record.action), Admit | RemoveMember)
            if isinstance(record, SystemCommand)
            else is_move(replica.machine, entry.index, record)
            for entry, record in zip(entries, replica.kinds.records_of(entries), strict=True)
        )

    def _send(
        self, member: MemberId, has_played: bool | None = None, matched: int = 0, *, is_new: bool = False
    ) -> None:
        """Send this member's lineage. Unless the peer is known to have a new library, send both forms."""
        line, has_host = self._generations.lineage()[:LINEAGE_MAX], self._has_host()
        message = LineageWithMoves(line, has_host, has_played, LogIndex(matched))
        self._loop.with_peers(lambda peers, now: peers.send_to_joiner(member, message, now))
        if not is_new:
            self._loop.with_peers(lambda peers, now: peers.send_to_joiner(member, Lineage(line, has_host), now))

    def _report(self, meeting: _Meeting, event: GenerationMet) -> None:
        last = meeting.reported
        if last is None or _outline(last) != _outline(event):
            meeting.reported = event
            self._context.events.put(event)

    # --- moving ---

    def _been(self) -> set[Generation]:
        return {*(each.generation for each in self._generations.lineage()), *self._past}

    def _may_join(self, meeting: _Meeting) -> bool:
        """Return False if this would be a return to an earlier generation, and the peer is too old to allow it."""
        return isinstance(meeting.theirs, LineageWithMoves) or meeting.generation not in self._been()

    def rejoin(self, generation: Generation) -> None:
        """Store a plan to move this member to `generation`, and then stop the member with `Superseded`."""
        met = {member: each for member, each in self._meetings.items() if each.generation == generation}
        if not met:
            raise UsageError(
                "cannot rejoin that generation (branch of the cluster's history), because this member has "
                "not met any of its members; wait for a GenerationMet event"
            )
        if not any(map(self._may_join, met.values())):
            raise Refused(
                "cannot return to that game: this member has already belonged to that generation, and its members "
                "run an older version of the library; update them, or join with a ticket and a new storage file"
            )
        new = {member: each for member, each in met.items() if isinstance(each.theirs, LineageWithMoves)}
        latest_first = sorted((new or met).items(), key=lambda item: -item[1].heard_at)
        shared, matched = self._shared(latest_first[0][1].theirs)
        if term := self._engine.with_core(lambda core, _: core.log.term_at(matched)):
            shared = Ancestor(shared.generation, shared.index, (TermEnd(term, matched),))
        plan = (RejoinByRequest if new else Rejoin)(
            generation,
            self._engine.generation,
            shared,
            tuple(sorted(self._been(), key=lambda each: (each != generation, each)))[:PAST_GENERATIONS_MAX],
            tuple(self._directory.info(member) for member, _ in latest_first[:REJOIN_CONTACTS_MAX]),
        )
        self._generations.is_leaving = True
        error = Superseded(
            "this member stopped in order to move to another branch of the cluster's history (generation "
            f"{generation.hex()[:6]}); open the same storage file again to finish rejoining"
        )
        note = partial(self._context.storage.set_note, NOTE_REJOIN, REJOIN_CODEC.encode(plan))
        self._engine.writer.run(note, lambda _: self._context.lifecycle.stop(error))


def _outline(event: GenerationMet) -> tuple[Generation, bool, bool]:
    return event.generation, event.has_host, event.is_split


def _yields(mine: Sequence[Ancestor], theirs: Sequence[Ancestor]) -> bool:
    """Break the tie between two sides that have not played. Exactly one of the two gets True.

    The side that has forked more often moves. It usually has fewer members, so a majority is not disturbed.
    """
    ranks = [(len(line[:LINEAGE_MAX]), line[0].generation) for line in (mine, theirs)]
    return ranks[0] > ranks[1]


def common_ancestor(mine: Sequence[Ancestor], theirs: Sequence[Ancestor]) -> Ancestor:
    """Return the newest generation that is in both lineages, with the index up to which the logs can match.

    The result's `terms` field is copied from the peer's list. If the fork is older than the lists reach, nothing
    is known to match, and the index is 0.
    """
    own = {each.generation: each for each in mine}
    for each in theirs:
        if each.generation in own:
            return Ancestor(each.generation, min(each.index, own[each.generation].index), each.terms)
    return Ancestor(theirs[-1].generation, LogIndex(0), ())
