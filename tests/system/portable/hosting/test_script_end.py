"""A server script ends its game with `host.end`."""

import socket

import pytest

from tests.support.waiting import wait_for
from tests.system.support.script_game import ScriptGame, wait_until_hosting


@pytest.fixture
def game(relaxed_timing):
    with ScriptGame(bind="127.0.0.1") as game:
        yield game


def expect_end(player, text="Ada wins."):
    player.expect(f"RoomClosed: {text}")
    player.expect("cause: ended")
    status = player.status()
    assert (status["prompt"], status["is_closed"]) == (text, True)
    assert "Traceback" not in player.output


def server_count(*players):
    return sum(each.output.count("started as") for each in players)


def test_each_player_gets_the_last_data_and_then_the_text_and_a_reopened_copy_shows_it_alone(game):
    ada, ben = players = game.start("Ada"), game.start("Ben")
    wait_until_hosting(*players)
    ben.ask("add first")
    started = server_count(*players)
    slow_reader = ben.connect()
    slow_reader.ask("status")
    slow_reader.send("flood 500000")
    slow_reader.socket.recv(1, socket.MSG_PEEK)
    assert ada.ask("end Ada \t wins.") == ["first", "ended"]

    ada.clients[-1].wait_until_closed()
    ada.clients.pop().close()
    expect_end(ada)
    assert slow_reader.receive() == "x" * 500_000
    while ben.clients:
        ben.clients[-1].wait_until_closed()
        ben.clients.pop().close()
    expect_end(ben)
    assert [each.finish() for each in players] == [0, 0]
    assert server_count(*players) == started

    for name in ("Ada", "Ben"):  # whichever has closed first has no vote
        player = game.launch(name)
        expect_end(player)
        player.connect().wait_until_closed()
        assert player.finish() == 0
        assert "started as" not in player.output
        assert "paused" not in player.output


def test_the_end_outlives_the_script_and_a_player_who_has_missed_it_learns_it_from_a_reopened_copy(game):
    ada, ben, cyn = players = [game.start(name) for name in ("Ada", "Ben", "Cyn")]
    wait_until_hosting(*players)
    cyn.ask("add first")
    cyn.kill()
    client = ada.connect()
    client.send("end_and_exit Ada wins.")
    client.wait_until_closed()
    client.close()
    for player in (ada, ben):
        expect_end(player)
        assert "has stopped" not in player.output
    ada.kill()
    ben.kill()

    cyn = game.launch("Cyn")
    cyn.expect("prompt: The game is paused")
    ben = game.launch("Ben")
    expect_end(cyn)
    assert server_count(ben, cyn) == 0

    newcomer = game.launch("Dev", code=wait_for(lambda: ben.status()["code"]))
    newcomer.expect("NotAdmitted: .*This game has ended")


def test_an_end_closes_only_its_own_copy_of_a_split_game_whose_player_can_still_join_the_other(game):
    ada, ben = game.start("Ada"), game.start("Ben")
    wait_until_hosting(ada, ben)
    ben.ask("add shared")
    assert ada.finish() == ben.finish() == 0

    ada = game.start("Ada")
    ada.expect("prompt: The game is paused")
    ada.type("choose alone")
    ada.ask("end Ada wins.")
    ada.clients.pop().close()
    expect_end(ada)
    assert ada.finish() == 0

    ben = game.start("Ben")
    assert ben.ask("add Ben") == ["shared", "Ben"]
    ada = game.start("Ada")
    ada.expect("prompt: Ada wins. The game has split")
    ben.expect("prompt: The game has split: Ada continued separately. That game has ended.")
    assert ben.ask("add more") == ["shared", "Ben", "more"]

    ada.type("choose rejoin")
    ada.expect("MovesDiscarded")
    assert ada.ask("add Ada") == ["shared", "Ben", "more", "Ada"]
    assert "RoomClosed" not in ada.output
    assert ada.finish() == 0
    assert game.start("Ada").ask("add again")[-1] == "again"
