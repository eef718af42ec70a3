"""Decides what happens when members of different generations (branches of the cluster's history) meet.

Members of a new generation keep contacting the members that were left behind. Two such members exchange only join
messages and `Lineage` messages. From these, `histories` computes whether a member has *played*: whether it holds
play that may have been confirmed, and that the other side lacks.

Generations are never merged, so one side must give up its history. There is one safety rule: **a member that has
played leaves only when its application calls `rejoin`.** It keeps its history for as long as it takes, with or
without a quorum. The rest is policy. If the other side has a host, a member that has not played does this:

    this side           other side          this member
    has no quorum       any                 joins the other side
    has a host          has played          joins the other side
    has a host          has not played      joins the other side, if `_yields` breaks the tie that way

If a side has a host, but neither member can move by itself, both report that the game is split. A witness can
neither recognize play nor give consent, so it also moves once all players that voted beside it have left.

With `Settings.rejoins` off, a member only reports what it meets. To join, the member stores a plan and stops with
`Superseded`. The move happens on its next start (`node.bootstrap.rejoin`).
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import partial
from typing import NoReturn

import trio

from failover.errors import Refused, Superseded, UsageError
from failover.events import GenerationMet
from failover.ids import Generation, LogEnd, LogIndex, MemberId, mutable
from failover.messages import DEPARTURES_MAX, LINEAGE_MAX, Lineage, LineageWithLogEnds, LineageWithMoves
from failover.net.peers import Peers
from failover.node.bootstrap.rejoin import (
    NOTE_REFUSED_BY,
    NOTE_REJOIN,
    PAST_GENERATIONS_MAX,
    REJOIN_CODEC,
    REJOIN_CONTACTS_MAX,
    Rejoin,
)
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.recovery.generations import Generations
from failover.node.recovery.histories import Comparison, Histories
from failover.node.runtime.context import NodeContext
from failover.node.runtime.trio_tools import ki_protected
from failover.raft.core import Core
from failover.state.log_records import Ancestor, TermEnd

ANNOUNCE_INTERVAL_S = 1.0
EXPIRY_S = 5.0
"""A peer that has sent no `Lineage` for this many seconds no longer counts as running."""
OLDER_LIBRARY_S = 1.5
"""A peer counts as having an older library if it has sent no `LineageWithLogEnds` within this many seconds."""
UNKNOWN_S = 3.0
"""How long a side gets to elect a host, or to find out that it has not played, before a split is reported.

Witnesses and members with library version 0.2 never find out.
"""
OUTAGE_S = 5.0
"""How long a member waits for its quorum before it leaves a side on which other members may have played."""
SPLIT_S = 10.0
"""Two sides that are still running after this many seconds are reported as split, whichever should have moved."""


@mutable
class _Meeting:
    """What this member knows about one peer in another generation."""

    theirs: Lineage
    began_at: float
    heard_at: float
    both_run_since: float = math.inf
    have_both_run: bool = False
    blocked_since: float = math.inf
    """Since when a side has had a host without either member being able to join the other by itself."""
    is_joining: bool = False
    """Whether the peer has asked to join this member's generation since it last reported its own."""
    sent: tuple[bool, bool | None] | None = None
    """The values of `has_host` and `has_played` that the peer was last sent."""
    reported: GenerationMet | None = None

    @property
    def generation(self) -> Generation:
        return self.theirs.line[0].generation

    @property
    def they_played(self) -> bool | None:
        return self.theirs.has_played if isinstance(self.theirs, LineageWithMoves) else None


@ki_protected
class GenerationMeetings:
    """Exchanges `Lineage` messages with other generations, and applies the rule in the module docstring."""

    def __init__(self, context: NodeContext, directory: PeerDirectory, generations: Generations) -> None:
        self._context, self._directory, self._generations = context, directory, generations
        self._loop, self._engine, self._replica = context.loop, context.loop.engine, context.replica
        self._histories = Histories(context, generations)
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
            self._meetings[sender] = _Meeting(lineage, now, now, reported=known.reported if known else None)
        elif isinstance(lineage, type(known.theirs)):  # a peer may also send the older forms, which say less
            known.theirs, known.heard_at = lineage, now
            known.is_joining = False
        self.review()

    def on_rejoin_request(self, sender: MemberId) -> None:
        """Record that a peer is giving up its generation for this one."""
        if sender in self._meetings:
            self._meetings[sender].is_joining = True

    def review(self, *, is_periodic: bool = False) -> None:
        """Send any change to the peers in other generations, report the meetings, and move if the rule says so."""
        view, now = self._engine.view, self._loop.clock()
        has_no_quorum = view.leader is None and view.quorum_loss is not None
        self._no_quorum_since = min(self._no_quorum_since, now) if has_no_quorum else math.inf
        # Peers must not learn of a new generation until its first log entry is on disk.
        if self._generations.is_switching or self._engine.is_stopped:
            return
        connected = self._foreign_peers()
        for member in connected:
            if member not in self._meetings:
                self._send(member)
        for member, meeting in list(self._meetings.items()):
            if self._generations.is_leaving:
                return
            if member in connected and now - meeting.heard_at <= EXPIRY_S:
                meeting.sent = None if is_periodic else meeting.sent
                self._review_meeting(member, meeting, now)
            else:
                self._on_absent(member, meeting, is_connected=member in connected)

    def _on_absent(self, member: MemberId, meeting: _Meeting, *, is_connected: bool) -> None:
        """End a reported split, because the peer has stopped or has joined this generation."""
        meeting.both_run_since = meeting.blocked_since = math.inf
        if (last := meeting.reported) is not None and last.is_split:
            self._report(meeting, GenerationMet(member, last.generation, last.index, False, False, last.name))
        if is_connected:
            self._send(member)

    def _review_meeting(self, member: MemberId, meeting: _Meeting, now: float) -> None:
        """Apply the rule to one running peer."""
        comparison = self._compare(meeting, now)
        has_host = self._has_host()
        we_played = self._has_played(comparison)
        if meeting.sent != (has_host, we_played):
            meeting.sent = has_host, we_played
            self._send(member, meeting.theirs, we_played, comparison.matched)

        both_run = has_host and meeting.theirs.has_host
        meeting.have_both_run |= both_run
        meeting.both_run_since = min(meeting.both_run_since, now) if both_run else math.inf
        is_blocked = _is_blocked(meeting, has_host=has_host, we_played=we_played)
        meeting.blocked_since = min(meeting.blocked_since, now) if is_blocked else math.inf
        if both_run and None in (we_played, meeting.they_played) and now - meeting.both_run_since < UNKNOWN_S:
            return
        if both_run and is_blocked:
            meeting.blocked_since = -math.inf  # no election can resolve this, so there is nothing to wait for
        is_split = now - meeting.blocked_since >= UNKNOWN_S or now - meeting.both_run_since >= SPLIT_S
        name = self._directory.info(member).sanitized().name
        index = comparison.shared.index
        self._report(
            meeting, GenerationMet(member, meeting.generation, index, meeting.theirs.has_host, is_split, name)
        )

        is_due = self._is_safe_to_leave(comparison) and self._should_join(meeting, we_played, now)
        if is_due and self._stop_if_log_ends_at(comparison.end):
            self._leave(meeting, comparison, attempts=1)

    def _compare(self, meeting: _Meeting, now: float) -> Comparison:
        theirs = meeting.theirs
        if isinstance(theirs, LineageWithLogEnds):
            committed = theirs.committed
        elif now - meeting.began_at >= OLDER_LIBRARY_S:
            committed = theirs.line[0].index  # an older library reports only the end of its log
        else:
            committed = LogIndex(0)
        departures: list[LogEnd] = []
        for each in self._meetings.values():
            if isinstance(each.theirs, LineageWithLogEnds):
                departures += each.theirs.departures
        return self._histories.compare(theirs, committed, departures)

    def _has_played(self, comparison: Comparison) -> bool | None:
        """Return whether this side has played, or None if this member cannot tell."""
        if self._replica.is_witness:
            return None
        if comparison.needs_consent:
            return True
        return False if comparison.is_final and comparison.is_current else None

    def _is_safe_to_leave(self, comparison: Comparison) -> bool:
        """Return whether this member may give up its history without consent."""
        if comparison.is_final and not comparison.needs_consent:
            return True
        membership = self._engine.view.membership
        if not self._replica.is_witness or membership is None:
            return False
        # Every committed entry was also held by one of these players, which kept it or agreed to lose it.
        return membership.all_voters - membership.witnesses <= set(self._foreign_peers())

    def _should_join(self, meeting: _Meeting, we_played: bool | None, now: float) -> bool:
        """Return whether this member, which has nothing to lose, is the one that moves."""
        is_allowed = self._context.settings.rejoins and meeting.generation != self._refused_by
        if not (is_allowed and meeting.theirs.has_host and self._may_join(meeting)):
            return False
        if self._has_host():
            return we_played is False and (meeting.they_played is not False or self._yields_to(meeting))
        # A witness, or a follower that lags behind, may not know that its side has played and needs its vote.
        may_be_needed = meeting.have_both_run or self._replica.is_witness
        return now - self._no_quorum_since >= (OUTAGE_S if may_be_needed else 0.0)

    def _yields_to(self, meeting: _Meeting) -> bool:
        return _yields(self._generations.lineage(), meeting.theirs.line)

    def _foreign_peers(self) -> tuple[MemberId, ...]:
        return self._engine.with_peers(lambda peers, _: peers.of_other_generations)

    def _has_host(self) -> bool:
        """Return whether this side has a leader. After a pause, a member may follow one that has forked."""
        leader = self._engine.view.leader
        return leader is not None and leader not in self._foreign_peers()

    def _send(
        self, member: MemberId, theirs: Lineage | None = None, has_played: bool | None = None, matched: int = 0
    ) -> None:
        """Send this member's lineage in each form, from the newest down to the one that the peer has used."""
        # Read the commit index first. If it were newer than `line`, it could refer to other entries.
        committed = self._engine.with_core(lambda core, _: core.commit_index)
        line = self._generations.lineage()[:LINEAGE_MAX]
        has_host = self._has_host()
        departures = self._generations.departures_from(theirs.line[0].generation) if theirs else ()
        given_up = self._generations.given_up_by(member)
        forms = (
            LineageWithLogEnds(
                line, has_host, has_played, LogIndex(matched), committed, departures[-DEPARTURES_MAX:], given_up
            ),
            LineageWithMoves(line, has_host, has_played, LogIndex(matched)),
            Lineage(line, has_host),
        )

        def send(peers: Peers, now: float) -> None:
            for message in forms:
                peers.send_to_joiner(member, message, now)
                if type(message) is type(theirs):
                    return

        self._loop.with_peers(send)

    def _report(self, meeting: _Meeting, event: GenerationMet) -> None:
        last = meeting.reported
        if last is None or _outline(last) != _outline(event):
            meeting.reported = event
            self._context.events.put(event)

    # --- moving ---

    def _may_join(self, meeting: _Meeting) -> bool:
        """Return False if this would be a return to an earlier generation, and the peer is too old to allow it."""
        return (
            isinstance(meeting.theirs, LineageWithMoves) or meeting.generation not in self._generations.visited()
        )

    def _met_in(self, generation: Generation) -> dict[MemberId, _Meeting]:
        """Return the peers that can admit this member to `generation`, with the most recently heard first."""
        latest_first = sorted(self._meetings.items(), key=lambda item: -item[1].heard_at)
        met = {member: each for member, each in latest_first if each.generation == generation}
        met = {member: each for member, each in met.items() if not each.is_joining} or met
        newer = {member: each for member, each in met.items() if isinstance(each.theirs, LineageWithMoves)}
        return newer or met

    def rejoin(self, generation: Generation) -> None:
        """Give up this member's history as it now stands, and move to `generation`."""
        met = self._met_in(generation)
        if not met:
            raise UsageError(
                "cannot rejoin that generation (branch of the cluster's history), because this member has "
                "not met any of its members; wait for a GenerationMet event"
            )
        meeting = next(iter(met.values()))
        if not self._may_join(meeting):
            raise Refused(
                "cannot return to that game: this member has already belonged to that generation, and its members "
                "run an older version of the library; update them, or join with a ticket and a new storage file"
            )
        now = self._loop.clock()
        has_host = self._has_host()
        if (has_host and self._is_given_up(generation, now)) or self._generations.is_leaving:
            return  # if the other side gave up first, this game is the one that remains
        # If both sides stop at once, neither finds a host. One gives up first, resumes, and admits the other.
        is_persistent = meeting.theirs.has_host and (not has_host or self._yields_to(meeting))
        self._engine.stop()
        self._leave(meeting, self._compare(meeting, now), attempts=2 if is_persistent else 1)

    def _is_given_up(self, generation: Generation, now: float) -> bool:
        """Return whether a generation's members have just left it for this one, so that it no longer runs."""
        met = [each for each in self._meetings.values() if each.generation == generation]
        recent = [each for each in met if now - each.heard_at <= EXPIRY_S]
        is_running = any(each.theirs.has_host and not each.is_joining for each in recent)
        return not is_running and any(each.is_joining for each in recent)

    def _stop_if_log_ends_at(self, end: TermEnd) -> bool:
        """Stop the engine, unless the heartbeat thread has accepted entries that the decision did not cover."""

        def stop(core: Core, now: float) -> bool:
            is_unchanged = TermEnd(core.log.last_term, core.log.last_index) == end
            if is_unchanged:
                self._engine.stop()
            return is_unchanged

        return self._engine.with_core(stop)

    def _leave(self, meeting: _Meeting, comparison: Comparison, *, attempts: int) -> None:
        """Store a plan to join the peer's generation, and then stop the member with `Superseded`.

        The engine must have stopped already. Otherwise, it could confirm a move while the plan is being written.
        """
        generation = meeting.generation
        visited = sorted(self._generations.visited(), key=lambda each: (each != generation, each))
        contacts = self._met_in(generation)
        plan = Rejoin(
            generation=generation,
            left=self._engine.generation,
            end=comparison.end,
            fork_index=comparison.shared.index,
            moves_after=comparison.matched if comparison.has_moves else None,
            has_play=comparison.has_play or not comparison.is_final,
            been=tuple(visited[:PAST_GENERATIONS_MAX]),
            contacts=tuple(map(self._directory.info, contacts))[:REJOIN_CONTACTS_MAX],
            is_by_request=any(isinstance(each.theirs, LineageWithMoves) for each in contacts.values()),
            attempts=attempts,
        )
        self._generations.is_leaving = True
        error = Superseded(
            "this member stopped in order to move to another branch of the cluster's history (generation "
            f"{generation.hex()[:6]}); open the same storage file again to finish rejoining"
        )
        note = partial(self._context.storage.set_note, NOTE_REJOIN, REJOIN_CODEC.encode(plan))
        self._engine.writer.run(note, lambda _: self._context.lifecycle.stop(error))


def _is_blocked(meeting: _Meeting, *, has_host: bool, we_played: bool | None) -> bool:
    """Return whether a side has a host, but play keeps the other side's member from joining it."""
    if has_host and meeting.theirs.has_host:
        return we_played is not False and meeting.they_played is not False
    if has_host:
        # A peer with an older library gives up its play whenever it has no quorum.
        return isinstance(meeting.theirs, LineageWithLogEnds) and meeting.they_played is True
    return meeting.theirs.has_host and we_played is True


def _outline(event: GenerationMet) -> tuple[Generation, bool, bool]:
    return event.generation, event.has_host, event.is_split


def _yields(mine: Sequence[Ancestor], theirs: Sequence[Ancestor]) -> bool:
    """Break the tie between two sides that are both willing to move. Exactly one of the two gets True.

    The side that has forked more often moves. It usually has fewer members, so a majority is not disturbed.
    """
    ranks = [(len(line[:LINEAGE_MAX]), line[0].generation) for line in (mine, theirs)]
    return ranks[0] > ranks[1]
