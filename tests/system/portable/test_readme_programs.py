"""The programs of the README and its guides survive a killed host on any system. The Wine tests run this file."""

import json
import os
import re
import shutil
import signal
from contextlib import closing

import psutil
import pytest

from tests.support import readme
from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.processes.support.example_runner import Terminals
from tests.system.support.ports import free_ports

# On Linux, CI plays the programs of the `long` tests elsewhere: see tests/system/processes. The Windows and macOS
# jobs run the server script's test by its name.
pytestmark = pytest.mark.usefixtures("relaxed_timing", "rooms_folder")

NAMES = ["Ada", "Ben", "Cyn"]
PROBE = ROOT / "tests/system/processes/programs/probed_bumpers.py"
WITHOUT_START_SCREEN = PROBE.with_name("without_start_screen.py")
WITH_CORES = PROBE.with_name("with_cores.py")
CORES = {"Ada": 16, "Ben": 1, "Cyn": 15}


def kill_host(games, observer):
    """Return the survivors' numbers. On Windows, the host is a child of the launcher that the test has started."""
    host = observer.wait_for_host()
    os.kill(host.pid, signal.SIGTERM if psutil.WINDOWS else signal.SIGKILL)
    games.running[NAMES.index(host.name)].wait()
    return [number for number, name in enumerate(NAMES) if name != host.name]


def frame(games, number):
    games.type(number, "")
    return json.loads(games.expect(number, "Frame: (.*)")[1])


def wait_for_motion(games, number):
    """Wait for more frames with all the cars than a dead host could have left in flight."""
    seen = set()

    def has_moved():
        shown = frame(games, number)
        if sorted(shown["cars"]) == NAMES:
            seen.add(str(shown["balls"]))
        return len(seen) > 20

    wait_for(has_moved, lambda: f"motion: {frame(games, number)}")


@pytest.mark.long
@pytest.mark.parametrize("program", [readme.OWN_SERVER, readme.PORTED_LOOP], ids=["server", "loop"])
def test_bumpers_keeps_its_cars_and_keeps_moving(program, observer, tmp_path, monkeypatch):
    monkeypatch.setenv("SDL_VIDEODRIVER", "dummy")
    script = shutil.copytree(ROOT / "docs/examples/bumpers", tmp_path / "bumpers") / "game.py"
    (port,) = free_ports(1)
    script.write_text(program.replace("5555", str(port)), encoding="utf-8")
    with closing(Terminals(WITHOUT_START_SCREEN)) as games:
        games.start(NAMES[0], "", str(PROBE), str(script))
        code = games.expect(0, r"Code: (\S+)")[1]
        for number in (1, 2):
            games.start(NAMES[number], code, str(PROBE), str(script))
            frame(games, number)
        wait_for_motion(games, 2)
        for survivor in kill_host(games, observer):
            wait_for_motion(games, survivor)


@pytest.mark.long
def test_the_guessing_game_keeps_its_guesses(observer, tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONUNBUFFERED", "1")
    script = tmp_path / "game.py"
    script.write_text(readme.GUESS, encoding="utf-8")
    with closing(Terminals(script)) as games:
        games.enter_all(*NAMES)
        games.type(0, "0")
        games.expect(0, "Higher")
        first, second = kill_host(games, observer)
        games.type(first, "101")
        games.expect(second, r"Tried: 0, 101\.")


@pytest.mark.long
def test_the_server_script_keeps_the_gold(observer, tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONUNBUFFERED", "1")
    readme.write_script_game(tmp_path)
    with closing(Terminals(tmp_path / "client.py")) as games:
        games.enter_all(*NAMES)
        games.expect(2, "Gold: 3$")
        for survivor in kill_host(games, observer):
            games.expect(survivor, "is now the host")
            for _ in range(3):
                games.expect(survivor, "Gold: ")
            gold = [int(each) for each in re.findall(r"Gold: (\d+)\s", games.running[survivor].output)]
            assert gold == list(range(1, len(gold) + 1))


def next_host(games, number):
    games.type(number, "/players")
    rows = dict(games.expect(number, r"^(Ada|Ben|Cyn): (.*)").groups() for _ in NAMES)
    return next((name for name, details in rows.items() if "next host" in details), None)


def test_the_trio_server_continues_its_count_on_the_fitter_computer(observer, tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONUNBUFFERED", "1")
    script = tmp_path / "game.py"
    script.write_text(readme.TRIO_SERVER, encoding="utf-8")
    with closing(Terminals(WITH_CORES)) as games:
        code = ""
        for name in NAMES:
            program = games.start(str(CORES[name]), str(script))
            program.type(name, code)
            code = program.next_line(r"^Code: (\S+)")[1]
        games.expect(1, "Ada.* host")
        games.expect(0, "Turn 3")
        games.expect(1, "Cyn joined", anywhere=True)
        wait_for(lambda: next_host(games, 1) == next_host(games, 2) == "Cyn", "Cyn to get a vote")
        assert kill_host(games, observer) == [1, 2]

        continued = int(games.expect(2, r"Turn (\d+)")[1])
        games.expect(1, "Cyn.* host")
        assert "Turn " not in games.running[1].output, "the less fit computer hosted first"
        confirmed = max(int(line.split()[1]) for line in games.running[0].lines if re.fullmatch(r"Turn \d+", line))
        assert continued - confirmed in (1, 2), "only the save that was in flight may be committed but not printed"
