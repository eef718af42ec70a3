"""Plays each version of the porting guide's game in real windows. Set SCREENSHOTS to a folder to get pictures."""

import json
import os
import shutil
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from tests.support import readme
from tests.support.paths import ROOT
from tests.support.releases import PREVIOUS
from tests.support.waiting import wait_for
from tests.system.processes.support.example_windows import PROGRAMS, ExampleWindow
from tests.system.support.ports import free_ports
from tests.system.ui.support.screen import Display, missing
from tests.unit.rooms.support.examples import EXAMPLES

pytestmark = pytest.mark.usefixtures("relaxed_timing", "rooms_folder")


class Player(ExampleWindow):
    def __init__(self, display, folder, script, *arguments):
        probe = PROGRAMS / "probed_bumpers.py"
        super().__init__(display, folder, probe, str(EXAMPLES / "bumpers" / script), *arguments)

    @property
    def id(self):
        search = ("xdotool", "search", "--onlyvisible", "--pid", str(self.process.pid))
        return wait_for(lambda: self.display.run(*search).strip(), f"{self.name}'s window")

    def shown(self, key):
        self.process.type("")
        return json.loads(self.process.next_line("Frame: (.*)")[1])[key]

    def sees(self, key, condition):
        wait_for(lambda: condition(self.shown(key)), lambda: f"a change of {self.name}'s {key}: {self.shown(key)}")

    def sees_motion(self):
        for _ in range(3):
            self.sees("balls", self.shown("balls").__ne__)

    def drive(self, watcher):
        """Hold a key until another player sees the car at the right wall, and then release it."""
        self.sees("cars", lambda cars: self.name in cars)
        watcher.sees("cars", lambda cars: self.name in cars)
        self.activate()
        self.display.run("xdotool", "keydown", "Right")
        watcher.sees("cars", lambda cars: cars[self.name][0] > 750 and cars[self.name][1] == 1)
        self.display.run("xdotool", "keyup", "Right")
        watcher.sees("cars", lambda cars: cars[self.name][1] == 0)

    def photograph(self, name):
        if folder := os.environ.get("SCREENSHOTS"):
            self.screenshot(Path(folder) / f"bumpers-{name}.png")


@pytest.fixture
def start(require, monkeypatch, tmp_path):
    require(not missing(), f"needs {', '.join(missing())}")
    monkeypatch.setenv("PYTHONWARNINGS", "error")
    monkeypatch.setenv("SDL_FRAMEBUFFER_ACCELERATION", "0")  # software OpenGL would only be slower
    monkeypatch.setenv("SDL_MOUSE_FOCUS_CLICKTHROUGH", "1")  # or SDL drops a click just after the focus
    with closing(Display()) as display, ExitStack() as players:

        def start(name, script, *arguments):
            player = players.enter_context(Player(display, tmp_path / name, script, *arguments))
            if script != "socket_server.py":
                player.activate()  # a window that opened later would take the keyboard from another
            return player

        yield start


@pytest.mark.long
def test_the_original_is_playable(start):
    (port,) = map(str, free_ports(1))
    start("server", "socket_server.py", port)
    ada = start("Ada", "socket_client.py", "Ada", port)
    ada.drive(start("Ben", "socket_client.py", "Ben", port))
    ada.sees_motion()


@pytest.mark.parametrize("program", [readme.OWN_SERVER, readme.PORTED_LOOP], ids=["server", "loop"])
def test_a_guide_program_plays_on_when_the_host_of_two_is_killed(start, observer, tmp_path, program):
    script = save_beside_the_example(tmp_path, program)
    ada = start("Ada", script)
    ben = start("Ben", script)
    code = ada.host("Ada")
    if program == readme.PORTED_LOOP:
        ada.click("Ready")
        ada.hides("Lobby")
    ben.join("Ben", code)
    play_through_a_kill(observer, ada, ben)


@pytest.mark.usefixtures("released")
@pytest.mark.parametrize("release", [PREVIOUS])
def test_the_previous_releases_network_plays_on_when_the_host_of_two_is_killed(start, observer, tmp_path, release):
    script = save_beside_the_example(tmp_path, readme.OWN_SERVER)
    source = f"{release}:docs/examples/bumpers/socket_network.py"
    script.with_name("socket_network.py").write_bytes(subprocess.check_output(["git", "show", source], cwd=ROOT))
    ada = start("Ada", script)
    ben = start("Ben", script)
    ben.join("Ben", ada.host("Ada"))
    play_through_a_kill(observer, ada, ben)


def save_beside_the_example(tmp_path, program):
    script = shutil.copytree(EXAMPLES / "bumpers", tmp_path / "bumpers") / "game.py"
    (port,) = free_ports(1)
    script.write_text(program.replace("5555", str(port)), encoding="utf-8")
    return script


def play_through_a_kill(observer, ada, ben):
    players = {"Ada": ada, "Ben": ben}
    ben.drive(ada)

    host = observer.wait_for_pair([each.process.pid for each in players.values()])
    players.pop(host.name).process.kill()
    (survivor,) = players.values()
    survivor.drive(survivor)
    assert set(survivor.shown("cars")) == {"Ada", "Ben"}
    assert survivor.close() == 0


@pytest.mark.long
def test_the_balls_keep_flying_when_the_host_is_killed_and_wait_after_a_resume(start, observer):
    ada, ben, cyn = (start(name, "window.py") for name in ("Ada", "Ben", "Cyn"))
    code = ada.host("Ada")
    ben.join("Ben", code)
    ben.click("Ready")
    ben.shows("Waiting for Ada to get ready")
    ada.shows("Ready Ben")
    ada.photograph("lobby")
    ada.click("Ready")
    ben.sees_motion()
    cyn.join("Cyn", code)
    cyn.shows("Host: Ada")

    assert observer.wait_for_host().name == "Ada"
    ada.process.kill()
    cyn.shows("Host: (Ben|Cyn)")
    cyn.sees_motion()
    cyn.photograph("match")
    cyn.drive(ben)

    for player in (ben, cyn):
        assert player.close() == 0
    ben, cyn = (start(name, "window.py") for name in ("Ben", "Cyn"))
    ben.return_with(code)
    cyn.continue_saved_game()
    for player in (ben, cyn):
        player.sees("banner", lambda text: "Press P" in text)
    assert ben.shown("balls") == cyn.shown("balls") != []
    ben.photograph("resumed")
    ben.keys("p")
    cyn.sees_motion()
