"""A real room with a phone holds logind's idle lock, against a mock on a private bus."""

import os
import shutil
import subprocess
import sys

import httpx
import pytest

from failover.node.hosting import keep_awake
from tests.support.waiting import DEADLINE_S, wait_for

if sys.platform != "linux":
    pytest.skip("logind exists only on Linux", allow_module_level=True)

from tests.support.logind import MockLogind, private_bus

GAME = """
from failover.rooms import Game, create_room

class Quiz(Game[int]):
    id = "org.example.awake"
    guests = True
    guest_away_s = 0

    def setup(self, ctx):
        return 0

with create_room(Quiz, name="TV", bind="127.0.0.1", guest_bind="127.0.0.1", guest_port=0, relay="") as room:
    while not room.url:
        room.poll(0.1)
    print(room.url, flush=True)
    input()
input()
"""


@pytest.mark.long
def test_the_idle_lock_is_released_with_the_last_phone_and_with_the_room(require, tmp_path):
    require(shutil.which("dbus-daemon") is not None, "dbus-daemon is not installed")
    with (
        private_bus() as (address, _),
        MockLogind(address) as logind,
        httpx.Client(timeout=DEADLINE_S, trust_env=False, headers={"connection": "close"}) as phone,
        subprocess.Popen(
            [sys.executable, "-c", GAME],
            env=os.environ | {"DBUS_SYSTEM_BUS_ADDRESS": address, "XDG_DATA_HOME": str(tmp_path)},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as game,
    ):
        origin, _, code = game.stdout.readline().strip().rpartition("/")

        def post(path: str, **fields: object) -> bool:
            return phone.post(f"{origin}/api/{path}", json={"token": "a" * 32, **fields}).is_success

        def poll_until_locked() -> None:
            # The other inhibitor is the one with which every member delays a suspend.
            wait_for(lambda: post("poll", wait=False) and logind.inhibitors() == 2, "the idle lock")

        wait_for(lambda: post("join", name="Ann", code=code), "the phone's seat")
        poll_until_locked()
        wait_for(lambda: logind.inhibitors() == 1, "the release after the phone has stopped polling")
        assert ("idle", "block") in {(what, mode) for _, (what, _, _, mode) in logind.calls}
        poll_until_locked()
        print(file=game.stdin, flush=True)
        wait_for(lambda: logind.inhibitors() == 0, "the release after the room has closed")
        assert game.poll() is None
        print(file=game.stdin, flush=True)


def test_a_child_process_does_not_keep_the_idle_lock(require, monkeypatch):
    require(shutil.which("dbus-daemon") is not None, "dbus-daemon is not installed")
    with private_bus() as (address, _), MockLogind(address) as logind:
        monkeypatch.setenv("DBUS_SYSTEM_BUS_ADDRESS", address)
        with keep_awake._logind():
            wait_for(logind.inhibitors, "the idle lock")
            child = subprocess.Popen(["cat"], stdin=subprocess.PIPE, close_fds=False)
        with child:
            wait_for(lambda: logind.inhibitors() == 0, "the release of the idle lock")
