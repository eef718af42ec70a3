"""The terminal's screens, with input as people really type and pipe it."""

import io
import os
import subprocess
import sys
import threading
from unittest.mock import Mock

import pytest

from failover import ListedGame
from failover.ui import terminal
from failover.ui.keyboard import Keyboard
from failover.ui.shared_input import SharedInput
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S
from tests.system.support.program import Program

COMMAND = (sys.executable, ROOT / "tests" / "system" / "ui" / "programs" / "screens_game.py", "terminal")

pytestmark = pytest.mark.usefixtures("rooms_folder", "relaxed_timing")


def run(typed, encoding):
    environment = os.environ | {"PYTHONIOENCODING": encoding}
    done = subprocess.run(
        COMMAND, input=typed, env=environment, capture_output=True, timeout=DEADLINE_S, check=False
    )
    assert (done.returncode, done.stderr) == (0, b"")
    return done.stdout.decode(encoding)


def test_mistakes_get_a_sentence_and_other_lines_reach_the_game():
    lines = [b"\xef\xbb\xbf", b"x" * 65, b" Zo\xeb ", b"10.0.0.1", b"", b"/ALONE", b"/kick", b"/dance", b"ready"]
    output = run(b"\r\n".join(lines), "utf-8")
    for expected in (
        "Enter your name.",
        "This name is too long.",
        "This is an IP address; enter the game's code instead",
        "In the lobby: Zo\ufffd.",
        "/ALONE is not available now.",
        "as in: /kick Ben",
        "line /dance",
        "line ready",
    ):
        assert expected in output


def test_a_name_that_the_terminal_cannot_show_is_replaced(rooms_folder):
    rooms_folder.mkdir()
    (rooms_folder / "player-name.txt").write_text("李 Li", encoding="utf-8")
    assert "? Li is the host." in run(b"\n\n", "ascii")


def test_the_end_of_the_input_leaves_the_start_screen_quietly():
    assert run(b"Ada\n", "utf-8").rstrip().endswith("to host one:")


def test_a_match_is_continued_after_a_crash():
    with Program(*COMMAND) as ada:
        ada.type("Ada", "")
        ada.expect("Type /ready")
        ada.type("/ready")
        ada.expect("count 0")
        ada.type("add")
        ada.expect("count 1")
    with Program(*COMMAND) as ada:
        ada.type("", "1")
        ada.expect("count 1")
        assert ada.finish() == 0
    output = run(b"\n\n", "utf-8")
    assert "nothing to host one: Starting the game" in output  # a piped empty line never continues a game


def test_a_saved_game_is_deleted_only_after_a_yes(rooms_folder):
    with Program(*COMMAND) as ada:
        ada.type("Ada", "")
        ada.expect("Type /ready")
        ada.type("/ready")
        ada.expect("count 0")
    output = run(b"\n/saved\n/delete 2\n/delete 1\n\n", "utf-8")
    for expected in ("Type /saved", "1. Ada (", "There is no such game.", "No other player needs", "was kept"):
        assert expected in output
    assert "count 0" in run(b"\n/saved\n1\n", "utf-8")
    assert "The game was deleted.\nThere are no saved games." in run(
        b"\n/saved\n/delete 1\nyes\n", "utf-8"
    ).replace("\r", "")
    assert list(rooms_folder.glob("*/*.db")) == []


def test_a_player_with_a_damaged_save_continues_in_the_same_seat(rooms_folder):
    with Program(*COMMAND) as ada:
        ada.type("Ada", "", "/ticket")
        ticket = ada.expect(r"failover1-\S+")[0]
        before = set(rooms_folder.glob("*/*.db"))
        with Program(*COMMAND) as ben, Program(*COMMAND) as cyn:
            ben.type("Ben", ticket)
            ben.expect("Type /ready")
            [damaged] = set(rooms_folder.glob("*/*.db")) - before
            cyn.type("Cyn", ticket)
            cyn.expect("Type /ready")
            for player in (ada, ben, cyn):
                player.type("/ready")
            ben.expect("count 0")
            assert ben.finish() == 0
            damaged.write_bytes(bytes(4096))
            with Program(*COMMAND) as back:
                back.type("Ben", ticket)
                back.expect(f"is damaged.*{damaged.name}")
                back.type("add")
                ada.expect("count 1")
    assert damaged.read_bytes() == bytes(4096)


@pytest.mark.parametrize(("is_interactive", "answer"), [(True, "1"), (False, "K7QF-3MDA")])
def test_a_listed_game_has_a_number_only_in_an_interactive_terminal(monkeypatch, capsys, is_interactive, answer):
    monkeypatch.setattr(sys, "stdin", Mock(isatty=lambda: is_interactive))
    model = Mock(saved=[], is_listed=False, listed=[ListedGame("Eve's game", "K7QF-3MDA", "")])
    assert list(terminal._list_games(model, None)) == (["1"] if is_interactive else [])
    assert f"Type {answer} to join Eve's game" in capsys.readouterr().out


def test_idle_gets_no_reading_thread_because_that_would_block_all_output(monkeypatch, capsys):
    class StdInputFile(io.StringIO):
        __module__ = "idlelib.run"

    monkeypatch.setattr(sys, "stdin", StdInputFile("Ada\n"))
    keyboard = Keyboard()
    keyboard.send_lines_to(pytest.fail, lambda: True)
    assert "run the game in a terminal" in capsys.readouterr().out
    assert keyboard.ask("Your name: ") == "Ada"


def test_ctrl_c_goes_back_although_windows_also_ends_the_read(monkeypatch):
    reads = iter(["", "1\n"])
    monkeypatch.setattr(sys, "stdin", Mock(readline=lambda: next(reads), isatty=lambda: False))
    monkeypatch.setattr("failover.ui.keyboard.INTERRUPTED_READ_S", DEADLINE_S)
    monkeypatch.setattr(terminal, "keyboard", Keyboard())
    terminal.keyboard.send_lines_to(lambda line: None, lambda: True)
    monkeypatch.setattr(terminal.keyboard, "ask", Mock(return_value=""))
    model = Mock(saved=[], is_listed=False, listed=None, poll=Mock(side_effect=KeyboardInterrupt))
    assert terminal._ask_for_game(model, Mock(has_switch=False, has_check=False)) is None
    assert Keyboard.ask(terminal.keyboard, "Enter a code: ") == "1"


OWN_INPUT = """
import sys
from failover.rooms import Game, create_room, move
from failover.ui.terminal import Overlay

class Solo(Game[dict]):
    id, min_players = "org.example.solo", 1

    def setup(self, ctx):
        return {}

    @move
    def resign(self, state, ctx):
        quit()

def play():
    with create_room(Solo, name="Ada", bind="127.0.0.1") as room:
        overlay = Overlay(room, lobby=False)
        room.start().result()
        print("playing", flush=True)
        while not room.is_closed:
            room.poll(0.05)
            for line in overlay.lines():
                eval(line)

play()
print("answer:", repr(input("Play again? ")), flush=True)
print("answer:", repr(sys.stdin.readline()), flush=True)
play()
"""


def test_the_program_can_read_the_input_after_the_game_and_quit_at_any_time():
    with Program(sys.executable, "-c", OWN_INPUT) as ada:
        ada.expect("playing")
        ada.type("print('failed with', type(room.send(Solo.resign).exception()).__name__, flush=True)")
        ada.expect("failed with InvalidMove")
        ada.type("room.close()")
        ada.expect("Play again")
        ada.type(" yes", "please")
        ada.expect("answer: ' yes'")
        ada.expect(r"(?s)answer: 'please\\n'.*playing")
        ada.type("quit(7)")
        assert ada.wait(DEADLINE_S) == 7


def test_a_line_from_before_the_end_of_the_input_waits_for_the_program(monkeypatch):
    monkeypatch.setattr(sys, "stdin", io.StringIO("yes\n"))
    plain_input = input
    ended = threading.Event()
    Keyboard().send_lines_to(lambda line: ended.set(), lambda: False)
    assert ended.wait(DEADLINE_S)
    assert input() == "yes"
    assert input is plain_input


def test_the_program_takes_the_input_back_from_a_launched_client(monkeypatch):
    reader, writer = os.pipe()
    monkeypatch.setattr(sys, "stdin", io.StringIO())
    keyboard = Keyboard()
    keyboard.shared = SharedInput(reader, "utf-8")
    keyboard.shared.set_reading(False)
    keyboard.send_lines_to(lambda line: None, lambda: False)
    os.write(writer, b"yes\n")
    os.close(writer)
    assert input() == "yes"
    keyboard._thread.join()
    os.close(reader)
