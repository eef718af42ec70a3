"""The parts of `failover witness` that need no running game."""

import pytest
from click.testing import CliRunner

from failover.cli import witness_tickets
from failover.cli.main import main
from failover.cli.witness_log import LINES_BURST, GameLog
from failover.cli.witness_tickets import TicketFolder, tickets_in


async def test_a_full_ticket_folder_is_processed_in_limited_batches(tmp_path, monkeypatch):
    monkeypatch.setattr(witness_tickets, "SETTLE_S", 0.0)
    taken = []
    box = TicketFolder(tmp_path, lambda ticket, done: taken.append(ticket))
    for number in range(200):
        (tmp_path / f"{number:03}").write_text(str(number))
    box.poll()
    assert len(taken) == witness_tickets.TICKETS_MAX
    box.poll()
    assert len(taken) == witness_tickets.TICKETS_MAX, "no file is read twice"


def test_a_file_that_is_still_being_written_is_left_alone(tmp_path, monkeypatch):
    monkeypatch.setattr(witness_tickets, "SETTLE_S", 60.0)
    taken = []
    (tmp_path / "new").write_text("half of")
    box = TicketFolder(tmp_path, lambda ticket, done: taken.append(ticket))
    box.poll()
    assert taken == []


def test_a_ticket_list_ignores_comments_and_blank_lines():
    assert tickets_in("# of Ada\nfailover1-a  # until May\n\n  failover1-b\r\n") == ["failover1-a", "failover1-b"]


# --- log output ---


def test_log_lines_are_rate_limited():
    said, now = [], [0.0]
    log = GameLog(said.append, lambda: now[0])
    for number in range(1_000):
        log.write(f"line {number}")
    assert len(said) == LINES_BURST
    now[0] = 10.0
    log.write("later")
    assert said[-2:] == ["(970 lines suppressed)", "later"]


def test_characters_that_the_terminal_cannot_encode_do_not_cause_a_crash(tmp_path):
    folder = tmp_path / "Zoë 🎲"
    result = CliRunner(charset="ascii").invoke(main, ["witness", "--folder", str(folder), "failover1-abc"])
    assert result.exit_code == 1 and "no games to witness" in result.output


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["--ports", "0-5"], "must be a port from 1 to 65535"),
        (["--ports", "5-4"], "must be a port from 1 to 65535"),
        (["--ports", "9" * 5000], "must be a port from 1 to 65535"),
        (["--ports", "1-70000"], "must be a port from 1 to 65535"),
        (["--address", "example.org"], "requires --ports"),
        (["--tickets-from", "/nowhere/at/all"], "No such file"),
    ],
)
def test_invalid_arguments_give_a_one_line_error(tmp_path, arguments, says):
    result = CliRunner().invoke(main, ["witness", "--folder", str(tmp_path), *arguments])
    assert result.exit_code == 2 and says in result.output.splitlines()[-1]


def test_an_invalid_ticket_gives_a_one_line_error(tmp_path):
    result = CliRunner().invoke(main, ["witness", "--folder", str(tmp_path), "failover1-abc"])
    assert result.exit_code == 1
    assert result.output.splitlines()[-1].startswith("Error: no games to witness")
    assert "cut off" in result.output or "mistyped" in result.output


def test_invalid_settings_give_a_one_line_error(tmp_path):
    (tmp_path / "settings.toml").write_text("hearbeat_s = 3")
    options = ["--folder", str(tmp_path), "--settings", str(tmp_path / "settings.toml")]
    result = CliRunner().invoke(main, ["witness", *options])
    assert result.exit_code == 1 and "unknown option hearbeat_s" in result.output.splitlines()[-1]
