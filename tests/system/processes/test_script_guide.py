"""Runs the game of docs/hosting/server-script.md as printed, under `failover try`."""

import re
import sys

import pytest

from tests.support import readme
from tests.support.waiting import wait_for
from tests.system.support.program import Program

pytestmark = pytest.mark.usefixtures("relaxed_timing")


def gold_of(program, name):
    return [int(each) for each in re.findall(rf"{name}\W+Gold: (\d+)\n", program.output)]


def test_no_gold_is_lost_or_repeated_when_the_host_is_killed(tmp_path):
    readme.write_script_game(tmp_path)
    with Program(sys.executable, "-m", "failover", "try", "client.py", cwd=tmp_path) as game:
        wait_for(lambda: all(len(gold_of(game, name)) > 2 for name in ("Ada", "Ben", "Cyn")), lambda: game.output)
        since = len(game.output)
        game.type("k")
        game.expect("(Ben|Cyn) is now the host", since)
        before = {name: len(gold_of(game, name)) for name in ("Ben", "Cyn")}
        wait_for(lambda: all(len(gold_of(game, name)) > count + 2 for name, count in before.items()))
        game.type("q")
        game.finish()
    for name in before:
        gold = gold_of(game, name)
        assert gold == list(range(1, len(gold) + 1))
    assert "Traceback" not in game.output
