"""The keys of `failover try`, and colors in Windows consoles."""

import click
import pytest
from click.testing import CliRunner

from failover.cli import tryout
from failover.cli.main import main
from failover.cli.tryout_terminal import Terminal
from failover.util import portability


def commands(keys, *, is_interactive=True):
    terminal = Terminal()
    terminal.is_interactive = is_interactive
    terminal.prompts = {"1": "to Ada> ", "2": "to Ben> ", "c": "cut> "}
    return [command for key in keys for command in terminal.commands(key)]


def test_further_lines_reach_the_same_player_whole(capsys):
    assert commands("250\r25\rno\r") == [("2", "50"), ("2", "25"), ("2", "no")]
    assert capsys.readouterr().out.endswith("(Esc: back to keys) to Ben> ")


@pytest.mark.parametrize("closing", ["\r", "\x1b", "unsent\x1b"])
def test_an_empty_line_or_escape_returns_to_single_keys(closing):
    assert commands(f"250\r{closing}k17\r") == [("2", "50"), ("k", ""), ("1", "7")]


def test_one_backspace_too_many_keeps_the_prompt_open():
    assert commands("25\x7f\x7f17\r") == [("2", "17")]


def test_an_empty_first_line_is_sent():
    assert commands("2\r2\rk") == [("2", ""), ("2", ""), ("k", "")]


def test_a_cut_takes_one_line_and_then_returns_to_single_keys():
    assert commands("c2\rrc\rk") == [("c", "2"), ("r", ""), ("c", ""), ("k", "")]


def test_each_line_of_a_script_is_one_command():
    assert commands("2 50\r\nk\n\n1\n", is_interactive=False) == [("2", "50"), ("k", ""), ("1", "")]


@pytest.mark.parametrize(
    ("mode", "has_color"), [(3, False), (7, True), (None, True)], ids=["classic", "Windows Terminal", "Unix"]
)
def test_only_a_console_that_understands_escape_codes_gets_them(monkeypatch, mode, has_color):
    line = click.style("Ada", fg="cyan")
    monkeypatch.setattr(portability, "_console_mode", lambda _: mode)
    monkeypatch.setattr(tryout.try_, "callback", lambda **_: Terminal().print(line))
    output = CliRunner().invoke(main, ["try", "game.py"], color=True).output
    assert output.strip() == (line if has_color else "Ada")
