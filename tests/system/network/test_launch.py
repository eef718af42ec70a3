"""`launch` on three computers: beside a tkinter client in real windows, and in a terminal that it shares."""

import os
import pty
import re
import signal
import sys
import termios
from contextlib import ExitStack, closing
from importlib.util import find_spec

import pytest

from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.launched import GAME, write_play
from tests.system.support.program import Program
from tests.system.ui.support.launched import (
    boards_of,
    wait_for_board,
    wait_until_on_top,
    wait_until_without_board,
)
from tests.system.ui.support.ready_made import ScreensWindow
from tests.system.ui.support.screen import NO_RASTERIZING, Display

NAMES = ("Ada", "Ben", "Cyn")
HIDDEN_TOOLKITS = {"Ada": (), "Ben": (), "Cyn": ("pygame",)}


@pytest.fixture
def display(monkeypatch, require):
    require(find_spec("_tkinter") is not None, "needs a Python with tkinter")
    for name, value in NO_RASTERIZING.items():
        monkeypatch.setenv(name, value)
    with closing(Display()) as display:
        yield display


def test_a_tkinter_client_goes_through_a_migration_a_pause_a_split_a_kick_and_the_end(
    lan, display, tmp_path, relaxed_timing, observer
):
    players = {}

    def boards(clicks, names=NAMES, replacing=None):
        return {name: wait_for_board(display, name, clicks, replacing and replacing[name]) for name in names}

    def click(name):
        boards_of(display, name)[0].window.keys("space")

    with ExitStack() as stack:

        def start(name):
            within = lan.inside(NAMES.index(name))[:4]
            window = ScreensWindow(
                display, tmp_path / name, GAME / "play.py", *HIDDEN_TOOLKITS[name], within=within
            )
            players[name] = stack.enter_context(window)
            return window

        code = start("Ada").host("Ada")
        boards(0, ["Ada"])  # its window takes the focus
        for name in NAMES[1:]:
            start(name).join(name, code)
            boards(0, [name])
        click("Ben")
        before = boards(1)

        pid = observer.wait_for_host().pid
        (host,) = [name for name, window in players.items() if window.process.pid == pid]
        players[host].kill()
        wait_until_without_board(display, host)
        boards(1, set(NAMES) - {host}, replacing=before)
        start(host).click("Continue with .*")
        before = boards(1)
        ada, ben, cyn = (players[name] for name in NAMES)

        observer.wait_for_host()
        display.run("xdotool", "windowminimize", cyn.id)
        for number, others in enumerate([{2}, {2}, {0, 1}]):
            lan.drop_incoming(number, others)
        cyn.shows("The game is paused")
        wait_until_on_top(cyn, above=before["Cyn"].window)
        # If Cyn is the host, a shorter pause would keep her server and her board.
        wait_for(lambda: re.search("Board of Cyn.*disconnected", display.run("wmctrl", "-l")), "the disconnection")
        cyn.click("Continue alone")
        boards(1, ["Cyn"], replacing=before)
        click("Cyn")
        before = boards(2, ["Cyn"])
        boards(1, ["Ada", "Ben"])
        for clicks in (2, 3):
            click("Ada")
            before |= boards(clicks, ["Ada", "Ben"])

        for number in range(3):
            lan.drop_incoming(number, ())
        for window in (ada, ben):
            window.shows("Keep this game")
            wait_until_on_top(window, above=before[window.name].window)
        for window in (ada, ben):
            window.click("Keep this game")
        cyn.click("Join the other game")
        boards(3, ["Cyn"], replacing=before)

        ada.has_shown("The game is no longer split")
        ada.keys("F2")
        ada.click("Kick", index=1)
        ada.shows("Kick this player")
        ada.click("Kick")
        cyn.shows("You are no longer in the game")
        wait_until_without_board(display, "Cyn")
        cyn.click("Quit")
        assert cyn.process.wait(DEADLINE_S) == 0

        before = boards(3, ["Ada", "Ben"])
        before["Ben"].window.keys("e")
        for window in (ada, ben):
            window.shows("The game took 3 clicks. Quit")
        assert boards(3, ["Ada", "Ben"]) == before
        ada.click("Quit")
        assert ada.process.wait(DEADLINE_S) == 0
        wait_until_without_board(display, "Ada")
        before["Ben"].close()
        wait_until_without_board(display, "Ben")
        ben.click("Quit")
        assert ben.process.wait(DEADLINE_S) == 0
        assert [each.process.output for each in (ada, ben, cyn)] == ["", "", ""]


class Terminal(Program):
    """Its input is its controlling terminal, so that Ctrl+C reaches all of its processes."""

    def __init__(self, *command, **options):
        self.keyboard, device = pty.openpty()
        super().__init__("setsid", "--ctty", *command, stdin=device, **options)
        os.close(device)

    def press(self, keys):
        os.write(self.keyboard, keys.encode())

    def __exit__(self, *_):
        self.kill()
        os.close(self.keyboard)


@pytest.fixture
def start_in_terminal(lan, tmp_path, relaxed_timing):
    play = write_play(tmp_path)
    with ExitStack() as stack:

        def start(name, code=""):
            environment = os.environ | {"FAILOVER_ROOMS": str(tmp_path / name)}
            command = (*lan.inside(NAMES.index(name))[:4], sys.executable, play)
            terminal = stack.enter_context(Terminal(*command, env=environment))
            terminal.press(f"{name}\n{code}\n")
            if not code:
                terminal.next_line("The game opens when")
                wait_for(lambda: terminal.press("\n") or "client started" in terminal.output, "the client")
            terminal.next_line("client started")
            return terminal

        yield start


def test_the_launcher_reads_the_terminal_only_while_the_player_must_choose(lan, start_in_terminal, observer):
    ada = start_in_terminal("Ada")
    ben = start_in_terminal("Ben", ada.expect(r"Code: (\S+)\n")[1])
    ben.press("connect\n")
    ben.next_line("clicks 0")
    ben.press("raw\n")
    ben.next_line("client has read raw")
    ben.press("half a mo")

    lan.cut(0)
    ben.next_line("Type /alone")
    assert termios.tcgetattr(ben.keyboard)[3] & termios.ECHO, "a full-screen client would hide the question"

    def has_chosen():  # what is typed before the client has ended is discarded
        ben.press("/alone\n")
        return ben.poll_line("The game has resumed")

    wait_for(has_chosen, lambda: ben.output)
    ben.expect("(?s)Type /alone.*client started")
    ben.skip_lines()
    ben.press("\nconnect\n")
    ben.next_line("clicks 0")
    assert "half a mo" not in ben.output
    assert "/help" not in ben.output


def test_ctrl_c_closes_the_client_and_offers_a_restart_and_a_second_one_quits(start_in_terminal):
    ada = start_in_terminal("Ada")
    ada.press("connect\nrelease\nsend click\n")
    ada.next_line("clicks 1")
    ada.press("send hang\n")
    ada.press("\x03")
    ada.next_line("Type /restart")
    wait_for(lambda: ada.press("/restart\n") or ada.poll_line("Ada has restarted the server"), lambda: ada.output)

    def has_reconnected():  # the client is restarted with the new server
        ada.press("\nconnect\n")
        return ada.poll_line("clicks 1")

    wait_for(has_reconnected, lambda: ada.output)
    ada.press("release\n")  # Python ignores a KeyboardInterrupt that strikes a finalizer
    ada.next_line("client has read release")
    ada.press("\x03")
    ada.next_line("Press Ctrl.C again to quit")
    ada.press("\x03")
    assert ada.wait(DEADLINE_S) == 0


def test_ctrl_c_goes_to_a_client_that_catches_it(start_in_terminal):
    ada = start_in_terminal("Ada")
    ada.press("catch\n")
    ada.next_line("client has read catch")
    ada.press("\x03")
    ada.next_line("client has caught Ctrl")
    ada.press("connect\n")
    ada.next_line("clicks 0")
    assert ada.poll() is None
    assert ada.output.count("client started") == 1


def test_ctrl_c_twice_quits_although_the_client_catches_it(start_in_terminal):
    ada = start_in_terminal("Ada")
    ada.press("catch\n")
    ada.next_line("client has read catch")
    wait_for(lambda: ada.send_signal(signal.SIGINT) or ada.poll() is not None, "the launcher to quit")
