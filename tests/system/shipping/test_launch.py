"""A launched tkinter client in a packed game, and under Wine."""

import shutil
import sys
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.shipping.__main__ import WINDOWS
from tests.system.shipping.games import environment_without_python
from tests.system.shipping.test_games import pack_and_unpack
from tests.system.shipping.test_wine import display as wine_display  # noqa: F401  # a fixture
from tests.system.shipping.test_wine_screens import WineWindow
from tests.system.support.launched import GAME, WITHOUT_TOOLKITS
from tests.system.support.program import Program
from tests.system.ui.support.launched import wait_for_board, wait_until_on_top, wait_until_without_board
from tests.system.ui.support.screen import Display, Window

pytestmark = pytest.mark.long

PLAY = """
from failover.ui import launch

launch("org.example.clicks", server="server.py", client=["board.py", "{host}", "{port}", "{name}"])
"""


def write_game(folder):
    for name in ("server.py", "board.py"):
        shutil.copy(GAME / name, folder)
    (folder / "in_terminal.py").write_text(WITHOUT_TOOLKITS + PLAY)


def start_in_terminal(display, folder, name, code):
    environment = display.environment() | {"FAILOVER_ROOMS": str(folder / name)}
    player = Program(sys.executable, folder / "in_terminal.py", env=environment)
    player.type(name, code)
    return player


def test_a_packed_game_shows_its_window_and_replaces_an_unpacked_host(tmp_path):
    write_game(tmp_path)
    (tmp_path / "play.py").write_text(PLAY)
    program = pack_and_unpack(tmp_path, "play.py") / "play"
    with closing(Display()) as display, ExitStack() as stack:
        ada = stack.enter_context(start_in_terminal(display, tmp_path, "Ada", ""))
        code = ada.expect(r"Code: (\S+)")[1]
        wait_for_board(display, "Ada", 0).window.keys("space")
        for name in ("server.py", "board.py"):
            (tmp_path / name).unlink()

        environment = environment_without_python(tmp_path / "friend") | {"DISPLAY": display.name}
        ben = stack.enter_context(Program(program, cwd=tmp_path / "friend", env=environment))
        search = ("xdotool", "search", "--onlyvisible", "--pid", str(ben.pid))
        window = Window(display, ben, None, "Ben", wait_for(lambda: display.run(*search).strip(), "the window"))
        wait_for(lambda: len(set(window.pixels().rows)) > 20, "the start screen")
        for text in ("Ben", code):
            window.type(text)
            window.keys("Return")
        board = wait_for_board(display, "Ben", 1)

        wait_for_board(display, "Ada", 1).close()
        board = wait_for_board(display, "Ben", 1, replacing=board)
        board.window.keys("space")
        wait_for_board(display, "Ben", 2).close()
        assert ben.wait(DEADLINE_S) == 0
        assert "Traceback" not in ben.output


SOCKET_IO_SERVER = """
import multiprocessing
import sys

import flask
import flask_socketio

import failover.hosting


def double(number):
    return 2 * number


if __name__ == "__main__":
    assert sys.argv[1:] == ["--number", "21"]
    host = failover.hosting.attach()
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        print("The worker says", pool.apply(double, [21]))
    app = flask.Flask(__name__)
    flask_socketio.SocketIO(app, async_mode="threading").run(app, *host.address, allow_unsafe_werkzeug=True)
"""


def test_a_packed_game_runs_socket_io_a_worker_process_and_a_program_with_an_archive(tmp_path):
    (tmp_path / "server.py").write_text(f"open({str(tmp_path / 'checked')!r}, 'w').close(){SOCKET_IO_SERVER}")
    server = '["server.py", "--number", "21"]'
    launch = f'launch("org.example.web", server={server}, client=["client", "Client on port {{port}}"])'
    (tmp_path / "play.py").write_text(f"from failover.ui import launch\n\n{launch}\n")
    client = Path(shutil.copy("/bin/echo", tmp_path / "client"))
    client.write_bytes(client.read_bytes() + b"an appended archive")
    folder = pack_and_unpack(tmp_path, "play.py", "--data", "client")
    assert (tmp_path / "checked").exists()
    assert (folder / "_internal" / "client").read_bytes() == client.read_bytes()
    with Program(folder / "play", env=environment_without_python(tmp_path / "friend")) as ada:
        ada.type("Ada", "")
        ada.expect("The worker says 42")
        ada.expect(r"Client on port \d+")


class LaunchWindow(WineWindow):
    @property
    def id(self):
        def find():
            return [each for each in self.display.run("wmctrl", "-l").splitlines() if each.endswith(" Clicks")]

        return str(int(self.wait(find, "an X window")[0].split()[0], 16))


@pytest.mark.parametrize("hidden_toolkit", ["pyglet", "pygame"])
def test_under_wine_the_client_is_restarted_and_never_outlives_the_launcher(
    wine_display,  # noqa: F811
    tmp_path,
    hidden_toolkit,
):
    display = wine_display
    write_game(tmp_path)
    setup = f"import os, sys; sys.modules[{hidden_toolkit!r}] = None; print('pid', os.getpid(), flush=True)"
    (tmp_path / "game.py").write_text(setup + PLAY)

    with start_in_terminal(display, tmp_path, "Ben", "") as ben, LaunchWindow(display, tmp_path) as ada:
        wait_for_board(display, "Ben", 0).window.keys("space")
        ada.join("Ada", ben.expect(r"this ticket: (\S+)")[1])
        board = wait_for_board(display, "Ada", 1)
        wait_for_board(display, "Ben", 1).close()
        board = wait_for_board(display, "Ada", 1, replacing=board)
        board.window.keys("space")
        board = wait_for_board(display, "Ada", 2)

        WINDOWS.run("python", "-c", f"import os; os.kill({board.pid}, 3)")
        ada.shows("has failed with exit status 3")
        ada.click("Reopen it")
        board = wait_for_board(display, "Ada", 2, replacing=board)

        display.run("xdotool", "windowminimize", ada.id)
        board.window.keys("e")
        ada.shows("The game took 2 clicks")
        wait_until_on_top(ada, above=board.window)
        assert wait_for_board(display, "Ada", 2) == board

        launcher_pid = ada.process.expect(r"pid (\d+)")[1]
        WINDOWS.run("python", "-c", f"import os; os.kill({launcher_pid}, 9)")
        wait_until_without_board(display, "Ada")
        assert "Traceback" not in ada.process.output
