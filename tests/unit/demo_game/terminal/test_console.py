"""The terminal front end: parsing typed commands, when it handles them, and what it prints."""

import io
import re
from concurrent.futures import Future
from dataclasses import replace
from types import SimpleNamespace

import pytest
from rich.console import Console

import failover
from demo_game.rules.bots import Skill
from demo_game.table.commands import AddBot, Attack, Chat, EndTurn, Kick, Option, RemoveBot, SetOption
from demo_game.table.table import Table
from demo_game.terminal import console
from demo_game.terminal.typed_commands import parse_command
from tests.unit.demo_game.support.scenes import member_id, played, table_of

TABLE = table_of(3, 3, bots=1)


@pytest.mark.parametrize(
    ("line", "command"),
    [
        ("A3xB1", Attack(TABLE.turn, TABLE.step, 2, 8)),
        (" a3 b1\r\n", Attack(TABLE.turn, TABLE.step, 2, 8)),
        ("end\n", EndTurn(TABLE.turn, TABLE.step)),
        ("say Hello, all", Chat("Hello, all")),
        ("bot", AddBot(Skill.MEDIUM)),
        ("Bot\tHARD", AddBot(Skill.HARD)),
        ("map Small", SetOption(Option.MAP, 0)),
        ("turn 60", SetOption(Option.TURN, 60)),
        ("kick björn", Kick(1)),
        ("kick Chloé", RemoveBot(2)),
    ],
)
def test_typed_commands_are_parsed(line, command):
    assert parse_command(line, TABLE) == command


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("attack!", "Type help"),
        ("Z9xA1", "Type help"),
        ("start now", "Type help"),
        ("turn soon", "Type a number after turn, got 'soon'"),
        ("turn " + "9" * 5_000, "Type a number after turn"),
        ("map smal", "Unknown map 'smal'. Choose one of: small, standard"),
        ("map", "Unknown map ''"),
        ("bot hrad", "Unknown skill 'hrad'. Choose one of: easy, medium, hard"),
        ("kick Eve", "Unknown player 'Eve'. Choose one of: Ada, Björn"),
    ],
    ids=lambda value: value[:12],
)
def test_a_mistyped_command_is_refused_with_the_valid_choices(line, message):
    with pytest.raises(ValueError, match=message):
        parse_command(line, TABLE)


class Session:
    """A terminal on a fake client, which records the calls that it gets."""

    def __init__(self, table: Table = TABLE, **options: object) -> None:
        self.calls: list[object] = []
        self.client = client = played(table)
        client.is_idle, client.is_caught_up, client.was_kicked, client.lasting_ticket = True, True, False, ""
        client.ask = self.calls.append
        client.continue_alone = lambda: self.calls.append("alone")
        self._out = io.StringIO()
        self.terminal = console.Terminal(Console(file=self._out, width=120, height=40, **options))

    def type(self, *lines: str) -> str:
        """Type lines, and return what the terminal prints until it has nothing more to do."""
        self.terminal.typed.extend(lines)
        start = self._out.tell()
        self.is_running = all(self.terminal.step(self.client) for _ in range(len(self.terminal.typed) + 1))
        return self._out.getvalue()[start:]


def test_typed_lines_wait_for_the_client_and_keep_their_order():
    session = Session()
    session.client.is_idle = False
    session.type("say one", "say two", "quit")
    assert session.calls == [] and session.is_running
    session.client.is_idle = True
    session.type()
    assert session.calls == [Chat("one"), Chat("two")] and not session.is_running


def test_without_a_quorum_moves_are_not_sent_and_a_known_loss_needs_confirmation():
    session, loss = Session(), Future()
    loss.set_result(SimpleNamespace(entries=2))
    session.client.loss = lambda: loss
    session.client.is_idle = session.client.is_caught_up = False
    session.client.host_changes.on_event(failover.QuorumLost(1, 3, ("Ben", "Cyn")), TABLE, 0.0)
    assert "Waiting for Ben or Cyn to reconnect." in session.type()
    assert "type  alone  to continue" in session.type("end")
    assert "missing 2 confirmed moves" in session.type("alone") and session.calls == []
    session.type("alone anyway")
    assert session.calls == ["alone"]


def test_a_player_with_an_older_copy_is_told_whom_to_ask():
    session = Session()
    changes = session.client.host_changes
    changes.on_event(failover.QuorumLost(2, 5, ("Ben",)), TABLE, 0.0)
    changes.on_outage(failover.Outage(("Ben",), advice="Ask Cyn to continue."))
    screen = session.type()
    assert "Ask Cyn to continue." in screen and "type  alone" not in screen
    assert "To split the game instead" in session.type("alone") and session.calls == []


def test_a_split_names_the_removals_that_rejoining_undoes():
    session = Session()
    met = failover.GenerationMet(member_id(1), bytes(16), 1, True, True, "Björn", kicked=("Mal", ""))
    session.client.host_changes.on_event(met, TABLE, 0.0)
    assert "Joining them undoes the removal of Mal." in session.type()


def test_a_host_migration_is_announced_once():
    session = Session(replace(TABLE, host=member_id(1), hosts=1))
    changes, epoch = session.client.host_changes, failover.Epoch(failover.Generation(bytes(16)), failover.Term(1))
    changes.on_table(session.client.table, 0.0)
    session.type()
    changes.on_event(failover.HostChanged(member_id(0), epoch, 20.0, 5.0, "silent", cause="crashed"), TABLE, 0.0)
    session.client.table = TABLE
    changes.on_table(TABLE, 0.0)
    assert "Björn crashed. Ada is now the host (25 ms). No dice were rerolled." in session.type()
    session.client.table = replace(TABLE, lines=())
    assert "Round 1" in (redrawn := session.type()) and "crashed" not in redrawn


def test_the_turn_timer_counts_down_without_erasing_the_typed_line(monkeypatch):
    clock = SimpleNamespace(perf_counter=lambda: 0.0)
    monkeypatch.setattr(console, "time", clock)
    monkeypatch.setenv("TERM", "xterm")
    session = Session(force_terminal=True, legacy_windows=False)
    assert " 30 s " in session.type()
    session.client.used, clock.perf_counter = 17_000, lambda: 2.0
    assert re.fullmatch(r"\x1b7\x1b\[H[^\n]* 28 s [^\n]*\x1b8", session.type())


class Unreadable(io.StringIO):
    """Simulates the unreadable standard input that `nohup` gives a program started from a terminal."""

    def readline(self, size: int | None = -1, /) -> str:
        raise OSError("Bad file descriptor")


@pytest.mark.parametrize(
    ("given", "typed"), [(io.StringIO(""), []), (Unreadable(), []), (io.StringIO("help\n"), ["help\n", "quit"])]
)
def test_only_the_end_of_usable_input_counts_as_quit(given, typed, monkeypatch):
    monkeypatch.setattr("sys.stdin", given)
    terminal = console.Terminal(Console())
    terminal.read_input()
    assert list(terminal.typed) == typed
