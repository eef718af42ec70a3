"""A host can freeze at any point in the life of its server script."""

import signal
import sys
from pathlib import Path

import psutil

from tests.support.waiting import wait_for
from tests.system.support.script_game import ScriptGame, wait_until_hosting

FREEZING_HOST = sys.executable, Path(__file__).parent / "programs" / "freezing_host.py"


def test_a_host_that_loses_its_lease_while_its_server_starts_stays_in_the_game():
    with ScriptGame(bind="127.0.0.1") as game:
        ada, cyn = game.start("Ada"), game.start("Cyn")
        wait_until_hosting(ada, cyn)
        ben = game.start("Ben", prefix=FREEZING_HOST)
        wait_for(lambda: ada.status()["failures_survived"], "three voters")
        ada.ask("add before")

        def hand_over():
            for player in (ada, cyn):
                player.type("hand_over Ben")
            return psutil.Process(ben.pid).status() == psutil.STATUS_STOPPED

        wait_for(hand_over, "Ben to freeze")
        assert cyn.ask("add meanwhile") == ["before", "meanwhile"]
        ben.send_signal(signal.SIGCONT)
        assert ben.ask("add after") == ["before", "meanwhile", "after"]
        assert "Traceback" not in ben.output
