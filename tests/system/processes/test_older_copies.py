"""An older copy of a game loses nothing of a running room, on real processes and beside the real 0.7.0."""

from contextlib import closing
from pathlib import Path

import pytest

from tests.support.releases import PREVIOUS
from tests.system.processes.support.evaluating_player import Player
from tests.system.processes.support.example_runner import Terminals

pytestmark = pytest.mark.parametrize("release", [PREVIOUS])


@pytest.fixture
def start(released, monkeypatch, relaxed_timing, rooms_folder):
    with closing(Terminals(Path(__file__).parent / "programs" / "mine_room.py")) as terminals:

        def start(edition, *arguments):
            with monkeypatch.context() as patch:
                if "released" in edition:
                    patch.setenv("PYTHONPATH", str(released))
                return Player(terminals, edition, *arguments)

        yield start


def dig(player):
    player.ask("room.send(Digging.dig).result()")
    return player.ask("room.view")


def hand_over(host, name):
    host.until(f"room.is_host and room.next_host_name == {name!r}")
    host.ask(f"room.hand_over({name!r}).exception()")


def test_an_older_copy_is_refused_and_an_equal_one_with_the_released_library_hosts(start):
    ada = start("gold", "Ada")
    ada.ask("room.start().result()")
    assert "no place for state.gold" in start("plain", "Ben", ada.ticket()).greeting
    cyn = start("released gold", "Cyn", ada.ticket())
    hand_over(ada, "Cyn")
    cyn.until("room.is_host")
    assert dig(ada) == "Mine(turns=1, gold=1)"
    assert "Differ" not in ada.ask("events")


def test_a_released_creator_is_stopped_once_the_state_has_gained_a_field(start):
    ben = start("released", "Ben")
    ben.ask("room.start().result()")
    ada = start("gold", "Ada", ben.ticket())
    hand_over(ben, "Ada")
    ben.until("room.is_closed and 'Update the game' in str(events)")
    ben.close()
    ada.until("room.is_host")
    assert dig(ada) == "Mine(turns=1, gold=1)"


def test_the_game_from_before_a_released_host_dropped_a_field_is_kept(start):
    ada = start("gold", "Ada")
    ada.ask("room.start().result()")
    ben = start("released", "Ben", ada.ticket())
    assert dig(ada) == "Mine(turns=1, gold=1)"
    hand_over(ada, "Ben")
    ada.until("room.is_closed and 'has dropped Mine.gold' in str(events)")
    ada.close()
    ben.close()
    assert dig(start("gold", "Ada", "earlier")) == "Mine(turns=2, gold=2)"


def test_a_host_that_quits_learns_on_its_return_what_its_released_successor_has_dropped(start):
    ada = start("gold", "Ada")
    ada.ask("room.start().result()")
    ben = start("released", "Ben", ada.ticket())
    assert dig(ada) == "Mine(turns=1, gold=1)"
    ada.until("room.next_host_name == 'Ben'")
    ada.close()
    assert dig(ben) == "Mine(turns=2)"
    ada = start("gold", "Ada", ben.ticket())
    if "has dropped" not in ada.greeting:  # the room has opened as paused, before it reached the host
        ada.until("'has dropped Mine.gold' in str(events)")
    ada.close()
    assert dig(start("gold", "Ada", "earlier")) == "Mine(turns=2, gold=2)"


def test_a_released_member_with_the_same_edit_plays_on(start):
    ada = start("plain", "Ada")
    ada.ask("room.start().result()")
    ticket = ada.ticket()
    ada.close()
    ada = start("gold", "Ada", ticket)
    assert dig(start("released gold", "Ben", ada.ticket())) == "Mine(turns=1, gold=1)"
