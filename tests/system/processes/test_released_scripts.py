"""A game with a server script refuses the previous release, and keeps what that has saved."""

import pytest

from tests.support.paths import ROOT
from tests.support.releases import PREVIOUS
from tests.system.support.script_game import ScriptGame, exchange_datagram, wait_until_hosting


@pytest.mark.parametrize("release", [PREVIOUS])
def test_a_current_host_refuses_a_released_newcomer(released):
    with ScriptGame(bind="127.0.0.1") as game:
        game.start("Ada")
        game.launch("Ben", {"PYTHONPATH": str(released)}).expect("(?i)update the game")


@pytest.mark.parametrize("release", [PREVIOUS])
def test_a_released_member_must_update_once_a_current_one_hosts_and_keeps_its_seat(released):
    libraries = {"Ada": released, "Ben": ROOT, "Cyn": ROOT}
    with ScriptGame(bind="127.0.0.1") as game:
        ada, ben, cyn = [game.start(name, {"PYTHONPATH": str(library)}) for name, library in libraries.items()]
        wait_until_hosting(ada, ben, cyn)
        assert ben.ask("add first") == ["first"]
        assert exchange_datagram(ben, b" sent") == b"Ben sent"

        ada.type("hand_over Ben")
        ada.expect("(?i)RoomClosed: .*update the game")
        assert ada.finish() == 0
        assert cyn.ask("add second") == ["first", "second"]

        ada = game.start("Ada")
        assert ada.ask("add third") == ["first", "second", "third"]
        assert ada.ask("table")["seat"] == 0
