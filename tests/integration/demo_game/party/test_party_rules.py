"""The party game in a simulated room."""

import pytest

from demo_game.party.rules import SillyQuestions
from failover.testing import simulate
from tests.support.tiers import seeds_until


@pytest.mark.parametrize(
    ("guests", "runs"),
    [(2, 1), pytest.param(0, 3, marks=pytest.mark.long), pytest.param(2, 3, marks=pytest.mark.long)],
)
@pytest.mark.filterwarnings("ignore:no match started")
def test_the_game_survives_simulated_faults(guests, runs):
    points = []

    def check(match):
        points.extend(match.scores.values())
        assert all(match.answers.get(voter) != text for voter, text in match.votes.items())

    for seed in seeds_until(lambda: any(points), range(3), at_least=runs):
        simulate(SillyQuestions, check=check, guests=guests, seeds=[seed], seconds=20)
    assert any(points)
