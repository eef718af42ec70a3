"""The terminal front end with a real member."""

import re

from click.testing import CliRunner

from demo_game.cli import main


def test_a_solo_game_shows_and_uses_its_own_options(tmp_path):
    options = ("--terminal", "--turn", "20", "--map", "small", "--bind", "127.0.0.1", "--data", str(tmp_path))
    result = CliRunner().invoke(main, ["solo", *options], input=b"\xef\xbb\xbfhelp\r\n\xff\nquit\n")
    assert result.exit_code == 0 and re.search(r"Your turn +(19|20) s", result.output)
    assert (
        "45 s" not in result.output and "Commands: ready" in result.output and "Unknown command" in result.output
    )
