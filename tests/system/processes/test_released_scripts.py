"""Released and current libraries share a game with a server script, whichever of them hosts."""

import pytest

from tests.support.paths import ROOT
from tests.support.releases import PREVIOUS
from tests.system.support.script_game import ScriptGame, exchange_datagram, wait_until_hosting


@pytest.mark.parametrize("release", [PREVIOUS])
def test_a_game_passes_from_a_released_host_to_a_current_one_and_back(released):
    libraries = {"Ada": released, "Ben": ROOT, "Cyn": released}
    with ScriptGame(bind="127.0.0.1") as game:
        ada, ben, cyn = [game.start(name, {"PYTHONPATH": str(library)}) for name, library in libraries.items()]
        wait_until_hosting(ada, ben, cyn)
        assert ben.ask("add first") == ["first"]
        assert exchange_datagram(ben, b" sent") == b"Ben sent"

        wait_until_hosting(ben, ada, cyn)
        assert cyn.ask("add second") == ["first", "second"]
        assert exchange_datagram(cyn, b" sent") == b"Cyn sent"

        ben.kill()
        assert cyn.ask("add third") == ["first", "second", "third"]


@pytest.mark.parametrize("release", ["d18da787"])
def test_an_unsupported_member_never_serves_an_ended_game_and_shows_the_end_once_updated(released):
    """0.6.0 announces the same versions as 0.7.0, so it cannot be refused."""
    old = {"PYTHONPATH": str(released)}
    with ScriptGame(bind="127.0.0.1") as game:
        ada, ben = game.start("Ada"), game.start("Ben", old)
        wait_until_hosting(ada, ben)
        assert ben.ask("add first") == ["first"]
        server_count = ben.output.count("started as")
        ada.connect().send("end Ada wins.")
        ben.expect("RoomClosed: .* Update the game")
        ada.expect("RoomClosed: Ada wins.")
        ada.kill()
        assert ben.finish() == 0
        assert ben.output.count("started as") == server_count

        game.launch("Ben", old).expect("WrongVersion: .* Update the game")
        ada, ben = game.launch("Ada"), game.launch("Ben")
        ben.expect("RoomClosed: Ada wins.")
