"""The values that a theme accepts, and those that it rejects at once."""

import math
import re
import sys
from dataclasses import fields, replace
from pathlib import Path
from types import SimpleNamespace

import pygame
import pytest

from failover import UsageError
from failover.ui import Theme

COLORS = [each.name for each in fields(Theme) if isinstance(each.default, tuple)]


@pytest.mark.parametrize(
    "color", [(255, 0, 0, 128), [255, 0, 0], (255.0, 0.0, 0.0), pygame.Color(255, 0, 0), "red", "#ff0000"], ids=str
)
def test_each_form_of_a_color_becomes_three_integers(color):
    theme = Theme(**dict.fromkeys(COLORS, color))
    assert {repr(getattr(theme, name)) for name in COLORS} == {"(255, 0, 0)"}


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(("panel", each) for each in [(1, 2), (1, 2, 3, 4, 5), (256, 0, 0), (-1, 0, 0), (math.nan, 0, 0)]),
        *(("accent", each) for each in ["redd", "", ("1", "2", "3"), None, 0xFF8800]),
        *(("scale", each) for each in [0, -1, math.inf, math.nan, "2", None]),
        *(("font", each) for each in [None, 12, Path("fonts")]),
    ],
)
def test_a_value_that_cannot_work_is_reported_at_once(name, value):
    with pytest.raises(UsageError, match=f"^{name} must be .*, got {re.escape(repr(value))}$"):
        Theme(**{name: value})


def test_the_name_of_a_color_needs_pygame(monkeypatch):
    monkeypatch.delitem(sys.modules, "pygame")
    with pytest.raises(UsageError, match="three or four numbers"):
        Theme(accent="red")


@pytest.mark.parametrize("font", ["pixel.ttf", Path("pixel.ttf")], ids=["str", "Path"])
def test_a_font_is_found_in_the_working_directory_or_else_beside_the_main_script(tmp_path, monkeypatch, font):
    here = tmp_path.resolve() / "pixel.ttf"
    beside_script = tmp_path.resolve() / "game" / "pixel.ttf"
    beside_script.parent.mkdir()
    monkeypatch.chdir(here.parent)
    monkeypatch.setitem(sys.modules, "__main__", SimpleNamespace(__file__=str(beside_script.with_name("game.py"))))
    with pytest.raises(UsageError, match=re.escape(f"there is no {here} or {beside_script};")):
        Theme(font=font)
    beside_script.touch()
    assert Theme(font=font).font == str(beside_script)
    here.touch()
    theme = Theme(font=font)
    monkeypatch.chdir(beside_script.parent)
    assert replace(theme, scale=2).font == str(here)


def test_the_font_that_comes_with_pygame_needs_no_file():
    assert Theme(font=pygame.font.get_default_font()).has_font_file
