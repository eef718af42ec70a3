"""The party game keeps what a player has typed and tapped. The phones are Chromium, or scripts."""

from urllib.parse import urlsplit

import pytest

from tests.support.waiting import wait_for
from tests.system.browser.support.phones import open_phone, require_engines
from tests.system.support.ports import free_ports
from tests.system.ui.support import party
from tests.system.ui.support.party import ScriptedPhone, address, open_party

pytestmark = pytest.mark.usefixtures("rooms_folder", "blank_windows", "patient_screens")

SCOTLAND = "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f"
ENGLAND = "\U0001f3f4\U000e0067\U000e0062\U000e0065\U000e006e\U000e0067\U000e007f"


@pytest.fixture
def patient_screens(require, monkeypatch):
    require_engines(require, "chromium")
    monkeypatch.setattr(party, "PROGRAM", party.PROGRAM.with_name("patient_party_screen.py"))
    monkeypatch.setenv("PARTY_SEATS", "3")


def send(phone, number, text):
    phone.browser.until_text("#progress", f"Round {number} of 3")
    phone.paste("Your answer", text)
    phone.tap("Send")


def check_that_a_latecomer_does_not_inherit_the_controls(url, ada, ben, dev):
    ben.until_shown("Round 1 of 3")
    ada.call("leave")
    ben.until_shown("You can start matches")
    dev.browser.open(url)
    dev.paste("Your name", "ก" * 25)
    dev.tap("Join")
    dev.until_shown("Shorten it from 25 to 21 characters")
    name = "Dev" + "v" * 44
    dev.paste("Your name", name)
    dev.tap("Join")
    dev.until_shown("You joined a match that is under way")
    assert dev.browser.text("#me") == name
    assert dev.browser.text("#controls").startswith("Ben can")
    assert dev.browser.run("return players.hidden")


def check_that_the_limit_is_shown(phone):
    send(phone, 1, "x" * 77)
    phone.browser.until_text("#error", "1 to 60 characters")
    assert (phone.value("Your answer"), phone.browser.text("#length")) == (
        "x" * 77,
        "Too long: 77 of 60 characters",
    )
    phone.paste("Your answer", "🍕" * 40)
    assert (phone.value("Your answer"), phone.browser.text("#length")) == ("🍕" * 40, "40 of 60 characters")


def test_a_match_keeps_the_answers_the_votes_the_controls_and_the_scores(screen):
    window = open_party(screen, "only", *free_ports(1))
    url = address(window)
    with open_phone() as ben, open_phone() as dev:
        ada = ScriptedPhone(url, "Ada")
        ben.join(url, "Ben")
        cyn = ScriptedPhone(url, "Cyn")
        ada.call("start")
        check_that_a_latecomer_does_not_inherit_the_controls(url, ada, ben, dev)
        check_that_the_limit_is_shown(ben)

        # A stray letter neither holds up the round nor replaces the answer.
        send(ben, 1, SCOTLAND)
        ben.browser.until("an empty field", lambda: ben.value("Change your answer") == "")
        ben.fill("Change your answer", "q")
        ben.until_shown("This answer counts until you send another")
        cyn.move("answer", number=1, text="fig")

        # The ballot appears under the finger of the last player, who taps twice.
        dev.tap_on_sight("#ballot button:enabled")
        send(dev, 1, ENGLAND)
        assert dev.tapped() == "nothing"
        entries = dev.browser.run("return [...ballot.querySelectorAll('bdi')].map((each) => each.textContent)")
        assert entries == ["fig", ENGLAND, SCOTLAND]
        dev.tap(SCOTLAND)
        ben.tap("fig")
        cyn.move("vote_in_round", number=1, text=SCOTLAND)

        for number in (2, 3):
            for phone in (ben, dev):
                send(phone, number, "pear")
            cyn.move("answer", number=number, text="Pear")

        ben.until_shown("Ben wins!")
        standings = wait_for(lambda: dev.browser.text("#standings"))
        ben.tap("Leave the game")
        ben.tap("Yes, leave")
        dev.until_shown("Waiting for 1 more player")
        assert dev.browser.text("#standings") == standings
        assert standings.split()[:3] == ["Ben", "2", "points"]
    assert "Traceback" not in window.errors()


def test_a_page_with_half_an_answer_leaves_a_dead_laptop_and_survives_a_reload(screen):
    first_port, second_port = free_ports(2)
    first = open_party(screen, "first", first_port)
    code = first.sees_words("Add a laptop").partition("demo-game party ")[2]
    second = open_party(screen, "second", second_port, code)
    with open_phone() as ada:
        ada.join(address(first), "Ada")
        for name in ("Ben", "Cyn"):
            ScriptedPhone(address(second), name)
        ada.tap("Start now")
        text = "An answer that is still too long & would not fit into the room's draft"
        ada.fill("Your answer", text)
        for window in (first, second):
            window.sees_words("The game survives")
        first.kill()

        def has_moved():
            return ada.browser.run("return location.host") == urlsplit(address(second)).netloc

        ada.browser.until("the page to move", has_moved)
        assert ada.value("Your answer") == text
        ada.browser.reload()
        assert (ada.value("Your answer"), ada.browser.text("#me")) == (text[:60], "Ada")
