"""Plays the party game with its real window, and with Chromium as the phones."""

import re
import shutil
import signal

import pytest

from tests.support.waiting import wait_for
from tests.system.browser.support.webdriver import open_browser
from tests.system.support.ports import free_ports
from tests.system.ui.support.party import address, open_party

pytestmark = pytest.mark.usefixtures("rooms_folder", "blank_windows")

MARKUP = "<img src=x onerror=alert(1)>"
AWKWARD = "{color (255,0,0,255)}" + "W" * 39
SAVED_DRAFT = """
const [{token}] = JSON.parse(localStorage["failover.seats"]);
const response = await fetch("/api/poll", {method: "POST", body: JSON.stringify({token, wait: false})});
return (await response.json()).state.view.draft;
"""


def test_two_phones_and_a_bot_play_a_round_across_a_crash_of_the_screen(screen, require):
    require(shutil.which("chromedriver") is not None, "needs Debian's chromium and chromium-driver")
    (port,) = free_ports(1)
    window = open_party(screen, "first", port)
    with open_browser() as ada, open_browser() as eve:
        for phone, name in ((ada, "Ada"), (eve, MARKUP)):
            phone.look_like(360, 640)
            phone.open(address(window))
            phone.until_text("main", "Join the party")
            phone.type("#name", name)
            phone.click("Join")
            phone.until_text("#lineup", name)
        ada.until_text("#lineup", MARKUP)
        window.sees_words("<img src=x")
        window.sees_words("The game stops if this laptop does")
        window.keys("b", "Return")
        for phone in (ada, eve):
            phone.until_text("#progress", "Round 1 of 3")

        ada.type("#answer", AWKWARD)
        eve.type("#answer", MARKUP)
        eve.click("Send")
        eve.until("the field is cleared", lambda: eve.run("return answer.value") == "")
        eve.until_text("#sent", MARKUP)
        assert [phone.complaints() for phone in (ada, eve)] == [[], []]

        window.kill()
        ada.until_text("#banner", "Reconnecting")
        window = open_party(screen, "second", port)
        window.sees_words("The clock is stopped until the phones are back")
        window.keys("Return")
        ada.until("the phone reconnects", lambda: ada.run("return banner.hidden"))
        assert ada.run("return [document.activeElement.id, answer.value]") == ["answer", AWKWARD]
        ada.click("Send")

        window.sees_words("Vote on your phone")
        window.sees_words("{color")
        assert [text for text, width, room in window.facts["texts"] if width > room + 1] == []
        eve.until_text("#ballot", AWKWARD)
        ada.click(MARKUP)
        eve.click(AWKWARD)
        window.see(lambda _: any(re.fullmatch(r"\+\d from .*Ada.*", text) for text in window.words), "Ada's vote")
        ada.until_text("#reveal", f"{MARKUP} · ")
        for phone in (ada, eve):
            assert phone.run("return [document.images.length, document.documentElement.scrollWidth <= 360]") == [
                0,
                True,
            ]
    assert window.close() == 0
    assert "Traceback" not in window.errors()


def test_a_waiting_tap_counts_once_and_a_draft_is_kept_in_the_room(screen, require, tmp_path):
    require(shutil.which("chromedriver") is not None, "needs Debian's chromium and chromium-driver")
    prompts = tmp_path / "prompts.txt"
    prompts.write_text("Own 1?\nOwn 2?\nOwn 3?", encoding="utf-16")
    window = open_party(screen, "only", *free_ports(1), "--prompts", prompts, "--timers", "10")
    window.sees_words("600 s to write, 300 s to vote  ·  3 prompts of your own")
    with open_browser() as ada:
        ada.open(address(window))
        ada.until_text("main", "Join the party")
        assert ada.text("#too-old") == ""
        ada.type("#name", "Ada")
        ada.click("Join")
        ada.until(
            "the focus is in the lobby", lambda: ada.run("return document.activeElement.id") == "lobby-title"
        )

        window.process.send_signal(signal.SIGSTOP)
        ada.click("Add a bot")
        ada.run("document.getElementById('add-bot').onclick({timeStamp: Infinity})")  # long after the first
        assert ada.run("return document.getElementById('add-bot').ariaBusy") == "true"
        window.process.send_signal(signal.SIGCONT)
        ada.until("the tap has arrived", lambda: not ada.run("return document.querySelector('[aria-busy]')"))
        window.sees_words("Waiting for 1 more")

        window.keys("b", "Return")
        ada.until_text("#prompt", "Own ")
        ada.type("#answer", "Q")
        wait_for(lambda: ada.run(SAVED_DRAFT) == "Q", "the draft to reach the room")
        ada.reload()
        ada.until("the draft is back", lambda: ada.run("return answer.value") == "Q")

        ada.click("Leave the game")
        ada.click("Yes, leave")
        ada.until_text("main", "You left the game")
