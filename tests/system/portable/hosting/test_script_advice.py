"""A server script's output and errors reach its author, and so do warnings about common mistakes."""

import os
import re
import subprocess
import sys

import pytest

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.support.inline_script import ATTACH, SERVE, line_of, write_script
from tests.system.support.ports import free_ports
from tests.system.support.program import Program
from tests.system.support.script_game import ScriptGame
from tests.system.support.wine import not_on_wine

WITHOUT_TERMINAL = """
import io, os, socket, sys, time
from failover.hosting import share_hosting

report = os.fdopen(os.dup(1), "w", encoding="utf-8", buffering=1)
reader, writer = os.pipe()  # like Windows, give a child process a pipe that has no reader
os.close(reader)
os.dup2(writer, 1)
os.dup2(writer, 2)

class Shell(io.TextIOBase):
    def isatty(self):
        return True

    def write(self, text):
        report.write(text)

sys.__stdout__ = sys.__stderr__ = None
sys.stdout = sys.stderr = Shell() if sys.argv[1] == "IDLE" else None
with share_hosting("org.example.script", server=sys.argv[2], bind="127.0.0.1") as hosting:
    while True:
        for event in hosting.poll(1):
            print("event:", event, file=report)
"""


@pytest.fixture
def start(relaxed_timing, tmp_path):
    with ScriptGame(bind="127.0.0.1") as game:
        yield lambda *parts, **environment: game.start("Ada", environment, server=write_script(tmp_path, *parts))


@pytest.mark.parametrize("kind", ["IDLE", "pythonw"])
def test_output_and_errors_arrive_without_a_terminal(tmp_path, kind):
    script = write_script(tmp_path, "print('started \\u2654')\n", ATTACH, "print('serving')\nmissing_name\n")
    environment = os.environ | {"FAILOVER_ROOMS": str(tmp_path), "PYTHONPATH": str(ROOT)}
    with Program(sys.executable, "-c", WITHOUT_TERMINAL, kind, script, env=environment) as player:
        player.expect("event: .* cannot run the server: server.py crashed with NameError")

        def read_output():
            if kind == "IDLE":
                return player.output
            return (tmp_path / "server-output.log").read_text(encoding="utf-8")

        wait_for(lambda: "keeps failing" in read_output() and "NameError: name" in read_output())
        output = read_output()
    assert "started \u2654\n" in output
    assert "serving\n" in output
    assert output.count(f'server.py", line {line_of(script, "missing_name")}') == 1


def test_the_script_starts_as_under_python_and_keeps_the_players_streams(start, tmp_path):
    (tmp_path / "site").mkdir()
    (tmp_path / "site" / "sitecustomize.py").write_text("import sys; sys.is_customized = True")
    script = """
        sys.stdout.reconfigure(line_buffering=True, write_through=False)  # the player shares this stream
        print("facts:", sys.is_customized, sys.argv == [__file__], "startup" in os.environ["PYTHONPATH"])
        print("regular files:", os.path.isfile(1), os.path.isfile(2))
        for _ in range(2):
            breakpoint()
    """
    ada = start(ATTACH, script, SERVE, PYTHONPATH=os.pathsep.join([str(tmp_path / "site"), str(ROOT)]))
    assert ada.ask("first") == ["first"]
    assert "facts: True True False" in ada.output
    assert "regular files: True True" in ada.output
    line = line_of(tmp_path / "server.py", "breakpoint")
    assert len(re.findall(rf"breakpoint\(\) in server.py, line {line}.* `python server.py`", ada.output)) == 1


@pytest.mark.parametrize(
    ("above", "error"),
    [
        ("import randon\n", "ModuleNotFoundError: No module named 'randon'"),
        pytest.param("# Gr\udcf6\udcdfe, as ANSI\n", "SyntaxError: .*(utf-8|UTF-8)", marks=pytest.mark.long),
    ],
)
def test_an_error_above_attach_is_named_and_printed_once(start, above, error):
    ada = start(above, ATTACH)
    ada.expect(f"prompt: .* cannot run the server: server.py crashed with {error}")
    assert len(re.findall(f"^{error}", ada.output, re.MULTILINE)) == 1


def test_a_world_that_cannot_be_saved_gets_one_sentence_with_the_authors_line(start, tmp_path):
    ada = start(ATTACH, "class Sword: pass\nhost.save([Sword()])\n")
    ada.expect("keeps failing")
    line = line_of(tmp_path / "server.py", "host.save([Sword")
    assert len(re.findall(f"server.py, line {line}: the server cannot save the world: .*Sword", ada.output)) == 1
    assert "Traceback" not in ada.output


@not_on_wine("Wine does not report which process owns a TCP listener")
def test_listeners_that_guests_cannot_use_or_strangers_can_are_named_once(start, require):
    require(sys.platform != "linux" or os.path.exists("/proc/self"), "on Linux, psutil needs /proc")
    (port,) = free_ports(1)
    script = f"""
        sender = socket.socket(type=socket.SOCK_DGRAM)
        sender.sendto(b"", host.address)
        pages = socket.create_server(("127.0.0.1", {port}))
        serve(socket.create_server(("", host.address[1])))
    """
    ada = start(ATTACH, script)
    ada.expect("server.py listens on 0.0.0.0, so anyone on the network")
    ada.expect(f"server.py listens on port {port}, but players can reach only host.address")
    assert ada.ask("first") == ["first"]
    assert ada.output.count("listens on") == 2


@pytest.mark.long
@pytest.mark.parametrize(("is_in_child", "cause"), [(False, r"on port \d+"), (True, "only in a child process")])
def test_a_server_that_listens_elsewhere_is_told_where(start, is_in_child, cause):
    script = f"""
        if {is_in_child} and "child" not in sys.argv:
            subprocess.run([sys.executable, __file__, "child"])
        time.sleep({4 * is_in_child})  # as if it were loading a framework
        serve(socket.create_server(("127.0.0.1", 0)))
    """
    start(ATTACH, script).expect(
        f"prompt: .* did not listen on host.address within 10 seconds; it listens {cause}"
    )


def test_a_script_that_runs_by_itself_takes_no_placeholder_for_a_player(tmp_path):
    script = write_script(tmp_path, ATTACH, 'host.player_at(("127.0.0.1", "0"))')
    result = subprocess.run([sys.executable, script], capture_output=True, text=True, check=False)
    assert "PermissionError: 127.0.0.1:0 is a framework's placeholder" in result.stderr


def test_player_at_explains_that_a_connection_has_closed_long_ago(start):
    script = """
        first = []

        def name_first(connection, address):
            first.append(address)
            with connection:
                try:
                    outcome = host.player_at((first[0][0], str(first[0][1]))).name  # as under WSGI
                except PermissionError as error:
                    outcome = str(error)
                connection.sendall(json.dumps(outcome).encode() + b"\\n")

        serve(socket.create_server(host.address), name_first)
    """
    ada = start(ATTACH, script)

    def ask_again():
        client = ada.connect()
        outcome = client.receive()
        client.close()
        return outcome

    assert ask_again() == "Ada"
    outcomes = (ask_again() for _ in range(1000))
    assert "closed too long ago" in next(each for each in outcomes if each != "Ada")
