"""Plays each version of the porting guide's game in real windows. Set SCREENSHOTS to a folder to get pictures."""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support import readme
from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.processes.support.example_runner import Terminals
from tests.system.support.ports import free_ports
from tests.system.ui.support.screen import Display, Window, missing
from tests.unit.rooms.support.examples import EXAMPLES

pytestmark = pytest.mark.usefixtures("relaxed_timing", "rooms_folder")


class Player(Window):
    def __init__(self, display, programs, script, name, *arguments):
        program = programs.start(str(EXAMPLES / "bumpers" / script), name, *arguments)
        super().__init__(display, program, Path(), name)

    @property
    def id(self):
        search = ("xdotool", "search", "--onlyvisible", "--pid", str(self.process.pid))
        return wait_for(lambda: self.display.run(*search).strip(), f"{self.name}'s window")

    def shown(self, key):
        self.process.type("")
        return json.loads(self.process.next_line("Frame: (.*)")[1])[key]

    def wait(self, key, condition):
        wait_for(lambda: condition(self.shown(key)), lambda: f"a change of {self.name}'s {key}: {self.shown(key)}")

    def sees_motion(self):
        for _ in range(3):
            self.wait("balls", self.shown("balls").__ne__)

    def drive(self, watcher):
        """Hold a key until another player sees the car at the right wall, and then release it."""
        self.wait("cars", lambda cars: self.name in cars)
        watcher.wait("cars", lambda cars: self.name in cars)
        self.activate()
        self.display.run("xdotool", "keydown", "Right")
        watcher.wait("cars", lambda cars: cars[self.name][0] > 750 and cars[self.name][1] == 1)
        self.display.run("xdotool", "keyup", "Right")
        watcher.wait("cars", lambda cars: cars[self.name][1] == 0)

    def photograph(self, name):
        if folder := os.environ.get("SCREENSHOTS"):
            self.screenshot(Path(folder) / f"bumpers-{name}.png")


@pytest.fixture
def start(require, monkeypatch):
    require(not missing(), f"needs {', '.join(missing())}")
    display = Display()
    monkeypatch.setenv("DISPLAY", display.name)
    monkeypatch.setenv("SDL_FRAMEBUFFER_ACCELERATION", "0")  # software OpenGL would only be slower
    programs = Terminals(Path(__file__).parent / "programs" / "probed_bumpers.py")
    yield lambda *arguments: Player(display, programs, *arguments)
    programs.close()
    display.close()


@pytest.mark.long
def test_the_original_is_playable(start):
    (port,) = map(str, free_ports(1))
    start("socket_server.py", port)
    ada = start("socket_client.py", "Ada", port)
    ada.drive(start("socket_client.py", "Ben", port))
    ada.sees_motion()


@pytest.mark.long
def test_the_socket_version_keeps_its_cars_when_the_host_is_killed_and_offers_choices(start, observer):
    (port,) = map(str, free_ports(1))
    players = {"Ada": start("socket_hosted.py", "Ada", port)}
    code = players["Ada"].shown("status").split()[1]
    players["Ben"] = start("socket_hosted.py", "Ben", port, code)
    players["Ben"].drive(players["Ada"])

    host = observer.wait_for_pair([each.process.pid for each in players.values()])
    players.pop(host.name).process.kill()
    (survivor,) = players.values()
    survivor.sees_motion()
    assert set(survivor.shown("cars")) == {"Ada", "Ben"}
    survivor.photograph("hosted")
    assert survivor.close() == 0

    returned = start("socket_hosted.py", host.name, port, code)
    returned.wait("banner", lambda text: "A: Continue alone" in text)
    returned.photograph("hosted-prompt")
    returned.keys("a")
    returned.sees_motion()


@pytest.mark.parametrize("program", [readme.OWN_SERVER, readme.PORTED_LOOP], ids=["server", "loop"])
def test_a_guide_program_plays_on_when_the_host_of_two_is_killed(start, observer, tmp_path, program):
    play_through_a_kill(start, observer, tmp_path, program)


@pytest.mark.long
@pytest.mark.parametrize("number", [0, 1], ids=["server", "loop"])
def test_a_readme_program_of_0_5_0_works_with_the_current_example_modules(start, observer, tmp_path, number):
    page = subprocess.check_output(["git", "show", "e036e98b:README.md"], cwd=ROOT, encoding="utf-8")
    play_through_a_kill(start, observer, tmp_path, re.findall(r"```python\n(.*?)```", page, re.DOTALL)[number])


def play_through_a_kill(start, observer, tmp_path, program):
    script = shutil.copytree(EXAMPLES / "bumpers", tmp_path / "bumpers") / "game.py"
    (port,) = free_ports(1)
    script.write_text(program.replace("5555", str(port)), encoding="utf-8")
    players = {"Ada": start(script, "Ada")}
    players["Ben"] = start(script, "Ben", players["Ada"].shown("status").split()[1])
    players["Ben"].drive(players["Ada"])

    host = observer.wait_for_pair([each.process.pid for each in players.values()])
    players.pop(host.name).process.kill()
    (survivor,) = players.values()
    survivor.drive(survivor)
    assert set(survivor.shown("cars")) == {"Ada", "Ben"}
    assert survivor.close() == 0


@pytest.mark.long
def test_the_balls_keep_flying_when_the_host_is_killed_and_wait_after_a_resume(start, observer):
    ada = start("window.py", "Ada")
    code = ada.shown("status").split()[1]
    ben = start("window.py", "Ben", code)
    ben.keys("Return")
    ada.wait("banner", lambda text: "1 of 2" in text)
    ada.photograph("lobby")
    ada.keys("Return")
    ben.sees_motion()
    cyn = start("window.py", "Cyn", code)
    cyn.wait("status", lambda text: text.endswith("Host: Ada"))

    assert observer.wait_for_host().name == "Ada"
    ada.process.kill()
    cyn.wait("status", lambda text: text.endswith(("Host: Ben", "Host: Cyn")))
    cyn.sees_motion()
    cyn.photograph("match")
    cyn.drive(ben)

    for player in (ben, cyn):
        assert player.close() == 0
    ben = start("window.py", "Ben", code)
    cyn = start("window.py", "Cyn", code)
    for player in (ben, cyn):
        player.wait("banner", lambda text: "Press P" in text)
    assert ben.shown("balls") == cyn.shown("balls") != []
    ben.photograph("resumed")
    ben.keys("p")
    cyn.sees_motion()
