"""The rules of the chess and coin games in docs/examples."""

import importlib.util

import pytest

from failover.rooms import GameEvent, InvalidMove, LocalRoom
from tests.unit.rooms.support.examples import load_rules


@pytest.fixture(scope="module")
def chess_game(require):
    require(importlib.util.find_spec("chess") is not None, "needs python-chess")
    return load_rules("chess").Chess


@pytest.fixture
def room(chess_game):
    """A game of chess in which Ada has White, with ten minutes and five seconds per move."""
    return LocalRoom(chess_game, ["Ada", "Ben"])


@pytest.fixture(scope="module")
def bumpers():
    return load_rules("bumpers")


def play(room, chess_game, moves: str) -> None:
    for uci in moves.split():
        room.send(room.state.turn, chess_game.play, uci)


def points(room) -> list[float]:
    return [room.lobby.points.get(player.id, 0) for player in room.players]


def emitted(room, seat) -> list[object]:
    return [event.value for event in room.poll(seat) if isinstance(event, GameEvent)]


def test_the_lobby_decides_the_colors_and_the_clocks(chess_game):
    room = LocalRoom(chess_game, ["Ada", "Ben"], start=False)
    room.join("Cyn", plays=False)
    room.send(0, chess_game.choose_color, "Black")
    room.send(1, chess_game.choose_time_control, "3+2")
    with pytest.raises(InvalidMove, match="Choose one of"):
        room.send(1, chess_game.choose_time_control, "0+0")
    for choice, value in ((chess_game.choose_color, "White"), (chess_game.choose_time_control, "1+0")):
        with pytest.raises(InvalidMove, match="Take a seat"):
            room.send("Cyn", choice, value)
    room.ready(0)
    room.ready(1)
    assert (room.state.white, room.state.clocks) == (1, [180, 180])
    with pytest.raises(InvalidMove):
        room.send(0, chess_game.choose_time_control, "1+0")


@pytest.mark.parametrize(("seat", "uci"), [(1, "e7e5"), (1, "e2e4"), (0, "e2e5"), (0, "0000"), (0, "nonsense")])
def test_an_illegal_move_is_rejected(room, chess_game, seat, uci):
    with pytest.raises(InvalidMove, match=r"not your turn|not legal"):
        room.send(seat, chess_game.play, uci)


def test_a_pawn_is_promoted_to_the_chosen_piece(room, chess_game):
    play(room, chess_game, "e2e4 d7d5 e4d5 c7c6 d5c6 g8f6 c6b7 e7e5")
    with pytest.raises(InvalidMove):
        play(room, chess_game, "b7a8")
    play(room, chess_game, "b7a8n")
    assert room.state.moves[-1] == "bxa8=N"


STALEMATE = "e2e3 a7a5 d1h5 a8a6 h5a5 h7h5 h2h4 a6h6 a5c7 f7f6 c7d7 e8f7 d7b7 d8d3 b7b8 d3h7 b8c8 f7g6 c8e6"


@pytest.mark.parametrize(
    ("moves", "result", "earned"),
    [
        ("f2f3 e7e5 g2g4 d8h4", "Ben wins by checkmate.", [0, 1]),
        ("g1f3 g8f6 f3g1 f6g8 " * 2, "Draw by repetition.", [0.5, 0.5]),
        (STALEMATE, "Draw by stalemate.", [0.5, 0.5]),
    ],
    ids=["checkmate", "repetition", "stalemate"],
)
def test_the_position_ends_the_match(room, chess_game, moves, result, earned):
    play(room, chess_game, moves)
    assert (room.result, points(room)) == (result, earned)


def test_a_clock_runs_only_on_its_turn_and_while_both_players_are_connected(room, chess_game):
    room.advance(20)
    play(room, chess_game, "e2e4")
    room.advance(100)
    room.disconnect(0)
    room.disconnect(1)
    room.reconnect(1)
    room.advance(86_400)
    assert room.state.clocks == [585, 500]
    room.reconnect(0)
    assert room.time_left(chess_game.flag_falls) == 500
    room.advance(500)
    assert (room.result, room.state.clocks) == ("Ada wins on time.", [585, 0])


def test_a_draw_offer_stands_until_the_opponent_answers_or_moves(room, chess_game):
    room.send(0, chess_game.offer_draw)
    with pytest.raises(InvalidMove, match="no offer"):
        room.send(0, chess_game.decline_draw)
    room.send(1, chess_game.decline_draw)
    assert emitted(room, 0) == ["Ada offers a draw.", "Ben declines the draw."]
    room.send(0, chess_game.offer_draw)
    play(room, chess_game, "e2e4")
    assert room.state.draw_offered_by == 0
    play(room, chess_game, "e7e5")
    room.send(1, chess_game.offer_draw)
    room.send(1, chess_game.offer_draw)
    assert room.phase == "playing"
    room.send(0, chess_game.offer_draw)
    assert room.result == "Draw by agreement."


def test_a_rematch_swaps_the_colors_and_the_score_follows_a_player_to_another_seat(room, chess_game):
    room.send(0, chess_game.resign)
    room.start()
    assert (room.state.white, points(room)) == (1, [0, 1])
    room.join("Cyn")
    room.leave(0)
    assert room.result == "Ben wins by resignation."
    room.start()
    assert [player.name for player in room.players] == ["Ben", "Cyn"]
    assert (room.state.white, points(room)) == (1, [2, 0])


def test_a_car_stops_when_its_player_disconnects(bumpers):
    room = LocalRoom(bumpers.Bumpers, ["Ada"])
    room.state.balls.clear()
    room.join("Ben")
    room.publish(1, (-1, 0))
    room.advance(0.2)
    room.send(1, bumpers.Bumpers.dash)
    assert room.state.cars[1].velocity.x == -bumpers.model.DASH_SPEED
    room.disconnect(1)
    room.advance(2)
    assert room.state.cars[1].velocity.length() < 1


def test_the_tenth_goal_wins(bumpers):
    room = LocalRoom(bumpers.Bumpers, ["Ada"])
    room.state.scores = [9, 9]
    room.state.balls[0].position.update(30, 250)
    room.state.balls[0].velocity.update(-300, 0)
    room.advance(0.2)
    assert (room.result, room.state.scores) == ("Orange", [9, 10])
