"""What the party's screen needs from a Linux desktop: emoji, and no idle sleep."""

import os
import shutil
import subprocess
import sys

from jeepney import HeaderFields, message_bus, new_method_return
from jeepney.io.blocking import open_dbus_connection

from tests.support.logind import MockLogind, private_bus
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.ui.support.party import PROGRAM


def test_an_emoji_has_its_own_colors_and_the_size_of_the_text(display, require):
    require("Noto Color Emoji" in display.run("fc-list"), "needs Debian's fonts-noto-color-emoji")
    width, colored = map(int, display.run(sys.executable, str(PROGRAM.with_name("party_emoji.py"))).split())
    assert 25 < width < 45
    assert colored > 100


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
