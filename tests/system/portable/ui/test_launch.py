"""`launch` without a window: when it restarts its client, when it quits, and when it asks."""

import os
import sys
import time
from contextlib import ExitStack

import psutil
import pytest

from failover.hosting import saved_games
from failover.hosting.client.runner import LEFTOVER_S, SAME_MOMENT_S
from tests.support.waiting import DEADLINE_S
from tests.system.support.launched import PUPPET, write_play
from tests.system.support.program import Program
from tests.system.support.script_game import wait_until_gone

pytestmark = pytest.mark.usefixtures("relaxed_timing")

OFFER = "You are still in the game, but its program, puppet.py, "


@pytest.fixture
def start(tmp_path, require):
    require(sys.platform != "linux" or os.path.exists("/proc/self"), "on Linux, psutil needs /proc")
    with ExitStack() as stack:

        def start(name="Ada", code="", **options):
            environment = os.environ | {"FAILOVER_ROOMS": str(tmp_path / "rooms" / name[:3]), "PYTHONUTF8": "1"}
            play = write_play(tmp_path, bind="127.0.0.1", **options)
            player = stack.enter_context(Program(sys.executable, play, env=environment))
            player.type(name, code)
            player.client = next_client(player)
            return player

        yield start


def next_client(player):
    return psutil.Process(int(player.next_line(r"client started (\d+)")[1]))


def connect(player, clicks=0):
    player.type("connect")
    player.next_line(f"clicks {clicks}")


def server_process(player):
    player.type("send pid")
    return psutil.Process(int(player.next_line(r"clicks pid (\d+)")[1]))


def test_closing_the_client_quits_and_keeps_the_saved_game(start, tmp_path, monkeypatch):
    ada = start()
    connect(ada)
    ada.type("send click", "exit 0")
    assert ada.wait(DEADLINE_S) == 0
    assert OFFER not in ada.output
    monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / "rooms" / "Ada"))
    assert len(saved_games("org.example.clicks")) == 1


def test_a_guest_is_asked_if_the_server_has_ended_the_clients_connection(start):
    ada = start()
    ben = start("Ben", ada.expect(r"this ticket: (\S+)")[1])
    for lines in (["send bye"], ["send click", "send bye", "follow"]):  # like a map's download, and the game
        connect(ben)
        ben.type(*lines)
    ben.next_line(f"{OFFER}has closed after the server ended its connection.")
    ben.type("/reopen")
    next_client(ben)
    connect(ben, clicks=1)
    ben.type("exit 0")
    assert ben.wait(DEADLINE_S) == 0


def test_a_client_that_connects_for_each_request_quits(start):
    ada = start()
    for _ in range(2):
        connect(ada)
        ada.type("send bye")
    ada.type("exit 0")
    assert ada.wait(DEADLINE_S) == 0
    assert OFFER not in ada.output


def test_the_player_is_asked_after_a_client_has_failed_or_has_never_connected(start):
    ada = start()
    connect(ada)
    ada.type("exit 3")
    ada.next_line(f"{OFFER}has failed with exit status 3.")
    ada.type("/reopen")
    next_client(ada)
    ada.type("exit 0")
    ada.next_line(f"{OFFER}has closed without connecting.")
    ada.type("/quit")
    assert ada.wait(DEADLINE_S) == 0


THONNY = """
import sys

messages = sys.stdin

class IdeInput:  # its descriptor carries messages that contain the typed lines
    def readline(self):
        return messages.readline().removeprefix("message:")

    def __getattr__(self, name):
        return getattr(messages, name)

sys.stdin = sys.__stdin__ = IdeInput()
"""


def test_commands_arrive_through_an_ides_input_which_the_client_does_not_inherit(tmp_path):
    play = write_play(tmp_path, bind="127.0.0.1")
    play.write_text(THONNY + play.read_text(encoding="utf-8"), encoding="utf-8")
    with Program(sys.executable, play, env=os.environ | {"FAILOVER_ROOMS": str(tmp_path / "rooms")}) as ada:
        ada.type("message:Ada", "message:")
        ada.next_line(f"{OFFER}has closed without connecting.")  # at the end of its input
        ada.type("message:/quit")
        assert ada.wait(DEADLINE_S) == 0


@pytest.mark.parametrize("failure", ["kill", "exit"])
def test_a_client_that_exits_normally_because_its_server_has_failed_is_restarted(start, failure):
    ada = start()
    connect(ada)
    ada.type("send click")
    ada.next_line("clicks 1")
    if failure == "exit":
        ada.type("send exit", "follow")
    else:
        server = server_process(ada)
        ada.type("follow")
        ada.next_line("client is following")
        server.kill()
    next_client(ada)
    ada.type("", "connect")
    ada.next_line("clicks 1")
    assert OFFER not in ada.output


@pytest.mark.skipif(sys.platform == "win32", reason="Wine cannot suspend a process by its ID")
def test_an_exit_is_not_a_quit_while_the_hosts_script_is_frozen(start):
    ada = start(poll_timeout_s=600)
    ben = start("Ben", ada.expect(r"this ticket: (\S+)")[1])
    connect(ben)
    server = server_process(ben)
    server.suspend()
    ben.type("exit 0")
    ben.next_line("Waiting for the server on Ada's computer")
    server.resume()
    ben.next_line(f"{OFFER}has closed, possibly because the connection was interrupted.")


def test_a_client_that_reconnects_is_not_restarted(start):
    ada = start(reconnects=True)
    connect(ada)
    first = server_process(ada)
    first.kill()
    ada.next_line("server has stopped|server.py (was killed|exited)")
    connect(ada)
    assert server_process(ada) != first
    ada.type("exit 0")
    assert ada.wait(DEADLINE_S) == 0
    assert ada.output.count("client started") == 1


def test_the_client_stays_open_after_the_end(start):
    ada = start()
    connect(ada)
    ada.type("send end")
    ada.next_line("The game took 0 clicks.")
    ada.type("still here")
    ada.next_line("client has read still here")
    ada.type("exit 1")
    assert ada.wait(DEADLINE_S) == 0
    assert OFFER not in ada.output


def test_neither_a_client_nor_its_child_outlives_a_killed_launcher(start):
    ada = start()
    ada.type("spawn")
    child = psutil.Process(int(ada.next_line(r"child started (\d+)")[1]))
    launcher = next(each for each in ada.client.parents() if "play.py" in each.cmdline()[-1])
    launcher.kill()  # on Windows, `ada` is only the virtual environment's python.exe
    wait_until_gone([ada.client, child])


if sys.platform != "win32":

    @pytest.mark.parametrize("has_died", [False, True])
    def test_a_client_without_its_environment_is_ended_although_only_a_shell_waits_for_that(start, has_died):
        ada = start(client=["env", "-i", sys.executable, "-u", *PUPPET])
        (reaper,) = [each for each in psutil.Process(ada.pid).children() if "reaper" in " ".join(each.cmdline())]
        assert reaper.cmdline()[0] == "/bin/sh"
        ada.type("spawn")
        child = psutil.Process(int(ada.next_line(r"child started (\d+)")[1]))
        if has_died:
            psutil.Process(ada.pid).kill()
        else:
            connect(ada)
            ada.type("send exit")
        wait_until_gone([ada.client, child, reaper])


def test_a_child_does_not_outlive_a_client_that_has_exited(start):
    ada = start()
    ada.type("spawn")
    child = psutil.Process(int(ada.next_line(r"child started (\d+)")[1]))
    ada.type("exit 3")
    ada.next_line(OFFER)
    wait_until_gone([child])


WRAPPER = """
import os, subprocess, sys, time
subprocess.Popen([sys.executable, *sys.argv[1:]], stdin=sys.stdin)
print(f"wrapper started {os.getpid()}\\n", end="")  # one write, because the client shares this stream
while not os.path.exists(__file__ + ".exit"):
    time.sleep(0.02)
"""


@pytest.mark.parametrize("state", ["starting", "connected", "between requests"])
def test_the_game_outlasts_its_wrapper(start, tmp_path, state):
    (tmp_path / "wrapper.py").write_text(WRAPPER)
    ada = start(client=["wrapper.py", *PUPPET])
    wrapper = psutil.Process(int(ada.expect(r"wrapper started (\d+)\s")[1]))
    if state != "starting":
        connect(ada)
    if state == "between requests":
        ada.type("send bye")
        ada.next_line("client has read send bye")
        time.sleep(2 * SAME_MOMENT_S)
    (tmp_path / "wrapper.py.exit").touch()
    wait_until_gone([wrapper])
    time.sleep(LEFTOVER_S + 1)  # nothing must happen
    if state != "connected":
        connect(ada)
    ada.type("send click")
    ada.next_line("clicks 1")
    ada.type("exit 0")
    assert ada.wait(DEADLINE_S) == 0
    assert "still in the game" not in ada.output


def test_a_helper_that_the_client_leaves_behind_does_not_keep_the_game_open(start):
    ada = start()
    connect(ada)
    ada.type("spawn", "exit 0")
    assert ada.wait(DEADLINE_S) == 0


def test_another_program_gets_the_players_name_as_one_argument(start):
    name = 'Zoë "{port}" $HOME; & %PATH%'
    ada = start(name, client=[sys.executable, "-u", *PUPPET, "--name={name}", '{"a": 1}'])
    assert ascii([f"--name={name}", '{"a": 1}']) in ada.output
