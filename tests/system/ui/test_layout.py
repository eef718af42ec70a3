"""Layout checks for every screen, at several sizes, with eight players and long names."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.tiers import long
from tests.system.ui.support.screen import NO_RASTERIZING, Display
from tests.unit.demo_game.support.scenes import NAMES

pytestmark = pytest.mark.xdist_group("pages")  # one process, so that each size is drawn only once

SIZES = ("960x540", *long("1280x720", "1920x800", "1920x1080", "1400x1050"))
SLACK = 1.5
"""Tolerance for overflow and overlap, in page units."""


@pytest.fixture(scope="module", params=SIZES)
def size(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module")
def screens(size: str, display: Display, tmp_path_factory: pytest.TempPathFactory) -> list[dict]:
    """Return the measurements of every screen at this size. pyglet needs a separate process to draw them."""
    out = tmp_path_factory.mktemp("pages") / "facts.json"
    command = [sys.executable, "-m", "tests.system.ui.programs.measure_layout", str(out), size]
    done = subprocess.run(
        command, cwd=ROOT, env=display.environment() | NO_RASTERIZING, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return json.loads(out.read_text(encoding="utf-8"))[size]


def test_text_fits_its_allotted_width_and_stays_on_the_page(screens, size: str) -> None:
    assert len(screens) > 25, "the screens were drawn"
    for screen in screens:
        width, height = screen["page"]
        for text in screen["texts"]:
            words, room, left, right, top, bottom = (
                text[k] for k in ("words", "room", "left", "right", "top", "bottom")
            )
            where = f"{screen['name']} at {size}: {words!r}"
            assert text["width"] <= room + SLACK, f"{where} is {text['width']:.1f} wide, and has {room:.1f}"
            assert left >= -SLACK and right <= width + SLACK and top >= 0 and bottom <= height, (
                f"{where} leaves the page"
            )


def test_text_is_listed_in_page_order_whatever_was_drawn_before(screens, size: str) -> None:
    # Other tests join the probe's strings to find a message that is wrapped over several lines.
    for screen in screens:
        assert [text["words"] for text in screen["texts"]] == screen["page_order"], f"{screen['name']} at {size}"


MAY_BE_CUT = (
    *NAMES,
    "failover1-",
    "T9XB-K7QF-3MDA or",
    "Joining the",
    "No games found yet. Searching",
    "Opening the",
    "Generating the",
    "Checking for",
    "Attack sent",
    "State …",
    "vs. ",
    "With Wilhelmina",
)
"""Prefixes of strings that may end with an ellipsis: user input that is too long, and progress messages."""


def test_only_names_and_tickets_are_truncated(screens, size: str) -> None:
    for screen in screens:
        for text in screen["texts"]:
            words = text["words"]
            if not words.endswith("…"):
                continue
            known = any(words.startswith(each) or each.startswith(words[:-1].rstrip()) for each in MAY_BE_CUT)
            assert known, f"{screen['name']} at {size}: {words!r} is truncated"


def test_no_text_overlaps_other_text(screens, size: str) -> None:
    for screen in screens:
        texts = screen["texts"]
        for number, one in enumerate(texts):
            for other in texts[:number]:
                if one["layer"] // 20 != other["layer"] // 20 or one["banner"] != other["banner"]:
                    continue  # an overlay hides the text below it
                across = min(one["right"], other["right"]) - max(one["left"], other["left"])
                down = min(one["bottom"], other["bottom"]) - max(one["top"], other["top"])
                assert across <= SLACK or down <= SLACK, (
                    f"{screen['name']} at {size}: {one['words']!r} and {other['words']!r} overlap"
                )


def test_click_targets_are_on_the_page_and_large_enough(screens, size: str) -> None:
    for screen in screens:
        width, height = screen["page"]
        for name, (x, y, wide, high) in screen["targets"].items():
            where = f"{screen['name']} at {size}: {name}"
            assert x >= 0 and y >= 0 and x + wide <= width and y + high <= height, f"{where} leaves the page"
            assert wide >= 24 and high >= 22, f"{where} is hard to hit"


@pytest.mark.long
def test_gallery_saves_screenshots_at_both_sizes(display: Display, tmp_path: Path) -> None:
    command = [sys.executable, "-m", "tests.tools.gallery", str(tmp_path), "menu"]
    done = subprocess.run(
        command, cwd=ROOT, env=display.environment(), capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    names = {path.name for path in tmp_path.iterdir()}
    assert {"menu-1280x720.png", "menu-960x540.png"} <= names
