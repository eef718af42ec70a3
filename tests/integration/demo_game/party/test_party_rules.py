"""The party game in a simulated room."""

from __future__ import annotations

from demo_game.party.rules import SillyQuestions
from failover.testing import simulate


def test_the_game_survives_simulated_faults():
    points = []

    def check(match):
        points.extend(match.scores.values())
        assert all(match.answers.get(voter) != text for voter, text in match.votes.items())

    simulate(SillyQuestions, check=check, seeds=range(1), seconds=20)
    assert any(points)
