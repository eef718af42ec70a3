"""The party game resumes a game that a released screen has saved, and shares a room with such a screen."""

import io
import json
import os
import subprocess
import sys
import zipfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from demo_game.party.rules import SillyQuestions
from tests.integration.rooms.support.released import install_save
from tests.support.paths import ROOT
from tests.support.releases import PREVIOUS
from tests.support.waiting import wait_for
from tests.system.support.ports import free_ports
from tests.system.support.program import Program
from tests.system.ui.support.party import PROGRAM, ScriptedPhone

SAVED = Path(__file__).parent / "data" / "party-454c94c2"
"""Saved by the party's first release, which was killed after the moves of `play_until_one_vote_is_cast`."""
NAMES = "Ada", "Ben", "Cyn"
ANSWERS = "apple", "fig", "pear"

pytestmark = pytest.mark.usefixtures("rooms_folder", "relaxed_timing")


@pytest.fixture(scope="module")
def released(require, tmp_path_factory):
    command = ["git", "archive", "--format=zip", PREVIOUS, "failover", "demo_game"]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    require(archive.returncode == 0, "needs the Git history; run `git fetch --unshallow`")
    root = tmp_path_factory.mktemp("released")
    zipfile.ZipFile(io.BytesIO(archive.stdout)).extractall(root)
    return root


class Laptop(Program):
    def __init__(self, root, probe, *arguments):
        self._probe = probe
        (self.port,) = free_ports(1)
        command = [sys.executable, PROGRAM.with_name("party_room.py"), probe, probe.name, str(self.port)]
        super().__init__(*command, *arguments, stderr=None, env=os.environ | {"PYTHONPATH": str(root)})

    def fact(self, name):
        """Wait until a field of the probe file is truthy, and return it."""
        return wait_for(lambda: self._probe.exists() and json.loads(self._probe.read_bytes())[name], name)


@pytest.fixture
def launch(tmp_path):
    with ExitStack() as running:

        def launch(root, name, *arguments):
            laptop = Laptop(root, tmp_path / name, *arguments)
            running.callback(laptop.kill)
            laptop.fact("url")
            return laptop

        yield launch


def wait_for_all(phones, condition):
    """Poll with every phone, which also keeps them connected."""
    wait_for(lambda: all(list(map(condition, [each.state() for each in phones]))), "the phones' state")


def play_until_one_vote_is_cast(laptops):
    phones = [ScriptedPhone(laptops[index % len(laptops)].fact("url"), name) for index, name in enumerate(NAMES)]
    wait_for_all(phones, lambda state: len(state["lineup"]) == 3)
    for phone in phones:
        phone.call("ready", is_ready=True)
    for phone, text in zip(phones, ANSWERS, strict=True):
        phone.move("answer", number=1, text=text)
    phones[0].move("vote_in_round", number=1, text="fig")
    return phones


def finish_the_vote(phones, laptop):
    for phone in phones:
        phone.url = laptop.fact("url")
    wait_for_all(phones, lambda state: all(each["is_connected"] for each in state["players"]))
    assert tuple(each.state()["view"]["answer"] for each in phones) == ANSWERS
    assert phones[0].state()["view"]["vote"] == "fig"
    phones[1].move("vote_in_round", number=1, text="apple")
    phones[2].move("vote_in_round", number=1, text="apple")
    wait_for_all(phones, lambda state: state["view"]["step"] == "reveal")
    assert phones[0].state()["view"]["entries"][-1]["authors"] == ["Cyn"]


def test_a_game_that_the_first_release_has_saved_is_resumed(launch):
    install_save(SAVED, SillyQuestions)
    laptop = launch(ROOT, "new", "resume")
    phones = [ScriptedPhone(laptop.fact("url"), name) for name in NAMES]
    finish_the_vote(phones, laptop)
    assert phones[0].state()["view"]["prompt"] == "What do cats discuss when we are out?"


@pytest.mark.long
@pytest.mark.parametrize("is_host_released", [True, False])
def test_either_screen_can_host_and_the_other_takes_over(launch, released, is_host_released):
    roots = [released, ROOT] if is_host_released else [ROOT, released]
    host = launch(roots[0], "host")
    backup = launch(roots[1], "backup", host.fact("ticket"))
    backup.fact("survives_crash")
    host.fact("survives_crash")
    phones = play_until_one_vote_is_cast([host, backup])
    backup.fact("step")
    host.fact("is_host")
    host.kill()
    backup.fact("is_host")
    finish_the_vote(phones, backup)
    wait_for_all(phones, lambda state: sorted(state["view"]["scores"].values()) == [0, 1, 2])
