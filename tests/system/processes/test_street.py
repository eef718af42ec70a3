"""The game in docs/examples/street survives the loss of its host in each of its languages."""

import re
import shutil

import pytest

from tests.support.tiers import long
from tests.system.processes.support.street_players import NAMES, street

NEEDED = {
    "python": (),
    "node": ("node",),
    "page": ("chromedriver",),
    "godot3": ("godot3-server",),
    "csharp": ("mcs", "mono"),
}
TRIOS = [("python", "csharp", "godot3"), ("page", "node", "node"), *long(("page",) * 3, ("godot3",) * 3)]


@pytest.mark.parametrize("languages", TRIOS, ids="-".join)
def test_three_games_continue_while_each_host_in_turn_is_killed(tmp_path, require, observer, languages):
    for program in {program for language in languages for program in NEEDED[language]}:
        require(shutil.which(program) is not None, f"needs {program}")
    with street(tmp_path, dict(zip(NAMES, languages, strict=True))) as start:
        players = {"ada": start("ada", "--create")}
        ticket = players["ada"].ticket()
        players |= {name: start(name, f"--ticket={ticket}") for name in NAMES[1:]}
        for player in players.values():
            player.walk_on()
        made = {name: [] for name in NAMES}
        for _ in NAMES:
            host = observer.wait_for_host().name
            killed = players.pop(host)
            killed.kill()
            made[host] += killed.steps()
            for player in players.values():
                player.walk_on()
            players[host] = start(host)
            players[host].walk_on()
            missing = players[host].steps()[0] - len(made[host]) - 1
            assert missing in (0, 1), "the in-flight step must be applied at most once"
            made[host] += range(len(made[host]) + 1, len(made[host]) + 1 + missing)
        lines = [line for player in players.values() for line in player.lines()]
        assert any(re.fullmatch(r"\w+ hosts: \d+ ms", line) for line in lines), "no game announced a new host"
        for name, player in players.items():
            steps = made[name] + player.steps()
            assert steps == [*range(1, len(steps) + 1)], "a step was lost or applied twice"
