"""The Windows builds of the sidecar and Hexhold, and a game without a console, under Wine."""

import shlex
import shutil
import subprocess
import tempfile
from contextlib import closing
from pathlib import Path

import pytest

from tests.support import readme
from tests.support.waiting import wait_for
from tests.system.shipping.__main__ import WINDOWS
from tests.system.shipping.games import Engines, run, survive_each_host
from tests.system.ui.support.screen import Display
from tests.tools.wine.environment import windows_path


@pytest.fixture
def display(monkeypatch):
    """Run Wine with its desktop, and yield the X display."""
    with closing(Display()) as display:
        monkeypatch.setenv("DISPLAY", display.name)
        with WINDOWS.locked(), WINDOWS.running():
            # The first program with a window starts Wine's desktop. If that were PyInstaller, which imports
            # pyglet and pygame, the desktop would inherit its output and hold it open.
            notepad = ("wine", "start", "notepad")
            subprocess.run(notepad, env=WINDOWS.environment, stdin=subprocess.DEVNULL, check=True)
            wait_for(lambda: "Notepad" in display.run("wmctrl", "-l"), "Wine's desktop")
            yield display


@pytest.mark.long
@pytest.mark.timeout(1800)  # PyInstaller is slow under Wine
def test_games_on_the_windows_sidecar_survive_the_kill_of_each_host(display, dist, tmp_path):
    WINDOWS.run("failover", "pack", "sidecar", "--output", tmp_path / "windows")
    executable = tmp_path / "windows" / "sidecar" / "windows-x64" / "failover.exe"

    # The games are Linux programs, so a script takes the place of their Linux sidecar.
    (tmp_path / "games").mkdir()
    engines = Engines(dist, tmp_path / "games")
    # Wine finds its server through TMPDIR, which the games' environment changes.
    wine = shlex.join(["env", f"TMPDIR={tempfile.gettempdir()}", shutil.which("wine"), str(executable)])
    for sidecar in (tmp_path / "games").rglob("linux-x64/failover"):
        sidecar.write_text(f'#!/bin/sh\nPATH=/usr/bin exec {wine} "$@"\n')
    # Without WINEPATH, no Python is on the PATH of Windows programs.
    variables = {key: WINDOWS.environment[key] for key in ("WINEPREFIX", "WINEDEBUG", "WINEDLLOVERRIDES")}
    (tmp_path / "home").mkdir()
    commands = {engine: engines.commands[engine] for engine in ("node", "unity", "godot")}
    survive_each_host(commands, tmp_path / "home", **variables)


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_hexhold_plays_without_a_console(display, tmp_path):
    options = {"cwd": tmp_path, "env": WINDOWS.environment, "stdin": subprocess.DEVNULL}
    WINDOWS.run("failover", "pack", "game", "demo_game", "--name", "hexhold", "--output", tmp_path)
    folder, report = tmp_path / "hexhold-windows-x64", tmp_path / "report.jsonl"
    assert "Usage:" in run("wine", folder / "hexhold.exe", "--help", **options)
    # Like a double click, `start` gives the program no standard streams.
    start = ("wine", "start", "/unix", folder / "Play hexhold.exe")
    solo = ("solo", "--auto", "--no-sound", "--size", "960x540", "--report", windows_path(report))
    subprocess.run((*start, *solo), check=True, **options)
    wait_for(lambda: "Hexhold" in display.run("wmctrl", "-l"), "the window")
    wait_for(lambda: report.exists() and b'"answer"' in report.read_bytes(), "a move")


@pytest.mark.long
@pytest.mark.usefixtures("display")
def test_a_server_script_that_prints_plays_from_pythonw(tmp_path):
    readme.write_script_game(tmp_path)
    confirmation = "            reply.result()"
    assert readme.SCRIPT_SERVER.count(confirmation) == 1
    # The ANSI code page lacks this character.
    server = readme.SCRIPT_SERVER.replace(confirmation, f'            print("金", gold)\n{confirmation}')
    (tmp_path / "server.py").write_text(server, encoding="utf-8")
    client_log = tmp_path / "client.log"
    client_log.touch()
    rooms = tmp_path / "rooms"

    wine, *command = WINDOWS.command("pythonw", Path(__file__).with_name("windowless_player.py"))
    environment = WINDOWS.environment | {"FAILOVER_ROOMS": windows_path(rooms)}
    subprocess.run((wine, "start", *command), cwd=tmp_path, env=environment, stdin=subprocess.DEVNULL, check=True)

    def read_client_log():
        return client_log.read_text(encoding="utf-8")

    wait_for(lambda: "Gold: 3\n" in read_client_log(), lambda: f"gold:\n{read_client_log()}")
    assert read_client_log().startswith("Streams: None None None\n")
    assert "server has stopped" not in read_client_log()
    assert "金 3" in (rooms / "server-output.log").read_text(encoding="utf-8").splitlines()
