"""Model-based tests of `Promise` and `Lease`, and of the two together under clock drift.

A `Promise` keeps only the state it needs, while its model keeps every promise ever made and checks whether any is
still active. A `Lease` keeps one time per member, while its model keeps every response and tries every relevant
moment.
"""

import math

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule, run_state_machine_as_test

from failover.ids import Term
from failover.raft.lease import ROUNDS_KEPT, Lease, Promise
from failover.raft.membership import Membership
from failover.raft.timing import LEASE_FRACTION, Timing
from tests.support.tiers import examples
from tests.unit.raft.support.harness import A, B, C, D, E

MAX_S = 1.0
terms = st.integers(1, 4).map(Term)


class EveryPromise(RuleBasedStateMachine):
    """A model that records every promise made since the member last started."""

    def __init__(self) -> None:
        super().__init__()
        self.now = 5.0
        self.term = Term(1)
        self.promise = Promise(0.1, self.term, self.now)
        self.ends = [self.now + 0.1]
        self.durable_s = 0.1

    @rule(seconds=st.sampled_from((0.003, 0.008, 0.07, 0.095, 2.0)))
    def time_passes(self, seconds):
        self.now += seconds

    @rule(term=terms, asked_s=st.sampled_from((0.01, 0.075, 0.1, 5.0)))
    def ask(self, term, asked_s):
        self.term = max(self.term, term)
        granted = self.promise.grant(self.term, min(asked_s, MAX_S), self.now)
        assert granted == min(asked_s, MAX_S, self.durable_s), "all that may be promised is, and no more"
        self.ends.append(self.now + granted)

    @rule(term=terms)
    def release(self, term):
        self.promise.void(term)
        if term >= self.term:
            self.ends = []

    @rule(asked_s=st.sampled_from((0.05, 0.3, 0.9, 5.0)))
    def want_a_higher_ceiling(self, asked_s):
        written = self.promise.ceiling_written_s
        is_news = self.promise.raise_ceiling(asked_s, MAX_S)
        assert is_news == (asked_s > self.durable_s and written == self.durable_s < MAX_S)
        if is_news:
            assert min(asked_s, MAX_S) <= self.promise.ceiling_written_s <= MAX_S
            assert self.promise.ceiling_written_s < max(2 * asked_s, MAX_S + 1e-9)
        assert self.promise.ceiling_s == self.durable_s, "what is only being written counts for nothing"

    @rule()
    def the_write_is_done(self):
        self.promise.on_ceiling_stored()
        self.durable_s = self.promise.ceiling_written_s

    @rule()
    def crash_and_restart(self):
        """After a restart only the ceiling is known, so the wait must cover the longest possible promise."""
        last = max(self.ends, default=self.now)
        self.promise = Promise(self.durable_s, self.term, self.now)
        self.ends = [self.now + self.durable_s]
        assert last <= self.promise.until()

    @invariant()
    def it_bars_as_long_as_any_promise_runs(self):
        assert max(self.promise.until(), self.now) == max([self.now, *self.ends])


@pytest.mark.slow
def test_a_member_withholds_its_vote_exactly_while_a_promise_is_active():
    """The steps include ceiling changes, releases, crashes and restarts."""
    run_state_machine_as_test(EveryPromise, settings=settings(max_examples=examples(100), stateful_step_count=40))


FIVE = (A, B, C, D, E)
groups = st.frozensets(st.sampled_from(FIVE), min_size=1)


@st.composite
def electorates(draw) -> Membership:
    """Generate simple and joint memberships in which A, the leader, is a voter."""
    before = Membership(draw(groups) | {A})
    return before.enter_joint(draw(groups) | {A}, ()) if draw(st.booleans()) else before


answers = st.lists(
    st.tuples(st.sampled_from(FIVE[1:]), st.integers(0, 20), st.sampled_from((0.0, 0.05, 0.075, 0.2)))
)


@settings(deadline=None)
@given(electorates(), answers)
def test_the_lease_lasts_as_long_as_the_drift_adjusted_promises_of_a_quorum(membership, given_answers):
    """The model tries each moment at which a promise ends. The leader's own support never expires."""
    lease, times = Lease(A, Timing(), first_due=9.0), [0.0]
    for n in range(1, 21):
        times.append(0.03 * n)
        assert lease.begin_round(times[n]) == n
    backed: list[tuple[bytes, float]] = []

    def is_held_until(moment: float) -> bool:
        return membership.has_quorum({A} | {member for member, end in backed if end >= moment})

    for member, number, granted in given_answers:
        sent = lease.record_promise(member, number, granted)
        assert sent == (times[number] if number else None), "round 0 was never sent"
        if number and granted:
            backed.append((member, times[number] + LEASE_FRACTION * granted))
        best = max((end for _, end in backed if is_held_until(end)), default=-math.inf)
        expected = math.inf if membership.has_quorum({A}) else best
        assert lease.until(membership) == lease.until(membership) == expected


def test_a_response_to_a_forgotten_heartbeat_round_is_ignored():
    lease, membership = Lease(A, Timing(), first_due=0.0), Membership(frozenset((A, B)))
    for n in range(ROUNDS_KEPT + 1):
        lease.begin_round(float(n))
    assert lease.record_promise(B, 1, 1.0) is None and lease.until(membership) == -math.inf
    assert lease.record_promise(B, 2, 1.0) == 1.0


@given(st.lists(st.tuples(st.floats(0, 0.1), st.booleans()), min_size=1, max_size=30))
def test_a_new_leader_has_one_promise_length_to_acquire_its_lease(steps):
    """Until it first holds the lease, the leader may wait until `first_due`. After that, only the lease counts."""
    timing = Timing(promise_s=0.075)
    lease, membership = Lease(A, timing, first_due=timing.promise_s), Membership(frozenset((A, B)))
    now, was_held = 0.0, False
    for passes, answered in steps:
        now += passes
        number = lease.begin_round(now)
        if answered:
            lease.record_promise(B, number, timing.promise_s)
        usable = lease.until(membership) - timing.margin_s
        was_held = was_held or usable > now
        assert lease.expires_at(membership, now) == (usable if was_held else max(usable, timing.promise_s))


FIRST_ROUND_S = 100.0
heartbeats = st.tuples(
    st.sampled_from(FIVE[1:]),
    st.integers(0, 5).map(lambda tenths: FIRST_ROUND_S + tenths / 10),
    st.sampled_from((0.0, 0.001, 0.1)),
    st.sampled_from((0.075, 0.3, 1.0)),
)


def free_before_the_lease_ends(membership, said, clock_rates) -> set[bytes]:
    """Return the members that could vote for another candidate at the last moment of A's lease.

    All times are true times, and each member's clock runs at its own rate. A heartbeat is sent at `sent` and
    answered with a promise at `sent + travels`. The response arrives instantly, because a delay could not extend
    the lease.
    """
    rate = dict(zip(FIVE, clock_rates, strict=True))
    lease = Lease(A, Timing(), first_due=9.0)
    promises = {member: Promise(1.0, Term(1), 0.0) for member in FIVE}
    for member, sent, travels, asked_s in sorted(said, key=lambda each: each[1]):
        number = lease.begin_round(sent * rate[A])
        granted = promises[member].grant(Term(1), asked_s, (sent + travels) * rate[member])
        lease.record_promise(member, number, granted)
    until = lease.until(membership)
    if not math.isfinite(until):
        return set()
    moment = until / rate[A] - 1e-9
    return {member for member in FIVE[1:] if promises[member].until() <= moment * rate[member]}


@settings(max_examples=examples(300))
@given(
    electorates(),
    st.lists(heartbeats),
    st.lists(st.sampled_from((0.9, 1.0, 1.1)) | st.floats(0.9, 1.1), min_size=5, max_size=5),
)
def test_members_free_to_vote_are_never_a_quorum_while_the_lease_lasts(membership, said, clock_rates):
    """This is the single-host argument, tested with arbitrary message delays and clock rates within the bound."""
    assert not membership.has_quorum(free_before_the_lease_ends(membership, said, clock_rates))


@pytest.mark.parametrize(("fraction", "is_safe"), [(0.81, True), (0.83, False), (1.0, False)])
def test_a_slightly_longer_lease_would_be_unsafe(fraction, is_safe, monkeypatch):
    """Shows that the previous test can fail: A's clock is slow, the other clocks are fast, and the lease is
    longer.
    """
    monkeypatch.setattr("failover.raft.lease.LEASE_FRACTION", fraction)
    three, said = Membership(frozenset((A, B, C))), [(member, FIRST_ROUND_S, 0.0, 1.0) for member in (B, C)]
    assert three.has_quorum(free_before_the_lease_ends(three, said, (0.9, 1.1, 1.1, 1.0, 1.0))) != is_safe
