"""Plays a whole party on two real screens, with phones in WebKit and Chromium that are dark while idle.

To save screenshots, set PARTY_PICTURES to a folder.
"""

import os
import re
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.support.waiting import wait_for
from tests.system.browser.support.phones import ENGINES, open_phone, require_engines
from tests.system.support.ports import free_ports
from tests.system.ui.support import party
from tests.system.ui.support.party import address, open_party

PICTURES = os.environ.get("PARTY_PICTURES")
PLAYERS = {"Ann": "webkit", "Bob": "chromium", "Cat": "webkit", "Dan": "chromium"}
VOTES = {
    1: {"Ann": "Bob", "Bob": "Ann", "Cat": "Ann", "Dan": "Cat"},
    2: {"Ann": "Cat", "Bob": "Cat", "Cat": "Bob"},
    3: {"Ann": "Bob", "Bob": "Ann", "Cat": "Ann"},
}
"""For each round, whose answer each player votes for."""
SCORES = {"Ann": 2 + 0 + 4, "Bob": 1 + 1 + 2, "Cat": 1 + 2 + 0, "Dan": 0}

pytestmark = [] if PICTURES else pytest.mark.usefixtures("blank_windows")


def answer_of(name, number):
    return f"{name} has idea {number}"


class Party:
    def __init__(self, windows, phones):
        self.windows = windows
        """The running screens, by the port on which they serve phones."""
        self.phones = phones

    @property
    def window(self):
        return list(self.windows.values())[-1]

    @contextmanager
    def unlocked(self, name):
        """Light up a phone, and wait until it has a page from a running laptop."""
        browser = self.phones[name].browser
        browser.show()
        browser.until("a running origin", lambda: int(browser.run("return location.port")) in self.windows)
        yield browser
        browser.hide()

    def wait_until_shown_as(self, presence, count):
        """Wait until the screen lists this many players as "away", or as "offline"."""

        def is_shown(_):
            return sum(bool(re.fullmatch(rf"{presence}\s*\d*", text)) for text in self.window.words) == count

        self.window.see(is_shown, f"{count} players who are {presence}")

    def picture(self, title, *names):
        if PICTURES:
            self.window.screenshot(Path(PICTURES, f"{title}-screen.png"))
            for name in names:
                self.phones[name].browser.picture(Path(PICTURES, f"{title}-{PLAYERS[name]}-{name}.png"))

    def join(self, name, window):
        phone = self.phones[name]
        phone.join(address(window), name)
        self.picture("lobby", name)

    def get_ready(self, name):
        with self.unlocked(name) as browser:
            browser.click("I'm ready")
            browser.until("an answer", lambda: re.search("not ready|Round 1", browser.text("body")))

    def answer(self, name, number):
        with self.unlocked(name) as browser:
            browser.until_text("#progress", f"Round {number} of 3")
            self.phones[name].fill("Your answer", answer_of(name, number))
            self.picture(f"round{number}-writing", name)
            browser.click("Send")

    def vote(self, name, number):
        with self.unlocked(name) as browser:
            browser.until_text("#ballot", answer_of(name, number))
            browser.click(answer_of(VOTES[number][name], number))
            self.picture(f"round{number}-voting", name)

    def vote_during_crash(self, name, number):
        phone = self.phones[name]
        with self.unlocked(name) as browser, phone.in_use():
            browser.until_text("#ballot", answer_of(name, number))
            self.windows.pop(wait_for(self.host_ports)[0]).kill()
            browser.click(answer_of(VOTES[number][name], number))
            browser.until_text("#hint", "Voted!")

    def host_ports(self):
        return [port for port, each in self.windows.items() if "screen is the host" in " ".join(each.words)]

    def picture_reveal(self, number):
        if PICTURES:
            with self.unlocked("Ann") as ann, self.unlocked("Bob") as bob:
                for browser in (ann, bob):
                    browser.until_text("#hint", "You have")
                self.picture(f"round{number}-reveal", "Ann", "Bob")


@pytest.fixture
def game(screen, require, monkeypatch, tmp_path):
    """Two screens in one room, and four phones that have yet to join."""
    require_engines(require, *ENGINES)
    monkeypatch.setattr(party, "PROGRAM", party.PROGRAM.with_name("patient_party_screen.py"))
    first_port, second_port = free_ports(2)
    first = open_party(screen, "first", first_port)
    code = first.sees_words("Add a laptop").partition("demo-game party ")[2]
    monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / "second rooms"))
    second = open_party(screen, "second", second_port, code)
    with ExitStack() as stack:
        phones = {name: stack.enter_context(open_phone(engine)) for name, engine in PLAYERS.items()}
        yield Party({first_port: first, second_port: second}, phones)


@pytest.mark.long
def test_players_with_dark_phones_answer_and_vote_in_every_round_despite_a_closed_tab_and_a_crash(game, tmp_path):
    first, second = game.windows.values()
    for name, window in zip(PLAYERS, (first, first, second, second), strict=True):
        game.join(name, window)
    for name in ("Ann", "Bob", "Cat"):
        game.get_ready(name)
    game.wait_until_shown_as("away", 3)
    game.picture("lobby-away", "Dan")
    game.get_ready("Dan")

    for name in PLAYERS:
        game.answer(name, 1)
    game.wait_until_shown_as("away", 4)  # so that the first vote is that of the only connected player
    for name in PLAYERS:
        game.vote(name, 1)
    game.picture_reveal(1)

    dan = game.phones["Dan"].browser
    dan.show()
    for name in VOTES[2]:
        game.answer(name, 2)
    dan.until_text("#progress", "Round 2 of 3")
    game.window.sees_words("Waiting for Dan")
    game.wait_until_shown_as("away", 3)
    game.picture("round2-waiting")
    (tmp_path / "give_up").touch()
    dan.close_tab()
    game.wait_until_shown_as("offline", 1)
    (tmp_path / "give_up").unlink()

    for window in game.windows.values():
        window.sees_words("The game survives")
    game.vote_during_crash("Ann", 2)
    game.vote("Bob", 2)
    game.vote("Cat", 2)

    for name in VOTES[3]:
        game.answer(name, 3)
    for name in VOTES[3]:
        game.vote(name, 3)
    game.picture_reveal(3)

    game.window.sees_words("Ann wins!")
    for name in VOTES[3]:
        with game.unlocked(name) as browser:
            browser.until_text("#lobby-title", "Ann wins!")
            shown = re.findall(r"(\w+)\s+(\d+) point", browser.text("#standings"))
            assert {player: int(points) for player, points in shown} == SCORES
            game.picture("results", name)
    assert game.window.close() == 0
    assert "Traceback" not in first.errors() + second.errors()
