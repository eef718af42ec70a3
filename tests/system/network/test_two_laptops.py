"""One of two laptops loses its link, loses power or freezes, and the other plays on."""

import time

import pytest

from tests.support.tiers import long
from tests.system.network.support.homes import Router
from tests.system.network.support.laptops import Guessers, Hexholders
from tests.system.network.support.relayed_cluster import RelayProcess

PAST_THE_DELAY_S = 8.0


@pytest.fixture
def game(lan, tmp_path, observer):
    with Guessers(lan.namespaces, tmp_path, observer) as game:
        yield game


@pytest.mark.parametrize("rounds", [1, *long(20)])
@pytest.mark.parametrize("kind", [Guessers, Hexholders])
def test_either_laptop_is_lost_and_returns(lan, tmp_path, observer, kind, rounds):
    with kind(lan.namespaces, tmp_path, observer) as game:
        game.gather()
        print("seconds until the next move:", game.play_rounds(lan, rounds))


@pytest.mark.long
def test_a_stall_and_a_restart_of_the_access_point_fork_nothing(lan, game):
    game.gather()
    before = game.wait_for_pair().generation
    for number in (0, 1):
        lan.drop_incoming(number, {1 - number})
    game.running[0].expect("Play continues within")
    for number in (0, 1):
        lan.drop_incoming(number, ())
    game.check_history()
    game.wait_for_pair()
    for number in (0, 1):
        lan.cut(number)
    time.sleep(PAST_THE_DELAY_S)  # nothing may happen
    for number in (0, 1):
        game.running[number].expect("this computer is offline")
        lan.mend(number)
    game.check_history()
    assert game.wait_for_pair().generation == before


@pytest.mark.long
def test_both_sides_of_a_cut_path_keep_their_moves_until_one_gives_up(lan, game):
    game.gather()
    game.wait_for_pair()
    for number in (0, 1):
        lan.drop_incoming(number, {1 - number})
    assert [game.win(0)[2:], game.win(1)[2:]] == [["Ada"], ["Ben"]]
    for number in (0, 1):
        lan.drop_incoming(number, ())
    game.running[0].expect("has split: Ben")
    game.running[1].expect("has split: Ada")
    assert [game.win(0)[2:], game.win(1)[2:]] == [["Ada"] * 2, ["Ben"] * 2]
    game.ask(1, "/Rejoin", "moves were discarded")
    game.wait_for_pair()
    assert game.win(1)[2:] == ["Ada", "Ada", "Ben"]


@pytest.mark.long
def test_a_player_who_restarts_during_a_pause_sees_the_code_and_can_continue(lan, game):
    game.gather()
    game.wait_for_pair()
    lan.cut(0)
    game.running[1].kill()
    game.start(1)
    game.running[1].expect(f"(?s)Code: {game.code}.*waiting for Ada to reconnect")
    game.running[1].type("0")
    game.ask(1, "/alone", "Higher")
    game.play(1)


@pytest.mark.long
@pytest.mark.parametrize("router", [Router.CONE, Router.RANDOM])
def test_of_two_homes_only_the_one_that_reaches_the_relay_continues(open_homes, tmp_path, observer, router):
    homes = open_homes(router, router, Router.NONE)
    *places, server = homes.members
    namespaces = [each.namespace for each in places]
    with (
        RelayProcess(server.prefix),
        Guessers(namespaces, tmp_path, observer, FAILOVER_RELAY=server.address) as game,
    ):
        game.gather()
        game.wait_for_pair()
        homes.cut(homes.homes[0])
        game.play(1)
        game.running[0].expect("waiting for Ben to reconnect")
        homes.mend(homes.homes[0])
        game.check_history()
