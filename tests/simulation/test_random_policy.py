"""Policy may affect availability but never safety: even with a random policy, no safety checker may fail."""

import random

import pytest

from failover.raft.messages import Ranked
from failover.raft.policy.leader_policy import Advice, LeaderPolicy
from failover.raft.policy.promise_length import PromiseLength
from failover.raft.policy.ranking import Ranking
from tests.simulation.support.core.schedule import Schedule
from tests.simulation.support.core.trial import Trial
from tests.support.tiers import long

FAULTS_S = 20.0


def give_random_advice(patch, rng):
    def review(policy, now, **_):
        policy.review_at = now + rng.random()
        members = sorted(policy._membership.members)
        voters = frozenset(rng.sample(members, rng.randint(1, len(members))))
        ranking = tuple(Ranked(member, rng.randrange(256)) for member in rng.sample(members, len(members)))
        return Advice(ranking, voters, rng.choice(members) if rng.random() < 0.2 else None)

    patch.setattr(LeaderPolicy, "review", review)
    patch.setattr(LeaderPolicy, "successors", lambda policy, now: sorted(policy._progress))
    patch.setattr(LeaderPolicy, "best", lambda policy, members, now: rng.choice([None, *members]))
    patch.setattr(LeaderPolicy, "check_stalled", lambda *_: rng.random() < 0.002)
    patch.setattr(LeaderPolicy, "can_commit_without_disk", lambda *_: rng.random() < 0.5)
    patch.setattr(LeaderPolicy, "is_new_leader", lambda *_: rng.random() < 0.5)
    patch.setattr(Ranking, "rank", lambda *_: rng.choice((None, 0, 0, 63)))
    patch.setattr(PromiseLength, "seconds", lambda length, *_: rng.uniform(0.5, 3) * length._timing.promise_s)


@pytest.mark.parametrize("first_seed", [0, *long(10, 20, 30, 40)])
def test_a_random_policy_violates_no_safety_guarantee(first_seed, monkeypatch):
    hosts = commits = 0
    for seed in range(first_seed, first_seed + 10):
        give_random_advice(monkeypatch, random.Random(seed))
        trial = Trial(seed)
        Schedule(trial.simulation, seed, trial.plan, FAULTS_S)
        trial.simulation.run(FAULTS_S)  # raises Violation
        hosts += trial.simulation.one_host.tenures
        commits += len(trial.simulation.one_history.committed)
    assert hosts > 20 and commits > 200, "too little happened for the checkers to prove anything"
