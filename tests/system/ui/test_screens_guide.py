"""The samples of docs/screens.md, exactly as printed, and as a release has printed them."""

import signal
import sys
from pathlib import Path

import pytest

from tests.support.readme import blocks, released_blocks
from tests.support.releases import PREVIOUS
from tests.support.tiers import long
from tests.system.support.program import Program
from tests.system.ui.support.ready_made import ScreensWindow

GUIDE = "docs/screens.md"
RULES, PYGAME, PYGLET, _ = blocks(GUIDE)


@pytest.fixture(params=["current", *long(PREVIOUS)])
def samples(request):
    return blocks(GUIDE) if request.param == "current" else released_blocks(request.param, GUIDE)


def save(folder: Path, sample: str, rules: str = RULES) -> Path:
    (folder / "rules.py").write_text(rules, encoding="utf-8")
    (folder / "game.py").write_text(sample, encoding="utf-8")
    return folder / "game.py"


@pytest.mark.parametrize("number", [1, 2], ids=["pygame", "pyglet"])
def test_a_click_in_the_window_places_a_dot_under_the_overlay(display, tmp_path, samples, number):
    with ScreensWindow(display, tmp_path / "Ada", save(tmp_path, samples[number], samples[0])) as ada:
        ada.host("Ada")
        ada.click("Ready")
        ada.hides("Lobby")
        empty = ada.pixels().at(100, 400)
        ada.click_at(100, 400)
        ada.wait(lambda: ada.pixels().at(100, 400) != empty, "the dot")
        assert ada.pixels().at(700, 14) == (26, 29, 41)  # the badge
        assert ada.close() == 0
        assert "Traceback" not in ada.process.output


@pytest.mark.usefixtures("blank_windows")
@pytest.mark.parametrize("sample", [PYGAME, PYGLET], ids=["pygame", "pyglet"])
@pytest.mark.parametrize("place", ["start screen", "game"])
def test_ctrl_c_ends_a_sample_without_a_traceback(display, tmp_path, sample, place):
    if place == "start screen":  # it must not depend on the program
        sample = sample.replace("suppress(KeyboardInterrupt), ", "")
    with ScreensWindow(display, tmp_path / "Ada", save(tmp_path, sample)) as ada:
        ada.shows("Your name")
        if place == "game":
            ada.host("Ada")
        assert ada.process.stop(signal.SIGINT) == 0, ada.process.output
        assert "Traceback" not in ada.process.output


def test_failover_try_skips_the_start_screen(tmp_path, relaxed_timing, samples):
    rules, *_, terminal = samples
    with Program(sys.executable, "-m", "failover", "try", "-n", "2", save(tmp_path, terminal, rules)) as command:
        command.expect(r"(?s)(Type /ready.*){2}")
        command.type("a /ready")
        command.expect(r"2 Ben \| The match has started")
        command.type("2 hello")
        command.expect(r"1 Ada \| Dots: \[\(5, 0\)\]")
        assert "Your name" not in command.output
        command.type("q")
        assert command.finish() == 0
