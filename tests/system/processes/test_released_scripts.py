"""Released and current libraries share a game with a server script, whichever of them hosts."""

import pytest

from tests.support.paths import ROOT
from tests.system.support.script_game import ScriptGame, exchange_datagram, wait_until_hosting


@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize("release", ["440f0a6a"])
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
