"""A whole evening on three computers, played only through the ready-made screens of each front end."""

import os
import sys
from contextlib import ExitStack, closing

import pytest

from tests.system.network.support.screen_players import open_player
from tests.system.ui.support.screen import NO_RASTERIZING, Display
from tests.tools import toolkits

NAMES = ("Ada", "Ben", "Cyn")
PYTHON = os.environ.get(toolkits.VARIABLE, sys.executable)
FRONT_ENDS = ("arcade",) if toolkits.VARIABLE in os.environ else ("pygame", "pyglet", "terminal")


@pytest.fixture
def display(monkeypatch):
    for name, value in NO_RASTERIZING.items():
        monkeypatch.setenv(name, value)
    with closing(Display()) as display:
        yield display


def all_report(name, value, *players):
    for player in players:
        player.wait(lambda player=player: player.reported(name) == str(value), f"{name} {value}")


@pytest.mark.parametrize("front_end", FRONT_ENDS)
def test_players_join_lose_the_host_split_kick_and_resume(lan, display, tmp_path, relaxed_timing, front_end):
    players = {}
    with ExitStack() as stack:

        def start(name):
            within = lan.inside(NAMES.index(name))[:4]  # without real-time priority, which would starve X
            players[name] = stack.enter_context(open_player(display, tmp_path / name, front_end, within, PYTHON))
            return players[name]

        code = start("Ada").host("Ada")
        start("Ben").mistype_then_join("Ben", code)
        start("Cyn").join("Cyn", code)
        for player in players.values():
            player.shows("Cyn")
            player.ready()
        all_report("count", 0, *players.values())
        players["Ben"].add()
        all_report("count", 1, *players.values())

        all_report("survives", 1, *players.values())
        host = players["Cyn"].host_name
        players.pop(host).crash()
        for player in players.values():
            player.has_shown(rf"{host} crashed\. ({'|'.join(players)}) is now the host\.")
        start(host).resume(host)
        players[host].wait(lambda: players[host].host_name, "a host")
        players[host].add()
        ada, ben, cyn = (players[name] for name in NAMES)
        all_report("count", 2, ada, ben, cyn)

        all_report("survives", 1, ada, ben, cyn)
        for number, others in enumerate([{2}, {2}, {0, 1}]):
            lan.drop_incoming(number, others)
        cyn.shows("You lose any moves that only the missing players have")
        cyn.play_on_blindly()
        cyn.choose("alone", "Continue alone")
        cyn.shows("Host: Cyn|The game has resumed")
        cyn.add()
        all_report("count", 3, cyn)
        ada.add()
        ben.add()
        all_report("count", 4, ada, ben)
        for number in range(3):
            lan.drop_incoming(number, ())
        ada.choose("keep", "Keep this game")
        cyn.shows("You give up all moves made in this copy")
        cyn.choose_last_by_keyboard("rejoin", "Join the other game")
        cyn.has_shown("1 move was discarded")
        all_report("count", 4, cyn)

        ada.has_shown("The game is no longer split")
        ada.kick_last("Cyn")
        cyn.shows("removed")
        cyn.acknowledge_kick()

        ben.has_shown("Cyn was removed")
        ben.quit()
        ada.quit()
        start("Ben").resume("Ben")
        players["Ben"].shows("waiting for Ada")
        start("Ada").resume("Ada")
        all_report("count", 4, players["Ada"], players["Ben"])
        players["Ben"].add()
        all_report("count", 5, players["Ada"], players["Ben"])
