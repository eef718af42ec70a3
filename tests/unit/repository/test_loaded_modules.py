"""What a real process has in `sys.modules`. Unlike the rules on source code, this covers indirect imports."""

import json
import subprocess
import sys

import pytest

from failover.util.portability import SERVER_ARGUMENT
from tests.support.waiting import DEADLINE_S

NOT_IN_A_SCRIPT = {
    "trio",
    "cryptography",
    "failover.node",
    "failover.raft",
    "failover.net",
    "failover.machines",
    "failover.hosting.player",
    "failover.hosting.client",
}
REPORT = """
import json, pathlib, sys
pathlib.Path("{name}.json").write_text(json.dumps(list(sys.modules)))
"""
PLAIN_SCRIPT = """
import failover.hosting
host = failover.hosting.attach()
host.save({"gold": 1}).result()
"""
SCRIPT_WITH_CLASSES = """
import asyncio
import model
from failover import UsageError
from failover.hosting import Player, attach
from failover.rooms import room_clock, stored, transient

host = attach(state_types=[model, Player, stored(model), transient(model.Mine, "image"), room_clock(model)])

async def save():
    await host.save([model.Mine(), Player("id", "Ada")])

host.load()
asyncio.run(save())
assert host.load()[1].name == "Ada"
"""
MODEL = """
import time
dug = []

class Mine:
    def __init__(self):
        self.opened_at = time.monotonic()
        self.image = None
"""
PLAYER = """
from failover.hosting import share_hosting

with share_hosting("org.example.modules", server="server.py", bind="127.0.0.1") as hosting:
    while not hosting.has_ended:
        hosting.poll(0.1)
"""
ROOM_GAME = """
import failover.ui.terminal
from failover.rooms import Game, create_room, move

class Count(Game[list[int]]):
    id = "org.example.modules"
    min_players = 1
    guests = True

    def setup(self, ctx):
        return []

    @move
    def add(self, numbers, ctx):
        numbers.append(1)

with create_room(Count, name="Ada", bind="127.0.0.1", guest_bind="127.0.0.1") as room:
    room.ready().result()
    room.send(Count.add).result()
"""

each_script = pytest.mark.parametrize("script", [PLAIN_SCRIPT, SCRIPT_WITH_CLASSES], ids=["dict", "state_types"])


def run(folder, source):
    """Run a program beside `model.py`, and return the modules that it has loaded."""
    (folder / "model.py").write_text(MODEL)
    (folder / "main.py").write_text(source + REPORT.format(name="main"))
    command = [sys.executable, "main.py"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert done.returncode == 0, done.stderr
    return loaded_by(folder, "main")


def loaded_by(folder, name):
    return set(json.loads((folder / f"{name}.json").read_text()))


@pytest.mark.slow
@each_script
def test_a_script_that_runs_by_itself_loads_no_member(tmp_path, script):
    loaded = run(tmp_path, script)
    assert "failover.hosting.server.attachment" in loaded
    assert loaded & NOT_IN_A_SCRIPT == set()


@pytest.mark.slow
def test_a_script_that_a_packaged_game_runs_loads_no_member(tmp_path):
    (tmp_path / "server.py").write_text(PLAIN_SCRIPT + REPORT.format(name="main"))
    game = f"import sys, failover; sys.argv[1:] = [{SERVER_ARGUMENT!r}, 'server']; failover.freeze_support()"
    loaded = run(tmp_path, game)
    assert "failover.hosting.server.attachment" in loaded
    assert loaded & NOT_IN_A_SCRIPT == set()


@pytest.mark.slow
@pytest.mark.usefixtures("rooms_folder")
@each_script
def test_a_supervised_script_loads_no_member_and_its_player_no_built_in_machine(tmp_path, script):
    serve = "import socket\nlistener = socket.create_server(host.address)\n"
    (tmp_path / "server.py").write_text(script + serve + REPORT.format(name="server") + "host.end().result()\n")
    player = run(tmp_path, PLAYER)
    assert loaded_by(tmp_path, "server") & NOT_IN_A_SCRIPT == set()
    assert player & NOT_IN_A_SCRIPT == NOT_IN_A_SCRIPT - {"failover.machines"}


@pytest.mark.slow
@pytest.mark.usefixtures("rooms_folder")
def test_a_room_with_guests_and_screens_loads_no_built_in_machine(tmp_path):
    loaded = run(tmp_path, ROOM_GAME)
    assert "failover.http" in loaded
    assert "failover.machines" not in loaded
