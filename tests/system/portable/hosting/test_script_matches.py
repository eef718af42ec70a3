"""The lobby, the seats, the options and the rematches of a game with a server script."""

import time

import pytest

from failover.hosting import saved_games
from failover.hosting.loopback import bind_pair
from failover.hosting.player.phases import START_TIMEOUT_S
from tests.support.waiting import wait_for
from tests.system.support.inline_script import ATTACH, SERVE, write_script
from tests.system.support.script_game import ScriptGame, wait_until_hosting, wait_until_safe


@pytest.fixture
def game(relaxed_timing):
    with ScriptGame(bind="127.0.0.1", max_players=3) as game:
        yield game


def server_count(*players):
    return sum(each.output.count("started as") for each in players)


def end_match(player, text, *others):
    assert player.ask(f"end_match {text}")[-1] == "ended"
    for each in (player, *others):
        each.hang_up()
        assert each.wait_for_prompt(f"^{text}$")["choices"] == ["again", "quit"]


def saved_names():
    return sorted(each.name for each in saved_games("org.example.script"))


def test_no_server_starts_until_every_seat_is_taken_and_leaving_the_first_lobby_frees_a_seat(game):
    ada, ben = game.start("Ada", has_lobby=True), game.start("Ben")
    assert ada.wait_for_prompt("In the lobby: Ada, Ben. .*You can start")["choices"] == ["start"]
    assert ben.wait_for_prompt("Waiting for Ada to start")["choices"] == []
    ben.connect().wait_until_closed()
    assert ben.finish() == 0
    assert saved_names() == ["Ada"]

    cyn = game.start("Cyn")
    cyn.wait_for_prompt("In the lobby: Ada, Cyn. ")
    assert server_count(ada, ben, cyn) == 0
    dev = game.start("Dev")
    assert dev.ask("table")["seats"] == {"Ada": 0, "Cyn": 1, "Dev": 2}
    assert "HostUnavailable" not in ada.output


@pytest.mark.long
def test_the_time_in_a_lobby_does_not_count_as_a_slow_start(game):
    ada = game.start("Ada", has_lobby=True)
    time.sleep(START_TIMEOUT_S + 2)
    ada.choose("start")
    assert ada.ask("add first") == ["first"]
    assert server_count(ada) == 1
    assert "HostUnavailable" not in ada.output
    assert "has stopped" not in ada.output


def test_the_lobby_and_the_creators_options_outlive_the_creator(game):
    ada = game.start("Ada", has_lobby=True, server_options={"size": 10}, max_players=4)
    ben, cyn = [game.start(name, server_options={"size": 3}, max_players=4) for name in ("Ben", "Cyn")]
    wait_until_safe(ada, ben, cyn)
    ada.kill()
    ben.choose("start")
    seats = {"Ada": 0, "Ben": 1, "Cyn": 2}
    assert cyn.ask("table") == {"seat": 2, "seats": seats, "owner": "Ben", "options": {"size": 10}}

    ada = game.start("Ada", max_players=4)
    assert ada.status()["choices"] == []
    assert ada.ask("table") == {"seat": 0, "seats": seats, "owner": "Ada", "options": {"size": 10}}


def test_each_match_has_a_new_server_and_an_empty_world_with_the_same_seats_and_options(game):
    ada, ben, cyn = players = [game.start(name, server_options={"by": name}) for name in ("Ada", "Ben", "Cyn")]
    wait_until_hosting(*players)
    pids = set()
    for number in range(4):  # three failures in a row would make a computer give up
        assert ben.ask(f"add move{number}") == [f"move{number}"]
        assert cyn.ask("table")["seat"] == 2
        assert cyn.ask("table")["options"] == {"by": "Ada"}
        pids.add(ada.ask("status")["pid"])
        ada.clients[-1].send(f"end_match_and_exit Match {number} is over.")
        for each in players:
            each.hang_up()
            assert not each.wait_for_prompt(f"^Match {number} is over.$")["is_closed"]
        read = {each: len(each.output) for each in players}
        for each in players:
            each.choose("again")
        for each in players:  # `ask` would keep reconnecting meanwhile, which slows the next server under Wine
            each.expect("HostChanged", read[each])
    assert len(pids) == 4
    for each in players:
        assert "has stopped" not in each.output
        assert "RoomClosed" not in each.output
        assert "PhaseChanged: Match 0 is over." in each.output

    ada.ask("end Ada wins the evening.")
    cyn.expect("RoomClosed: Ada wins the evening.")


def test_a_save_that_equals_the_last_one_of_the_previous_match_is_committed(game, tmp_path):
    ending = """
        def answer_or_end(connection, address):
            with connection, connection.makefile("rw") as stream:
                for line in stream:
                    reply = host.end("Over.", rematch=True) if line == "end\\n" else host.save(["same"])
                    reply.result()
                    print(json.dumps(world), file=stream, flush=True)
    """
    script = write_script(tmp_path, ATTACH, ending, SERVE.replace("address))", "address), answer_or_end)"))
    ada = game.start("Ada", server=script, max_players=1)
    assert ada.ask("save") == ada.ask("end") == []
    ada.hang_up()
    ada.choose("again")
    assert ada.ask("save") == []
    ada.kill()
    assert game.start("Ada", server=script, max_players=1).ask("save") == ["same"]


def test_an_edit_between_two_matches_takes_effect_in_the_next_one(game, tmp_path):
    ending = """
        def answer_or_end(connection, address):
            with connection, connection.makefile("rw") as stream:
                for line in stream:
                    if line == "end\\n":
                        host.end("Over.", rematch=True).result()
                    print(json.dumps(EDITION), file=stream, flush=True)
    """

    def write(edition):
        start = f"EDITION = {edition!r}\nprint('standby', EDITION)\n"
        return write_script(
            tmp_path, start, ATTACH, ending, SERVE.replace("address))", "address), answer_or_end)")
        )

    ada = game.start("Ada", server=write("old"), max_players=1)
    assert ada.ask("end") == "old"
    ada.hang_up()
    wait_for(lambda: ada.output.count("standby old") == 2, "the next standby")
    write("edited")
    ada.expect("standby edited")
    ada.choose("again")
    assert ada.ask("edition") == "edited"


def test_a_player_keeps_the_result_until_choosing_while_the_others_play_on(game):
    ada, ben, cyn = players = [game.start(name) for name in ("Ada", "Ben", "Cyn")]
    wait_until_hosting(*players)
    end_match(cyn, "Cyn wins.", ada, ben)
    cyn.choose("again")
    cyn.wait_for_prompt("You can start")
    ben.choose("again")
    cyn.wait_for_prompt("Waiting for Ben to start")
    ben.choose("start")
    assert cyn.ask("add second") == ["second"]

    assert ada.status()["prompt"] == "Cyn wins."
    ada.connect().wait_until_closed()
    ada.hang_up()
    ada.choose("again")
    assert ada.ask("add late") == ["second", "late"]


@pytest.mark.parametrize("command", ["end", "end_match"])
def test_the_result_does_not_wait_for_a_client_to_close_its_connection(game, command):
    ada = game.start("Ada")
    ada.type("lag inf")
    ada.status()
    ada.ask(f"{command} Ada wins.")
    ada.wait_for_prompt("^Ada wins.$")


def test_a_client_that_does_not_read_causes_no_warning_before_the_result(game):
    ada = game.start("Ada")
    ada.connect().send("flood 50000000")
    ada.connect().ask("end_match Ada wins.")
    since = len(ada.output)
    ada.expect("prompt: Ada wins.")
    assert "Waiting for the server" not in ada.output[since:]


def test_quitting_between_matches_keeps_the_seat_and_a_returner_joins_whatever_is_running(game):
    ada, ben, cyn = players = [game.start(name) for name in ("Ada", "Ben", "Cyn")]
    wait_until_hosting(*players)
    end_match(ada, "First.", ben, cyn)
    ada.choose("quit")
    wait_for(lambda: ada.status()["is_closed"], "the game to close")
    assert ada.finish() == 0
    ben.choose("again")
    ben.wait_for_prompt("You can start")
    assert ben.finish() == 0
    assert saved_names() == ["Ada", "Ben", "Cyn"]

    ben = game.start("Ben")
    ben.choose("start")
    cyn.choose("again")
    end_match(ben, "Second.", cyn)
    ada = game.start("Ada")
    ada.wait_for_prompt("^Second.$")
    assert ada.finish() == 0

    ben.choose("again")
    ben.choose("start")
    assert ben.ask("add third") == ["third"]
    ada = game.start("Ada")
    assert ada.ask("add back") == ["third", "back"]
    assert ada.ask("table")["seat"] == 0
    assert "Second." not in ada.output


def test_a_newcomer_gets_the_lowest_free_seat_but_ranks_after_the_earlier_players(game):
    ada, ben, cyn = players = [game.start(name, max_players=28) for name in ("Ada", "Ben", "Cyn")]
    wait_until_hosting(*players)
    game.kick(ada, ben)
    wait_for(lambda: cyn.ask("table")["seats"] == {"Ada": 0, "Cyn": 2}, "the seat to be free")
    dev = game.start("Dev", max_players=28)
    assert dev.ask("table")["seat"] == 1

    wait_until_hosting(cyn, ada, dev)
    ada.type("leave")
    wait_for(lambda: cyn.ask("table")["seats"] == {"Dev": 1, "Cyn": 2}, "the seat to be free")
    assert cyn.ask("table")["owner"] == "Cyn"


def test_a_returning_player_gets_the_same_port_if_it_is_free(game):
    ada = game.start("Ada")
    ada.ask("add first")
    address = ada.address
    assert ada.finish() == 0  # this closes the connection first, which leaves the port in TIME_WAIT
    ada.hang_up()
    ada = game.start("Ada")
    assert ada.address == address
    assert ada.finish() == 0

    taken = bind_pair(address[1], reuses=True)
    try:
        assert game.start("Ada").ask("add second") == ["first", "second"]
    finally:
        taken.close()
