"""What Hexhold makes of the library's warnings and errors."""

import logging

import click
import pytest
from click.testing import CliRunner

from demo_game.cli import main, options
from demo_game.client.error_text import opening_error
from demo_game.window import start
from failover import Unreachable
from failover.logs import player_logger


@pytest.mark.parametrize("command", ["menu", "host"])
def test_the_terminal_gets_errors_and_advice_but_no_warnings_about_the_cluster(command, monkeypatch, tmp_path):
    log = logging.getLogger("failover")

    def play(_):
        log.warning("a new branch of the cluster's history")
        log.error("an error")
        player_logger().warning("some advice")
        raise click.exceptions.Exit

    monkeypatch.setattr(log, "propagate", False)  # bypasses pytest's handlers
    monkeypatch.setattr(start, "has_display", lambda: True)
    monkeypatch.setattr(options, "window_settings", play)
    output = CliRunner().invoke(main, [command, "--data", str(tmp_path)]).output
    assert output.splitlines() == ["an error", "some advice"]


def test_a_code_that_finds_no_game_may_belong_to_one_that_has_started():
    assert "stops working when its game starts" in opening_error(Unreachable("no game", cause="code_not_found"))
