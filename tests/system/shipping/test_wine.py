"""The Windows builds of the sidecar and Hexhold, built and run under Wine."""

from __future__ import annotations

import shlex
import shutil
import subprocess
import tempfile
from contextlib import closing

import pytest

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
