"""`launch` runs the server's script up to `attach` while its start screen is up."""

import os
import signal
import sys
from contextlib import ExitStack

import psutil
import pytest

from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.launched import GAME, write_play
from tests.system.support.program import Program
from tests.system.support.script_game import wait_until_gone

pytestmark = pytest.mark.usefixtures("relaxed_timing")

SERVER = (GAME / "server.py").read_text(encoding="utf-8")
RECORD_PID = "open('pids', 'a').write(f'{__import__(\"os\").getpid()}\\n')\n"
IDE_STREAMS = """
import sys

class Stream:  # like a terminal's, its output reaches it through a pipe
    def __init__(self, stream):
        self.write = stream.write
        self.flush = stream.flush

sys.stdout = Stream(sys.stdout)
sys.stderr = Stream(sys.stderr)
"""


@pytest.fixture
def start(tmp_path, require):
    """Return a function that starts a player, and waits until the script's first lines have run."""
    require(sys.platform != "linux" or os.path.exists("/proc/self"), "on Linux, psutil needs /proc")
    with ExitStack() as stack:

        def start(first_lines="", *, rest=SERVER, prelude=""):
            (tmp_path / "server.py").write_text(first_lines + RECORD_PID + rest, encoding="utf-8")
            play = write_play(tmp_path, server="server.py", bind="127.0.0.1")
            play.write_text(prelude + play.read_text(encoding="utf-8"), encoding="utf-8")
            environment = os.environ | {"FAILOVER_ROOMS": str(tmp_path / "rooms")}
            player = stack.enter_context(Program(sys.executable, play, env=environment, cwd=tmp_path))
            player.expect("Your name")
            pids = tmp_path / "pids"
            player.standby_pid = int(wait_for(lambda: pids.exists() and pids.read_text(encoding="utf-8")))
            return player

        yield start


def host(player):
    """Host a game, and return its server's process ID."""
    player.type("")
    player.next_line("client started")
    player.type("connect", "send pid")
    return int(player.next_line(r"clicks pid (\d+)")[1])


def test_the_process_from_the_start_screen_becomes_the_server_and_is_replaced_when_it_exits(start):
    ada = start()
    ada.type("Ada")
    assert host(ada) == ada.standby_pid
    ada.type("send exit")
    ada.next_line("client started")
    ada.expect("server.py exited with status 0")


def test_the_server_from_the_start_screen_ends_with_the_game(start):
    ada = start()
    ada.type("Ada")
    server = psutil.Process(host(ada))
    ada.type("exit 0")
    assert ada.wait(DEADLINE_S) == 0
    wait_until_gone([server])


@pytest.mark.parametrize("way", ["end of input", "kill", *(["Ctrl+C"] if sys.platform != "win32" else [])])
def test_quitting_the_start_screen_leaves_nothing_behind(start, tmp_path, way):
    without_stderr = "import sys; sys.stderr = None\n"  # the script's output is then meant for a file
    ada = start("import sys; print('loading', file=sys.stderr)\n", prelude=without_stderr)
    descendants = psutil.Process(ada.pid).children(recursive=True)
    assert ada.standby_pid in [each.pid for each in descendants]
    if way == "kill":
        psutil.Process(ada.pid).kill()
    elif way == "Ctrl+C":
        assert ada.stop(signal.SIGINT) == 0
    else:
        assert ada.finish() == 0
    wait_until_gone(descendants)
    assert not (tmp_path / "rooms").exists()


def test_the_scripts_output_waits_until_the_player_has_chosen(start):
    ada = start("print('loading the map')\n", prelude=IDE_STREAMS)
    ada.type("Ada")
    ada.expect("nothing to host one")
    assert "loading the map" not in ada.output
    assert host(ada) == ada.standby_pid
    ada.expect("loading the map")


@pytest.mark.parametrize("has_exited", [False, True])
def test_a_crash_behind_the_start_screen_is_reported_once_the_player_has_chosen(start, has_exited):
    ada = start(rest="raise KeyError('no map')\n", prelude=IDE_STREAMS)
    if has_exited:
        wait_for(lambda: not psutil.pid_exists(ada.standby_pid))
    assert "no map" not in ada.output
    ada.type("Ada", "")
    ada.expect("server.py crashed with KeyError")
    ada.expect("Traceback")
    ada.expect("Press Ctrl.C to go back")
    assert ada.output.count("Traceback") == 1
    ada.expect("No computer can run the server")
    assert "Code: " not in ada.output, "the start screen stays between the attempts"


def test_a_script_that_is_edited_behind_the_start_screen_is_started_again(start, tmp_path):
    ada = start()
    standby = psutil.Process(ada.standby_pid)
    (tmp_path / "server.py").write_text(f"print('edited')\n{SERVER}", encoding="utf-8")
    ada.type("Ada")
    assert host(ada) != standby.pid
    assert "edited" in ada.output
    wait_until_gone([standby])


def test_a_player_can_host_after_a_failed_join(start):
    ada = start()
    standby = psutil.Process(ada.standby_pid)
    ada.type("Ada", "not a code")
    ada.expect("(?s)nothing to host one.*nothing to host one")
    server = psutil.Process(host(ada))
    ada.type("exit 0")
    assert ada.wait(DEADLINE_S) == 0
    wait_until_gone([standby, server])
