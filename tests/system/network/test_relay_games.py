"""Hexhold, a room game and sidecars play between homes behind NATs, through a real relay."""

import shutil
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from demo_game.play import journal
from demo_game.play.network_text import ONLY_LINK
from demo_game.showcase.verdict import judge
from failover import sidecar
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.network.support.homes import Router
from tests.system.network.support.laptops import start_python
from tests.system.network.support.miniupnpd import miniupnpd
from tests.system.network.support.relayed_cluster import RelayProcess
from tests.system.support.program import Program

pytestmark = pytest.mark.usefixtures("relaxed_timing")

CODE = r"\w{4}-\w{4}-\w{4}"
HEXHOLD = ("-m", "demo_game")

ROOM_GAME = """
import sys
from failover.rooms import Game, create_room, join_room, move

class Tally(Game[list[str]]):
    id = "org.example.tally"
    min_players = 3

    def setup(self, ctx):
        return []

    @move
    def say(self, words, ctx, word: str) -> None:
        words.append(word)

name, relay, *code = sys.argv[1:]
options = {"name": name, "relay": relay or None}
with join_room(Tally, code[0], **options) if code else create_room(Tally, **options) as room:
    print("code", room.code)
    if room.phase == "lobby":
        room.ready()
    while room.phase != "playing":
        room.poll(timeout=0.1)
    print("playing")
    for line in sys.stdin:
        room.send(Tally.say, word=line.strip()).result()
        while line.strip() not in room.view:
            room.poll(timeout=0.1)
        print("seat", room.seat, "sees", *room.view)
"""

SIDECAR_GAME = """
import asyncio, json, sys
from failover_client import SidecarGame

class Echo(SidecarGame):
    def apply(self, command):
        print("applied", command["body"])

    def on_message(self, message):
        if message["type"] == "relay":
            print("relay", message["name"], message["is_connected"])

async def main():
    game = Echo()
    await game.start(*sys.argv[1:])
    while line := await asyncio.to_thread(sys.stdin.readline):
        message = json.loads(line)
        print(message["type"], await game.ask(message.pop("type"), **message))

asyncio.run(main())
"""


class Internet:
    """Three homes, and a relay that requires an access key."""

    def __init__(self, stack: ExitStack, homes, folder: Path) -> None:
        self._stack, self.folder, self.homes = stack, folder, homes
        *self.places, server = homes.members
        self.server = stack.enter_context(RelayProcess([*server.prefix, "env", "FAILOVER_RELAY_KEY=sesame"]))
        self.address, self.relay = server.address, f"sesame@{server.address}"

    def run(self, home: int, *arguments: str, **environment: str) -> Program:
        return self._stack.enter_context(start_python(self.places[home].prefix, arguments, environment))

    def hexhold(self, home: int, name: str, *arguments: str, **environment: str) -> Program:
        files = (f"--{kind}={self.folder / name}.{kind}" for kind in ("data", "report", "log"))
        return self.run(home, *HEXHOLD, *arguments, "--name", name, *files, **environment)

    def sidecar_game(self, home: int, *arguments: str) -> Program:
        clients = str(Path(sidecar.__file__).parent / "clients")
        return self.run(home, "-c", f"import sys; sys.path.append({clients!r})\n{SIDECAR_GAME}", *arguments)

    def has_moved(self, name: str, since: float) -> bool:
        """Return whether a Hexhold bot has received several replies after the time `since`."""
        path = self.folder / f"{name}.report"
        records = journal.read(path) if path.exists() else ()
        return sum(each["kind"] == "answer" and each["time"] > since for each in records) > 5


@pytest.fixture
def open_internet(open_homes, tmp_path):
    with ExitStack() as stack:
        yield lambda *routers: Internet(stack, open_homes(*routers, Router.NONE), tmp_path)


@pytest.fixture
def internet(open_internet):
    return open_internet(Router.CONE, Router.RANDOM, Router.RANDOM)


@pytest.mark.long
def test_hexhold_players_in_three_homes_join_by_code_and_outlive_the_host(internet, observer):
    fast = ("--pace", "0.02", "--heartbeat", "0.05")
    ada = internet.hexhold(0, "Ada", "host", "--headless", "--players", "3", "--relay", internet.relay, *fast)
    code = ada.expect(rf"Short code: ({CODE})\nWorks over the internet")[1]
    players = {
        "Ada": ada,
        "Ben": internet.hexhold(1, "Ben", "bot", code, "--relay", internet.relay, *fast),
        "Cyn": internet.hexhold(2, "Cyn", "bot", code.lower(), *fast, FAILOVER_RELAY=internet.relay),
    }
    host = observer.wait_for_host().pid
    (victim,) = (name for name, each in players.items() if each.pid == host)
    players[victim].kill()
    killed = time.monotonic()
    wait_for(lambda: all(internet.has_moved(name, killed) for name in players.keys() - {victim}), "more moves")
    for name, player in players.items():
        assert "sesame" not in player.output + (internet.folder / f"{name}.log").read_text()


@pytest.mark.long
def test_the_terminal_reports_where_its_code_works_and_a_witness_joins_with_it(internet):
    ada = internet.hexhold(0, "Ada", "host", "--terminal", "--relay", internet.relay)
    code = ada.expect(rf"Players anywhere can join with the code:  ({CODE})\n  Works over the internet")[1]
    internet.hexhold(1, "Ben", "join", code, "--terminal", "--relay", internet.relay)
    witness = internet.run(2, *HEXHOLD, "witness", code, f"--data={internet.folder}/w", "--relay", internet.relay)
    witness.expect("Voting as a witness for Ada and Ben")
    internet.server.kill()
    ada.expect("Works only on this network right now: the relay is not responding")


@pytest.mark.long
def test_hexhold_names_the_cause_of_a_failed_join(internet):
    ada = internet.hexhold(0, "Ada", "host", "--headless", "--relay", internet.relay)
    code = ada.expect(rf"Short code: ({CODE})")[1]
    other = next(each for each in "123" if each not in (code[0], code[-1]))
    attempts = {
        "Or set the host's relay with --relay": (code,),
        "did not accept the access key": (code, "--relay", f"wrong@{internet.address}"),
        "This code is wrong": (code[:-1] + other, "--relay", internet.relay),
        "No game on the relay": (other + code[1:], "--relay", internet.relay),
    }
    bots = [internet.hexhold(1, f"Bot{n}", "bot", *how) for n, how in enumerate(attempts.values())]
    for words, bot in zip(attempts, bots, strict=True):
        assert bot.wait(DEADLINE_S) == 1
        assert words in bot.output and bot.output.count("\n") == 1


@pytest.mark.long
def test_hexhold_warns_when_one_player_is_the_only_link(open_internet):
    internet = open_internet(Router.NONE, Router.RANDOM, Router.RANDOM)
    ada = internet.hexhold(0, "Ada", "host", "--headless")
    ticket = ada.expect(r"Ticket: (\S+)\n")[1]
    guests = [internet.hexhold(home, f"Guest{home}", "join", ticket, "--terminal") for home in (1, 2)]
    for player in (ada, *guests):
        player.expect(f"Warning: {ONLY_LINK}")


def test_a_room_in_three_homes_outlives_its_host_who_then_returns_by_code(internet, observer):
    def start(home: int, relay: str, *code: str) -> Program:
        rooms = str(internet.folder / f"rooms-{home}")
        return internet.run(home, "-c", ROOM_GAME, f"Player {home}", relay, *code, FAILOVER_ROOMS=rooms)

    players = [start(0, internet.relay)]
    code = players[0].expect(f"code ({CODE})")[1]
    players += [start(home, internet.relay, code) for home in (1, 2)]
    seats = []
    for number, player in enumerate(players):
        player.expect(f"code {code}\nplaying")
        player.type(str(number))
        seats.append(player.expect(r"seat (\d) sees")[1])
    host = observer.wait_for_host().pid
    (victim,) = (home for home, each in enumerate(players) if each.pid == host)
    players[victim].kill()
    players[victim - 1].type("after")
    players[victim - 1].expect("sees 0 1 2 after\n")
    back = start(victim, "", code)  # the saved room knows its relay
    back.type("back")
    back.expect(f"seat {seats[victim]} sees 0 1 2 after back\n")


def test_sidecars_join_by_code_and_report_the_state_of_the_relay(internet):
    start = internet.sidecar_game
    ada, cyn = start(0, "--create", "--relay", internet.relay), start(2)
    ada.type('{"type": "short_code", "uses": 4}')
    code = ada.expect(f"short_code ({CODE})")[1]
    ben = start(1, "--ticket", code, "--relay", internet.relay)
    cyn.type(f'{{"type": "open", "ticket": "{code}", "relay": "{internet.relay}"}}')
    cyn.type('{"type": "request", "body": "hello"}')
    for game in (ada, ben, cyn):
        game.expect("applied hello")
        game.expect(f"relay {internet.address}:7790 True")

    def knows_the_code() -> bool:
        ben.type('{"type": "invitation"}')
        return f"'code': '{code}'" in ben.output

    wait_for(knows_the_code, "the code on a joiner")
    internet.server.kill()
    ada.expect(f"relay {internet.address}:7790 False")
    assert "sesame" not in ada.output + ben.output + cyn.output


def test_hexhold_and_sidecars_map_their_ports_on_request(internet, require, tmp_path):
    require(shutil.which("miniupnpd") is not None, "install the package miniupnpd-nftables")
    with miniupnpd(internet.places[0].home, tmp_path) as router:
        internet.hexhold(0, "Ada", "host", "--headless", "--port", "7001", "--map-port")
        internet.sidecar_game(0, "--create", "--udp-port", "7002", "--map-port")
        internet.sidecar_game(0, "--udp-port", "7003").type('{"type": "open", "create": true, "map_port": true}')
        wait_for(lambda: router.forwarded().keys() == {7001, 7002, 7003}, router.log)


@pytest.mark.long
def test_two_hexhold_players_in_different_homes_are_killed_in_turn(open_internet, observer):
    internet = open_internet(Router.CONE, Router.CONE)
    common = ("--relay", internet.relay, "--pace", "0.3", "--heartbeat", "0.05")
    commands = {
        "Ada": (0, "Ada", "host", "--headless", "--players", "2", "--map", "large", "--rounds", "99", *common)
    }
    players = {"Ada": internet.hexhold(*commands["Ada"])}
    commands["Ben"] = (1, "Ben", "bot", players["Ada"].expect(rf"Short code: ({CODE})")[1], *common)
    players["Ben"] = internet.hexhold(*commands["Ben"])

    def records(name):
        return list(journal.read(internet.folder / f"{name}.report"))

    def wait_for_moves(*names):
        since = time.monotonic()
        wait_for(lambda: all(internet.has_moved(name, since) for name in names), f"moves by {names}")

    for number in range(20):
        wait_for_moves(*players)
        wait_for(lambda: all(journal.survives_crash(records(name)) for name in players), "watchdogs")
        host = observer.wait_for_host(voters=2).name
        (guest,) = players.keys() - {host}
        victim, survivor = (guest, host) if number % 2 else (host, guest)
        players[victim].kill()
        wait_for_moves(survivor)
        players[victim] = internet.hexhold(*commands[victim])
    wait_for_moves(*players)
    for player in players.values():
        player.terminate()
        player.wait(DEADLINE_S)
    history = {name: records(name) for name in players}
    verdict = judge(history)
    assert (verdict.lost, verdict.doubled, verdict.orders_agree) == (0, 0, True)
    assert not [each for name in players for each in history[name] if each.get("event") == "QuorumLost"]
