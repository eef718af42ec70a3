"""The previous release shares a room with this library. Older ones are asked to update, and lose nothing."""

import re
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.releases import PREVIOUS
from tests.support.tiers import long
from tests.system.processes.support.evaluating_player import Player
from tests.system.processes.support.example_runner import Terminals

V0_2, V0_3, V0_4 = "b3402e4a", "454c94c2", "13c6b386"


@pytest.fixture
def start(released, monkeypatch, relaxed_timing, rooms_folder):
    with closing(Terminals(Path(__file__).parent / "programs" / "counting_room.py")) as terminals:

        def start(*arguments, is_released=False, library=released):
            with monkeypatch.context() as patch:
                if is_released:
                    patch.setenv("PYTHONPATH", str(library))
                return Player(terminals, *arguments)

        yield start


def count(player):
    return int(player.ask("room.send(Counting.count).result()"))


def wait_for_refusal(player, pattern):
    """A saved room can open as paused before it reaches the host, and is then closed."""
    if not re.search(pattern, player.greeting):
        player.until(f"room.is_closed and __import__('re').search({pattern!r}, str(events))")
    player.close()


@pytest.mark.parametrize("release", [PREVIOUS])
@pytest.mark.parametrize("is_creator_released", [False, True])
def test_the_previous_release_joins_and_hosts(start, is_creator_released):
    """A joiner is refused unless both libraries have the same digest for an empty room."""
    ada = start("Ada", is_released=is_creator_released)
    ada.ask("room.start().result()")
    ben = start("Ben", ada.ticket(), is_released=not is_creator_released)
    assert ben.greeting == "open"
    assert (count(ada), count(ben)) == (1, 2)
    ada.until("room.survives_crash")
    ada.close()
    assert count(ben) == 3

    ada = start("Ada", ben.ticket(), is_released=is_creator_released)
    cyn = start("Cyn", ben.ticket(), is_released=True)
    assert (count(ada), count(cyn)) == (4, 5)
    ben.until("room.survives_crash")
    ben.close()
    assert (count(ada), count(cyn)) == (6, 7)
    assert "OutOfSync" not in ada.ask("events") + cyn.ask("events")


def save_with_release(start):
    """Return the ticket of a room that Ada and Ben have saved. Ada has closed last, so she can resume alone."""
    ada = start("Ada", is_released=True)
    ada.ask("room.start().result()")
    ticket = ada.ticket()
    ben = start("Ben", ticket, is_released=True)
    assert (count(ada), count(ben)) == (1, 2)
    ben.close()
    assert count(ada) == 3
    ada.close()
    return ticket


def save_without_the_last_voter(start):
    """Return the ticket of a room that pauses for Ada and Ben, because Cyn has closed last."""
    ada = start("Ada", is_released=True)
    ada.ask("room.start().result()")
    ticket = ada.ticket()
    ben, cyn = [start(name, ticket, is_released=True) for name in ("Ben", "Cyn")]
    assert (count(ben), count(cyn)) == (1, 2)
    ben.close()
    ada.close()
    assert count(cyn) == 3
    cyn.close()
    return ticket


@pytest.mark.parametrize("release", [V0_2, *long(V0_3), V0_4])
def test_an_unsupported_release_is_asked_to_update_and_then_gets_its_seat_back(start):
    ticket = save_with_release(start)
    ada = start("Ada", ticket)
    assert count(ada) == 4
    assert "You must update" in start("Cyn", ada.ticket(), is_released=True).greeting
    wait_for_refusal(start("Ben", ada.ticket(), is_released=True), "(?i)update the game")
    assert count(ada) == 5

    ben = start("Ben", ada.ticket())
    assert count(ben) == 6
    assert ben.ask("[each.name for each in room.players], room.view") == "(['Ada', 'Ben'], [1, 2, 3, 4, 5, 6])"


@pytest.mark.parametrize("release", [*long(V0_2), V0_3, *long(V0_4)])
def test_an_unsupported_release_that_was_left_behind_is_asked_to_update(start):
    """The two oldest releases cannot read a current member's report of its fork."""
    ticket = save_without_the_last_voter(start)
    ada = start("Ada", ticket)
    ada.until("room.is_paused")
    ada.ask("room.continue_alone().result()")
    assert count(ada) == 3
    wait_for_refusal(start("Ben", ticket, is_released=True), "(?i)update the game")
    assert count(start("Ben", ada.ticket())) == 4


@pytest.mark.parametrize("release", [V0_2])
def test_a_player_whose_host_still_logs_moves_keeps_the_seat_until_the_host_has_updated(start):
    ticket = save_with_release(start)
    ada = start("Ada", ticket, is_released=True)
    wait_for_refusal(start("Ben", ada.ticket()), "host .* must update")
    assert count(ada) == 4
    ada.close()

    ada = start("Ada", ticket)
    ben = start("Ben", ada.ticket())
    assert count(ben) == 5
    assert ben.ask("[each.name for each in room.players]") == "['Ada', 'Ben']"


@pytest.mark.parametrize("release", [V0_2])
def test_a_room_of_moves_is_taken_over_from_the_previous_release_and_converted(start, library_of):
    """0.7.0 would wait for Ben, who never updates."""
    ada = start("Ada", save_with_release(start), is_released=True, library=library_of(PREVIOUS))
    assert count(ada) == 4
    cyn = start("Cyn", ada.ticket())
    assert (count(cyn), count(ada)) == (5, 6)


@pytest.mark.parametrize("release", [V0_2])
def test_a_host_that_logs_moves_does_not_keep_a_joiner_with_older_rules(start, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("COUNTING_VERSION", "2")
        ada = start("Ada", is_released=True)
    assert "You must update" in start("Ben", ada.ticket()).greeting


@pytest.mark.parametrize("release", [V0_2, *long(V0_3)])
def test_a_player_whom_an_unsupported_release_has_left_behind_learns_who_must_update(start):
    ticket = save_without_the_last_voter(start)
    ada = start("Ada", ticket, is_released=True)
    ada.until("room.is_paused")
    ada.ask("room.continue_alone().result()")
    ben = start("Ben", ticket)
    ben.until("'Ada has an older version of the game' in str(room.prompt)")
