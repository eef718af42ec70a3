"""Neither another user of the computer nor a program without `server` gets into a server script's game."""

import json
import os
import subprocess
import sys

import pytest

from tests.support.paths import ROOT
from tests.support.releases import PREVIOUS
from tests.system.support.program import Program
from tests.system.support.script_game import ScriptGame

CALLER = """
import encodings.idna  # the other user may be unable to read the standard library
import os, socket, sys

os.setuid(int(sys.argv[2]))
address = "127.0.0.1", int(sys.argv[1])
with socket.create_connection(address) as hasty:
    hasty.sendall(b"add hasty-" + sys.argv[2].encode() + b"\\n")
with socket.socket(type=socket.SOCK_DGRAM) as udp, socket.create_connection(address) as tcp:
    udp.sendto(b" sent", address)
    try:
        tcp.sendall(b"status\\n")
        print("TCP", b"Ada" in tcp.recv(1000))
    except ConnectionError:
        print("TCP", False)
    udp.settimeout(60 if os.getuid() == 0 else 0.5)
    try:
        print("UDP", udp.recv(100) == b"Ada sent")
    except TimeoutError:
        print("UDP", False)
sys.stdin.read()
"""
DIRECT = """
import json, sys
from failover import BecomeHost, FailoverError
from failover.hosting import share_hosting

try:
    with share_hosting("org.example.script", bind="127.0.0.1", **json.loads(sys.argv[1])) as hosting:
        print("ticket:", hosting.ticket)
        for event in hosting.poll(timeout=60) if "code" not in sys.argv[1] else ():
            if isinstance(event, BecomeHost):
                hosting.save({"words": ["direct"], "seats": {}}, event.epoch).result()
                print("saved")
        sys.stdin.read()
except FailoverError as error:
    print(f"{type(error).__name__}: {error}")
"""


@pytest.fixture
def game(relaxed_timing):
    with ScriptGame(bind="127.0.0.1") as game:
        yield game


def start_direct(library, **options):
    environment = os.environ | {"PYTHONPATH": str(library)}
    return Program(sys.executable, "-u", "-c", DIRECT, json.dumps(options), env=environment, cwd=library)


def test_another_user_of_the_computer_cannot_play_as_this_player(game, require):
    require(os.geteuid() == 0, "needs root, to act as another user")
    ada = game.start("Ada")

    def call_as(uid):
        command = sys.executable, "-u", "-c", CALLER, str(ada.address[1]), str(uid)
        return game.enter_context(Program(*command, stderr=subprocess.STDOUT)).expect(r"TCP (\w+)\nUDP (\w+)\n")

    assert call_as(0).groups() == ("True", "True")
    assert call_as(4321).groups() == ("False", "False")
    ada.expect("refused a local client that may belong to another user")
    assert "hasty-4321" not in ada.ask("add own")


def test_a_game_that_adopts_a_script_keeps_its_save_but_only_in_a_new_version(game, library_of):
    released = library_of(PREVIOUS)
    with start_direct(released, name="Ada") as old:
        game.code = old.expect(r"ticket: (\S+)\n")[1]
        old.expect("saved")
        game.launch("Ben").expect("WrongVersion: .* does not pass `server`.* set version=2")
        old.finish()
    game.launch("Ada").expect("WrongVersion: .* does not pass `server`.* The saved game is unchanged")

    ada = game.start("Ada", version=2)
    assert ada.ask("add script") == ["direct", "migrated-from-1", "script"]
    for name, library, refusal in (
        ("Cyn", released, "NotAdmitted: .*update the game"),
        ("Dev", ROOT, "WrongVersion: .*Install (the same|that) release"),
    ):
        with start_direct(library, name=name, code=ada.status()["code"], version=2) as direct:
            direct.expect(refusal)
    assert ada.ask("add still")[-1] == "still"
