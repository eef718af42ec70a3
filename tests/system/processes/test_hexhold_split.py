"""Two terminal players on real processes, whose copies of the game meet after `alone`."""

from pathlib import Path

import pytest

from demo_game.play.network_text import TWO_COMPUTERS
from demo_game.table.commands import Chat, Join, Surrender
from tests.support.waiting import DEADLINE_S
from tests.system.processes.support.hexhold_terminal import Terminal


@pytest.fixture
def players(tmp_path, observer, relaxed_timing):
    """Ada and Ben in a match. Ben has lost power, and Ada has continued alone and surrendered (a move)."""
    ada, ben = Terminal(tmp_path, "Ada"), Terminal(tmp_path, "Ben")
    try:
        ada.start("host", "--players", "2", "--map", "small")
        ben.start("join", ada.sees(r"(failover1-\w+)\s")[1])
        ada.applies(Join("Ben"))
        ada.sees(TWO_COMPUTERS)
        ben.type("ready", "say ready")
        ada.applies(Chat("ready"))
        ada.type("ready", "start")
        for player in (ada, ben):
            player.sees("(?i)round 1")
        observer.wait_for_host(voters=2)
        ben.lose_power()
        ada.continue_alone()
        ada.type("surrender")
        ada.applies(Surrender())
        yield ada, ben
    finally:
        ada.kill()
        ben.kill()


@pytest.mark.long
def test_both_sides_of_a_split_are_told_and_one_gives_up_its_game(players):
    ada, ben = players
    ada.kill()
    ben.start("join")
    ben.continue_alone()
    ben.type("surrender")
    ben.applies(Surrender())
    ada.start("host")
    ada.sees("The game has split: Ben")
    ben.sees("The game has split: Ada")

    ben.type("rejoin", "say typed during the switch")
    kept = Path(ben.sees(r"1 move was discarded and saved in (.+)\n")[1])
    assert len(kept.read_text().splitlines()) == 1
    ada.applies(Chat("typed during the switch"))
    ada.sees("no longer split")
    ben.type("quit")
    assert ben.process.wait(DEADLINE_S) == 0
