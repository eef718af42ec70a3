"""What the party's screen needs from a Linux desktop: emoji, shaped text, and no idle sleep."""

import json
import os
import shutil
import subprocess
import sys

import pytest
from jeepney import HeaderFields, message_bus, new_method_return
from jeepney.io.blocking import open_dbus_connection

from tests.support.logind import MockLogind, private_bus
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.ui.support.party import PROGRAM

PIZZA = "\N{SLICE OF PIZZA}\N{VARIATION SELECTOR-16}"
GERMANY = "🇩🇪"
SCOTLAND = "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f"
ASTRONAUT = "👩🏽\u200d🚀"
CONJUNCTS = "क्ष", "ক্ষ", "ஸ்ரீ"
"""In Hindi, Bengali and Tamil, a font draws each of these as one sign that is narrower than its parts."""


@pytest.fixture
def draw(display, require):
    """Return a function that draws lines, and describes the result for each."""
    fonts = display.run("fc-list")
    require("Noto Color Emoji" in fonts, "needs Debian's fonts-noto-color-emoji")
    require("Noto Sans Tamil" in fonts, "needs Debian's fonts-noto-core")
    return lambda *lines: json.loads(display.run(sys.executable, str(PROGRAM.with_name("party_text.py")), *lines))


def test_an_emoji_or_a_flag_is_one_colored_sign_of_the_size_of_the_text(draw):
    for drawn in draw(PIZZA, GERMANY, SCOTLAND, ASTRONAUT):
        assert 25 < drawn["width"] < 45
        assert drawn["colored"] > 20


def test_indic_letters_are_joined_and_a_flag_in_arabic_text_is_not_reversed(draw):
    parts = [each[:2] + "\u200c" + each[2:] for each in CONJUNCTS]
    *widths, logical, visual = draw(*CONJUNCTS, *parts, f"و {GERMANY}", f"\u200e{GERMANY} و")
    assert all(joined["width"] < apart["width"] for joined, apart in zip(widths[:3], widths[3:], strict=True))
    assert logical == visual


def test_without_harfbuzz_the_parts_are_drawn(draw):
    pizza, flag, *conjuncts = draw("--no-harfbuzz", PIZZA, GERMANY, *CONJUNCTS)
    assert flag["width"] == 2 * pizza["width"]
    assert len({each["digest"] for each in conjuncts}) == 3


def test_the_computer_is_kept_awake_until_the_program_is_killed(require):
    require(shutil.which("dbus-daemon") is not None, "dbus-daemon is not installed")
    with private_bus() as (address, _), MockLogind(address) as logind, open_dbus_connection(address) as desktop:
        desktop.send_and_get_reply(message_bus.RequestName("org.freedesktop.ScreenSaver"))
        buses = {"DBUS_SESSION_BUS_ADDRESS": address, "DBUS_SYSTEM_BUS_ADDRESS": address, "PYTHONPATH": str(ROOT)}
        with subprocess.Popen(
            [sys.executable, PROGRAM.with_name("party_awake.py")], env=os.environ | buses
        ) as game:
            try:
                call = desktop.receive(timeout=DEADLINE_S)
                while call.header.fields.get(HeaderFields.member) != "Inhibit":
                    call = desktop.receive(timeout=DEADLINE_S)
                desktop.send(new_method_return(call, "u", (1,)))
                wait_for(lambda: logind.inhibitors() == 1, "the idle lock")
                # A desktop honors the request for as long as its sender is on the bus.
                has_sender = message_bus.NameHasOwner(call.header.fields[HeaderFields.sender])
                assert desktop.send_and_get_reply(has_sender).body == (True,)
            finally:
                game.kill()
        wait_for(lambda: logind.inhibitors() == 0, "the end of the idle lock")
