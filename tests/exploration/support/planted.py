"""Mutation tests for the model checker: bugs that it must find, each with a shortest counterexample."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from hashlib import sha256
from unittest.mock import patch

from failover.ids import LogIndex
from failover.raft import lease
from failover.raft.core import Core
from failover.raft.follower import FollowerRole
from failover.raft.leader import LeaderRole
from failover.raft.lease import Promise
from failover.raft.log import Log
from failover.raft.member_state import MemberState
from failover.raft.messages import VoteRequest, VoteResponse
from failover.raft.replication import Replication
from tests.exploration.support.model import Model
from tests.exploration.support.models import BY_NAME

Plant = Callable[[], AbstractContextManager[object]]


@dataclass(frozen=True)
class Planted:
    """A planted bug and the model that exposes it."""

    plant: Plant
    model: Model

    @property
    def name(self) -> str:
        """The bug's name, as given to `--story`."""
        return self.plant.__name__


def lease_of_95_percent() -> AbstractContextManager[object]:
    """The lease outlasts the promise: 95 % of a promise on a slow clock is longer than 100 % on a fast clock."""
    return patch.object(lease, "LEASE_FRACTION", 0.95)


def release_before_the_function_stopped() -> AbstractContextManager[object]:
    """The old host releases the promises made to it while its server function is still running."""
    is_stopped = property(lambda self: self.host_term is None, lambda self, value: None)
    return patch.object(MemberState, "host_is_stopped", is_stopped, create=True)


def latest_promise_wins() -> AbstractContextManager[object]:
    """A short promise overwrites a longer one that is still in effect."""

    def grant(self, term, asked_s, now):
        granted = min(asked_s, self.ceiling_s)
        self._term, self._until = term, now + granted
        return granted

    return patch.object(Promise, "grant", grant)


def restart_forgets_promises() -> AbstractContextManager[object]:
    """A restarted member does not wait for the promises that it may have made before the restart to expire."""
    born = Promise.__init__

    def forget(self, ceiling_s, term, restarted_at):
        born(self, ceiling_s, term, -math.inf)

    return patch.object(Promise, "__init__", forget)


def vote_leaves_before_it_is_stored() -> AbstractContextManager[object]:
    """A vote is sent before it is durable, so a crash can erase a vote that has already been counted."""
    return _sent_at_once(VoteResponse)


def membership_counts_when_committed() -> AbstractContextManager[object]:
    """A membership takes effect only when committed, so followers unaware of the commit use the old quorums."""
    commit = MemberState.commit

    def remember(self, index):
        commit(self, index)
        self.log.committed = self.commit_index

    def membership(self):
        at = self.membership_at(max(self.__dict__.setdefault("committed", 1), 1))
        return at.membership if at else None

    return _both(
        patch.object(MemberState, "commit", remember),
        patch.object(Log, "membership", property(membership, lambda self, value: None), create=True),
    )


def lease_counts_from_the_answer() -> AbstractContextManager[object]:
    """The lease is measured from the arrival of the response, although the promise started earlier."""
    heard = LeaderRole._on_heartbeat_response

    def late(self, sender, progress, message, now):
        if message.round in self.lease._sent:
            self.lease._sent[message.round] = now
        heard(self, sender, progress, message, now)

    return patch.object(LeaderRole, "_on_heartbeat_response", late)


def release_voids_every_promise() -> AbstractContextManager[object]:
    """A delayed release of an old term voids a promise made in a later term."""
    return patch.object(Promise, "void", lambda self, term: setattr(self, "_until", -math.inf))


def commits_by_counting_old_terms() -> AbstractContextManager[object]:
    """The leader commits entries of earlier terms by counting replicas (Raft, figure 8)."""

    def advance(self, now):
        index = LogIndex(int(self._state.log.membership.quorum_value(self.match_index)))
        if index > self._state.commit_index:
            self._state.commit(index)

    return patch.object(Replication, "advance_commit", advance)


def votes_while_promised() -> AbstractContextManager[object]:
    """A member votes even though its promise has not expired."""
    return patch.object(Core, "_vote_withheld_until", lambda self, now: -math.inf)


def log_is_not_compared() -> AbstractContextManager[object]:
    """A member grants its vote without checking that the candidate's log is up to date."""
    return patch.object(Log, "is_up_to_date", lambda self, index, term: True)


def promise_exceeds_the_durable_ceiling() -> AbstractContextManager[object]:
    """A member grants a promise longer than the ceiling that is durable on its disk."""

    def grant(self, term, asked_s, now):
        self._term, self._until = term, max(self._until, now + asked_s)
        return asked_s

    return patch.object(Promise, "grant", grant)


def votes_are_asked_for_before_the_log_is_durable() -> AbstractContextManager[object]:
    """A candidate requests votes for a log that a crash can still shorten, while the votes remain valid."""
    return _sent_at_once(VoteRequest)


def deposed_host_votes_at_once() -> AbstractContextManager[object]:
    """A deposed host votes while its server function is still running."""
    return patch.object(Promise, "withheld_until", Promise.until)


def witness_hosts() -> AbstractContextManager[object]:
    """A witness becomes host, although it has no application."""
    return patch.object(MemberState, "is_witness", property(lambda self: False))


def any_exit_notice_is_believed() -> AbstractContextManager[object]:
    """The secret in an exit notice is not checked against the leader's commitment."""
    return patch.object(FollowerRole, "is_exit_notice", lambda self, secret: True)


def exit_commitment_outlives_its_term() -> AbstractContextManager[object]:
    """A replayed exit notice deposes the dead host's successor."""

    def ignoring_the_term(self, secret):
        return self._commitment is not None and self._commitment.digest == sha256(secret).digest()

    return patch.object(FollowerRole, "is_exit_notice", ignoring_the_term)


def late_release_notice_ends_the_current_term() -> AbstractContextManager[object]:
    """A forwarded release notice is applied to the current term instead of its own."""
    on_release = Core._on_release

    def as_if_current(self, notice, now):
        on_release(self, replace(notice, term=max(notice.term, self.term)), now)

    return patch.object(Core, "_on_release", as_if_current)


PLANTED = (
    Planted(any_exit_notice_is_believed, BY_NAME["notice"]),
    Planted(exit_commitment_outlives_its_term, BY_NAME["notice"]),
    Planted(late_release_notice_ends_the_current_term, BY_NAME["notice"]),
    Planted(votes_are_asked_for_before_the_log_is_durable, BY_NAME["disk"]),
    Planted(membership_counts_when_committed, BY_NAME["joint"]),
    Planted(lease_of_95_percent, BY_NAME["promises"]),
    Planted(release_before_the_function_stopped, BY_NAME["release"]),
    Planted(latest_promise_wins, BY_NAME["promises"]),
    Planted(restart_forgets_promises, BY_NAME["restart"]),
    Planted(promise_exceeds_the_durable_ceiling, BY_NAME["restart"]),
    Planted(lease_counts_from_the_answer, BY_NAME["promises"]),
    Planted(votes_while_promised, BY_NAME["promises"]),
    Planted(deposed_host_votes_at_once, BY_NAME["deposed"]),
    Planted(log_is_not_compared, BY_NAME["log"]),
    Planted(vote_leaves_before_it_is_stored, BY_NAME["votes"]),
    Planted(witness_hosts, BY_NAME["witness"]),
)


@contextmanager
def _both(first: AbstractContextManager[object], second: AbstractContextManager[object]) -> Iterator[None]:
    with first, second:
        yield


def _sent_at_once(kind: type) -> AbstractContextManager[object]:
    send = MemberState.send_after_store

    def at_once(self, to, message):
        if isinstance(message, kind):
            self.send_now(to, message)
        else:
            send(self, to, message)

    return patch.object(MemberState, "send_after_store", at_once)
