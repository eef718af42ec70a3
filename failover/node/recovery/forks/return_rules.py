"""Decides what a member does with a peer's answer to its `Inquiry`, as a pure function.

An answer is *verified* if its sender is a member that this one knows, or has proved that it holds this member's
newest `psk`. Any other sender may only have copied the cluster's id from a ticket, so its answer never changes the
storage without consent. docs/internals/forks.md explains the rules, and tests/unit/node/test_return_rules.py lists
their cases.
"""

import enum
from dataclasses import KW_ONLY

from failover.ids import immutable
from failover.messages import Standing
from failover.node.recovery.forks.fork_rules import SPLIT_S, UNKNOWN_S, Decision, MeetingFacts, Report

OTHER_ANSWERS_S = 0.75
"""How long a question waits for the answers of other peers, which may make it unnecessary."""


class Step(enum.Enum):
    """The result of `next_step`."""

    WAIT = enum.auto()
    CONNECT = enum.auto()
    """Take the peer's secrets and member list, and catch up as a follower."""
    JOIN = enum.auto()
    """Give up this history for the peer's, which loses nothing."""
    ASK = enum.auto()
    """Report a split, so that the player can give up this history."""
    STOP = enum.auto()
    """Stop as a member that has been removed."""
    REPORT_REMOVAL = enum.auto()
    """Report that the peer's game has removed this member, but keep this history."""
    REPORT_PAUSE = enum.auto()
    """Report that the game which the player has asked for cannot admit anyone now."""
    REPORT_UNVERIFIED = enum.auto()
    """Report to a waiting player that a game is running, which they could ask for."""


@immutable
class AnswerFacts:
    """What a member knows about one answer, in addition to the `MeetingFacts`."""

    _: KW_ONLY
    standing: Standing
    is_verified: bool
    is_typed: bool
    """Whether the player has asked for this peer's game, by entering its code or ticket."""
    is_same_generation: bool
    has_better_contact: bool
    """Whether a meeting, or a verified answer if this one is not, already concerns the peer's generation."""
    are_all_there: bool
    """Whether every player that this member knows has answered from the peer's generation."""
    answered_s: float
    """How long the peer has been answering."""
    is_asking: bool
    """Whether the previous step was ASK."""


def next_step(answer: AnswerFacts, meeting: MeetingFacts, decision: Decision) -> Step:
    """Return what to do about an answer. `decision` is that of `fork_rules`, as if the peer were trusted."""
    if answer.standing is Standing.UNDECIDED:
        return Step.WAIT
    is_worth_reporting = answer.answered_s >= UNKNOWN_S and not answer.has_better_contact
    if not (answer.is_verified or answer.is_typed):
        return _hint(answer, meeting) if is_worth_reporting else Step.WAIT
    if answer.standing is Standing.REMOVED:
        return _after_removal(answer, meeting)
    has_seat = answer.is_verified and answer.standing is not Standing.UNKNOWN
    if has_seat and answer.is_same_generation:
        return Step.CONNECT
    is_in_that_game = answer.is_same_generation and meeting.ours.has_host
    if is_in_that_game or answer.has_better_contact:
        return Step.WAIT
    if not meeting.theirs.has_host:
        return Step.REPORT_PAUSE if answer.is_typed and is_worth_reporting else Step.WAIT
    if has_seat and decision.joins:
        return Step.JOIN
    should_ask = decision.report is Report.SPLIT if has_seat else _has_waited(answer, meeting)
    return Step.ASK if should_ask else Step.WAIT


def _hint(answer: AnswerFacts, meeting: MeetingFacts) -> Step:
    """An answer that is neither verified nor asked for is shown only to a player who is waiting anyway."""
    if not meeting.theirs.has_host or meeting.no_quorum_s is None:
        return Step.WAIT
    return Step.REPORT_REMOVAL if answer.standing is Standing.REMOVED else Step.REPORT_UNVERIFIED


def _after_removal(answer: AnswerFacts, meeting: MeetingFacts) -> Step:
    # A removal holds only in one generation. A player who has not answered may keep the seat in another.
    is_final = answer.is_same_generation or (meeting.is_safe_to_leave and answer.are_all_there)
    return Step.STOP if answer.is_verified and is_final else Step.REPORT_REMOVAL


def _has_waited(answer: AnswerFacts, meeting: MeetingFacts) -> bool:
    """A running game is disturbed only once the other side has had time to join it."""
    is_player_waiting = answer.is_typed or not meeting.ours.has_host
    return answer.is_asking or answer.answered_s >= (OTHER_ANSWERS_S if is_player_waiting else SPLIT_S)
