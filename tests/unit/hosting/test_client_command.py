"""The `client` argument of `launch`."""

import argparse
import subprocess
import sys

import pytest

from failover import UsageError
from failover.hosting.client.command import ClientCommand, find_client
from failover.ui import launch

ADDRESS = "127.0.0.1", 4321


@pytest.fixture(autouse=True)
def game_folder(tmp_path, monkeypatch):
    for name in ("board.py", "server.py"):
        (tmp_path / name).touch()
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("interpreter", [[], ["python3"], [sys.executable, "-u"]], ids=["none", "name", "path"])
def test_a_script_runs_with_this_interpreter(tmp_path, interpreter):
    command = find_client([*interpreter, "board.py", "{host}:{port}", "{name}"])
    expected = [sys.executable, str(tmp_path / "board.py"), "127.0.0.1:4321", "Ada {port}"]
    assert command.arguments(ADDRESS, "Ada {port}") == expected


@pytest.mark.parametrize("start", [[], ["-m"], ["python", "-m"]], ids=" ".join)
def test_a_module_runs_with_this_interpreter_from_any_folder(tmp_path, monkeypatch, start):
    package = tmp_path / "game" / "gold" / "clients"
    package.mkdir(parents=True)
    (package / "echo_port.py").write_text("import sys; print(sys.argv[1])")
    monkeypatch.syspath_prepend(tmp_path / "game")
    command = find_client([*start, "gold.clients.echo_port", "{port}"])
    assert "gold" not in sys.modules
    assert command.start[0] == sys.executable
    assert subprocess.check_output(command.arguments(ADDRESS, "Ada"), env=command.environment).strip() == b"4321"


def test_a_name_never_becomes_an_option():
    parser = argparse.ArgumentParser()
    for argument in ("name", "--separate", "--joined"):
        parser.add_argument(argument)
    command = ClientCommand("game", ("game",), ("{name}", "--separate", "{name}", "--joined={name}"), {})
    for name in ("-=Ace=-", "--help", "--"):
        given = parser.parse_args(command.arguments(ADDRESS, name)[1:])
        assert given.name == given.separate == f" {name}"
        assert given.joined == name


def test_a_name_stays_text_for_a_batch_file():
    command = ClientCommand("game.bat", ("C:/game.BAT",), ("{name}",), {})
    assert command.arguments(ADDRESS, 'Tom&Jerry "%x%"') == ["C:/game.BAT", "Tom_Jerry __x__"]


@pytest.mark.skipif(sys.platform == "win32", reason="a message box would wait for a click")
def test_a_game_with_neither_a_terminal_nor_a_toolkit_says_so(monkeypatch):
    monkeypatch.setattr(sys, "stdin", None)
    monkeypatch.setattr("failover.ui.launch_window.TOOLKITS", ())
    with pytest.raises(UsageError, match="install pygame-ce"):
        launch("org.example.checkers", server="server.py", client=["board.py", "{port}"])


def test_a_name_stays_text_in_a_url():
    page = find_client("HTTP://{host}:{port}/?name={name}")
    assert page.url(ADDRESS, "A&b=/#ë") == "HTTP://127.0.0.1:4321/?name=A%26b%3D%2F%23%C3%AB"


@pytest.mark.parametrize(
    ("client", "message"),
    [
        ("board.py {host} {port}", "client must list each argument"),
        ("board.py", "client must list each argument"),
        (["board.py"], "client must contain {port}"),
        ([], "client must be a list of strings or a URL"),
        (["board.py", 5555], "client must be a list of strings or a URL"),
        (["board.py", "localhost", "5555"], "client must contain {port}"),
        ("http://localhost:8000", "client must contain {port}"),
        (["bored.py", "{port}"], "cannot find the client's script: there is no .*bored.py"),
        (["no-such-program", "{port}"], "cannot find the client's program: no-such-program"),
        (["turtledemo", "{port}"], "turtledemo is neither an importable module, nor an executable file"),
    ],
)
def test_a_mistake_is_explained_before_the_start_screen(client, message):
    with pytest.raises(UsageError, match=message):
        launch("org.example.checkers", server="server.py", client=client)
