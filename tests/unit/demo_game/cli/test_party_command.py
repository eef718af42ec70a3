"""The errors of `demo-game party`. `tests/system/ui/test_party.py` plays the game."""

import sys
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from demo_game.cli import main, party


@pytest.mark.parametrize(
    ("arguments", "has_extra", "expected"),
    [
        ([], True, "no display"),
        ([], False, "pip install"),
        (["--prompts", "missing.txt"], False, "needs chardet"),
        (["K7QF-3MDA", "--new"], True, "not both"),
        (["--prompts", "missing.txt"], True, "cannot use the prompts in missing.txt"),
        (["--timers", "11"], True, "--timers"),
        (["--port", "70000"], True, "--port"),
    ],
)
def test_an_error_is_one_line(monkeypatch, arguments, has_extra, expected):
    monkeypatch.setattr(party, "has_display", lambda: False)
    monkeypatch.setattr(party, "find_spec", lambda _: has_extra or None)
    result = CliRunner().invoke(main, ["party", *arguments])
    assert result.exit_code != 0
    (line,) = result.output.splitlines()
    assert expected in line


@pytest.mark.parametrize("code", [[], ["K7QF-3MDA"]], ids=["new", "joined"])
@pytest.mark.parametrize("flag", ["--url", "--proxy"])
@pytest.mark.usefixtures("rooms_folder")
def test_a_wrong_address_is_reported_under_the_name_of_its_flag(monkeypatch, flag, code):
    monkeypatch.setattr(party, "has_display", lambda: True)
    monkeypatch.setitem(sys.modules, "demo_game.window.party.window", SimpleNamespace(PartyWindow=object))
    result = CliRunner().invoke(main, ["party", *code, flag, "ftp://not an address"])
    (line,) = result.output.splitlines()
    assert flag in line
