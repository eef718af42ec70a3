"""The showcase ends with a sentence for a person, and with JSON for a program."""

import tempfile
from contextlib import nullcontext
from importlib import import_module

import pytest
from click.testing import CliRunner

from demo_game.cli import main
from demo_game.showcase import showcase
from demo_game.showcase.figures import Departure, Failover, Figures
from demo_game.showcase.players import Players

FAILOVERS = [Failover(Departure.QUIT, "Ada", "Ben", 12.3), Failover(Departure.CRASH, "Ben", "Ada", 45.6)]


@pytest.fixture
def output_of(monkeypatch):
    def output_of(figures: Figures, *flags: str, is_terminal: bool = True) -> str:
        command = import_module("demo_game.cli.showcase")
        monkeypatch.setattr(command, "run", lambda show: figures)
        if is_terminal:
            monkeypatch.setattr(command, "_is_terminal", lambda: True)
        return CliRunner().invoke(main, ["showcase", "--headless", *flags]).output.strip()

    return output_of


@pytest.mark.parametrize(
    ("figures", "outcome"),
    [
        (Figures(FAILOVERS), "survived 2 host migrations, the slowest of which took 46 ms;"),
        (Figures(FAILOVERS[:1], pauses=["Ada"]), "survived 1 host migration, which took 12 ms, and 1 pause "),
        (Figures(), "ran without a host migration;"),
    ],
)
def test_a_terminal_gets_a_sentence(output_of, figures, outcome):
    assert output_of(figures).startswith(f"The game {outcome}")


def test_a_pipe_and_the_flags_for_programs_get_json(output_of):
    figures = Figures(FAILOVERS)
    assert output_of(figures, is_terminal=False) == figures.json()
    assert output_of(figures, "--json", "-") == figures.json()
    assert output_of(figures, "--plain") == figures.json()


def test_an_interrupted_run_reports_only_that(output_of):
    figures = Figures(complaints=["the showcase was stopped early", "Ada exited with status -15"])
    assert output_of(figures) == "Error: the showcase was stopped early"


def test_a_failed_run_claims_no_success(output_of):
    assert "survived" not in output_of(Figures(FAILOVERS, complaints=["a move was lost"]))


def test_a_timeout_suggests_a_remedy_instead_of_listing_its_consequences(output_of, monkeypatch, tmp_path):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(showcase, "reaping", nullcontext)
    monkeypatch.setattr(showcase, "SECONDS_MAX", -1)
    monkeypatch.setattr(Players, "start", lambda *_: None)
    monkeypatch.setattr(Players, "failed_exits", lambda _: [("Dmitri", "-15")])
    figures = showcase.run(showcase.ShowcaseConfig(plain=True))
    assert output_of(figures).splitlines() == [
        f"The players' data folders are in {figures.folder}",
        "Error: the game did not start in time; this computer may be too busy, "
        "so try again with --timeout-factor 5",
    ]
