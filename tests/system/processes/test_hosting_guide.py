"""Runs the programs of docs/hosting/in-process.md on real processes. `test_bumpers.py` plays Bumpers."""

import re
import signal
import socket
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.readme import released_blocks
from tests.support.releases import PREVIOUS
from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.processes.support.example_runner import Terminals
from tests.system.support.ports import free_ports

pytestmark = pytest.mark.usefixtures("relaxed_timing", "rooms_folder")

PAGE = (ROOT / "docs" / "hosting" / "in-process.md").read_text(encoding="utf-8")
MACHINES_PAGE = (ROOT / "docs" / "low-level" / "built-in-state-machines.md").read_text(encoding="utf-8")
SAMPLE = re.compile(r"```python\n(.*?)```", re.DOTALL)
GOLD, _ = SAMPLE.findall(PAGE)
RECIPE = SAMPLE.findall(MACHINES_PAGE)[-1]
PROGRAMS = Path(__file__).parent / "programs"
NAMES = ("Ada", "Ben")


@pytest.fixture(autouse=True)
def unbuffered_output(monkeypatch):
    monkeypatch.setenv("PYTHONUNBUFFERED", "1")


def host_of_pair(game, observer):
    """Wait until either of the two running programs would survive the other, and return the host's number."""
    numbers = {each.pid: number for number, each in game.running.items() if each.poll() is None}
    return numbers[observer.wait_for_pair(numbers).pid]


@pytest.mark.parametrize("release", [None, PREVIOUS])
def test_the_first_program_waits_for_its_port_and_keeps_the_gold_when_the_host_is_killed(
    tmp_path, observer, request, release
):
    if release:
        request.getfixturevalue("released")
    gold = released_blocks(release, "docs/hosting/in-process.md")[0] if release else GOLD
    (port,) = free_ports(1)
    (tmp_path / "gold.py").write_text(gold.replace("5555", str(port)), encoding="utf-8")
    with closing(Terminals(tmp_path / "gold.py")) as game:
        with socket.socket(type=socket.SOCK_DGRAM) as other_program:
            other_program.bind(("127.0.0.1", port))
            game.start().type("Ada", "")
            code = game.expect(0, r"Code: (\S+)")[1]
            game.expect(0, "cannot run the server: another program is using its port")
        game.start().type("Ben", code)
        for number in game.running:
            game.expect(number, "Gold: 5")

        (survivor,) = game.kill(game.running[host_of_pair(game, observer)].pid)
        game.expect(survivor, f"{NAMES[survivor]} is now the host")
        assert int(game.expect(survivor, r"Gold: (\d+)")[1]) > 1
        assert int(game.expect(survivor, r"Gold: (\d+)")[1]) > 2  # the first answer may be the former host's


@pytest.mark.parametrize(
    "interrupted", ["late transact", *long("load compare_and_set", "load get:token", "load get:world")]
)
def test_a_frozen_host_of_a_dictionary_can_neither_save_nor_lock_out_the_next(tmp_path, observer, interrupted):
    recipe = tmp_path / "recipe.py"
    recipe.write_text(RECIPE, encoding="utf-8")
    with closing(Terminals(PROGRAMS / "fenced_server.py")) as servers:

        def run(number, command):
            servers.type(number, command)
            return servers.expect(number, "Result: (.*)")[1]

        servers.start(str(recipe), str(tmp_path / "a.db"))
        ticket = servers.expect(0, "Ticket: (.*)")[1]
        for name in ("b.db", "c.db"):
            servers.start(str(recipe), str(tmp_path / name), ticket)
        numbers = {program.pid: number for number, program in servers.running.items()}
        frozen = numbers.pop(observer.wait_for_host().pid)
        assert run(frozen, "load") == "empty"
        assert run(frozen, "first") == "first"

        servers.type(frozen, interrupted)
        hosts = wait_for(lambda: [each for each in observer.reports() if each.is_host and each.pid in numbers])
        successor = numbers[hosts[0].pid]
        assert run(successor, "load") == "first"

        servers.running[frozen].send_signal(signal.SIGCONT)
        result = servers.expect(frozen, "Result: (.*)")[1]
        assert result == ("first" if interrupted == "load get:world" else "failed")
        assert run(frozen, "later") == "failed"
        assert run(successor, "second") == "first second"
