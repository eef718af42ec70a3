"""The example games in whole rooms."""

import importlib.util

import pytest

from failover.testing import simulate
from tests.unit.rooms.support.examples import load_rules


@pytest.fixture(scope="module")
def chess_game(require):
    require(importlib.util.find_spec("chess") is not None, "needs python-chess")
    return load_rules("chess").Chess


@pytest.fixture(scope="module")
def bumpers():
    return load_rules("bumpers")


@pytest.mark.long
def test_chess_survives_simulated_faults(chess_game):
    def choose(room, rng):
        room.send(chess_game.choose_color, rng.choice(["White", "Black"]))

    def move(room, rng):
        if room.seat is not None and rng.random() < 0.1:
            room.send(rng.choice([chess_game.offer_draw, chess_game.decline_draw, chess_game.resign]))
        elif room.view.turn == room.seat:
            room.send(chess_game.play, rng.choice(list(room.view.board().legal_moves)).uci())

    def check(match):
        assert match.board().is_valid()
        assert min(match.clocks) >= 0

    assert simulate(chess_game, play=move, lobby=choose, check=check, seeds=range(1), seconds=10).runs == 1


def test_bumpers_survives_simulated_faults(bumpers):
    def move(room, rng):
        room.publish((rng.randint(-1, 1), rng.randint(-1, 1)))
        room.send(bumpers.Bumpers.dash)
        room.send(bumpers.Bumpers.pause, rng.random() < 0.3)

    def check(world):
        assert all(0 < ball.position.x < bumpers.model.WIDTH for ball in world.balls)

    assert simulate(bumpers.Bumpers, play=move, check=check, seeds=range(1), seconds=10).runs == 1
