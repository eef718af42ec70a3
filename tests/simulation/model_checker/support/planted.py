"""Mutation tests for the model checker: bugs that it must find, each with a shortest counterexample."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace

from failover.raft import lease
from failover.raft.lease import Promise
from failover.raft.log import Log
from failover.raft.member_state import MemberState
from failover.raft.messages import VoteRequest, VoteResponse
from failover.raft.replication import Replication
from failover.raft.survivor import Survivor
from tests.simulation.model_checker.support.model import Model
from tests.simulation.model_checker.support.models import BY_NAME
from tests.simulation.support.core_bugs import (
    any_exit_notice_is_believed,
    exit_commitment_outlives_its_term,
    late_release_notice_ends_the_current_term,
    lease_is_counted_from_the_answer,
    log_is_not_compared,
    restart_forgets_promises,
    votes_while_promised,
)
from tests.simulation.support.planted import Patch, Plant
from tests.simulation.support.stack_bugs import witness_hosts


@dataclass(frozen=True)
class Planted:
    """A planted bug and the model that exposes it."""

    plant: Plant
    model: Model

    @property
    def name(self) -> str:
        """The bug's name, as given to `--story`."""
        return self.plant.__name__

    @contextmanager
    def active(self) -> Iterator[None]:
        """Plant the bug for the duration of the `with` block."""
        with Patch.context() as patch:
            self.plant(patch)
            yield


def lease_of_95_percent(patch):
    """The lease outlasts the promise: 95 % of a promise on a slow clock is longer than 100 % on a fast clock."""
    patch.setattr(lease, "LEASE_FRACTION", 0.95)


def release_before_the_function_stopped(patch):
    """The old host releases the promises made to it while its server function is still running."""
    is_stopped = property(lambda self: self.host_term is None, lambda self, value: None)
    patch.setattr(MemberState, "host_is_stopped", is_stopped, raising=False)


def latest_promise_wins(patch):
    """A short promise overwrites a longer one that is still in effect."""

    def grant(self, term, asked_s, now):
        granted = min(asked_s, self.ceiling_s)
        self._term, self._until = term, now + granted
        return granted

    patch.setattr(Promise, "grant", grant)


def vote_leaves_before_it_is_stored(patch):
    """A vote is sent before it is durable, so a crash can erase a vote that has already been counted."""
    _send_at_once(patch, VoteResponse)


def membership_counts_when_committed(patch):
    """A membership takes effect only when committed, so followers unaware of the commit use the old quorums."""
    commit = MemberState.commit

    def remember(self, index):
        commit(self, index)
        self.log.committed = self.commit_index

    def membership(self):
        at = self.membership_at(max(self.__dict__.setdefault("committed", 1), 1))
        return at.membership if at else None

    patch.setattr(MemberState, "commit", remember)
    patch.setattr(Log, "membership", property(membership, lambda self, value: None), raising=False)


def promise_exceeds_the_durable_ceiling(patch):
    """A member grants a promise longer than the ceiling that is durable on its disk."""

    def grant(self, term, asked_s, now):
        self._term, self._until = term, max(self._until, now + asked_s)
        return asked_s

    patch.setattr(Promise, "grant", grant)


def votes_are_asked_for_before_the_log_is_durable(patch):
    """A candidate requests votes for a log that a crash can still shorten, while the votes remain valid."""
    _send_at_once(patch, VoteRequest)


def deposed_host_votes_at_once(patch):
    """A deposed host votes while its server function is still running."""
    patch.setattr(Promise, "withheld_until", Promise.until)


def proof_outlives_a_restart(patch):
    """Rule 1: the hash of a peer's earlier process still counts after contact with a later one."""

    def on_commitment(self, sender, message):
        peer = self._peer(sender)
        peer.incarnation = max(peer.incarnation, message.incarnation)
        peer.digest = peer.digest or message.digest
        peer.is_partner |= message.partner_incarnation == self.incarnation

    patch.setattr(Survivor, "on_commitment", on_commitment)


def proof_is_inherited(patch):
    """Rule 1: a process accepts a hash that was meant for its predecessor."""
    on_commitment = Survivor.on_commitment

    def accept(self, sender, message):
        partner = self.incarnation if message.partner_incarnation else 0
        on_commitment(self, sender, replace(message, partner_incarnation=partner))

    patch.setattr(Survivor, "on_commitment", accept)


def partner_is_named_after_the_decision(patch):
    """Rule 2: a member that has continued alone still names the other as its partner."""
    patch.setattr(Survivor, "_is_named", lambda self, member, membership: True)


def survivor_commits_before_its_decision_is_stored(patch):
    """Rule 2: a leader commits earlier entries alone while a crash can still undo its decision."""
    patch.setattr(Replication, "commit_min", property(lambda self: 0, lambda self, value: None), raising=False)


def survivor_ignores_a_change_in_progress(patch):
    """Rule 3: a member of a joint membership continues alone if it has only one other voter."""

    def other_voter(self, membership):
        others = membership.all_voters - {self._me}
        return min(others) if self._me in membership.all_voters and len(others) == 1 else None

    patch.setattr(Survivor, "_other_voter", other_voter)


def survivor_ignores_a_third_voter(patch):
    """Rule 3: one of three voters continues alone after the crash of another."""
    patch.setattr(
        Survivor, "_other_voter", lambda self, membership: min(membership.voters - {self._me}, default=None)
    )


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
    Planted(lease_is_counted_from_the_answer, BY_NAME["promises"]),
    Planted(votes_while_promised, BY_NAME["promises"]),
    Planted(deposed_host_votes_at_once, BY_NAME["deposed"]),
    Planted(log_is_not_compared, BY_NAME["log"]),
    Planted(vote_leaves_before_it_is_stored, BY_NAME["votes"]),
    Planted(witness_hosts, BY_NAME["witness"]),
    Planted(proof_outlives_a_restart, BY_NAME["survivor"]),
    Planted(proof_is_inherited, BY_NAME["survivor"]),
    Planted(partner_is_named_after_the_decision, BY_NAME["survivor"]),
    Planted(survivor_commits_before_its_decision_is_stored, BY_NAME["decision"]),
    Planted(survivor_ignores_a_change_in_progress, BY_NAME["returning"]),
    Planted(survivor_ignores_a_third_voter, BY_NAME["shrinking"]),
)


def _send_at_once(patch, kind):
    send = MemberState.send_after_store

    def at_once(self, to, message):
        if isinstance(message, kind):
            self.send_now(to, message)
        else:
            send(self, to, message)

    patch.setattr(MemberState, "send_after_store", at_once)
