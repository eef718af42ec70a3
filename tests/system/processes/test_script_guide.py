"""Runs the README's game with a server script under `failover try`."""

import re
import sys

import pytest

from tests.support import readme
from tests.support.waiting import wait_for
from tests.system.support.program import Program

pytestmark = pytest.mark.usefixtures("relaxed_timing")

DIE_ONCE = """
import os
from pathlib import Path


def die_once(gold):
    marker = Path(__file__).with_name("died")
    if gold == 3 and not marker.exists():
        marker.touch()
        os._exit(1)
"""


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


@pytest.mark.parametrize(
    "fatal_line",
    ["connection.sendall(", pytest.param("reply = host.save(", marks=pytest.mark.long)],
    ids=["saved", "unsaved"],
)
def test_a_move_counts_once_if_the_server_dies_before_it_answers(tmp_path, fatal_line):
    readme.write_script_game(tmp_path)
    server = tmp_path / "server.py"
    source, count = re.subn(
        rf"^( +)(?={re.escape(fatal_line)})", r"\1die_once(gold)\n\1", server.read_text(), flags=re.MULTILINE
    )
    assert count == 1
    server.write_text(DIE_ONCE + source)
    with Program(sys.executable, "-m", "failover", "try", "--players", "2", "client.py", cwd=tmp_path) as game:
        wait_for(lambda: all(len(gold_of(game, name)) > 4 for name in ("Ada", "Ben")), lambda: game.output)
        game.type("q")
        game.finish()
    assert (tmp_path / "died").exists()
    for name in ("Ada", "Ben"):
        gold = gold_of(game, name)
        assert gold == list(range(1, len(gold) + 1))
