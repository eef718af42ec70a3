"""Runs `failover try` on real processes."""

import json
import os
import re
import subprocess
import sys
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

import psutil
import pytest

from tests.support import readme
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support import launched
from tests.system.support.program import Program

pytestmark = pytest.mark.usefixtures("relaxed_timing", "rooms_folder")

COMMAND = [sys.executable, "-W", "error", "-c", "from failover.cli.main import main; main()", "try"]

GAME = """
import sys
from failover.rooms import Game, create_room, move

class Count(Game[list[int]]):
    id = "org.example.count"
    min_players, max_players = 1, 2

    def setup(self, ctx):
        return [len(ctx.players), 0]

    @move
    def add(self, state, ctx):
        state[1] += 1
        return state[1]

with create_room(Count, name="Me") as room:
    room.ready()
    while room.phase != "playing":
        room.poll(timeout=1)
    print(f"{room.players[room.seat].name} has seat {room.seat} of {room.view[0]}: {sys.argv[1:]}")
    for line in sys.stdin:
        print(f"{line.strip()} makes {room.send(Count.add).result()}")
"""


class Try(Program):
    """A running `failover try`. Long limits keep a busy computer from looking like a program with a menu."""

    def __init__(self, folder: Path, arguments, has_menu=False, stdin=subprocess.PIPE) -> None:
        self.read_to = 0
        self.temporary = folder / "temporary"
        self.temporary.mkdir()
        environment = os.environ | {"TMPDIR": str(self.temporary), "PYTHONIOENCODING": "utf-8"}
        limits = ["--wait=1", "--timeout-factor=0"] if has_menu else ["--wait=3600", "--timeout-factor=100"]
        super().__init__(*COMMAND, *limits, *arguments, cwd=folder, env=environment, stdin=stdin)

    def type(self, line: str) -> None:
        self.read_to = len(self.output)
        super().type(line)

    def expect(self, *patterns: str) -> re.Match[str]:
        """Wait for each pattern in the output since the last typed line."""
        for pattern in patterns:
            found = super().expect(pattern, self.read_to)
        return found

    def descendants(self) -> list[psutil.Process]:
        return psutil.Process(self.pid).children(recursive=True)


def is_running(process: psutil.Process) -> bool:
    with suppress(psutil.NoSuchProcess):
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    return False


@pytest.fixture
def start(tmp_path):
    started = []

    def start(source: str, *arguments: str, **options) -> Try:
        (tmp_path / "game.py").write_text(source, encoding="utf-8")
        started.append(Try(tmp_path, arguments, **options))
        return started[-1]

    yield start
    for each in started:
        each.kill()


def test_a_game_loop_shows_its_rate_its_size_and_its_traffic(start):
    loop = "@tick(20)\n    def update(self, state, ctx, dt):\n        state[1:] = [state[1] + 1] + [0] * 3000\n"
    game = start(GAME.replace(", move", ", move, tick").replace("@move", f"{loop}    @move"), "game.py")
    figures = r"hosts: [1-9][\d.]* of 20 ticks/s, state 3 kB, upload (?!0\.00)[\d.]+ Mbit/s"
    game.expect(figures)
    game.type("i")
    game.expect(figures)


BULLETS = """
import sys
from failover import BecomeHost
from failover.hosting import share_hosting
from failover.rooms import Game, create_room, tick

class Bullet:
    count = 0

    def __init__(self):
        Bullet.count += 1

class Shooter(Game[list]):
    id, min_players, state_types = "org.example.shooter", 1, [Bullet]

    def setup(self, ctx):
        return []

    @tick(20)
    def update(self, bullets, ctx, dt):
        bullets[:] = [Bullet()]

if "room" in sys.argv:
    with create_room(Shooter, name="Me") as room:
        room.ready()
        sys.stdin.read()
else:
    with share_hosting(Shooter.id, state_types=[Bullet]) as hosting:
        epochs = []
        while True:
            epochs += [each.epoch for each in hosting.poll(0.05) if isinstance(each, BecomeHost)]
            if epochs:
                hosting.save([Bullet()], epochs[0])
"""


@pytest.mark.parametrize("kind", ["room", "hosting"])
def test_a_counter_that_the_next_host_would_lack_is_named(start, kind):
    game = start(BULLETS, "--players=1", "game.py", kind)
    game.expect(re.escape('add stored(Bullet, "count") to state_types'))


RANDOM_MAP = """
import random, sys
from failover.hosting import share_hosting
from failover.rooms import Game, create_room, tick

SIZE = 8
MAP = [random.random() for _ in range(SIZE)]
NAME = sys.argv[2]

class Walk(Game[list[float]]):
    id = "org.example.walk"

    def setup(self, ctx):
        return []

    @tick(20)
    def update(self, path, ctx, dt):
        path[:] = [MAP[SIZE - 1]]

if "room" in sys.argv:
    with create_room(Walk, name=NAME) as room:
        room.ready()
        sys.stdin.read()
else:
    with share_hosting(Walk.id, server="server.py") as hosting:
        while True:
            hosting.poll(1)
"""
RANDOM_MAP_SERVER = """
import random, socket, time
from failover.hosting import attach

SIZE = 8
NAME = "server"
MAP = [random.random() for _ in range(SIZE)]

host = attach()
host.load()
listener = socket.create_server(host.address)
while True:
    host.save([MAP[SIZE - 1], time.monotonic() // 1])
    time.sleep(0.05)
"""


@pytest.mark.parametrize("kind", ["room", "script"])
def test_an_uppercase_global_that_differs_between_the_players_is_named(start, tmp_path, kind):
    (tmp_path / "server.py").write_text(RANDOM_MAP_SERVER, encoding="utf-8")
    game = start(RANDOM_MAP, "--players=2", "game.py", kind, "NAME")
    game.expect("MAP differs between the players")
    assert re.findall(r"(\w+) differs", game.output) == ["MAP"]


RARE_SAVES = """
import socket, threading, time
from failover.hosting import attach

host = attach()
host.save(host.load() or {"gold": 0})

def serve(connection):
    for gold, _ in enumerate(connection.makefile()):
        connection.sendall(b"%d\\n" % gold)

listener = socket.create_server(host.address)
while True:
    threading.Thread(target=serve, args=listener.accept()[:1]).start()
"""
DIGGER = """
import socket
from failover.hosting import share_hosting
from failover.hosting.player import advice

advice.STALE_S, advice.ACTIVE_SECONDS_MIN = 4, 2
with share_hosting("org.example.dig", server="server.py") as hosting:
    with socket.create_connection(hosting.address) as connection:
        while True:
            connection.sendall(b"dig\\n")
            connection.recv(100)
            hosting.poll(0.1)
"""


def test_a_script_that_plays_on_after_its_last_save_is_named(start, tmp_path):
    (tmp_path / "server.py").write_text(RARE_SAVES, encoding="utf-8")
    start(DIGGER, "--players=1", "game.py").expect("server.py has been answering its players for 4 seconds")


def test_a_game_survives_a_kill_and_an_edit_and_leaves_nothing_behind(start, tmp_path, rooms_folder, observer):
    game = start(GAME, "game.py", "NAME", "--players", "NAMES")
    game.expect(
        "holds only 2 of the 3 players",
        r"1 Ada \| Ada has seat 0 of 2: \['Ada', '--players', 'NAMES'\]",
        r"2 Ben \| Ben has seat 1 of 2",
    )
    game.type("2 Zoë 一")
    game.expect(r"2 Ben \| Zoë 一 makes 1")
    game.type("k")
    number, name = (1, "Ada") if game.expect(r"Killed (\w+), the host")[1] == "Ada" else (2, "Ben")
    game.type("a alone")
    game.expect("alone makes 2")
    game.type("r")
    game.expect(f"{name} has seat {number - 1}")

    (tmp_path / "game.py").write_text("print(", encoding="utf-8")
    game.type("e")
    game.expect("SyntaxError", "Press r to restart")
    (tmp_path / "game.py").write_text(GAME.replace("+= 1", "+= 10"), encoding="utf-8")
    game.type("e")
    game.expect("Ada has seat 0", "Ben has seat 1")
    game.type("1 edited")
    game.expect("edited makes 12")
    game.type("n")
    game.expect("Ada has seat 0", "Ben has seat 1")
    game.type("1 new")
    game.expect("new makes 10")

    processes = game.descendants()
    game.type("q")
    assert game.wait(DEADLINE_S) == 0
    assert list(game.temporary.iterdir()) == []
    assert not rooms_folder.exists()
    assert observer.bound_ips() <= {"127.0.0.1", "::1"}
    wait_for(lambda: not any(map(is_running, processes)), "the players to exit")


WATCHER = """
import sys
from failover.hosting import share_hosting
from failover.rooms import Game, create_room

class Idle(Game[int]):
    id = "org.example.idle"

    def setup(self, ctx):
        return 0

if "room" in sys.argv:
    game = create_room(Idle, name="Me")
else:
    game = share_hosting(Idle.id, server="server.py")
while True:
    for event in game.poll(1):
        print(type(event).__name__)
"""


@pytest.mark.parametrize("kind", ["room", "script"])
def test_a_cut_pauses_a_game_of_two_until_the_network_is_restored(start, tmp_path, kind):
    (tmp_path / "server.py").write_text(readme.GOLD_SERVER, encoding="utf-8")
    game = start(WATCHER, "--players=2", "game.py", kind)
    game.expect("c: cut network")
    game.type("c 3")
    game.expect("No running player has the number 3")
    for cut, restore in (("c", "r"), ("c 2", "c 2")):
        game.type(cut)
        game.expect(r"Cut \w+'s network", r"Ada \| Paused", r"Ben \| Paused")
        game.type(restore)
        game.expect(r"Restored \w+'s network", r"Ada \| Resumed", r"Ben \| Resumed")


def test_players_in_the_terminal_get_through_a_rematch(start, tmp_path):
    source = (launched.GAME / "server.py").read_text(encoding="utf-8")
    (tmp_path / "server.py").write_text(source.replace(' clicks.")', ' clicks.", rematch=True)'), encoding="utf-8")
    play = launched.write_play(tmp_path, server="server.py")
    game = start(play.read_text(encoding="utf-8"), "--players=2", "game.py")
    game.expect(r"Ada \| client started", r"Ben \| client started")
    game.type("1 connect")
    game.type("1 send click")
    game.type("1 send end")
    game.expect(r"Ada \| .*took 1 clicks", r"Ben \| .*took 1 clicks", r"Ada \| .*/again", r"Ben \| .*/again")
    game.type("a /again")
    game.expect(r"Ada \| .*/start", r"Ben \| .*Waiting for Ada")
    game.type("1 /start")
    game.expect(r"Ada \| client started", r"Ben \| client started")
    game.type("2 connect")
    game.expect(r"Ben \| clicks 0")


@pytest.mark.skipif(sys.platform == "win32", reason="needs a pseudoterminal")
def test_single_keys_work_in_a_terminal_with_an_asyncio_game(start):
    import termios

    keyboard, terminal = os.openpty()
    try:
        before = termios.tcgetattr(terminal)
        source = (ROOT / "docs/examples/quiz.py").read_text(encoding="utf-8").replace("= 30", "= 3600")
        game = start(source, "-m", "game", stdin=terminal)
        game.expect(*(rf"{name} \| .*7 \* 8" for name in ("Ada", "Ben", "Cyn")))
        os.write(keyboard, b"\x1b[3~257\x7f6\r")  # Delete is ignored, and Backspace works
        game.expect(r"Cyn \| \{'Ben': 1\}")
        os.write(keyboard, b"\x1bk")
        game.expect(r"Killed \w+, the host", "is now the host")
        os.write(keyboard, b"q")
        assert game.wait(DEADLINE_S) == 0
        assert termios.tcgetattr(terminal) == before
    finally:
        os.close(keyboard)
        os.close(terminal)


@pytest.mark.long
def test_any_player_can_be_the_first_to_open_the_room_from_a_menu(start):
    game = start(
        f"input('Play? ')\n{GAME.replace('room.ready()', 'print(room.players)')}", "game.py", has_menu=True
    )
    game.expect(r"Ada \| Play\?", r"Ben \| Play\?", r"Cyn \| Play\?")
    game.type("2 yes")
    game.expect(r"Ben \| .*'Ben'", "holds only 2")
    game.type("1 yes")
    game.expect(r"Ada \| .*'Ben'.*'Ada'")


def test_stuck_players_end_when_the_command_is_killed(start):
    game = start("print('stuck')\nimport time\ntime.sleep(3600)", "-n", "2", "game.py", has_menu=True)
    game.expect(r"Ada \| stuck", r"Ben \| stuck")
    processes = game.descendants()
    game.kill()
    wait_for(lambda: not any(map(is_running, processes)), "the players to exit")
    assert list(game.temporary.iterdir()) == []


@pytest.mark.parametrize(
    ("program", "message"), [("game.py", "SyntaxError"), ("other.py", "cannot find other.py")]
)
def test_a_program_that_cannot_start_is_reported_once(start, program, message):
    game = start("print(", program)
    assert game.wait(DEADLINE_S) == 1
    assert game.output.count(message) == 1


def test_a_game_that_needs_more_players_says_how_to_get_them(start):
    game = start(GAME.replace("= 1, 2", "= 4, 6"), "--players", "1", "game.py")
    game.expect("A match needs 4 players or bots. For more players, pass --players 4")


WITH_GUESTS = GAME.replace("= 1, 2", "= 1, 3\n    guests = True").replace(
    "room.ready()", "print('entered with', len(room.players))\n    room.ready()"
)


def test_a_game_with_guests_leaves_a_seat_for_a_phone_and_waits_for_it(start):
    game = start(WITH_GUESTS.replace('name="Me"', 'name="Me", guest_bind="127.0.0.1"'), "game.py")
    game.expect("One seat is left for a phone", "Started Ada, Ben in")
    origin, code = game.expect(r"Ben \| .*(http://\S+)/(\w+)").groups()
    assert "entered" not in game.output
    body = json.dumps({"token": "5" * 32, "code": code, "name": "Pat"})
    with closing(HTTPConnection(origin.removeprefix("http://"), timeout=DEADLINE_S)) as connection:
        connection.request("POST", "/api/join", body)
        assert connection.getresponse().status == 200
    game.expect(r"Ada \| entered with 3", r"Ben \| entered with 3")

    game.type("n")
    game.expect("press s to skip", "Started Ada, Ben in")
    game.type("s")
    game.expect("Ada has seat 0 of 2", "Ben has seat 1 of 2")


@pytest.mark.long
def test_a_script_does_not_wait_for_a_phone(start):
    game = start(WITH_GUESTS, "game.py", stdin=subprocess.DEVNULL)
    game.expect("Ada has seat 0 of 2", "Ben has seat 1 of 2")


@pytest.mark.long
def test_an_explicit_number_of_players_may_fill_the_seats_of_a_game_with_guests(start):
    game = start(WITH_GUESTS, "--players", "3", "game.py")
    game.expect("Cyn has seat 2 of 3")
    assert "for a phone" not in game.output


DEBUGGED = """
from failover.rooms import Game, create_room, move, tick
from failover.rooms.session import options

options.BLOCKED_MAX_S = 0.5

class Count(Game[list[float]]):
    id = "org.example.count"

    def setup(self, ctx):
        return [0]

    @tick(10)
    def update(self, state, ctx, dt):
        state[0] += dt

    @move
    def inspect(self, state, ctx):
        breakpoint()
        return "inspected"

with create_room(Count, name="Me") as room:
    room.ready()
    while room.phase != "playing" or not room.survives_crash:
        room.poll(timeout=1)
    if room.seat == 1:
        print(room.send(Count.inspect).result(), "by", room.host_name)
    while True:
        room.poll(timeout=1)
"""


def test_a_breakpoint_in_the_rules_gets_the_typed_lines_and_does_not_move_the_host(start):
    overlay = "from failover.ui.terminal import Overlay; Overlay(room, lobby=False); room.ready()"
    game = start(DEBUGGED.replace("room.ready()", overlay), "game.py")
    game.expect(r"1 Ada \| \(Pdb\)")
    game.type("1 !import time; time.sleep(3); print(6 * 7000)")  # outlasts BLOCKED_MAX_S
    game.expect(r"(?s)42000.*\(Pdb\)")
    game.type("1 continue")
    game.expect("inspected by Ada")
    assert "cannot host or respond" not in game.output
