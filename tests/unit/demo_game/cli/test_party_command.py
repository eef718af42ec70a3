"""The errors of `demo-game party`. `tests/system/ui/test_party.py` plays the game."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from demo_game.cli import main, party


@pytest.mark.parametrize(
    ("arguments", "has_pyglet", "expected"),
    [([], True, "no display"), ([], False, "pip install"), (["K7QF-3MDA", "--new"], True, "not both")],
)
def test_an_error_is_one_line(monkeypatch, arguments, has_pyglet, expected):
    monkeypatch.setattr(party, "has_display", lambda: False)
    monkeypatch.setattr(party, "find_spec", lambda _: has_pyglet or None)
    result = CliRunner().invoke(main, ["party", *arguments])
    assert result.exit_code != 0
    (line,) = result.output.splitlines()
    assert expected in line
