"""Feeds the events of a core simulation to the checkers in `promise_checkers` and `rule_checkers`."""

import math
from collections.abc import Iterable
from typing import TYPE_CHECKING

from failover.ids import MemberId, Term
from failover.raft.effects import Effects
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendResponse,
    HandOver,
    HeartbeatResponse,
    Message,
    PreVoteRequest,
    PreVoteResponse,
    ReleaseNotice,
    VoteRequest,
    VoteResponse,
)
from failover.raft.timing import Timing
from failover.testing.checkers import Violation
from tests.simulation.support.core.promise_checkers import PromisesKept
from tests.simulation.support.core.rule_checkers import (
    OrderOfMemberships,
    OwnTermCommits,
    Reads,
    Sizes,
    check_durable_before_send,
)

if TYPE_CHECKING:
    from tests.simulation.support.core.member import SimulatedMember

ELECTORAL = (
    HandOver,
    HeartbeatResponse,
    PreVoteRequest,
    PreVoteResponse,
    ReleaseNotice,
    VoteRequest,
    VoteResponse,
)
ANSWERS = (AppendResponse, HeartbeatResponse, VoteResponse)
SIZE_CHECK_INTERVAL = 97
"""The number of rounds between two memory checks. One check takes about as long as a round."""


class CoreRules:
    """All protocol rule checkers for one simulation run."""

    def __init__(self, members: dict[MemberId, SimulatedMember], founding: Membership, timing: Timing) -> None:
        self._members = members
        self.promises = PromisesKept()
        self.own_term = OwnTermCommits()
        self.memberships = OrderOfMemberships(founding)
        self.reads = Reads()
        self.sizes = Sizes(timing, members_max=9)
        self._rounds = 0
        self._leases: dict[MemberId, tuple[Term, float, Membership]] = {}

    def decides(self, member: SimulatedMember, effects: Effects, now: float) -> None:
        """Check the effects that the core of `member` has produced at true time `now`."""
        self._promises(member, effects.messages_now, now)
        self._promises(member, effects.messages_after_store, now)
        if effects.apply:
            self.memberships.applied(effects.apply)
        if effects.install_snapshot is not None:
            self.memberships.snapshot(member.me, effects.install_snapshot)
        if effects.take_snapshot:
            self._takes_snapshot(member)
        core = member.core
        if core._leader_role is not None:
            at = core.log.term_at(core.commit_index)
            self.own_term.leads(member.me, member.life, core.term, core.commit_index, at)
            if core.host_term is not None:
                self._lease(member)
        self._rounds += 1
        if self._rounds % SIZE_CHECK_INTERVAL == 0:
            self.sizes.look_at(member.me, core)

    def sends(self, member: SimulatedMember, to: MemberId, message: Message) -> None:
        """Check a message that `member` puts on the network."""
        if isinstance(message, ANSWERS):
            check_durable_before_send(member.me, to, message, member.disk.hard_state)
            if isinstance(message, AppendResponse) and message.success:
                self._matches(member, self._members[to], message)

    def _matches(self, member: SimulatedMember, leader: SimulatedMember, message: AppendResponse) -> None:
        """Check that the entries a follower acknowledges are on its disk (Raft, figure 3: log matching)."""
        core = leader.core
        if not leader.alive or core._leader_role is None or core.term != message.term:
            return
        term = core.log.term_at(message.index)
        if term is not None and not member.disk.holds(message.index, term):
            raise Violation(
                f"{member.me!r} acknowledges entry {message.index} of term {term} to {leader.me!r}, but it is "
                "not durable"
            )

    def _promises(self, member: SimulatedMember, messages: Iterable[tuple[MemberId, Message]], now: float) -> None:
        for to, message in messages:
            if isinstance(message, ELECTORAL):
                self.promises.decides(
                    member.me, member.life, to, message, now, lambda seconds: now + seconds / member.rate
                )
                if isinstance(message, HandOver):
                    self._hands_over(member, to)

    def _hands_over(self, member: SimulatedMember, to: MemberId) -> None:
        log, disk = member.core.log, self._members[to].disk
        if disk.hard_state.term > member.core.term:
            return  # the target is in a later term, whose leader may have overwritten its entries
        if not disk.holds(log.last_index, log.last_term):
            raise Violation(f"{member.me!r} hands over to {to!r}, which lacks entry {log.last_index}")

    def _takes_snapshot(self, member: SimulatedMember) -> None:
        core = member.core
        index = core.applied_index
        term = core.log.term_at(index)
        if term is None or not member.disk.holds(index, term):
            raise Violation(f"{member.me!r} takes a snapshot at index {index}, which is not durable on its disk")

    def _lease(self, member: SimulatedMember) -> None:
        core = member.core
        membership = core.log.membership
        assert membership is not None
        until = core.lease_until
        known = self._leases.get(member.me)
        if known is not None and known[:2] == (core.term, until) and known[2] is membership:
            return
        self._leases[member.me] = (core.term, until, membership)
        ends = member.true_time(until) if until < math.inf else math.inf
        lives = {me: each.life for me, each in self._members.items()}
        self.promises.leases(member.me, core.term, ends, membership, lives)
