"""Works out what this member would lose by giving up its history for that of a peer in another generation.

`fork_rules` decides from the result. This module divides the local log into three ranges:

    1 ........ matched | ........ confirmable | ........ last index
    the peer's side      may have been           never confirmed through
    has these too        confirmed               this member

Only play in the middle range is a loss. Whatever is unknown widens that range, and counts as play.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from failover.ids import LogEnd, LogIndex, MemberId, immutable
from failover.messages import Lineage
from failover.node.bootstrap.fallback import Play, stored_play
from failover.node.bootstrap.history_notes import OWN_TERMS_MAX
from failover.node.recovery.forks.fork_rules import Comparison
from failover.node.recovery.forks.generations import Generations
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core, LogReader
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from failover.state.log_records import Ancestor, TermEnd


@immutable
class _LogFacts:
    """What `Histories` reads from the Raft core in one step, because another thread can change the log."""

    end: TermEnd
    matched: LogIndex
    confirmable: LogIndex
    given_up: LogIndex
    unapplied: Sequence[Entry]
    is_current: bool


class Histories:
    """Compares this member's history with those of its peers."""

    def __init__(self, context: NodeContext, generations: Generations) -> None:
        self._me = context.me
        self._engine = context.loop.engine
        self._replica = context.replica
        self._generations = generations
        self._fallback_play = stored_play(context.storage)
        self._previewed_end: TermEnd | None = None
        self._previewed_moves: list[LogIndex] = []
        """The indexes of the play among the entries that were unapplied when the log ended at `_previewed_end`."""

    def compare(self, theirs: Lineage, departures: Sequence[LogEnd]) -> Comparison:
        """Compare the local log with a peer's.

        Args:
            theirs: The peer's latest report.
            departures: Where the logs of other members ended when they left their generations.
        """
        mine = self._generations.lineage()
        shared = common_ancestor(mine, theirs.line)
        own_fork = next((each for each in mine[1:] if each.generation == shared.generation), None)
        facts = self._engine.with_core(
            lambda core, now: self._read_log(core, now, theirs, shared, own_fork, departures)
        )
        moves = self._moves(facts)
        last_play = max((index for index in moves if index <= facts.confirmable), default=0)
        # A fork commits its founder's whole log. The parent generation may yet overwrite the same entries.
        is_peer_in_parent = shared.generation == theirs.line[0].generation
        # During a rejoin's download, the member's play is in its fallback instead of its log.
        lacks_fallback = self._generations.can_fall_back and not _has_play(theirs, self._fallback_play)
        return Comparison(
            end=facts.end,
            shared=shared,
            matched=facts.matched,
            has_moves=max(moves) > facts.matched,
            has_play=last_play > facts.matched or lacks_fallback,
            is_loss_accepted=last_play <= facts.given_up and not lacks_fallback,
            is_final=not (is_peer_in_parent and theirs.committed < last_play <= facts.matched),
            is_current=facts.is_current,
            last_play=LogIndex(last_play),
        )

    def _read_log(
        self,
        core: Core,
        now: float,
        theirs: Lineage,
        shared: Ancestor,
        own_fork: Ancestor | None,
        departures: Sequence[LogEnd],
    ) -> _LogFacts:
        log = core.log
        applied = self._replica.applied_index
        generation = self._engine.generation
        is_in_parent = shared.generation == generation
        terms = [TermEnd(term, index) for index, term in log.last_terms(OWN_TERMS_MAX)]
        if own_fork is not None:  # after a fork, the two sides use the same numbers for different terms
            terms = [*own_fork.terms, *(each for each in terms if each.last_index <= own_fork.index)]
        matched = shared_index(terms, shared)
        # The peer's figure refers to an earlier report, so it is used only for entries that cannot have changed.
        if not is_in_parent or theirs.matched < log.base_index:
            matched = max(matched, min(theirs.matched, shared.index))
        # What this member knows to be committed outranks any inference from a peer, which may run from a backup.
        committed = max(core.commit_index, self._engine.checkpoints.committed)
        lacks_commits = 0 < matched < self._engine.checkpoints.committed
        if is_in_parent and _is_up_to_date(shared, log) and not lacks_commits:
            # Raft would let the fork's founder overwrite this log, because it had every entry that was committed
            # with this member's help (Raft paper, section 5.4.1). This holds even if the logs cannot be compared.
            matched = max(matched or log.last_index, core.commit_index)
            confirmable = matched
        else:
            own = [each for each in departures if each.generation == generation]
            confirmable = last_confirmable(log, committed, self._me, own)
        given_up = LogIndex(0)
        listed = theirs.given_up
        # Only a group has an administrator who can speak for all members.
        if listed is not None and self._generations.is_group and self._holds(log, listed):
            given_up = listed.index
        has_all_commits = log.last_index >= core.status(now).leader_commit_index
        return _LogFacts(
            end=TermEnd(log.last_term, log.last_index),
            matched=matched,
            confirmable=confirmable,
            given_up=given_up,
            unapplied=log.between(applied, log.last_index) if log.base_index <= applied <= log.last_index else (),
            is_current=has_all_commits and log.term_at(applied) == core.term,
        )

    def _holds(self, log: LogReader, end: LogEnd) -> bool:
        """Return whether the log that `end` describes is a prefix of the local log."""
        return end.generation == self._engine.generation and log.term_at(end.index) == end.term

    def _moves(self, facts: _LogFacts) -> list[LogIndex]:
        """Return the index of the last play that was applied, and those of any unapplied play that matters."""
        replica = self._replica
        if replica.applied_index + len(facts.unapplied) != facts.end.last_index:
            return [facts.confirmable]  # a snapshot is being installed, and its contents are unknown
        if replica.last_move_index > max(facts.matched, facts.given_up) or not facts.unapplied:
            return [replica.last_move_index]
        if self._previewed_end != facts.end:
            self._previewed_moves = replica.preview_moves(facts.unapplied)
            self._previewed_end = facts.end
        return [replica.last_move_index, *self._previewed_moves]


def _has_play(theirs: Lineage, play: Play | None) -> bool:
    """Return whether a peer's history is known to include the play of a history that was given up."""
    if play is None:
        return False
    shared = common_ancestor(play.line, theirs.line)
    terms = next((each.terms for each in play.line if each.generation == shared.generation), ())
    return play.last_index <= shared_index(terms, shared)


def last_confirmable(log: LogReader, committed: LogIndex, me: MemberId, departures: Sequence[LogEnd]) -> LogIndex:
    """Return the index after which every quorum needed a member that had left without the entries.

    The `departures` must be from the generation of `log`.
    """
    prefixes = _shared_prefixes(log, departures)
    for index in sorted({each.index for each in prefixes if each.index >= committed}):
        at = log.membership_at(index)
        if at is None:
            continue
        # A member can return, but only through a membership change. One that left before the latest change may
        # therefore be back. The others cannot return before the entry after `index` is committed.
        absent = {each.member for each in prefixes if at.index <= each.index <= index}
        # A leader can leave a joint membership without the outgoing voters, in an entry that this log lacks.
        first = at.membership.leave_joint() if at.membership.is_joint else at.membership
        later = [entry.membership for entry in log.between(index, log.last_index) if entry.membership]
        if not any(_can_commit(each, absent, me) for each in (first, *later)):
            return index
    return log.last_index


def _shared_prefixes(log: LogReader, ends: Sequence[LogEnd]) -> list[LogEnd]:
    """Shorten each of the other logs to the part that it shares with `log`, and omit those where that is unknown.

    The log of a leader that was cut off ends in entries that the next leader has replaced. See `shared_index`.
    """
    term_ends = {term: index for index, term in log.last_terms(OWN_TERMS_MAX)}
    return [replace(each, index=min(each.index, term_ends[each.term])) for each in ends if each.term in term_ends]


def _can_commit(membership: Membership, absent: Collection[MemberId], me: MemberId) -> bool:
    # One of two voters may have continued as the only voter (see `raft.survivor`). Only its own log shows that.
    may_have_survivor = len(membership.voters) == 2 and bool(membership.voters - {me, *absent})
    return may_have_survivor or membership.can_reach_quorum(absent)


def _is_up_to_date(fork: Ancestor, log: LogReader) -> bool:
    """Return whether the log of a fork's founder was at least as up to date as `log`."""
    if not fork.terms:
        return False
    return (fork.terms[0].term, fork.terms[0].last_index) >= (log.last_term, log.last_index)


def shared_index(terms: Sequence[TermEnd], shared: Ancestor) -> LogIndex:
    """Return the highest index up to which a log with these terms is known to match the one in `shared`.

    Two logs that have entries of the same term received them from the same leader. Both therefore match that
    leader's log for as long as the term lasts in them (Raft paper, section 5.3).
    """
    # Older libraries can list their oldest term a second time, with a lower index.
    theirs = {each.term: each.last_index for each in reversed(shared.terms)}
    ends = (min(each.last_index, theirs[each.term]) for each in terms if each.term in theirs)
    return min(max(ends, default=LogIndex(0)), shared.index)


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
