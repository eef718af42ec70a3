"""The party game in a simulated room."""

from __future__ import annotations

import pytest

from demo_game.party.rules import SillyQuestions
from failover.testing import simulate


@pytest.mark.parametrize("guests", [0, 2])
def test_the_game_survives_simulated_faults(guests):
    points = []

    def check(match):
        points.extend(match.scores.values())
        assert all(match.answers.get(voter) != text for voter, text in match.votes.items())

    simulate(SillyQuestions, check=check, guests=guests, seeds=range(3), seconds=20)
    assert any(points)
