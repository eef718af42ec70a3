"""Hexhold copes with Windows' encodings, clocks, file locking, launchers, fonts and missing wheels."""

import codecs
import errno
import io
import json
import os
import subprocess
import sys
import time
from pathlib import Path
from unittest.mock import Mock

import pytest

from demo_game.cli import table
from demo_game.cli.options import read_ticket
from demo_game.play.journal import Journal
from demo_game.showcase.process_end import game_environment, interpreter
from demo_game.window.data.saved import Saved


@pytest.mark.parametrize(("mark", "encoding"), [(codecs.BOM_UTF8, "utf-8"), (codecs.BOM_UTF16_LE, "utf-16-le")])
def test_a_piped_ticket_may_have_a_byte_order_mark(
    mark: bytes, encoding: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    raw = mark + "K7QF-3MDA\r\n".encode(encoding)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(raw), encoding="cp1252"))
    assert read_ticket("-") == "K7QF-3MDA"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_settings_saved_by_notepad_are_read(encoding: str, tmp_path: Path) -> None:
    (tmp_path / "settings.json").write_text('{"name": "Łukasz"}', encoding=encoding)
    assert Saved(tmp_path).settings.name == "Łukasz"


def test_the_log_is_utf8_in_a_legacy_locale(tmp_path: Path) -> None:
    program = (
        "import logging, pathlib, sys; from demo_game.cli.options import log_to;"
        "log_to(pathlib.Path(sys.argv[1])); logging.info('Bj\\xf6rn')"
    )
    environment = os.environ | {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    subprocess.run([sys.executable, "-c", program, tmp_path / "log"], env=environment, check=True)
    assert "Björn" in (tmp_path / "log").read_text(encoding="utf-8")


def test_a_closed_pipe_does_not_end_the_game(monkeypatch: pytest.MonkeyPatch) -> None:
    echo = Mock(side_effect=[OSError(errno.EINVAL, "Invalid argument"), OSError(errno.ENOSPC, "No space left")])
    monkeypatch.setattr("click.echo", echo)
    table._print_line("into a pipe that was closed on Windows")
    with pytest.raises(OSError, match="No space left"):
        table._print_line("onto a full disk")


def test_journal_times_have_the_resolution_of_the_performance_counter(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "perf_counter", lambda: 7.0001)
    out = io.StringIO()
    Journal(out).write("answer")
    assert json.loads(out.getvalue())["time"] == 7.0001


def test_settings_are_saved_although_a_virus_scanner_opens_the_new_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    replace, refusals = os.replace, [PermissionError(13, "The file is being used by another process")] * 3

    def replace_after_scan(source: Path, target: Path) -> None:
        if refusals:
            raise refusals.pop()
        replace(source, target)

    monkeypatch.setattr(os, "replace", replace_after_scan)
    monkeypatch.setattr(sys, "platform", "win32")
    Saved(tmp_path).change(name="Ada")
    assert Saved(tmp_path).settings.name == "Ada"


def test_a_showcase_player_is_the_process_that_was_started_and_uses_our_environment() -> None:
    """On Windows, a virtual environment's python.exe would be only the player's parent."""
    program = "import json, os, sys; print(json.dumps([os.getpid(), sys.prefix]))"
    with subprocess.Popen(
        [interpreter(), "-c", program], env=game_environment(), stdout=subprocess.PIPE
    ) as player:
        assert json.loads(player.communicate()[0]) == [player.pid, sys.prefix]


@pytest.mark.only_on("win32", reason="pyglet substitutes a missing font on other platforms")
def test_the_chosen_font_is_installed() -> None:
    program = (
        "import pyglet; pyglet.options.shadow_window = False;"  # that window would need a screen
        "from demo_game.window.drawing.fonts import family; assert pyglet.font.have_font(family())"
    )
    subprocess.run([sys.executable, "-c", program], check=True)
