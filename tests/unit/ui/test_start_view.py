"""The start screen's fields, buttons and messages, with a launcher that opens nothing."""

import re
import time
from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from failover import BadTicket, Choice, ListedGame, Prompt, StorageCorrupt, StorageInUse, Unreachable, UsageError
from failover.hosting import Hosting
from failover.rooms import MoveRejected, SavedRoom
from failover.ui import Launcher, StartModel, Theme
from failover.ui.start_view import StartView
from tests.unit.ui.support.windows import FakeToolkit, center_of, check_fits, click, text_of

SIZE = (640, 480)
DAY_S = 86_400


class Window:
    """A start screen whose launcher is this object."""

    has_server = False
    has_check = False
    hidden = ()
    now = 0

    def __init__(self, name="", saved=(), *, age_s=2 * DAY_S, is_listed=False):
        self.name = name
        saved_at = time.time() - age_s
        self.saved = [SavedRoom(Path(each), "Ada", ("Ben", "Ada", each), "", saved_at) for each in saved]
        self.is_listed = is_listed
        self.requests = []
        self.toolkit = FakeToolkit()
        self.model = StartModel(self)
        self.view = StartView(self.model, self, self.toolkit, Theme(), "Bids")
        self.draw()

    def load_name(self):
        return self.name

    def save_name(self, name):
        self.name = name

    def list_saved(self):
        return self.saved

    def list_all_saved(self):
        return [*self.saved, *self.hidden]

    def start_searching(self):
        self.search = Future()
        return self.search

    def find(self, *owners):
        self.search.set_result(tuple(ListedGame(f"{each}'s game", f"code of {each}", "") for each in owners))
        self.draw()

    def start_opening(self, name, target):
        self.requests.append((name, target))
        self.opening = Future()
        return self.opening

    def draw(self):
        opened = self.model.poll()
        self.view.update(SIZE, self.now)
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


def test_the_first_failed_attempt_shows_the_text_for_players():
    window = Window("Ada")
    window.type("K7QF-3MDA", "return")
    window.fail(Unreachable("no response from 10.0.0.1:7; " + "check this, " * 20, player_text="Ask; or wait."))
    assert window.model.error == "Ask; or wait."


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
    game = Mock(Hosting, _room=Mock(is_closed=False), has_ended=False)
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


def test_a_choice_that_fails_during_the_wait_for_a_server_is_explained():
    window = Window(saved=["Cyn"])
    window.has_server = True
    game = Mock(Hosting, _room=Mock(is_closed=False), has_ended=False)
    game.prompt = Prompt("Waiting for Ben.", (), None, is_urgent=True)
    window.click("saved 0")
    window.opening.set_result(game)
    window.draw()
    (screen,) = game._room._divert_printing.call_args.args
    screen([MoveRejected("alone", "The disk is full.")], None)
    window.draw()
    assert text_of(window.view) == "Bids Waiting for Ben. The disk is full. Back"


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
    window.click("more saved")
    window.click("saved 2")
    assert window.requests == [("", window.saved[2])]


def test_a_returning_player_continues_with_enter():
    window = Window("ada ", saved=["Cyn", "Dev"], age_s=DAY_S - 60)
    assert re.search(
        r"ada +Continue with Ben, Cyn .* another game Ada with Ben, Dev All saved games$", labels(window)
    )
    assert [button.name for _, button in window.view.cards[0].targets if button.is_main] == ["recent"]
    window.type("", "return")
    assert window.requests == [("ada", window.saved[0])]
    window.fail(StorageCorrupt("the saved game is damaged"))
    assert "Ben, Cyn The saved game is damaged. Host a game" in labels(window)


def test_a_game_that_was_opened_later_but_played_earlier_does_not_lead():
    window = Window("Ada", saved=["Cyn", "Dev"], age_s=60)
    window.saved[0] = replace(window.saved[0], saved_at=time.time(), played_at=time.time() - 3600)
    assert StartModel(window).recent == window.saved[1]


def test_an_attempt_does_not_reorder_the_saved_games():
    window = Window("Ada", saved=["Cyn", "Dev"])
    before = window.saved
    window.click("saved 1")
    window.saved = before[::-1]
    window.fail(Unreachable("no reply"))
    assert window.model.saved == before


def test_a_launcher_of_the_game_may_omit_the_initializer():
    class OwnLauncher(Launcher):
        def __init__(self):
            pass

    assert not OwnLauncher().is_listed


def labels(window):
    """Return the screen's text without the dates."""
    return re.sub(r"\w+ \d+, (\d\d:\d\d|\d{4}) ", "", text_of(window.view))


@pytest.mark.parametrize("keys", [(), ("shift+tab", "return")], ids=["at once", "after the name"])
def test_a_returning_player_can_still_type_a_code_without_selecting_its_field(keys):
    window = Window("Ada", saved=["Cyn"], age_s=60)
    window.type("", *keys)
    window.type("K7QF-3MDA", "return")
    assert window.requests == [("Ada", "K7QF-3MDA")]


@pytest.mark.parametrize("obstacle", ["name", "age", "end"])
def test_another_game_is_listed_but_does_not_lead(obstacle):
    window = Window("Eve" if obstacle == "name" else "Ada", ["Cyn"], age_s=DAY_S + 60 if obstacle == "age" else 60)
    window.saved = [replace(each, has_ended=obstacle == "end") for each in window.saved]
    model = StartModel(window)
    assert (model.recent, model.saved) == (None, window.saved)
    assert model.describe(model.saved[0])[1].startswith("Ended ") == (obstacle == "end")


def test_listed_games_appear_and_disappear_and_one_click_joins():
    window = Window(is_listed=True)
    assert "Searching this network" in text_of(window.view)
    window.find("Ben", "Cyn", "Dev")
    window.click("join code of Ben")
    assert "Enter your name." in text_of(window.view)
    window.type("Ada")
    window.click("more listed")
    assert "Dev's game" in text_of(window.view)
    window.find("Ben", "Cyn")
    assert "Dev" not in text_of(window.view)
    window.click("join code of Cyn")
    assert window.requests == [("Ada", "code of Cyn")]
    window.fail(Unreachable("no response"))
    window.find()
    assert text_of(window.view).endswith("No response.")
    window.search.set_exception(Unreachable("macOS blocks access"))
    window.draw()
    assert "Cannot search this network: macOS blocks access." in text_of(window.view)


def test_nothing_is_searched_unless_the_author_asks_for_it():
    window = Window("Ada")
    assert not hasattr(window, "search")
    assert "network" not in text_of(window.view)


def wait_for_clicks(window):
    for _ in range(10):
        window.now += 1
        window.draw()


def test_every_copy_can_be_opened_from_the_list_of_all_saved_games():
    window = Window("Ada", saved=["Cyn"] * 5)
    window.hidden = [replace(window.saved[0], path=Path("old"), kind="given up", saved_at=1e9)]
    window.model._list_saved()
    window.click("all saved")
    window.click("open 0")
    assert window.requests == [], "the second half of a double click opens nothing"
    wait_for_clicks(window)
    window.click("next page")
    assert re.search(r"Earlier copy, Sep \d, 2001", text_of(window.view))
    window.click("open 5")
    assert window.requests == [("Ada", window.hidden[0])]
    window.fail(StorageCorrupt("it is damaged"))
    assert "It is damaged." in text_of(window.view)
    window.type("", "escape")
    assert "Host a game" in text_of(window.view)


@pytest.mark.parametrize("may_be_needed", [False, True])
def test_a_game_is_deleted_only_after_a_question_that_says_who_needs_it(monkeypatch, may_be_needed):
    window = Window("Ada", saved=["Cyn", "Dev"])
    window.saved[1] = replace(window.saved[1], may_be_needed=may_be_needed)
    window.model._list_saved()
    monkeypatch.setattr(SavedRoom, "delete", lambda saved: window.saved.pop(window.saved.index(saved)))
    window.click("all saved")
    window.click("delete 1")
    assert "Delete the game of Ada with Ben, Dev" in text_of(window.view)
    assert ("The other players may need this copy" in text_of(window.view)) == may_be_needed
    window.click("delete")  # the second half of a double click
    window.type("", "return")
    assert len(window.saved) == 2
    window.click("delete 1")
    wait_for_clicks(window)
    window.click("delete")
    assert [each.path.name for each in window.model.saved] == ["Cyn"]
    assert "Dev" not in text_of(window.view)


def test_a_game_that_cannot_be_deleted_stays_in_the_list(monkeypatch):
    window = Window("Ada", saved=["Cyn"])
    monkeypatch.setattr(SavedRoom, "delete", Mock(side_effect=StorageInUse("This game is open.")))
    window.click("all saved")
    window.click("delete 0")
    window.type("", "tab", "return")
    assert "Ada with Ben, Cyn Delete This game is open." in text_of(window.view)
