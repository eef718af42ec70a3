"""The showcase with windows: screenshots, measurements and cleanup."""

import json
import os
import signal
import struct
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

import pytest

from demo_game.showcase.players import Area
from tests.support.tiers import long
from tests.support.waiting import DEADLINE_S, PROGRAM_DEADLINE_S, wait_for
from tests.system.ui.support import screen
from tests.system.ui.support.screen import Display

pytestmark = pytest.mark.usefixtures("relaxed_timing")

PNG = b"\x89PNG\r\n\x1a\n"


def start(display: Display, folder: Path, *arguments: str) -> subprocess.Popen[str]:
    """Start a showcase, with its shortest timeout (5 s for a screenshot) extended to `DEADLINE_S`."""
    home = {"XDG_DATA_HOME": str(folder / "home"), "TMPDIR": str(folder)}
    return subprocess.Popen(
        [sys.executable, "-m", "demo_game", "showcase", "--timeout-factor", "12", *arguments],
        cwd=folder,
        env={**display.environment(), **home},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def players_in(folder: Path) -> list[int]:
    """Return the IDs of the processes whose command line contains `folder`."""
    found = []
    for each in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            if str(folder).encode() in each.read_bytes():
                found.append(int(each.parent.name))
        except OSError:
            continue  # the process has exited
    return found


def size_of(picture: Path) -> tuple[int, int]:
    head = picture.read_bytes()[:24]
    assert head[:8] == PNG and head[12:16] == b"IHDR"
    width, height = struct.unpack(">II", head[16:24])
    return width, height


def windows(display: Display) -> list[str]:
    return [line for line in display.run("wmctrl", "-l").splitlines() if "Hexhold" in line]


@pytest.mark.long
def test_showcase_survives_a_kill_and_saves_measurements_and_screenshots(
    display: Display, tmp_path: Path, observer
) -> None:
    pictures = tmp_path / "pictures"
    options = ("--players", "3", "--windows", "2", "--kills", "1", "--rounds", "1")
    show = start(display, tmp_path, *options, "--record", str(pictures))
    out, errors = show.communicate(timeout=PROGRAM_DEADLINE_S)
    assert show.returncode == 0, errors
    figures = json.loads(out)
    assert len(figures["kills"]) == 1 and figures["kills"][0]["gap_ms"] > 0
    assert (figures["lost"], figures["doubled"], figures["digests_agree"]) == (0, 0, True)
    assert {path.name for path in pictures.iterdir()} >= {"lobby.png", "board.png", "banner.png", "director.png"}
    for picture in pictures.iterdir():
        width, height = size_of(picture)
        assert picture.suffix == ".png" and (width, height) == (1280, 720)
    assert not players_in(tmp_path) and not windows(display)
    assert not (tmp_path / "home").exists(), "automatic players must not touch the user's settings"
    assert observer.bound_ips() == {"127.0.0.1"}, "any other address triggers the firewall prompt on Windows"


@pytest.mark.long
def test_viewer_can_kill_the_host_with_a_key(display: Display, tmp_path: Path) -> None:
    show = start(display, tmp_path, "--players", "3", "--windows", "1", "--kills", "0")
    director = wait_for(lambda: [w.split()[0] for w in windows(display) if "showcase" in w], "a window")
    first = wait_for(lambda: set(each) if len(each := players_in(tmp_path)) >= 3 else None, "three players")

    def pressed() -> bool | None:
        # The key works only during a game, so press it until a player exits.
        display.run("wmctrl", "-i", "-a", director[0])
        display.run("xdotool", "key", "p")
        time.sleep(0.7)
        return not first <= set(players_in(tmp_path)) or None

    wait_for(pressed, "a player to be killed")
    out, errors = show.communicate(timeout=PROGRAM_DEADLINE_S)
    figures = json.loads(out)
    assert show.returncode == 0, errors
    assert figures["kills"] and figures["kills"][0]["gap_ms"] > 0
    assert (figures["lost"], figures["doubled"], figures["digests_agree"]) == (0, 0, True)


@pytest.mark.usefixtures("blank_windows")
@pytest.mark.parametrize("number", [signal.SIGINT, *long(None)], ids=["interrupted", "closed"])
def test_stopping_the_showcase_early_leaves_no_processes_or_windows(
    display: Display, tmp_path: Path, number: signal.Signals | None
) -> None:
    show = start(display, tmp_path, "--players", "3", "--windows", "1")
    wait_for(lambda: len(windows(display)) == 2, "two windows")
    assert players_in(tmp_path)
    if number is not None:
        os.kill(show.pid, number)
    else:
        director = next(line.split()[0] for line in windows(display) if "showcase" in line)
        display.run("wmctrl", "-i", "-c", director)
    out, errors = show.communicate(timeout=DEADLINE_S)
    assert show.returncode == 1 and "stopped early" in errors and "Traceback" not in errors
    assert json.loads(out)["kills"] == []
    assert not players_in(tmp_path) and not windows(display)


@pytest.mark.usefixtures("blank_windows")
def test_on_a_laptop_the_board_and_the_figures_are_both_fully_visible(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(screen, "WIDTH", 1280)
    monkeypatch.setattr(screen, "HEIGHT", 720)
    with closing(Display()) as display:
        show = start(display, tmp_path, "--players", "3")

        def areas() -> list[Area]:
            rows = [line.split() for line in display.run("wmctrl", "-lG").splitlines()]
            return sorted((Area(*map(int, row[2:6])) for row in rows), key=lambda area: area.x)

        def are_side_by_side() -> bool:
            left, right = areas()
            is_on_screen = left.x >= 0 and right.x + right.width <= 1280
            is_clear_of_taskbar = all(each.y + each.height <= 720 - 48 for each in (left, right))
            return left.x + left.width <= right.x and is_on_screen and is_clear_of_taskbar

        try:
            wait_for(lambda: len(windows(display)) == 2, "the overview and one player")
            wait_for(are_side_by_side, lambda: f"two windows side by side, not {areas()}")
            wait_for(lambda: "Chloé" in "".join(windows(display)), "the board of the last player")
            active_title = ("xdotool", "getactivewindow", "getwindowname")
            wait_for(lambda: "showcase" in display.run(*active_title), "the overview to get the keyboard")
        finally:
            show.terminate()
            show.communicate(timeout=DEADLINE_S)


@pytest.mark.long
@pytest.mark.usefixtures("blank_windows")
def test_on_a_small_screen_the_overview_returns_to_the_front(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(screen, "WIDTH", 1024)
    monkeypatch.setattr(screen, "HEIGHT", 768)
    with closing(Display()) as display:
        show = start(display, tmp_path, "--players", "2", "--kills", "50")

        def is_in_front() -> bool:
            title = display.run("xdotool", "getactivewindow", "getwindowname")
            return "showcase" in title and len(windows(display)) == 2

        try:
            wait_for(lambda: len(windows(display)) == 2, "the overview and one player")
            wait_for(lambda: len(windows(display)) == 1, "that player to be killed")
            wait_for(lambda: len(windows(display)) == 2, "its new window")
            wait_for(is_in_front, "the overview in front")
        finally:
            show.terminate()
            show.communicate(timeout=DEADLINE_S)


def test_unusable_display_gives_a_one_line_error(display: Display, tmp_path: Path) -> None:
    command = [sys.executable, "-m", "demo_game", "showcase", "--record", str(tmp_path / "pictures")]
    environment = {**display.environment(), "DISPLAY": ":99"}
    done = subprocess.run(
        command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False, timeout=DEADLINE_S
    )
    assert done.returncode == 1 and len(done.stderr.splitlines()) == 1
    assert "cannot open a window" in done.stderr and not list(tmp_path.iterdir())
