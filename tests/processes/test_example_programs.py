"""Runs each low-level program in docs/examples as three processes, and kills its host."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.processes.support.example_runner import Programs
from tests.processes.support.ports import free_ports
from tests.support.waiting import DEADLINE_S, wait_for

pytestmark = pytest.mark.usefixtures("relaxed_timing")

ROOT = Path(__file__).parents[2]
EXAMPLES = ROOT / "docs" / "examples"


@contextmanager
def programs(script: Path) -> Iterator[Programs]:
    running = Programs(script)
    try:
        yield running
    finally:
        running.close()


def local(source: Path, folder: Path, *replaced: tuple[str, str]) -> Path:
    """Copy an example into `folder`, with replacements that confine it to this computer."""
    text = source.read_text(encoding="utf-8")
    for before, after in replaced:
        assert before in text
        text = text.replace(before, after)
    script = folder / source.name
    script.write_text(text, encoding="utf-8")
    return script


def test_the_counter_keeps_counting_when_the_host_is_killed(tmp_path, observer):
    script = local(
        EXAMPLES / "counter.py", tmp_path, ("create=ticket is None", 'create=ticket is None, bind="127.0.0.1"')
    )
    with programs(script) as counters:
        counters.start(str(tmp_path / "a.db"))
        _, ticket = counters.wait_for(lambda number, line: line.startswith("failover1-"))
        counters.start(str(tmp_path / "b.db"), ticket)
        counters.start(str(tmp_path / "c.db"), ticket)
        observer.wait_for_host()
        _, before = counters.wait_for(lambda number, line: number == 2)
        counters.running[0].kill()
        counters.wait_for(lambda number, line: number == 1 and int(line) > int(before) + 6)


def test_the_web_service_fails_over_and_keeps_its_visitor_count(tmp_path, monkeypatch, observer):
    monkeypatch.chdir(tmp_path)
    page, *ports = free_ports(4)
    changes = [(f"127.0.0.1:{7701 + number}", f"127.0.0.1:{port}") for number, port in enumerate(ports)]
    script = local(EXAMPLES / "service.py", tmp_path, *changes, ("PAGE_PORT = 8080", f"PAGE_PORT = {page}"))

    def try_visit() -> int | None:
        with suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{page}") as response:
            return int(re.fullmatch(r"You are visitor (\d+)\.\n", response.read().decode())[1])
        return None

    def visit() -> int:
        return wait_for(try_visit, "a member to serve the page")

    with programs(script) as service:
        for port in ports:
            service.start(str(port))
        first, _ = service.wait_for(lambda number, line: line == "this one serves the page")
        assert [visit(), visit()] == [1, 2]
        observer.wait_for_host()
        service.running[first].kill()
        second, _ = service.wait_for(lambda number, line: line == "this one serves the page")
        assert second != first
        assert visit() == 3


PLAYER = """
import sys, time, arena
name, ticket = sys.argv[1], (sys.argv[2:] or [None])[0]
game = arena.Game(name, ticket, bind="127.0.0.1")
if ticket is None:
    print(game.member.invite(uses=4).result(10), flush=True)
number = 0
with game.member:
    while True:
        number += 1
        game.frame((-1 if number % 480 > 240 else 1), (0 if 205 < game.own[1] < 330 else 1))
        if number % 30 == 0:
            print(sorted((who, coins) for who, coins, _, _ in game.players()), flush=True)
        time.sleep(1 / 60)
"""


def coins(line: str, name: str) -> int:
    return int((re.search(rf"'{name}', (\d+)", line) or [0, -1])[1])


def test_the_arena_continues_when_the_host_is_killed(tmp_path, monkeypatch, observer):
    monkeypatch.setenv("PYTHONPATH", str(EXAMPLES / "arena"), prepend=os.pathsep)
    script = tmp_path / "player.py"
    script.write_text(PLAYER, encoding="utf-8")
    with programs(script) as arena:
        arena.start("ada")
        _, ticket = arena.wait_for(lambda number, line: line.startswith("failover1-"))
        arena.start("ben", ticket)
        arena.start("cyn", ticket)
        arena.wait_for(lambda number, line: number == 1 and -1 not in (coins(line, "ada"), coins(line, "cyn")))
        observer.wait_for_host()
        arena.running[0].kill()
        _, line = arena.wait_for(lambda number, line: number == 1 and "ada" not in line and "cyn" in line)
        had = coins(line, "ben") + coins(line, "cyn")
        arena.wait_for(lambda number, line: number == 2 and coins(line, "ben") + coins(line, "cyn") != had)


@pytest.mark.parametrize("window", ["pygame_window", "pyglet_window"])
def test_the_arena_opens_a_window_and_exits_when_it_is_closed(window):
    pytest.importorskip(window.partition("_")[0])
    from tests.ui.support.screen import Display, missing  # only this test needs the UI tests' helpers

    if missing():
        pytest.skip(f"needs {', '.join(missing())}")
    display = Display()
    try:
        environment = {**display.environment(), "SDL_AUDIODRIVER": "dummy"}
        program = subprocess.Popen(
            [sys.executable, f"{window}.py", "ada"], cwd=EXAMPLES / "arena", env=environment
        )
        wait_for(lambda: "Arena: ada" in display.run("wmctrl", "-l"), "the window")
        display.run("wmctrl", "-c", "Arena: ada")
        assert program.wait(timeout=DEADLINE_S) == 0
    finally:
        display.close()
