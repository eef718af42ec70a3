"""A whole evening on three computers, played only through the ready-made screens of each front end."""

import subprocess
import sys
import sysconfig
from contextlib import ExitStack, closing

import pytest

from tests.system.network.support.screen_players import open_player
from tests.system.ui.support.screen import NO_RASTERIZING, Display

NAMES = ("Ada", "Ben", "Cyn")


@pytest.fixture
def display(monkeypatch):
    for name, value in NO_RASTERIZING.items():
        monkeypatch.setenv(name, value)
    with closing(Display()) as display:
        yield display


def python_with(package, folder):
    """Return a Python with a package that conflicts with those of the tests, and which hides them."""
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder], check=True)
    python = folder / "bin" / "python"
    subprocess.run([sys.executable, "-m", "pip", "--python", python, "install", "-q", package], check=True)
    (site,) = folder.glob("lib/*/site-packages")
    (site / "inherited.pth").write_text(sysconfig.get_path("purelib"))
    return str(python)


def all_report(name, value, *players):
    for player in players:
        player.wait(lambda player=player: player.reported(name) == str(value), f"{name} {value}")


@pytest.mark.parametrize(
    ("front_end", "package"),
    [
        ("pygame", ""),
        ("pyglet", ""),
        ("terminal", ""),
        *(pytest.param(each, each, marks=pytest.mark.long) for each in ("pygame", "arcade")),
    ],
)
def test_players_join_lose_the_host_split_kick_and_resume(
    lan, display, tmp_path, relaxed_timing, front_end, package
):
    python = python_with(package, tmp_path / "venv") if package else sys.executable
    players = {}
    with ExitStack() as stack:

        def start(name):
            within = lan.inside(NAMES.index(name))[:4]  # without real-time priority, which would starve X
            players[name] = stack.enter_context(open_player(display, tmp_path / name, front_end, within, python))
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

        ben.has_shown("Cyn left")
        ben.quit()
        ada.quit()
        start("Ben").resume("Ben")
        players["Ben"].shows("waiting for Ada")
        start("Ada").resume("Ada")
        all_report("count", 4, players["Ada"], players["Ben"])
        players["Ben"].add()
        all_report("count", 5, players["Ada"], players["Ben"])
