"""The start screen's fields, buttons and messages, with a launcher that opens nothing."""

from concurrent.futures import Future
from pathlib import Path
from unittest.mock import Mock

import pytest

from failover import BadTicket, Choice, Prompt, Unreachable, UsageError
from failover.hosting import Hosting
from failover.rooms import SavedRoom
from failover.ui import StartModel, Theme
from failover.ui.start_view import StartView
from tests.unit.ui.support.windows import FakeToolkit, center_of, check_fits, click, text_of

SIZE = (640, 480)


class Window:
    """A start screen whose launcher is this object."""

    has_server = False

    def __init__(self, name="", saved=()):
        self.name = name
        self.saved = [SavedRoom(Path(each), "Ada", ("Ben", "Ada", each), "", 0) for each in saved]
        self.requests = []
        self.toolkit = FakeToolkit()
        self.model = StartModel(self)
        self.view = StartView(self.model, self.toolkit, Theme(), "Bids")
        self.draw()

    def load_name(self):
        return self.name

    def save_name(self, name):
        self.name = name

    def list_saved(self):
        return self.saved

    def start_opening(self, name, target):
        self.requests.append((name, target))
        self.opening = Future()
        return self.opening

    def draw(self):
        opened = self.model.poll()
        self.view.update(SIZE, 0)
        check_fits(self.view, SIZE)
        return opened

    def type(self, text, *keys):
        self.view.on_text(text)
        for key in keys:
            self.view.on_key(key)
        self.draw()

    def click(self, name):
        click(self.view, name)
        self.draw()

    def fail(self, error):
        self.opening.set_exception(error)
        self.draw()


def test_a_new_player_is_asked_for_a_name_which_is_then_remembered():
    window = Window()
    window.click("host")
    assert "Your name Enter your name. Host" in text_of(window.view)
    window.type("李" * 22)
    window.click("host")
    assert "This name is too long." in text_of(window.view)
    window.type("", "select all")
    window.type(" Ada\n")
    window.click("host")
    window.click("host")  # a double click
    assert (window.requests, window.name) == ([("Ada", None)], "Ada")
    window.opening.set_result("the room")
    assert window.draw() == "the room"


def test_a_mistake_appears_below_its_field_and_moves_no_button():
    window = Window("Ada")
    join = center_of(window.view, "join")
    window.type("K7QF-3MUA", "return")
    window.fail(BadTicket("the short code contains an invalid character; check it for typos"))
    assert text_of(window.view).endswith("Paste The short code contains an invalid character; check it for typos.")
    assert center_of(window.view, "join") == join
    window.type("", "left", "backspace")
    window.type("D", "return")
    assert window.requests[-1] == ("Ada", "K7QF-3MDA")
    assert "typos" not in text_of(window.view)


@pytest.mark.parametrize(
    ("problem", "shown"),
    [
        ("no game has this code", "No game has this code"),
        ("no response from 10.0.0.1:7, [::1]:7 within 5 s", "No response from the game"),
    ],
)
def test_lengthy_advice_appears_only_when_the_same_error_happens_again(problem, shown):
    window = Window("Ada")
    error = Unreachable(f"{problem}; " + "check the firewall, " * 10 + "or ask for a ticket")
    window.type("K7QF-3MDA", "return")
    window.fail(error)
    assert window.model.error == f"{shown}; check the code, and try again."
    window.click("join")
    window.fail(error)
    assert window.model.error.endswith("or ask for a ticket.")


def test_a_bug_in_the_program_is_raised():
    window = Window("Ada")
    window.click("host")
    with pytest.raises(UsageError, match="max_players"):
        window.fail(UsageError("max_players must be an integer"))


def test_a_pasted_ticket_replaces_the_code_and_loses_its_line_breaks():
    window = Window("Ada")
    window.type("K7")
    window.toolkit.clipboard = "\ufefffailover1-" + "abc\r\n" * 100 + "\0"
    window.click("paste")
    window.click("join")
    assert window.requests == [("Ada", "failover1-" + "abc" * 100)]


def test_an_attempt_can_be_canceled():
    window = Window("Ada")
    window.type("K7QF-3MDA", "return")
    assert "Connecting." in text_of(window.view)
    window.click("cancel")
    assert window.opening.cancelled()
    assert "Connecting" not in text_of(window.view)


@pytest.mark.parametrize("answer", ["alone", "back"])
def test_a_game_with_a_server_script_waits_for_its_server_with_the_prompt(answer):
    window = Window(saved=["Cyn"])
    window.has_server = True
    game = Mock()
    alone = Choice("alone", "Continue alone", "You lose moves.", 0, lambda _: setattr(game, "prompt", None))
    game.prompt = Prompt("Waiting for Ben.", (alone,), None, is_urgent=True)
    window.click("saved 0")
    window.opening.set_result(game)
    assert window.draw() is None
    assert text_of(window.view) == "Bids Waiting for Ben. Continue alone You lose moves. Back"
    window.view.on_key("return")
    assert window.draw() is None
    window.view.on_key("tab" if answer == "alone" else "shift+tab")
    window.view.on_key("return")
    assert window.draw() is (game if answer == "alone" else None)
    assert game.close.called == (answer == "back")


def test_a_kick_during_the_wait_for_a_server_ends_the_wait():
    window = Window(saved=["Cyn"])
    window.has_server = True
    game = Mock(Hosting, _room=Mock(is_closed=True), prompt=Prompt("You were removed.", (), None, is_urgent=True))
    window.click("saved 0")
    window.opening.set_result(game)
    assert window.draw() is None
    assert (window.model.progress, window.model.error) == ("", "You were removed.")
    assert game.close.called


def test_an_ended_game_shows_its_text_and_stays_open_for_the_others_until_the_player_goes_back():
    window = Window(saved=["Cyn"])
    window.has_server = True
    prompt = Prompt("Ada wins.", (), None, is_urgent=True)
    game = Mock(Hosting, _room=Mock(is_closed=False), prompt=prompt, has_ended=True)
    window.click("saved 0")
    window.opening.set_result(game)
    assert window.draw() is None
    assert text_of(window.view) == "The game has ended Ada wins. Back"
    assert not game.close.called
    window.model.cancel()
    assert game.close.called


def test_any_saved_game_opens_with_one_click_even_without_a_name():
    window = Window(saved=["Cyn", "W" * 64, "Eve"])
    assert "Ada with Ben, Cyn" in text_of(window.view)
    window.click("more")
    window.click("saved 2")
    assert window.requests == [("", window.saved[2])]
