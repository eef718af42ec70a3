"""`launch` on three computers: beside a tkinter client in real windows, and in a terminal that it shares."""

import os
import pty
import re
import select
import signal
import subprocess
import sys
import termios
from contextlib import ExitStack, closing
from importlib.util import find_spec

import pytest

from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.launched import GAME, PUPPET, WITHOUT_TOOLKITS, write_play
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
        for name in NAMES[1:]:
            start(name).join(name, code)
            players[name].shows("Lobby .* Waiting for Ada to start the match")
        assert not any(boards_of(display, name) for name in NAMES)
        players["Ada"].start_match()
        boards(0)
        click("Ben")
        before = boards(1)
        before["Cyn"].window.keys("r")
        for name, window in players.items():
            window.shows("The match is over The match took 1 clicks. Play again Quit")
            assert wait_for_board(display, name, 1) == before[name]
        for name in ("Cyn", "Ben"):
            players[name].click("Play again")
            wait_until_without_board(display, name)
        players["Cyn"].shows("Waiting for Ben to start the match")
        players["Ben"].start_match()
        boards(0, ["Ben", "Cyn"])
        players["Ada"].click("Play again")
        boards(0)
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
    with ExitStack() as stack:

        def start(name, code="", *, stays_in_lobby=False, computer=None, **options):
            play = write_play(tmp_path, **options)
            environment = os.environ | {"FAILOVER_ROOMS": str(tmp_path / name)}
            command = (*lan.inside(computer or NAMES.index(name))[:4], sys.executable, play)
            terminal = stack.enter_context(Terminal(*command, env=environment))
            terminal.press(f"{name}\n{code}\n")
            if stays_in_lobby or not code:
                terminal.expect("Until the match starts")  # what is typed before this frame is discarded
            if stays_in_lobby:
                terminal.next_line("In the lobby")
                return terminal
            if not code:
                terminal.next_line("Type /start")
                terminal.press("/start\n")
            terminal.next_line("client started")
            return terminal

        yield start


def test_three_terminals_gather_play_three_matches_and_replace_a_kicked_player(start_in_terminal):
    options = {"max_players": 3, "client": [*PUPPET, "{code}"]}
    ada = start_in_terminal("Ada", stays_in_lobby=True, **options)
    code = ada.expect(r"Code: (\S+)\n")[1]
    ben = start_in_terminal("Ben", code, stays_in_lobby=True, **options)
    ben.expect("Waiting for Ada to start the match")
    assert "client started" not in ada.output + ben.output
    third = start_in_terminal("Cyn", code, **options)
    assert code in third.output.partition("client started")[2]

    def play_match(clicks):
        for player in (ada, ben):
            player.next_line("client started")
        third.press("connect\n")
        third.next_line("^clicks 0")
        third.press("send click\n" * clicks + "send rematch\n")
        for player in (ada, ben, third):
            player.next_line(f"The match took {clicks} clicks")
            player.next_line("Type /again")

    def play_again(player):  # what is typed before the client has ended is discarded
        wait_for(lambda: player.press("/again\n") or player.poll_line("In the lobby"), lambda: player.output)

    play_match(1)
    play_again(ben)
    play_again(ada)
    ada.next_line("Type /start")
    ada.press("/kick Cyn\n")
    assert third.wait(DEADLINE_S) == 0
    code = ada.next_line(r"The new code is (\S+)\.")[1]
    third = start_in_terminal("Dev", code, computer=2, **options)
    play_match(2)

    play_again(third)
    play_again(ben)
    ben.next_line("Type /start")
    ben.press("/start\n")
    third.next_line("client started")
    wait_for(lambda: ada.press("/again\n") or ada.output.count("client started") == 3, lambda: ada.output)
    play_match(3)
    wait_for(lambda: ben.press("/quit\n") or ben.poll() == 0, lambda: ben.output)
    assert "Traceback" not in ada.output + ben.output


def test_a_lobby_reports_its_hosts_crash_at_once_and_can_be_quit(start_in_terminal, observer):
    ada = start_in_terminal("Ada", stays_in_lobby=True)
    code = ada.expect(r"Code: (\S+)\n")[1]
    players = {"Ada": ada} | {name: start_in_terminal(name, code, stays_in_lobby=True) for name in NAMES[1:]}
    pid = observer.wait_for_host().pid
    (host,) = [name for name, player in players.items() if player.pid == pid]
    players.pop(host).kill()
    owner, other = players.values()
    other.expect(f"{host} disconnected")
    other.press("/quit\n")
    assert other.wait(DEADLINE_S) == 0
    assert "client started" not in owner.output + other.output


def test_what_is_typed_beside_a_lobbys_window_does_not_reach_the_client(display, tmp_path, relaxed_timing):
    play = write_play(tmp_path, bind="127.0.0.1")
    play.write_text(play.read_text().removeprefix(WITHOUT_TOOLKITS))
    keyboard, device = pty.openpty()
    within = "sh", "-c", f'exec "$@" < {os.ttyname(device)}', "sh"
    with ExitStack() as stack:
        stack.callback(os.close, keyboard)
        stack.callback(os.close, device)
        ada = stack.enter_context(ScreensWindow(display, tmp_path / "Ada", play, within=within))
        ada.enter_name("Ada")
        ada.click("Host a game")
        ada.shows("Lobby")
        os.write(keyboard, b"early\n")
        ada.start_match()
        ada.process.expect("client started")
        os.write(keyboard, b"timely\n")
        ada.process.expect("client has read timely")
        assert "early" not in ada.process.output


def test_the_servers_output_goes_to_its_log_while_the_client_has_the_terminal(tmp_path, relaxed_timing):
    keyboard, device = pty.openpty()
    command = sys.executable, write_play(tmp_path, bind="127.0.0.1", max_players=1)
    environment = os.environ | {"FAILOVER_ROOMS": str(tmp_path)}
    screen = bytearray()

    def has_shown(text):
        while select.select([keyboard], [], [], 0)[0]:
            screen.extend(os.read(keyboard, 1000))
        return text in screen

    with subprocess.Popen(command, stdin=device, stdout=device, stderr=device, env=environment) as ada:
        try:
            os.write(keyboard, b"Ada\n\n")
            wait_for(lambda: has_shown(b"client started"), screen.decode)
            os.write(keyboard, b"connect\nsend print\n")
            log = tmp_path / "server-output.log"
            wait_for(lambda: log.exists() and "secret" in log.read_text(), screen.decode)
            assert not has_shown(b"secret")
        finally:
            ada.kill()
            os.close(keyboard)
            os.close(device)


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
