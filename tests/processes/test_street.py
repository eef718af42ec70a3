"""The small game of docs/examples/street, in all its languages: it plays on when its host is killed."""

from __future__ import annotations

import re
import shutil
import time

import pytest

from tests.guarantee import guarantee
from tests.processes.street_players import NAMES, street

GAP_MS = 300
NEEDED = {
    "python": (),
    "node": ("node",),
    "page": ("chromedriver",),
    "godot3": ("godot3-server",),
    "csharp": ("mcs", "mono"),
}
TRIOS = [("node",) * 3, ("page",) * 3, ("godot3",) * 3, ("python", "csharp", "godot3")]


def host_by(players):
    """Who hosts, by the player that heard of most changes: on a busy machine the role may move by itself."""
    heard = [re.findall(r"^(\w+) hosts: \d+ ms$", "\n".join(each.lines()), re.MULTILINE) for each in players]
    return max(heard, key=len, default=[])[-1:]


@pytest.mark.alone  # beside other tests members learn to wait longer, as they should
@pytest.mark.parametrize("languages", TRIOS, ids="-".join)
def test_three_games_go_on_while_each_host_in_turn_is_killed(tmp_path, require, languages):
    for program in {program for language in languages for program in NEEDED[language]}:
        require(shutil.which(program) is not None, f"needs {program}")
    with street(tmp_path, dict(zip(NAMES, languages, strict=True))) as start:
        players = {"ada": start("ada", "--found")}
        ticket = players["ada"].ticket()
        players |= {name: start(name, f"--ticket={ticket}") for name in NAMES[1:]}
        for player in players.values():
            player.walk_on()
        time.sleep(1)  # until all vote
        host, made = "ada", {name: [] for name in NAMES}
        for _ in NAMES:
            [host] = host_by(players.values()) or [host]
            killed = players.pop(host)
            marks = {name: len(player.lines()) for name, player in players.items()}
            killed.kill()
            made[host] += killed.steps()
            for player in players.values():
                player.walk_on()
            assert max(player.longest_ms(marks[name]) for name, player in players.items()) <= GAP_MS
            players[host] = start(host)
            players[host].walk_on()
            missing = players[host].steps()[0] - len(made[host]) - 1
            guarantee(missing in (0, 1), "what was under way when it died was done once, or not at all")
            made[host] += range(len(made[host]) + 1, len(made[host]) + 1 + missing)
        assert host_by(players.values())
        for name, player in players.items():
            steps = made[name] + player.steps()
            guarantee(steps == [*range(1, len(steps) + 1)], "no step is lost, and none is made twice")
