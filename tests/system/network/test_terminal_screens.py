"""A script's game in real terminals on three computers: all that the players read, and the list of games."""

import os
import pty
import re
import signal
import sys
from contextlib import ExitStack

import pytest

from tests.support import readme
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.program import Program

NAMES = ("Ada", "Ben", "Cyn")
ALONE = "  Type /alone: Continue alone. You lose any moves that only the missing players have."
WAITING = re.compile(r"Waiting for the server on (\w+)'s computer\.")
NETWORK = [
    '  Type /homes to turn on "Play with friends in other homes".'
    " This switch opens a port in your router during a game.",
    "  Type /check to check your network. It briefly opens a port in your router.",
]
LAN_ONLY = "The code and the ticket work only on this network."
OPTIONAL = re.compile(rf"Gold: |{LAN_ONLY}|  \w+: |If others are still playing|{WAITING.pattern}$")
"""The game's own lines, a line whose place varies, the answers to /players, and what only a long wait adds."""


class Terminal(Program):
    """Its input is a terminal. The output lacks the echo, so a question shares its line with what follows."""

    def __init__(self, *command, **options):
        self._keyboard, device = pty.openpty()
        super().__init__(*command, stdin=device, **options)
        os.close(device)
        self._read = 0

    def type(self, *lines):
        os.write(self._keyboard, "".join(f"{each}\n" for each in lines).encode())

    def read_until(self, last):
        """Wait for a line, and return the new ones up to it, without dates and codes."""
        end = self.expect(rf"(?m)^{last}.*\n", self._read).end() + self._read
        text = self.output[self._read : end]
        self._read = end
        text = re.sub(r"\w{4}-\w{4}", "CODE", re.sub(r" \(\w+ \d+, \d\d:\d\d\)", "", text))
        for wait in WAITING.finditer(text):  # even an optional line must name the right host
            assert re.search(r"(\w+) is (now )?the host", text[wait.end() :])[1] == wait[1], text
        lines = re.sub(r"(\]:|name:|host one:) ", "\\1\n", text).splitlines()
        return [each for each in lines if not OPTIONAL.match(each)]

    def __exit__(self, *_):
        self.kill()
        os.close(self._keyboard)


@pytest.fixture
def start(lan, tmp_path, relaxed_timing):
    readme.write_script_game(tmp_path)
    with ExitStack() as stack:

        def start(name, *answers):
            environment = os.environ | {"FAILOVER_ROOMS": str(tmp_path / name)}
            command = (*lan.inside(NAMES.index(name))[:4], sys.executable, "-u", tmp_path / "client.py")
            terminal = stack.enter_context(Terminal(*command, env=environment))
            terminal.type(*answers)
            return terminal

        yield start


def pass_options(folder, options):
    source = readme.SCRIPT_CLIENT.replace("continue_after_s=5", f"continue_after_s=5, {options}")
    (folder / "client.py").write_text(readme.with_whole_lines(source))


def wait_for_disconnection(name, terminal):
    def is_listed():
        terminal.type("/players")
        return f"  {name}: disconnected" in terminal.output

    wait_for(is_listed, f"{name}'s disconnection")


def quit_game(terminal):
    terminal.send_signal(signal.SIGINT)
    assert terminal.wait(DEADLINE_S) == 0


def returning(name, others):
    return [
        "Mine",
        f"Your name [{name}]:",
        "  Type /saved to see all saved games, or to delete one.",
        *NETWORK,
        f"Press Enter to continue as {name} with {others}.",
        "Or enter a code to join a game, or /host to host one:",
        "Opening the saved game...",
    ]


def test_a_crash_a_return_a_kick_and_a_resume_are_each_announced_once(lan, start, observer, tmp_path):
    pass_options(tmp_path, "fitness=lambda: 100")
    players = {"Ada": start("Ada", "Ada", "")}
    code = players["Ada"].expect(r"Code: (\S+)\n")[1]
    for name in NAMES[1:]:
        players[name] = start(name, name, code)
        players[name].expect("Gold: ")
    questions = ["Mine", "Your name:", *NETWORK, "Enter a code to join a game, or nothing to host one:"]
    greeting = ["Code: CODE", "Ada is the host. Type /help for the commands."]
    arrivals = ["Ben joined.", "Cyn joined."]
    assert players["Ada"].read_until("Cyn joined") == [*questions, "Starting the game...", *greeting, *arrivals]
    assert players["Ben"].read_until("Cyn joined") == [*questions, "Connecting...", *greeting, "Cyn joined."]
    assert players["Cyn"].read_until("Ada is") == [*questions, "Connecting...", *greeting]

    observer.wait_for_host()
    players["Ada"].kill()
    host = players["Ben"].expect(r"(\w+) is now the host")[1]
    (other,) = {"Ben", "Cyn"} - {host}
    wait_for_disconnection("Ada", players[other])
    wait_for_disconnection("Ada", players[host])
    ada = players["Ada"] = start("Ada", "", "")
    named = f"{host} is the host. Type /help for the commands."
    assert ada.read_until(host) == [*returning("Ada", "Ben, Cyn"), "Code: CODE", named]
    for name in (host, other):
        crash = f"Ada crashed. {host} is now the host."
        assert players[name].read_until("Ada reconnected") == [crash, "Ada reconnected."]

    observer.wait_for_host()
    lan.cut(NAMES.index(host))
    successor = ada.expect(r"(\w+) is now the host")[1]
    players[host].expect("Type /alone")
    for name in ("Ada", other):
        wait_for_disconnection(host, players[name])
    lan.mend(NAMES.index(host))
    assert players[host].read_until(f"{successor} is now") == [
        "The game is paused: this computer is offline. Check its Wi-Fi or network cable.",
        ALONE,
        "The game has resumed.",
        f"{successor} is now the host.",
    ]
    for name in ("Ada", other):
        loss = f"Lost contact with {host}. {successor} is now the host."
        assert players[name].read_until(f"{host} reconnected") == [loss, f"{host} reconnected."]

    ada.type(f"/kick {host}")
    assert players[host].read_until("You were") == ["You were removed from the game."]
    for name in ("Ada", other):
        assert players[name].read_until("The new code") == [f"{host} was removed.", "The new code is CODE."]

    (guest,) = {"Ada", other} - {successor}
    quit_game(players[guest])
    quit_game(players[successor])
    first = start(guest, "", "")
    first.expect("Type /alone")
    second = start(successor, "", "")
    host = second.expect(r"(\w+) is the host")[1]
    greeting = ["Code: CODE", f"{host} is the host. Type /help for the commands."]
    pause = f"The game is paused: waiting for {successor} to reconnect."
    reason = "Play does not continue by itself, because the missing players may have newer moves."
    waiting = [f"{pause} {reason}", ALONE, "Press Ctrl+C to go back."]
    assert first.read_until(f"{host} is") == [*returning(guest, successor), *waiting, *greeting]
    assert second.read_until(f"{host} is") == [*returning(successor, guest), *greeting]
    assert [each.output.count(LAN_ONLY) for each in players.values()] == [1, 1, 1]


def test_a_listed_game_is_found_and_joined_by_its_number(start, tmp_path):
    pass_options(tmp_path, "listed=True")
    ben = start("Ben", "Ben")
    ben.expect("No game was found")
    ada = start("Ada", "Ada", "")
    ada.expect("Gold: ")

    def is_found():
        ben.type("/search")
        return "Type 1 to join Ada's game (1/28)" in ben.read_until(".*Type /search")[-2]

    ben.read_until(".*Type /search")
    wait_for(is_found, "Ada's game in Ben's list")
    ben.type("1")
    ada.expect("Ben joined")
    ben.expect("Gold: ")


def test_a_game_that_is_blocked_during_a_pause_shows_choices_that_work(lan, start, tmp_path):
    blocking = readme.SCRIPT_CLIENT.replace("play(hosting)\n", "hosting.poll()\n    time.sleep(600)\n")
    (tmp_path / "client.py").write_text(blocking.replace(", continue_after_s=5", ""))
    code = start("Ada", "Ada", "").expect(r"Code: (\S+)\n")[1]
    ben = start("Ben", "Ben", code)
    ben.read_until("Ada is the host")
    lan.cut(0)
    assert ben.read_until("  Type /alone") == ["The game is paused: waiting for Ada to reconnect.", ALONE]
    ben.type("/alnoe")
    ben.expect("Did you mean /alone")
    ben.type("/help", "/dance")
    assert ben.read_until("/dance")[-3:] == [
        "The game is paused: waiting for Ada to reconnect.",
        ALONE,
        "/dance is not a command. Type /help to list them.",
    ]
    ben.type("/alone")
    assert ben.read_until("The game has") == ["The game has resumed."]
