"""Decides what a member does when it meets another generation, as pure functions of facts and time.

Generations are never merged, so one side must give up its history. There is one safety rule, `is_safe_to_leave`:
**a member that has played leaves only when its application calls `rejoin`.** A member has *played* if it holds
play that may have been confirmed, and that the other side lacks. The rest of this module is policy.

docs/internals/forks.md explains the rules, and tests/unit/node/test_fork_rules.py lists their cases.
"""

import enum
from collections.abc import Sequence
from dataclasses import KW_ONLY, replace

from failover.ids import LogIndex, immutable
from failover.messages import LINEAGE_MAX
from failover.state.log_records import Ancestor, TermEnd

UNKNOWN_S = 3.0
"""How long a side gets to elect a host, or to find out that it has not played, before a split is reported.

A witness never finds out.
"""
OUTAGE_S = 5.0
"""How long a member waits for its quorum before it leaves a side on which other members may have played."""
SPLIT_S = 10.0
"""Two sides that are still running after this many seconds are reported as split, whichever should have moved."""


@immutable
class Comparison:
    """How this member's log relates to a peer's history."""

    end: TermEnd
    """The last entry of the local log. The comparison says nothing about later entries."""
    shared: Ancestor
    """The newest generation that both histories have."""
    matched: LogIndex
    """The index up to which the two logs are known to match."""
    has_moves: bool
    """Whether any play follows `matched`, even if it was never confirmed."""
    has_play: bool
    """Whether play that may have been confirmed follows `matched`."""
    is_loss_accepted: bool
    """Whether an administrator has agreed to give up all of that play."""
    is_final: bool
    """False while the peer holds some of this member's play in entries that its leader could still overwrite."""
    is_current: bool
    """Whether this member has caught up with its own generation, so that the result holds for its whole side."""
    last_play: LogIndex = LogIndex(0)
    """The index of the last play in the local log that may have been confirmed."""

    @property
    def needs_consent(self) -> bool:
        """Whether only an explicit `rejoin` may give up this history."""
        return self.has_play and not self.is_loss_accepted


def is_safe_to_leave(comparison: Comparison, *, is_abandoned_witness: bool = False) -> bool:
    """Return whether a member may give up its history without consent.

    A witness can neither recognize play nor give consent. It is *abandoned* once all players that voted beside it
    have left. Every committed entry was also held by one of them, which kept it or agreed to lose it.
    """
    return is_abandoned_witness or (comparison.is_final and not comparison.needs_consent)


def has_played(comparison: Comparison, *, is_witness: bool = False) -> bool | None:
    """Return whether a member's side has played, or None if the member cannot tell."""
    if is_witness:
        return None
    if comparison.needs_consent:
        return True
    if comparison.is_final and comparison.is_current:
        return False
    return None


def yields(mine: Sequence[Ancestor], theirs: Sequence[Ancestor]) -> bool:
    """Break the tie between two sides that are both willing to move. Exactly one of the two gets True.

    The side that has forked more often moves. It usually has fewer members, so a majority is not disturbed.
    """
    ranks = [(len(line[:LINEAGE_MAX]), line[0].generation) for line in (mine, theirs)]
    return ranks[0] > ranks[1]


@immutable
class Side:
    """One of the two generations, as far as this member knows it."""

    has_host: bool
    has_played: bool | None


class Typed(enum.Enum):
    """Where the new code or ticket leads that the player has typed."""

    NOTHING = enum.auto()
    THEIRS = enum.auto()
    ELSEWHERE = enum.auto()
    """It leads to another copy than the peer's, or has yet to be resolved."""
    UNANSWERED = enum.auto()


@immutable
class MeetingFacts:
    """What a member knows about itself and one running peer in another generation."""

    _: KW_ONLY
    ours: Side
    theirs: Side
    is_safe_to_leave: bool
    no_quorum_s: float | None
    """How long this member has lacked a quorum, or None if it has a leader or may be about to elect one."""
    may_join: bool = True
    """False if `Settings.rejoins` is off, the other side cannot take this member back, or the player has asked for
    another copy.
    """
    typed: Typed = Typed.NOTHING
    yields: bool = False
    is_witness: bool = False


@immutable
class MeetingTimers:
    """What `decide` remembers about one peer. A time is None while its condition does not hold."""

    both_run_since: float | None = None
    blocked_since: float | None = None
    """Since when a side has had a host without either member being able to join the other by itself."""
    is_deadlocked: bool = False
    """Whether both sides have had a host while blocked. No election can resolve that."""
    have_both_run: bool = False

    def interrupted(self) -> MeetingTimers:
        """Return the timers after the peer has stopped responding."""
        return MeetingTimers(have_both_run=self.have_both_run)


class Report(enum.Enum):
    """Which `GenerationMet` event describes a meeting."""

    NOT_YET = enum.auto()
    MET = enum.auto()
    SPLIT = enum.auto()


@immutable
class Decision:
    """The result of `decide`."""

    timers: MeetingTimers
    report: Report
    joins: bool
    """Whether this member gives up its history for the peer's now."""


def decide(facts: MeetingFacts, timers: MeetingTimers, now: float) -> Decision:
    """Return what a member does about one peer. Pass the timers of the previous decision about that peer."""
    timers = _advanced(timers, facts, now)
    if facts.typed is Typed.ELSEWHERE:  # a question about this copy could hide the one about the typed copy
        return Decision(timers, Report.MET, joins=False)
    is_undetermined = None in (facts.ours.has_played, facts.theirs.has_played)
    have_just_met = timers.both_run_since is not None and not _has_lasted(timers.both_run_since, UNKNOWN_S, now)
    if is_undetermined and have_just_met:
        return Decision(timers, Report.NOT_YET, joins=False)
    if timers.both_run_since is not None and timers.blocked_since is not None:
        timers = replace(timers, is_deadlocked=True)
    is_split = (
        timers.is_deadlocked
        or _has_lasted(timers.blocked_since, UNKNOWN_S, now)
        or _has_lasted(timers.both_run_since, SPLIT_S, now)
    )
    joins = facts.is_safe_to_leave and _should_move(facts, timers)
    return Decision(timers, Report.SPLIT if is_split else Report.MET, joins)


def _advanced(timers: MeetingTimers, facts: MeetingFacts, now: float) -> MeetingTimers:
    both_run = facts.ours.has_host and facts.theirs.has_host
    is_blocked = _is_blocked(facts)
    return MeetingTimers(
        both_run_since=held_since(timers.both_run_since, both_run, now),
        blocked_since=held_since(timers.blocked_since, is_blocked, now),
        is_deadlocked=timers.is_deadlocked and is_blocked,
        have_both_run=timers.have_both_run or both_run,
    )


def _is_blocked(facts: MeetingFacts) -> bool:
    """Return whether a side has a host, but play or a typed code keeps the other member from joining it."""
    ours = facts.ours
    theirs = facts.theirs
    if ours.has_host and theirs.has_host:
        return ours.has_played is not False and theirs.has_played is not False
    if ours.has_host:
        return theirs.has_played is True
    return theirs.has_host and (ours.has_played is True or facts.typed is Typed.UNANSWERED)


def _should_move(facts: MeetingFacts, timers: MeetingTimers) -> bool:
    """Return whether this member, which has nothing to lose, is the one that moves."""
    if not (facts.may_join and facts.theirs.has_host):
        return False
    if facts.typed is Typed.THEIRS and facts.theirs.has_played:
        return True  # waiting would let this side elect a host and play
    if facts.ours.has_host:
        return facts.ours.has_played is False and (facts.theirs.has_played is not False or facts.yields)
    if facts.no_quorum_s is None:
        return False
    # A witness, or a follower that lags behind, may not know that its side has played and needs its vote.
    may_be_needed = timers.have_both_run or facts.is_witness
    return not may_be_needed or facts.no_quorum_s >= OUTAGE_S


def held_since(since: float | None, holds: bool, now: float) -> float | None:
    """Return since when a condition has held without interruption, given the previous result."""
    if not holds:
        return None
    return now if since is None else since


def _has_lasted(since: float | None, seconds: float, now: float) -> bool:
    return since is not None and now - since >= seconds
