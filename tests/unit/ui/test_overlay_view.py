"""Which input the overlay takes from the game, and how it lays out its dialogs."""

from dataclasses import replace

import pytest

from failover import Choice, Prompt, UsageError
from failover.ui import LobbyAction, OverlayState, PlayerRow, Theme
from failover.ui.overlay_view import OverlayView
from tests.unit.ui.support.windows import FakeToolkit, center_of, check_fits, click, text_of

LONG_NAME = "W" * 64


class Window:
    """An overlay whose model is this object. `done` lists what the player has chosen."""

    def __init__(self, corner="topright", size=(800, 600)):
        self.done = []
        self.notices = []
        self.now = 0.0
        self.size = size
        self.shown = OverlayState("K7QF-3MDA", "failover1-abc", "Ada", None, (), True, "", (), False, False)
        self.toolkit = FakeToolkit()
        self.view = OverlayView(self, self.toolkit, Theme(), corner, "f2")
        self.wait(0)

    def state(self, with_players):
        return self.shown

    def notify(self, text):
        self.notices.append(text)

    def take_notices(self):
        notices, self.notices = self.notices, []
        return notices

    def wait(self, seconds):
        for _ in range(1 + round(20 * seconds)):
            self.now += seconds / (1 + round(20 * seconds))
            self.view.update(self.size, self.now)

    def show(self, **changes):
        self.shown = replace(self.shown, **changes)
        self.wait(0.31)

    def ask(self, *names, text="The game is paused.", is_urgent=True):
        choices = [
            Choice(name, name.title(), f"You lose {name}.", 0, lambda choice: self.done.append(choice.name))
            for name in names
        ]
        self.show(prompt=Prompt(text, tuple(choices), None, is_urgent))

    def seat(self, *names):
        rows = [
            PlayerRow(
                str(index), name, ("Next host",), True, True, 123, 200, lambda name=name: self.done.append(name)
            )
            for index, name in enumerate(names)
        ]
        self.show(players=tuple(rows))

    def offer(self, *names):
        actions = [LobbyAction(name, name, lambda name=name: self.done.append(name)) for name in names]
        self.show(lobby_text="Waiting.", lobby_actions=tuple(actions))

    def press(self, *keys):
        """Return the keys that reach the game."""
        passed = []
        for key in keys:
            is_taken = self.view.on_key(key)
            assert self.view.on_key_release(key) == is_taken
            passed += [] if is_taken else [key]
            self.wait(0.01)
        return passed


@pytest.fixture
def window():
    return Window()


def test_a_window_without_a_game_shows_a_warning_once(window):
    window.view.caption = "The game runs beside this window."
    window.ask(text="Ben has left.", is_urgent=False)
    assert text_of(window.view).count("Ben has left.") == 1


def test_a_window_without_a_game_keeps_its_last_notice_until_it_has_had_the_focus(window):
    window.view.caption = "The game runs beside this window."
    window.view.has_focus = False
    window.notify("Ben joined.")
    window.notify("Ben has another copy.")
    window.wait(30)
    window.view.has_focus = True
    window.wait(3)
    assert "Ben has another copy." in text_of(window.view)
    window.wait(5)
    assert "Ben" not in text_of(window.view)


def test_a_window_without_a_game_keeps_its_badge_clear_and_shows_the_kick_buttons():
    window = Window(size=(540, 460))
    window.view.caption = "The game runs beside this window."
    window.show(players=tuple(PlayerRow(name, name, (), True, False, 9, 200, print) for name in "ABCDEF"))
    badge, players = window.view.cards
    assert players.rect.y >= badge.rect.y + badge.rect.height
    assert text_of(window.view).count("Kick") == 6


def test_the_default_ending_does_not_repeat_its_heading(window):
    window.show(has_ended=True)
    window.ask(text="The game has ended.")
    assert text_of(window.view).count("The game has ended") == 1


def test_the_games_keys_never_make_a_choice(window):
    window.ask("wait", "alone")
    window.wait(5)
    keys = ["tab", "return", "space", "down", "return", "a", "w", "1", "escape"]
    assert window.press(*keys) == keys
    assert window.press("f2", "return", "space", "down", "return") == ["return", "space", "down", "return"]
    assert window.done == []
    assert window.press("tab", "tab", "return") == []
    assert window.done == ["alone"]


def test_new_choices_give_the_keyboard_back_to_the_game(window):
    window.ask("wait", "alone")
    window.press("f2", "tab", "tab")
    window.ask("wait", "alone", text="One second less.")
    assert "Tab selects" in text_of(window.view)
    window.ask("alone")
    window.wait(5)
    assert window.press("return", "tab", "return") == ["return", "tab", "return"]
    assert window.done == []


def test_a_key_that_was_already_down_keeps_repeating_in_the_game(window):
    window.ask("alone")
    window.wait(5)
    assert not window.view.on_key("return")
    window.press("f2", "tab")
    window.wait(1)
    assert not window.view.on_key("return")
    assert not window.view.on_key_release("return")
    assert window.done == []


def test_a_player_who_keeps_clicking_makes_no_choice_until_after_a_rest(window):
    window.ask("alone")
    for _ in range(20):
        assert click(window.view, "alone")
        window.wait(0.3)
    assert window.done == []
    window.wait(1)
    click(window.view, "alone")
    assert window.done == ["alone"]


def test_a_click_that_was_queued_during_a_stall_makes_no_choice(window):
    window.ask("alone")
    click(window.view, "alone")
    window.view.update(window.size, window.now + 3)
    click(window.view, "alone")
    assert window.done == []


def test_the_keyboard_needs_no_delay(window):
    window.ask("alone")
    window.press("f2", "tab", "return")
    assert window.done == ["alone"]


def test_a_click_that_began_in_the_game_ends_there(window):
    assert not window.view.on_press(400, 300, 1)
    window.ask("alone")
    window.wait(5)
    assert not window.view.on_release(*center_of(window.view, "alone"), 1)
    assert not window.view.on_press(5, 300, 1)
    assert window.done == []


def test_a_double_click_on_ready_does_not_start_without_the_others(window):
    window.offer("ready")
    window.wait(5)
    click(window.view, "ready")
    window.offer("unready", "start")
    click(window.view, "start")
    assert window.done == ["ready"]


def test_the_badge_and_the_notices_leave_clicks_to_the_game(window):
    window.notify("Ben joined.")
    window.wait(0.31)
    badge, notice = window.view.cards
    assert not any(window.view.on_press(each.rect.x + 30, each.rect.y + 10, 1) for each in (badge, notice))
    assert text_of(window.view) == "K7QF-3MDA Host: Ada F2 Ben joined."
    window.wait(10)
    assert "Ben" not in text_of(window.view)


def test_a_burst_of_notices_hides_none_of_them(window):
    texts = [f"Notice {number}." for number in range(7)]
    window.notices = list(texts)
    shown = ""
    for _ in range(40):
        window.wait(0.31)
        assert len(window.view.cards) <= 4
        shown += text_of(window.view)
    assert [each for each in texts if each in shown] == texts
    assert "Notice" not in text_of(window.view)


def test_a_kick_needs_a_confirmation_and_reaches_a_player_on_any_page(window):
    window.seat(*(f"Player {number}" for number in range(28)))
    click(window.view, "open")
    for name in ("page", "page", "page", "page", "kick 27"):
        window.wait(0.01)
        click(window.view, name)
    window.wait(1)
    assert window.done == []
    click(window.view, "confirm")
    assert window.done == ["Player 27"]


def test_a_restart_of_the_server_needs_a_confirmation(window):
    window.show(restart=lambda: window.done.append("restart"), host_name="Ben")
    for name in ("open", "restart"):
        window.wait(0.2)
        click(window.view, name)
    window.wait(1)
    assert window.done == []
    click(window.view, "confirm")
    assert window.done == ["restart"]


def test_a_kept_split_is_small_and_its_choice_is_in_the_list_of_players(window):
    window.ask("rejoin", text="The game has split.", is_urgent=False)
    assert window.view.dialog is None
    assert "The game has split." in text_of(window.view)
    window.wait(1)
    window.press("f2")
    click(window.view, "rejoin")  # too soon
    window.wait(1)
    click(window.view, "ticket")
    click(window.view, "rejoin")
    assert (window.toolkit.clipboard, window.done) == ("failover1-abc", ["rejoin"])


def test_an_unchanged_overlay_keeps_its_cards(window):
    window.seat("Ada", "Ben")
    cards = window.view.cards
    window.seat("Ada", "Ben")
    assert window.view.cards is cards


@pytest.mark.parametrize("size", [(400, 300), (640, 480), (1920, 1080), (480, 900)])
@pytest.mark.parametrize("corner", ["topleft", "bottomright"])
def test_everything_fits_with_long_names(size, corner):
    window = Window(corner, size)
    window.notify(f"{LONG_NAME} crashed. {LONG_NAME} is now the host.")
    window.show(host_name=LONG_NAME, code="T9XB-K7QF-3MDA")
    window.seat(*[LONG_NAME] * 8)
    window.offer("unready", "bot", "start")
    check_fits(window.view, size)
    window.ask("rejoin", text=f"The game has split: {LONG_NAME} continued separately.", is_urgent=False)
    check_fits(window.view, size)
    window.press("f2")
    check_fits(window.view, size)
    window.ask("wait", "alone", "rejoin", text=f"Waiting for {', '.join([LONG_NAME] * 4)}.")
    check_fits(window.view, size)


def test_an_unknown_corner_is_refused():
    with pytest.raises(UsageError, match=r"one of topleft, .* got 'top'"):
        Window("top")


def test_the_badge_says_what_to_send_until_a_friend_has_joined_and_the_list_always_does():
    window = Window()
    window.show(reach_text="Send the ticket.", needs_ticket=True, is_alone=True, warning="Beware.")
    assert text_of(window.view).endswith("Send the ticket. Press F2 to copy the ticket.")
    window.show(is_alone=False)
    assert "ticket" not in text_of(window.view)
    window.press("f2")
    assert "Send the ticket. Beware." in text_of(window.view)
    click(window.view, "ticket")
    assert window.toolkit.clipboard == "failover1-abc"


def test_a_pause_offers_to_copy_its_ticket():
    window = Window()
    window.show(prompt=Prompt("The game is paused.", (), None, is_urgent=True, ticket="failover1-back"))
    click(window.view, "return ticket")
    window.wait(0.2)
    assert window.toolkit.clipboard == "failover1-back"
    assert "Ticket copied" in text_of(window.view)


def test_a_warning_is_a_notice_only_while_the_list_does_not_show_it():
    for keys in ((), ("f2",)):
        window = Window()
        window.press(*keys)
        window.notify("Beware.")
        window.show(warning="Beware.")
        assert text_of(window.view).count("Beware.") == 1
