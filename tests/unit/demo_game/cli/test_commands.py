import json
from pathlib import Path
from typing import Any

import click
import pytest
from click.testing import CliRunner

import failover
from demo_game.cli import main
from demo_game.cli import options as cli_options
from demo_game.client.config import SessionConfig
from demo_game.play.home_folder import STORAGE
from demo_game.showcase import showcase
from demo_game.showcase.figures import Departure, Failover
from demo_game.showcase.verdict import Verdict
from demo_game.window import start
from failover.cli.witness import witness


def run(*arguments: str, **more: Any) -> Any:
    return CliRunner().invoke(main, arguments, **more)


def test_sim_prints_what_each_seat_won() -> None:
    result = run("sim", "--games", "10", "--map", "small", "--skill", "easy", "--skill", "hard")
    assert result.exit_code == 0, result.output
    assert "10 games" in result.output and "Hard bots won" in result.output


@pytest.mark.parametrize("command", ["host", "join", "solo", "bot", "showcase", "sim"])
def test_every_command_has_help(command: str) -> None:
    result = run(command, "--help")
    assert result.exit_code == 0 and "Options:" in result.output


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (("bot",), "no ticket or code given"),
        (("bot", "-"), "no ticket or code given"),
        (("bot", "@/no/such/file"), "No such file"),
        (("host", "--bots", "4"), "--players to at least 5"),
        (("host", "--turn", "5"), "--turn must be at least 10 seconds, or 0 for no turn timer, got 5"),
        (("sim", "--players", "9"), "2<=x<=8"),
        (("fly",), "No such command"),
        (("--fly",), "No such option"),
        (("--size", "1x1"), "at least 960x540"),
        (("--name", "Ada", "host"), "unexpected extra argument (host)"),
    ],
)
def test_usage_errors_print_one_line_and_exit_with_a_nonzero_status(
    arguments: tuple[str, ...], words: str
) -> None:
    result = run(*arguments, env={cli_options.TICKET_VARIABLE: ""})
    assert result.exit_code != 0 and not isinstance(result.exception, OSError)
    last = [line for line in result.output.splitlines() if line.startswith("Error")]
    assert len(last) == 1 and words in last[0]


def test_overlong_name_is_truncated_with_a_notice(monkeypatch: pytest.MonkeyPatch) -> None:
    windows = Windows(monkeypatch)
    result = run("--name", "Wilhelmina Aurelia von Württemberg")
    assert "limited to 32 characters" in result.output and result.exit_code == 0
    assert windows.shown[0][3] == "Wilhelmina Aurelia von Württembe"


class Windows:
    """Replaces the window and records the options that it would have been opened with."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.shown: list[tuple[start.DisplayOptions, start.LaunchOptions, SessionConfig, str | None]] = []
        monkeypatch.setattr(start, "show", self.show)
        monkeypatch.setattr(start, "has_display", lambda: True)

    def show(
        self, looks: start.DisplayOptions, first: start.LaunchOptions, table: start.TableOf, name: str | None
    ) -> None:
        opening = table()
        self.shown.append((looks, first, opening, name))


@pytest.mark.parametrize("word", [(), ("menu",)])
def test_options_without_a_command_apply_to_the_menu(
    word: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    windows = Windows(monkeypatch)
    for options in ((), ("--dev",), ("--name", "Ada", "--size", "960x540")):
        result = run(*word, *options)
        assert result.exit_code == 0, result.output
    (plain, first, _, no_name), (dev, *_), (small, _, opening, name) = windows.shown
    assert first == start.LaunchOptions() and no_name is None and not plain.dev and plain.size == (1280, 720)
    assert dev.dev and small.size == (960, 540) and opening.name == name == "Ada"


@pytest.mark.parametrize("command", ["join", "bot"])
def test_resuming_a_saved_game_needs_no_ticket(
    command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tickets: list[str | None] = []
    monkeypatch.setattr("demo_game.cli.table.run_session", lambda options, ticket: tickets.append(ticket))
    arguments, no_ticket = (command, "--data", str(tmp_path)), {cli_options.TICKET_VARIABLE: ""}
    assert "no ticket or code given" in run(*arguments, env=no_ticket).output
    (tmp_path / STORAGE).touch()
    run(*arguments, env=no_ticket)
    run(*arguments, "failover1-new", env=no_ticket)
    run(*arguments, env={cli_options.TICKET_VARIABLE: "failover1-newer"})
    assert tickets == [None, "failover1-new", "failover1-newer"]


def test_help_without_a_command_lists_all_commands() -> None:
    for word in ("-h", "--help"):
        result = run(word)
        assert result.exit_code == 0 and "Commands:" in result.output and "showcase" in result.output


def test_no_window_is_opened_without_a_display(monkeypatch: pytest.MonkeyPatch) -> None:
    windows = Windows(monkeypatch)
    monkeypatch.setattr(start, "has_display", lambda: False)
    result = run("--dev")
    assert result.exit_code == 2 and "no display is available" in result.output and not windows.shown


@pytest.mark.parametrize(
    "command",
    [
        ("host", "--headless"),
        ("host", "--terminal"),
        ("join", "x", "--headless"),
        ("bot", "x"),
        ("solo", "--headless"),
        ("witness", "x"),
    ],
)
def test_every_command_that_opens_a_member_gives_it_the_addresses(
    command: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    given: list[dict[str, Any]] = []

    def refuse(*_: object, **options: Any) -> None:
        given.append(options)
        raise failover.BadTicket("this is as far as it goes")

    monkeypatch.setattr("failover.member_thread.open_member", refuse)
    monkeypatch.setattr(failover, "open_witness", refuse)
    addresses = ("203.0.113.5:7777", "game.example.org:7777")
    result = run(*command, "--data", str(tmp_path), "--address", addresses[0], "--address", addresses[1])
    assert result.exit_code == 1 and "as far as it goes" in result.output
    assert [each["addresses"] for each in given] == [addresses]


def test_a_window_gets_the_addresses(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    windows = Windows(monkeypatch)
    run("--address", "203.0.113.5:7777", "--data", str(tmp_path))
    [(_, _, config, _)] = windows.shown
    assert config.addresses == ("203.0.113.5:7777",)


def test_invalid_address_is_reported_before_any_file_is_created(tmp_path: Path) -> None:
    for addresses, words in (
        (["here"], "invalid address 'here'"),
        (["a.b:1", "c.d:2", "e.f:3"], "at most 2 may be host names"),
    ):
        options = [word for each in addresses for word in ("--address", each)]
        result = run("host", "--headless", "--data", str(tmp_path), "--bind", "127.0.0.1", *options)
        assert result.exit_code == 1 and words in result.output
    assert list(tmp_path.iterdir()) == []


def test_ticket_is_read_from_an_argument_a_file_or_the_environment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "ticket").write_text("fo1-abc\n def\n", encoding="utf-8")
    assert cli_options.read_ticket(f"@{tmp_path / 'ticket'}") == "fo1-abcdef"
    for encoding in ("utf-8-sig", "utf-16"):  # as Notepad and PowerShell save it
        (tmp_path / "saved").write_text("fo1-abc\r\ndef\r\n", encoding=encoding)
        assert cli_options.read_ticket(f"@{tmp_path / 'saved'}") == "fo1-abcdef"
    monkeypatch.setenv(cli_options.TICKET_VARIABLE, "fo1-env")
    assert cli_options.read_ticket(None) == "fo1-env" and cli_options.read_ticket(" fo1-x ") == "fo1-x"
    assert cli_options.read_ticket(" k7qf 3mda\n") == "k7qf3mda"


def test_showcase_json_contains_the_measurements() -> None:
    failovers = [
        Failover(Departure.QUIT, "Chloé", "Ada", 12.0),
        Failover(Departure.CRASH, "Ada", "Björn", 84.24),
        Failover(Departure.CRASH, "Björn", "Ada", 120.0),
        Failover(Departure.FREEZE, "Ada", "Chloé", 800.0),
    ]
    figures = showcase.Figures(failovers, Verdict(700, 0, 0, True, True), True)
    assert json.loads(figures.json()) == {
        "quits": [{"from": "Chloé", "to": "Ada", "gap_ms": 12.0}],
        "freezes": [{"from": "Ada", "to": "Chloé", "gap_ms": 800.0}],
        "kills": [
            {"from": "Ada", "to": "Björn", "gap_ms": 84.2},
            {"from": "Björn", "to": "Ada", "gap_ms": 120.0},
        ],
        "gap_ms": {"p50": 84.2, "worst": 120.0},
        "commands": 700,
        "lost": 0,
        "doubled": 0,
        "digests_agree": True,
    }
    assert json.loads(showcase.Figures().json())["digests_agree"] is False


@pytest.mark.parametrize("command", [main, witness])
def test_missing_home_folder_gives_a_one_line_error(command: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def no_home(name: str) -> Path:
        raise RuntimeError("could not determine the home directory")

    monkeypatch.setattr("platformdirs.user_data_path", no_home)
    result = CliRunner().invoke(command, ["host", "--headless"] if command is main else [])
    assert result.exit_code == 1 and result.output.startswith("Error: cannot find your home folder: set HOME")


def test_characters_outside_the_code_page_do_not_crash_a_command(monkeypatch: pytest.MonkeyPatch) -> None:
    """Windows uses a legacy code page for output to pipes and files."""
    tell = click.command()(lambda: click.echo("Zoë 王小明"))
    monkeypatch.setattr("demo_game.cli.sim.sim", tell)
    result = CliRunner(charset="cp1252").invoke(main, ["sim"])
    assert result.exit_code == 0 and result.output == "Zoë ???\n"
