"""Until a script saves its world again, every opening reads the world's constants as the first one did."""

import json

import pytest

from tests.system.support.script_game import ScriptGame, wait_until_hosting

pytestmark = pytest.mark.usefixtures("relaxed_timing")

SERVER = """
import json
import os
import socket

from failover.hosting import attach


class Weapon:
    def __init__(self, kind, damage):
        self.kind = kind
        self.damage = damage


WEAPONS = [Weapon(*each) for each in {weapons!r}]
host = attach(state_types=[Weapon, {{"WEAPONS": WEAPONS}}])
held = host.load() or WEAPONS[1]
listener = socket.create_server(host.address)
while True:
    connection, _ = listener.accept()
    with connection:
        request = connection.recv(100)
        if request.startswith(b"save"):
            host.save(held).result()
        elif request.startswith(b"crash if 7") and WEAPONS[-1].damage == 7:
            os._exit(1)
        connection.sendall(json.dumps(held.damage).encode() + b"\\n")
"""
BEFORE = [("sword", 9), ("sword", 3), ("bow", 7)]
SWAPPED = [("sword", 3), ("sword", 9), ("bow", 6)]
"""No labels have moved, so a peer takes the other sword."""
LONGER = [("axe", 5), *SWAPPED]
SMALL = [("square", 10), ("square", 20), ("square", 30)]
LARGE = [("square", 20), ("square", 40), ("square", 60)]


class Game(ScriptGame):
    def __init__(self, folder):
        super().__init__(bind="127.0.0.1")
        self.folder = folder

    def write_script(self, name, weapons):
        script = self.folder / name / "server.py"
        script.parent.mkdir(exist_ok=True)
        script.write_text(SERVER.format(weapons=weapons))
        return str(script)

    def open(self, name, weapons, **options):
        return self.start(name, server=self.write_script(name, weapons), **options)

    def visit(self, name, weapons, request="look", **options):
        player = self.open(name, weapons, **options)
        damage = player.ask(request)
        close(player)
        return damage


def close(player):
    assert player.finish() == 0


@pytest.fixture
def game(tmp_path):
    with Game(tmp_path) as game:
        yield game


def rewrite_summaries(folder, **fields):
    """Give the summaries the form in which 0.6.0 has left them after an edit."""
    for path in folder.rglob("*.json"):
        summary = json.loads(path.read_bytes()) | {"had_other_constants": True} | fields
        summary.pop("may_predate_constants", None)
        path.write_text(json.dumps(summary))


def test_every_opening_finds_the_same_sword(game):
    assert game.visit("Ada", BEFORE, "save") == 3
    for weapons in (SWAPPED, SWAPPED, LONGER, SWAPPED, SWAPPED):
        assert game.visit("Ada", weapons) == 3


@pytest.mark.parametrize("version", [1, pytest.param(2, marks=pytest.mark.long)])
def test_a_newcomer_reads_an_unsaved_world_as_its_host_did(game, version):
    game.visit("Ada", BEFORE, "save")
    ada = game.open("Ada", SWAPPED, version=version)
    ben = game.open("Ben", SWAPPED, version=version)
    wait_until_hosting(ada, ben)
    ada.type("hand_over Ben")
    wait_until_hosting(ben, ada)
    assert ben.ask("look") == 3
    close(ben)
    ben = game.open("Ben", SWAPPED, version=version)
    wait_until_hosting(ben, ada)
    assert ben.ask("look") == 3


def test_a_server_that_restarts_after_an_edit_follows_it(game):
    ada = game.open("Ada", BEFORE)
    ada.ask("save")
    game.write_script("Ada", SWAPPED)
    assert ada.ask("crash if 7") == 3


def test_a_summary_that_a_released_version_has_updated_too_early_is_not_trusted(game, rooms_folder):
    game.visit("Ada", SWAPPED)
    (path,) = rooms_folder.rglob("*.json")
    swapped = json.loads(path.read_bytes())["constants"]
    game.visit("Ada", BEFORE, "save")
    rewrite_summaries(rooms_folder, constants=swapped)
    assert [game.visit("Ada", SWAPPED) for _ in range(2)] == [3, 3]


def test_such_a_summary_still_opens_a_world_from_another_screen(game, rooms_folder):
    ada = game.open("Ada", SMALL)
    ada.ask("save")
    ben = game.open("Ben", LARGE)
    wait_until_hosting(ada, ben)
    close(ben)
    rewrite_summaries(rooms_folder)
    ben = game.open("Ben", LARGE)
    wait_until_hosting(ben, ada)
    assert ben.ask("look") == 40


@pytest.mark.long
def test_an_edit_does_not_apply_to_what_another_screen_has_saved_meanwhile(game):
    ben = game.open("Ben", LARGE)
    ben.ask("save")
    ada = game.open("Ada", SMALL)
    wait_until_hosting(ben, ada)
    close(ben)
    assert ada.ask("save") == 20
    ben = game.open("Ben", [*LARGE[:2], ("square", 61)])
    wait_until_hosting(ben, ada)
    assert ben.ask("look") == 40
