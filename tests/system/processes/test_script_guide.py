"""Runs the README's game with a server script, and its version in hosting/saving.md, under `failover try`."""

import re
import socket
import sys
from functools import partial

import pytest

from tests.support import readme
from tests.support.releases import PREVIOUS
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.inline_script import ATTACH, SERVE, write_script
from tests.system.support.launched import WITHOUT_TOOLKITS
from tests.system.support.program import Program
from tests.system.support.script_game import ScriptGame, wait_until_hosting

pytestmark = pytest.mark.usefixtures("relaxed_timing")

GUIDE = "docs/hosting/server-script.md"
JOIN, ENDING = readme.blocks(GUIDE)
PLAY, REMATCH = readme.blocks("docs/hosting/matches.md")
BEFORE_JOIN = """
import socket, threading
from contextlib import suppress
import failover.hosting

host = failover.hosting.attach()
lock = threading.Lock()
"""
AFTER_JOIN = """
def serve(connection):
    seat = join(connection)
    for line in connection.makefile():
        with lock:
            world["moves"].append(f"{seat} plays {line.strip()}")
            host.save(world).result()
            for each in host.seats:
                send(each.seat, world["moves"][-1])


listener = socket.create_server(host.address)
while True:
    threading.Thread(target=serve, args=listener.accept()[:1], daemon=True).start()
"""
DIE_ONCE = """
import os
from pathlib import Path


def die_once(gold):
    marker = Path(__file__).with_name("died")
    if gold == 3 and not marker.exists():
        marker.touch()
        os._exit(1)
"""
TURNS = """
import socket
from dataclasses import dataclass

import failover.hosting


@dataclass
class World:
    turn: int = 0
    winner: str | None = None


def play_turn(world):
    world.turn += 1
    if world.turn == 3:
        world.winner = "Turn 3"


def end(text):
    host.save(world).result()
    die_once(world.turn)
    return type(host).end(host, text)


host = failover.hosting.attach(state_types=[World])
host.end = end
new_game = World
listener = socket.create_server(host.address)
if not Path(__file__).with_name("died").exists():
    connections = [listener.accept() for _ in range(2)]
"""
FLEET = """
import socket, sys, types
import failover.hosting

host = failover.hosting.attach(state_types=[types.SimpleNamespace])
age = "an old" if host.load() else "a new"
listener = socket.create_server(host.address)
connection, _ = listener.accept()
connection.sendall(f"Size {host.options['size']} with {sys.argv[1:]} in {age} world\\n".encode())


def new_game():
    return types.SimpleNamespace(winner=None)


def play_turn(world):
    world.winner = host.owner.name


"""
BOARD = """
import socket, sys

for line in socket.create_connection((sys.argv[1], int(sys.argv[2]))).makefile():
    print(line, end="")
"""
FORKING_CLIENT = """
import multiprocessing, os, socket, sys
from failover.hosting import share_hosting

with share_hosting("org.example.script", server=sys.argv[1], bind="127.0.0.1") as hosting:
    connection = socket.create_connection(hosting.address)
    connection.sendall(b"\\n")
    server_pid = int(connection.recv(100))
    with multiprocessing.get_context("fork").Pool(1):
        os.kill(server_pid, 9)
        print("received", connection.recv(100), flush=True)
"""


def gold_of(program, name):
    return [int(each) for each in re.findall(rf"{name}\W+Gold: (\d+)\n", program.output)]


def test_the_readmes_game_survives_a_kill_and_a_return(tmp_path, monkeypatch):
    monkeypatch.delenv("DISPLAY", raising=False)
    readme.write_launched_game(tmp_path)
    names = ("Ada", "Ben", "Cyn")

    def wait_for_more_gold(names):
        before = {name: max(gold_of(game, name), default=0) for name in names}
        wait_for(
            lambda: all(max(gold_of(game, name), default=0) > before[name] + 2 for name in names),
            lambda: game.output,
        )

    with Program(sys.executable, "-m", "failover", "try", "play.py", cwd=tmp_path) as game:
        wait_for_more_gold(names)
        game.type("k")
        killed = game.expect(r"Killed (\w+)")[1]
        wait_for_more_gold(set(names) - {killed})
        game.type("r")
        wait_for_more_gold(names)
        game.type("q")
        game.finish()
    for name in names:
        gold = gold_of(game, name)
        assert gold == sorted(gold)
        assert gold.count(0) == 1
    assert "Traceback" not in game.output
    assert ".py" not in game.output, "the sample must cause no warning"


def test_no_gold_is_lost_or_repeated_when_the_host_is_killed(tmp_path):
    readme.write_script_game(tmp_path)
    with Program(sys.executable, "-m", "failover", "try", "client.py", cwd=tmp_path) as game:
        wait_for(lambda: all(len(gold_of(game, name)) > 2 for name in ("Ada", "Ben", "Cyn")), lambda: game.output)
        since = len(game.output)
        game.type("k")
        game.expect("(Ben|Cyn) is now the host", since)
        before = {name: len(gold_of(game, name)) for name in ("Ben", "Cyn")}
        wait_for(lambda: all(len(gold_of(game, name)) > count + 2 for name, count in before.items()))
        game.type("q")
        game.finish()
    for name in before:
        gold = gold_of(game, name)
        assert gold == list(range(1, len(gold) + 1))
    assert "Traceback" not in game.output
    assert "server.py" not in game.output, "the sample must cause no warning"


@pytest.mark.parametrize(
    "fatal_line",
    ["connection.sendall(", pytest.param("reply = host.save(", marks=pytest.mark.long)],
    ids=["saved", "unsaved"],
)
def test_a_move_counts_once_if_the_server_dies_before_it_answers(tmp_path, fatal_line):
    readme.write_script_game(tmp_path)
    server = tmp_path / "server.py"
    setup, serve = server.read_text().split("def serve")
    serve, count = re.subn(rf"(?m)^( +)(?={re.escape(fatal_line)})", r"\1die_once(gold)\n\1", serve)
    assert count == 1
    server.write_text(f"{DIE_ONCE}{setup}def serve{serve}")
    with Program(sys.executable, "-m", "failover", "try", "--players", "2", "client.py", cwd=tmp_path) as game:
        wait_for(lambda: all(len(gold_of(game, name)) > 4 for name in ("Ada", "Ben")), lambda: game.output)
        game.type("q")
        game.finish()
    assert (tmp_path / "died").exists()
    for name in ("Ada", "Ben"):
        gold = gold_of(game, name)
        assert gold == list(range(1, len(gold) + 1))


def test_try_warns_of_a_server_that_never_saves_and_of_an_edit(tmp_path):
    readme.write_script_game(tmp_path)
    server = tmp_path / "server.py"
    unsaved = re.sub(r"reply = host.save\(world\)|reply.result\(\)", "pass", server.read_text())
    server.write_text(f"import mine.model\n{unsaved}")
    model = tmp_path / "mine" / "model.py"
    model.parent.mkdir()
    model.write_text("GOLD = 1")
    with Program(sys.executable, "-m", "failover", "try", "--players", "2", "client.py", cwd=tmp_path) as game:
        game.expect("Gold: 1")
        model.write_text("GOLD = 10")
        game.expect("model.py has changed.* press e")
        game.expect(r"without calling host.save\(world\).* share one folder")
        game.type("q")
        game.finish()
    assert game.output.count("has changed") == game.output.count("host.save") == 1


def test_the_guides_ending_closes_its_client_even_if_the_first_server_dies_before_it(tmp_path):
    readme.write_script_game(tmp_path)
    (tmp_path / "server.py").write_text(DIE_ONCE + TURNS + ENDING)
    with Program(sys.executable, "-m", "failover", "try", "--players", "2", "client.py", cwd=tmp_path) as game:
        for name in ("Ada", "Ben"):
            game.expect(rf"(?s){name} \| Turn 3 wins\.\n.*{name} exited with status 0")
        since = len(game.output)
        game.type("r")
        wait_for(lambda: game.output.count("exited with status 0") == 4, lambda: game.output)
    assert (tmp_path / "died").exists()
    assert game.output.count("Turn 3 wins.") == 4
    assert "is the host" not in game.output[since:]


def play(player, move, line_count):
    with socket.create_connection(player.address, DEADLINE_S) as connection, connection.makefile() as lines:
        connection.sendall(f"{move}\n".encode())
        return [lines.readline().strip() for _ in range(line_count)]


@pytest.mark.parametrize("release", [None, PREVIOUS])
def test_the_guides_join_gives_a_returner_the_same_seat_and_all_moves(tmp_path, request, release):
    if release:
        request.getfixturevalue("released")
    join = readme.released_blocks(release, GUIDE)[0] if release else JOIN
    server = tmp_path / "server.py"
    server.write_text(BEFORE_JOIN + join + AFTER_JOIN)
    with ScriptGame(server=str(server), bind="127.0.0.1") as game:
        ada = game.start("Ada")
        ben = game.start("Ben")
        wait_until_hosting(ada, ben)
        assert play(ada, "e4", 2) == ["seat 0", "0 plays e4"]
        assert play(ben, "e5", 3) == ["seat 1", "0 plays e4", "1 plays e5"]
        since = len(ben.output)
        ada.kill()
        ben.expect("Ben is now the host", since)
        assert play(ben, "d5", 4) == ["seat 1", "0 plays e4", "1 plays e5", "1 plays d5"]


def test_the_guides_join_gives_a_replacement_the_kicked_players_seat(tmp_path):
    server = tmp_path / "server.py"
    server.write_text(BEFORE_JOIN + JOIN + AFTER_JOIN)
    with ScriptGame(server=str(server), bind="127.0.0.1", max_players=2) as game:
        ada, typo = game.start("Ada"), game.start("Bne")
        assert play(typo, "e5", 2) == ["seat 1", "1 plays e5"]
        game.kick(ada, typo)
        assert play(game.start("Ben"), "d5", 3) == ["seat 1", "1 plays e5", "1 plays d5"]


def test_the_guides_options_and_arguments_reach_the_server_of_each_match(tmp_path):
    (tmp_path / "play.py").write_text(WITHOUT_TOOLKITS + PLAY)
    (tmp_path / "server.py").write_text(FLEET + REMATCH)
    (tmp_path / "board.py").write_text(BOARD)
    with Program(sys.executable, tmp_path / "play.py") as ada:
        ada.type("Ada", "")
        for _ in range(2):
            ada.next_line(r"^Size 10 with \['--verbose'\] in a new world$")
            ada.next_line("^Ada wins.$")
            wait_for(lambda: ada.type("/again") or ada.poll_line("Type /start"), lambda: ada.output)
            ada.type("/start")


def test_a_client_that_forks_sees_its_connection_close(tmp_path):
    script = write_script(tmp_path, ATTACH, SERVE)
    with Program(sys.executable, "-c", FORKING_CLIENT, script) as client:
        client.expect("received b''")


IDLE = """
import io, sys

class StdInputFile(io.TextIOBase):
    __module__ = "idlelib.run"
    readline = sys.stdin.readline

    def isatty(self):
        return True

sys.stdin = StdInputFile()
"""


def test_idle_has_no_first_lobby_and_asks_for_the_commands_of_a_rematch(tmp_path):
    (tmp_path / "play.py").write_text(WITHOUT_TOOLKITS + IDLE + PLAY)
    (tmp_path / "server.py").write_text(FLEET + REMATCH)
    (tmp_path / "board.py").write_text(BOARD)
    with Program(sys.executable, tmp_path / "play.py") as ada:
        ada.type("Ada", "")
        ada.expect("(?s)Ada wins.*Type a command")
        ada.type("/again")
        wait_for(lambda: ada.type("/start") or ada.output.count("in a new world") > 1, lambda: ada.output)


def test_idle_asks_whether_to_continue_alone_and_whether_to_reopen_a_client(tmp_path):
    script = write_script(tmp_path, ATTACH, SERVE)
    (tmp_path / "client.py").write_text("raise SystemExit(3)")
    options = {"server": str(script), "client": ["client.py", "{port}"]}
    launch = f"import failover.ui\nfailover.ui.launch('idle', **{options!r})"
    (tmp_path / "play.py").write_text(WITHOUT_TOOLKITS + IDLE + launch)
    play = partial(Program, sys.executable, tmp_path / "play.py")
    with play() as ada, play() as ben:
        ada.type("Ada", "")
        ben.type("Ben", ada.expect(r"Code: (\S+)\n")[1])
        ben.expect("(?s)Type /reopen.*Type a command")
        ada.expect("Type a command")
        ada.type("/quit")
        ada.finish()
        ben.type("/quit")
        ben.finish()
    with play() as ada:
        ada.type("Ada", "")
        ada.expect("(?s)Type /alone.*Type a command")
        ada.type("/alone")
        ada.expect("Ada is the host")
