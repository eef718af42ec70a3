"""Packed Python games run on a computer without Python, together with unpacked ones."""

import json
import re
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from demo_game.play import journal
from failover.util.sources import PACKED_DIGESTS, file_digest
from tests.support import readme
from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.processes.support.sidecars import FAILOVER
from tests.system.shipping.games import Game, environment_without_python, games, run
from tests.system.support.program import Program
from tests.system.ui.support.screen import Display

pytestmark = pytest.mark.long

GREETING = """\
import pathlib, sys

sys.stdout.reconfigure(line_buffering=True)
print((pathlib.Path(__file__).parent / "art" / "title.txt").read_text())
"""
FETCH_GUEST_FILES = """\
from urllib.parse import urljoin
from urllib.request import urlopen

assert room.qr_code()
assert b"function connect" in urlopen(urljoin(room.url, "failover.js")).read()
print(urlopen(room.url).read().decode())
"""


def pack_and_unpack(folder: Path, *arguments: str) -> Path:
    """Pack a game, unpack its archive elsewhere as a friend would, and return the unpacked folder."""
    output = run(*FAILOVER, "pack", "game", *arguments, cwd=folder)
    assert "Warning" not in output
    (archive,) = folder.glob("dist/*.tar.gz")
    (folder / "friend").mkdir()
    run("tar", "--extract", "--file", archive, cwd=folder / "friend")
    shutil.rmtree(folder / "dist")
    (unpacked,) = (folder / "friend").iterdir()
    return unpacked


@pytest.fixture(scope="module")
def hexhold(tmp_path_factory):
    return pack_and_unpack(tmp_path_factory.mktemp("hexhold"), "demo_game", "--name", "hexhold") / "hexhold"


def test_packed_hexhold_opens_its_window_and_joins_unpacked_players(hexhold, tmp_path):
    def records(name, kind):
        file = tmp_path / f"{name}.jsonl"
        return [record for record in journal.read(file) if record["kind"] == kind] if file.exists() else []

    def options(name):
        return ("--name", name, "--data", name, "--report", f"{name}.jsonl", "--pace", "0.02")

    unpacked = (sys.executable, "-m", "demo_game")
    source = {"PYTHONPATH": str(ROOT)}
    display = Display()
    try:
        with games() as started:
            hosting = ("--players", "3", "--map", "small", "--headless", *options("Ada"))
            started.append(Game(unpacked, tmp_path, "host", *hosting, **source))
            ticket = wait_for(lambda: records("Ada", "ticket"), "a ticket")[0]["ticket"]
            started.append(Game(unpacked, tmp_path, "join", ticket, "--headless", *options("Ben"), **source))
            joining = (ticket, "--auto", "--no-sound", "--size", "960x540", *options("Cyn"))
            started.append(Game((hexhold,), tmp_path, "join", *joining, DISPLAY=display.name))
            wait_for(lambda: len(records("Cyn", "answer")) > 10, lambda: f"moves: {started[2].lines}")
            assert "Hexhold" in display.run("wmctrl", "-l")
    finally:
        display.close()


def test_packed_hexhold_runs_the_showcase(hexhold, tmp_path):
    options = ("--headless", "--players", "3", "--kills", "1", "--timeout-factor", "6", "--json", "figures.json")
    run(hexhold, "showcase", *options, cwd=tmp_path, env=environment_without_python(tmp_path))
    figures = json.loads((tmp_path / "figures.json").read_bytes())
    assert (len(figures["kills"]), figures["lost"], figures["doubled"]) == (1, 0, 0)


def test_the_guessing_game_runs_when_packed_with_its_data_and_its_page_for_guests(tmp_path):
    source = readme.guess_with("guests = True", "guest_page = 'page'", on_word=FETCH_GUEST_FILES)
    (tmp_path / "guess.py").write_text(GREETING + source, encoding="utf-8")
    (tmp_path / "page").mkdir()
    (tmp_path / "page" / "index.html").write_text("My page")
    (tmp_path / "art").mkdir()
    (tmp_path / "art" / "title.txt").write_text("Guess!")
    program = pack_and_unpack(tmp_path, "guess.py", "--data", "art", "--data", "page") / "guess"
    environment = environment_without_python(tmp_path)
    pipe = subprocess.PIPE
    with subprocess.Popen(program, env=environment, stdin=pipe, stdout=pipe, text=True) as game:
        assert game.stdout.readline() == "Guess!\n"
        print("Ada", "", 0, sep="\n", file=game.stdin, flush=True)
        assert "Higher.\n" in game.stdout
        assert "My page" in game.communicate("fetch\n")[0]
    assert game.returncode == 0
    assert (program.parent / "_internal/failover/rooms/guests/web/index.html").is_file()


WALKER = """
import pygame

from failover.rooms import Game, create_room, move, resume_room, saved_rooms


class World:
    def __init__(self):
        self.rect = pygame.Rect(0, 0, 1, 1)


class Walk(Game[World]):
    id, min_players, state_types = "org.example.walk", 1, [World]

    def setup(self, ctx):
        return World()

    @move
    def step(self, world, ctx):
        world.rect.x += int(open("maps/map0").read())


saved = saved_rooms(Walk)
with resume_room(Walk, saved[0]) if saved else create_room(Walk, name="Ada") as room:
    room.ready()
    room.send(Walk.step).result()
    print("at", room.view.rect.x)
"""


def test_a_packed_game_opens_relative_paths_and_resumes_the_objects_of_its_script(tmp_path):
    (tmp_path / "walk.py").write_text(WALKER)
    (tmp_path / "maps").mkdir()
    (tmp_path / "maps" / "map0").write_text("21")
    environment = environment_without_python(tmp_path) | {"FAILOVER_ROOMS": str(tmp_path / "rooms")}
    assert "at 21" in run(sys.executable, "walk.py", cwd=tmp_path, env=environment)
    program = pack_and_unpack(tmp_path, "walk.py", "--data", "maps") / "walk"
    shutil.rmtree(tmp_path / "maps")
    assert "at 42" in run(program, cwd=tmp_path, env=environment)
    digests = json.loads((program.parent / "_internal" / PACKED_DIGESTS).read_bytes())
    assert digests["__main__"] == file_digest(tmp_path / "walk.py").hex()


def test_a_packed_game_runs_its_server_script_and_replaces_an_unpacked_host(tmp_path):
    readme.write_script_game(tmp_path)
    client = tmp_path / "client.py"
    client.write_text(f"import sys; sys.stdout.reconfigure(line_buffering=True)\n{client.read_text()}")
    program = pack_and_unpack(tmp_path, "client.py") / "client"
    environment = environment_without_python(tmp_path) | {"PYTHONPATH": str(ROOT)}
    with ExitStack() as stack:
        ada = stack.enter_context(Program(sys.executable, "client.py", cwd=tmp_path, env=environment))
        ada.type("Ada", "")
        code = ada.next_line(r"^Code: (\S+)")[1]
        home = tmp_path / "friend"
        friends = []
        for name in ("Ben", "Cyn"):
            friends.append(stack.enter_context(Program(program, cwd=home, env=environment_without_python(home))))
            friends[-1].type(name, code)
        for game in friends:
            game.next_line("^Gold: 8$")
        (tmp_path / "server.py").unlink()
        ada.kill()
        for game in friends:
            game.next_line("(Ben|Cyn) is now the host")
            game.skip_lines()
            for _ in range(3):
                game.next_line(r"^Gold: \d+$")
            gold = [int(each) for each in re.findall(r"^Gold: (\d+)\n", game.output, re.MULTILINE)]
            assert gold == list(range(1, len(gold) + 1))
            assert "differs" not in game.output
