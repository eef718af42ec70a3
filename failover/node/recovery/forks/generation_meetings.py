"""Exchanges `Lineage` messages with members of other generations, and executes the decisions of `fork_rules`.

Members of a new generation keep contacting the members that were left behind. Two such members exchange only join
messages and `Lineage` messages, from which `histories` computes what this member would lose by moving.
"""

from dataclasses import replace
from functools import partial
from typing import NoReturn

from failover.errors import UsageError
from failover.events import GenerationMet
from failover.ids import Generation, LogIndex, MemberId, mutable
from failover.messages import (
    DEPARTURES_MAX,
    LINEAGE_MAX,
    GenerationEnded,
    Lineage,
    LineageV1,
)
from failover.net.peers import Peers
from failover.node.bootstrap.rejoin import NOTE_REFUSED_BY
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.recovery.forks import fork_rules, leaving
from failover.node.recovery.forks.fork_rules import Comparison, MeetingFacts, MeetingTimers, Report, Side, Typed
from failover.node.recovery.forks.generations import Generations
from failover.node.recovery.forks.histories import Histories
from failover.node.recovery.forks.kicks import Kicks
from failover.node.recovery.forks.typed_game import TypedGame
from failover.node.runtime.context import NodeContext
from failover.util.signals import Poller
from failover.util.trio_tools import ki_protected

ANNOUNCE_INTERVAL_S = 1.0
EXPIRY_S = 5.0
"""A peer that has sent no `Lineage` for this many seconds no longer counts as running."""


@mutable
class _Meeting:
    """What this member knows about one peer in another generation."""

    theirs: Lineage
    heard_at: float
    blocked_at: float
    """When play last kept a member from joining a side that has a host, or may have."""
    timers: MeetingTimers = MeetingTimers()
    is_joining: bool = False
    """Whether the peer has asked to join this member's generation since it last reported its own."""
    sent: Side | None = None
    """What the peer was last sent about this side."""
    reported: GenerationMet | None = None
    may_follow: bool = False
    """Whether this member would join the peer's generation by itself, once that has a host."""

    @property
    def generation(self) -> Generation:
        return self.theirs.line[0].generation


@ki_protected
class GenerationMeetings:
    """Tracks the peers in other generations with which this member can connect as a member."""

    def __init__(
        self,
        context: NodeContext,
        directory: PeerDirectory,
        generations: Generations,
        typed_game: TypedGame,
    ) -> None:
        self.kicks = Kicks(context)
        self.typed_game = typed_game
        self.has_ended = False
        """Whether the application has ended the game here. This only informs the players of other generations."""
        self.ended_generations: dict[MemberId, Generation] = {}
        """The latest generation that each peer has reported as ended."""
        self._context, self._directory, self._generations = context, directory, generations
        self._loop, self._engine, self._replica = context.loop, context.loop.engine, context.replica
        self._histories = Histories(context, generations)
        self._refused_by = context.storage.get_note(NOTE_REFUSED_BY)
        if self._refused_by:  # try again on the next start
            self._engine.writer.run(partial(context.storage.set_note, NOTE_REFUSED_BY, b""), lambda _: None)
        self._meetings: dict[MemberId, _Meeting] = {}
        self._no_quorum_since: float | None = None
        self._no_leader_since: float | None = None

    def is_relative(self, sender: MemberId) -> bool:
        """Return whether `sender` is a current or former member. No other peer can be in another generation."""
        return sender in self._directory.former or sender in self._directory.members

    @property
    def is_settled(self) -> bool:
        """Whether this member may report its generation. Peers must not learn of one before it is on disk."""
        return not (self._generations.is_switching or self._engine.is_stopped)

    def is_in_contact(self, member: MemberId) -> bool:
        """Return whether a peer is connected in this generation, or is reporting another one."""
        if not (self.is_relative(member) and self._engine.is_connected(member)):
            return False
        return member not in self._foreign_peers() or self._is_reporting(member)

    def generation_of(self, member: MemberId) -> Generation | None:
        """Return the generation of a peer that `is_in_contact`, or else None."""
        if self._is_reporting(member):
            return self._meetings[member].generation
        return self._engine.generation if self.is_in_contact(member) else None

    @property
    def no_quorum_s(self) -> float | None:
        """See `MeetingFacts`. Voters that respond but cannot elect a leader, as with a full disk, do not count."""
        now = self._loop.clock()
        if self._no_quorum_since is not None:
            return now - self._no_quorum_since
        if self._no_leader_since is not None and now - self._no_leader_since >= fork_rules.OUTAGE_S:
            return now - self._no_leader_since
        return None

    def is_meeting(self, generation: Generation) -> bool:
        """Return whether a member of `generation` that has a host is reporting to this member."""
        met = self._met_in(generation)
        return any(each.theirs.has_host and self._is_reporting(member) for member, each in met.items())

    def _is_reporting(self, member: MemberId) -> bool:
        meeting = self._meetings.get(member)
        is_recent = meeting is not None and self._loop.clock() - meeting.heard_at <= EXPIRY_S
        return is_recent and member in self._foreign_peers()

    @property
    def ahead(self) -> dict[MemberId, bool]:
        """The peers that this member would follow, if they have a host (True) or else further play (False)."""
        followed = {member: each.theirs for member, each in self._reporting().items() if each.may_follow}
        return {member: each.has_host for member, each in followed.items() if each.has_host or each.has_played}

    @property
    def diverged(self) -> set[MemberId]:
        """The peers that this member would not follow by itself."""
        return {member for member, each in self._reporting().items() if not each.may_follow}

    def _reporting(self) -> dict[MemberId, _Meeting]:
        return {member: each for member, each in sorted(self._meetings.items()) if self._is_reporting(member)}

    def forget(self, member: MemberId) -> None:
        """Treat a peer's next report as its first."""
        self._meetings.pop(member, None)

    async def run(self) -> NoReturn:
        """Keep contacting the members that were left behind, and repeat this member's `Lineage`."""
        poller = Poller(self._context.lifecycle.status_changed, ANNOUNCE_INTERVAL_S)
        while True:
            self._loop.with_peers(self._connect)
            self.review(is_periodic=True)
            await poller.wait(is_idle=not (self._directory.former or self._meetings or self._foreign_peers()))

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
            self._context.lifecycle.notify_status()
        else:
            known.theirs, known.heard_at = lineage, now
            known.is_joining = False
        self.review()

    def on_older_lineage(self, sender: MemberId) -> None:
        """Answer a peer that cannot read a `Lineage`, so that it asks to join instead of waiting forever.

        The host then admits it, or asks it to update. This member never moves to such a peer's generation.
        """
        if sender not in self._meetings and self.is_settled:
            message = LineageV1(self._generations.lineage()[:LINEAGE_MAX], self._has_host())
            self._loop.with_peers(lambda peers, now: peers.send_to_joiner(sender, message, now))

    def on_ended(self, sender: MemberId, generation: Generation) -> None:
        if self.ended_generations.get(sender) != generation:
            self.ended_generations[sender] = generation
            self._context.lifecycle.notify_status()

    def report_end(self, member: MemberId) -> None:
        """Send `GenerationEnded` to a peer, if that applies."""
        if self.has_ended and self.is_settled:
            message = GenerationEnded(self._engine.generation)
            self._loop.with_peers(lambda peers, now: peers.send_to_joiner(member, message, now))

    def on_rejoin_request(self, sender: MemberId) -> None:
        """Record that a peer is giving up its generation for this one."""
        if sender in self._meetings:
            self._meetings[sender].is_joining = True

    def review(self, *, is_periodic: bool = False) -> None:
        """Send any change to the peers in other generations, report the meetings, and move if the rule says so."""
        view, now = self._engine.view, self._loop.clock()
        has_no_quorum = view.leader is None and view.quorum_loss is not None
        self._no_quorum_since = fork_rules.held_since(self._no_quorum_since, has_no_quorum, now)
        self._no_leader_since = fork_rules.held_since(self._no_leader_since, view.leader is None, now)
        if not self.is_settled:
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
        meeting.timers = meeting.timers.interrupted()
        if (last := meeting.reported) is not None and last.is_split:
            meeting.blocked_at = now = self._loop.clock()
            event = self.end_of(last)
            # A fork or a restart on either side drops the connection for a moment, and so does a rejoin.
            if event.ended_by == "rejoin" or now - meeting.heard_at > EXPIRY_S:
                self._report(meeting, event)
        if is_connected:
            self._send(member)

    def end_of(self, split: GenerationMet) -> GenerationMet:
        """Return the event that ends a split with a peer that no longer reports another generation."""
        peer = split.member
        is_reachable = self._engine.is_connected(peer) or self._directory.is_present(peer)
        has_joined = is_reachable and peer in self._engine.view.members and peer not in self._foreign_peers()
        event = GenerationMet(peer, split.generation, split.index, has_host=False, name=split.name)
        return replace(event, ended_by="rejoin" if has_joined else "silence")

    def _review_meeting(self, member: MemberId, meeting: _Meeting, now: float) -> None:
        """Apply the rule to one running peer."""
        comparison = self._compare(meeting)
        facts = self.facts_about(meeting.theirs, comparison)
        decision = fork_rules.decide(facts, meeting.timers, now)
        meeting.timers = decision.timers
        if decision.timers.blocked_since is not None:
            meeting.blocked_at = now
        meeting.may_follow = facts.may_join and not comparison.needs_consent
        if meeting.sent != facts.ours:
            meeting.sent = facts.ours
            self._send(member, meeting.theirs, facts.ours.has_played, comparison.matched)
        if decision.report is not Report.NOT_YET:
            last_name = meeting.reported.name if meeting.reported is not None else ""
            name = self._directory.info(member).sanitized().name or last_name  # a removal deletes the name
            index = comparison.shared.index
            # A split outlasts a fork on either side, and an election while the other side is paused.
            was_split = meeting.reported is not None and meeting.reported.is_split
            is_still_split = was_split and now - meeting.blocked_at < fork_rules.UNKNOWN_S
            is_split = decision.report is Report.SPLIT or is_still_split
            kicked = self.kicks.after(comparison.matched) if is_split else ()
            has_host = meeting.theirs.has_host
            event = GenerationMet(member, meeting.generation, index, has_host, is_split, name, kicked=kicked)
            self._report(meeting, event)
        if decision.joins and leaving.stop_if_log_ends_at(self._engine, comparison.end):
            self._leave(meeting, comparison, attempts=1)

    def facts_about(self, theirs: Lineage, comparison: Comparison) -> MeetingFacts:
        """Collect the inputs of `fork_rules.decide`."""
        is_witness = self._replica.is_witness
        generation = theirs.line[0].generation
        typed = self.typed_game.leads_to(generation)
        is_allowed = self._context.settings.rejoins and generation != self._refused_by
        return MeetingFacts(
            ours=Side(self._has_host(), fork_rules.has_played(comparison, is_witness=is_witness)),
            theirs=Side(theirs.has_host, theirs.has_played),
            is_safe_to_leave=fork_rules.is_safe_to_leave(
                comparison, is_abandoned_witness=is_witness and self._have_all_voters_left()
            ),
            no_quorum_s=self.no_quorum_s,
            may_join=is_allowed and typed in (Typed.NOTHING, Typed.THEIRS),
            typed=typed,
            yields=self._yields_to(theirs),
            is_witness=is_witness,
        )

    def _compare(self, meeting: _Meeting) -> Comparison:
        departures = [end for each in self._meetings.values() for end in each.theirs.departures]
        return self._histories.compare(meeting.theirs, departures)

    def _have_all_voters_left(self) -> bool:
        membership = self._engine.view.membership
        if membership is None:
            return False
        return membership.all_voters - membership.witnesses <= set(self._foreign_peers())

    def _yields_to(self, theirs: Lineage) -> bool:
        return fork_rules.yields(self._generations.lineage(), theirs.line)

    def _foreign_peers(self) -> tuple[MemberId, ...]:
        return self._engine.with_peers(lambda peers, _: peers.of_other_generations)

    def _has_host(self) -> bool:
        """Return whether this side has a leader. After a pause, a member may follow one that has forked."""
        leader = self._engine.view.leader
        return leader is not None and leader not in self._foreign_peers()

    def own_lineage(self, member: MemberId, generation: Generation | None) -> Lineage:
        """Describe this member's history to a peer in `generation`, without comparing the two."""
        # Read the commit index first. If it were newer than `line`, it could refer to other entries.
        committed = self._engine.with_core(lambda core, _: core.commit_index)
        departures = self._generations.departures_from(generation) if generation else ()
        return Lineage(
            line=self._generations.lineage()[:LINEAGE_MAX],
            has_host=self._has_host(),
            has_played=None,
            matched=LogIndex(0),
            committed=committed,
            departures=departures[-DEPARTURES_MAX:],
            given_up=self._generations.given_up_by(member),
        )

    def _send(
        self, member: MemberId, theirs: Lineage | None = None, has_played: bool | None = None, matched: int = 0
    ) -> None:
        self.report_end(member)
        own = self.own_lineage(member, theirs.line[0].generation if theirs else None)
        message = replace(own, has_played=has_played, matched=LogIndex(matched))
        self._loop.with_peers(lambda peers, now: peers.send_to_joiner(member, message, now))

    def _report(self, meeting: _Meeting, event: GenerationMet) -> None:
        last = meeting.reported
        if last is None or _outline(last) != _outline(event):
            meeting.reported = event
            self._context.events.put(event)

    # --- moving ---

    def _met_in(self, generation: Generation) -> dict[MemberId, _Meeting]:
        """Return the peers that can admit this member to `generation`, with the most recently heard first."""
        latest_first = sorted(self._meetings.items(), key=lambda item: -item[1].heard_at)
        met = {member: each for member, each in latest_first if each.generation == generation}
        return {member: each for member, each in met.items() if not each.is_joining} or met

    def rejoin(self, generation: Generation) -> None:
        """Give up this member's history as it now stands, and move to `generation`."""
        met = self._met_in(generation)
        if not met:
            raise UsageError(
                "cannot rejoin that generation (branch of the cluster's history), because this member has "
                "not met any of its members; wait for a GenerationMet event"
            )
        meeting = next(iter(met.values()))
        now = self._loop.clock()
        has_host = self._has_host()
        if (has_host and self._is_given_up(generation, now)) or self._generations.is_leaving:
            return  # if the other side gave up first, this game is the one that remains
        # If both sides stop at once, neither finds a host. One gives up first, resumes, and admits the other.
        is_persistent = meeting.theirs.has_host and (not has_host or self._yields_to(meeting.theirs))
        self._engine.stop()
        self._leave(meeting, self._compare(meeting), attempts=2 if is_persistent else 1)

    def _is_given_up(self, generation: Generation, now: float) -> bool:
        """Return whether a generation's members have just left it for this one, so that it no longer runs."""
        met = [each for each in self._meetings.values() if each.generation == generation]
        recent = [each for each in met if now - each.heard_at <= EXPIRY_S]
        is_running = any(each.theirs.has_host and not each.is_joining for each in recent)
        return not is_running and any(each.is_joining for each in recent)

    def _leave(self, meeting: _Meeting, comparison: Comparison, *, attempts: int) -> None:
        contacts = self._met_in(meeting.generation)
        plan = leaving.plan_rejoin(
            self._generations,
            meeting.generation,
            comparison,
            [self._directory.info(each) for each in contacts],
            attempts=attempts,
        )
        leaving.leave(self._context, self._generations, plan, comparison)


def _outline(event: GenerationMet) -> tuple[object, ...]:
    return event.generation, event.has_host, event.is_split, event.kicked
