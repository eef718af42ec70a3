"""Plays the party game with its real window, and with Chromium as the phones."""

from __future__ import annotations

import re
import shutil

import pytest

from tests.system.browser.support.webdriver import open_browser
from tests.system.support.ports import free_ports
from tests.system.ui.support.party import address, open_party

pytestmark = pytest.mark.usefixtures("rooms_folder", "blank_windows")

MARKUP = "<img src=x onerror=alert(1)>"
AWKWARD = "{color (255,0,0,255)}" + "W" * 39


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
        window.sees_words("Round 1 of 3")
        ada.until("the phone reconnects", lambda: ada.run("return banner.hidden"))
        assert ada.run("return [document.activeElement.id, answer.value]") == ["answer", AWKWARD]
        ada.click("Send")

        window.sees_words("Vote on your phone")
        window.sees_words("{color")
        assert [text for text, width, room in window.facts["texts"] if width > room + 1] == []
        eve.until_text("#ballot", AWKWARD)  # the vote would not wait for a phone that has yet to reconnect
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
