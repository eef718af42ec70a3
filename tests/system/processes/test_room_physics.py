"""Runs the manual's pymunk recipe, in a test and on real processes."""

import re

import pytest

from failover.rooms import LocalRoom
from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.processes.support.example_runner import Terminals
from tests.unit.rooms.support.graphs import module_of

PAGE = (ROOT / "docs/rooms/libraries.md").read_text(encoding="utf-8")
RECIPE, OUTPUT = re.search(r"## pymunk.*?```python\n(.*?)```\s*```\n(.*?)```", PAGE, re.DOTALL).groups()
PLAYER = """
import sys
from crates import Crates
from failover.rooms import create_room, join_room

class Rules(Crates):
    min_players = 3

name, *code = sys.argv[1:]
with join_room(Rules, code[0], name=name) if code else create_room(Rules, name=name) as room:
    print("Room code:", room.code, flush=True)
    room.ready()
    for line in sys.stdin:
        room.poll()
        print("=", eval(line), flush=True)
"""
SUMMARY = "room.view and ([round(each.position.y) for each in room.view.crates.values()], room.view.bumps)"


def test_the_recipe_prints_what_it_shows_and_reloading_changes_nothing(monkeypatch, capsys, caplog):
    recipe = module_of(monkeypatch, RECIPE.replace('"__main__"', '"model"'))
    assert capsys.readouterr().out == OUTPUT
    rules = recipe.Crates()
    bare = rules.setup(None)
    rules.push(bare, None, 5)
    for _ in range(60):
        rules.update(bare, None, 1 / 60)
    room = LocalRoom(recipe.Crates, ["Ada", "Ben"])
    room.send(0, recipe.Crates.push, 5)
    room.advance(1.001)
    assert room.state == bare
    assert caplog.messages == []


@pytest.mark.usefixtures("relaxed_timing", "rooms_folder")
def test_a_stack_keeps_standing_through_rejected_moves_and_a_killed_host(tmp_path, observer):
    (tmp_path / "crates.py").write_text(RECIPE, encoding="utf-8")
    (tmp_path / "player.py").write_text(PLAYER, encoding="utf-8")
    players = Terminals(tmp_path / "player.py")
    numbers = {}

    def ask(name, expression):
        players.type(numbers[name], expression)
        return players.expect(numbers[name], "^= (.*)")[1]

    def check_stack(name):
        wait_for(lambda: ask(name, "bool(room.view and room.view.bumps)") == "True", "the first tick")
        for _ in range(30):
            assert "no such crate" in ask(name, "room.send(Crates.push, 99).exception()")
        assert ask(name, SUMMARY) == "([20, 60, 100, 140, 180, 220], 6)"

    try:
        code = []
        for name in ("Ada", "Ben", "Cyn"):
            players.start(name, *code)
            numbers[name] = max(players.running)
            printed = players.expect(numbers[name], r"Room code: (\S*)")[1]
            code = code or [printed]
        check_stack("Ben")

        host = observer.wait_for_host()
        players.kill(host.pid)
        del numbers[host.name]
        wait_for(lambda: any(ask(name, "room.is_host") == "True" for name in numbers), "a new host")
        survivor = min(numbers)
        check_stack(survivor)

        ask(survivor, "room.send(Crates.push, 5).result()")
        has_landed = "{-1, 5} in room.view.touching and room.view.bumps > 6"
        wait_for(lambda: ask(survivor, has_landed) == "True", "the top crate to hit the floor")
    finally:
        players.close()
