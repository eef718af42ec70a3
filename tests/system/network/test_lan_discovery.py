"""Tests LAN discovery with real sockets: short codes, listings, and reconnecting after addresses change."""

import json
import signal
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import pytest

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.network.support.namespaces import run
from tests.system.support.program import Program

MEMBER = """
import json, sys, threading, trio, failover
from tests.support.tally import Tally
options = json.loads(sys.argv[1])
code = options.pop("gives_code", False)
async def main():
    async with failover.open_member(Tally(), **options) as member:
        print(json.dumps({"open": member.id.hex(), "code": await member.short_code() if code else ""}), flush=True)
        while True:
            members = member.status().members
            sees, voters = sum(e.is_connected for e in members), sum(e.kind == "voter" for e in members)
            print(json.dumps({"sees": sees, "voters": voters}), flush=True)
            await trio.sleep(0.2)
trio.run(main)
"""


@contextmanager
def member(lan: Any, place: int, program: str = MEMBER, **options: Any) -> Iterator[Any]:
    """Run a member in a namespace, and yield a function that reads its next line of JSON output."""
    command = [*lan.inside(place), sys.executable, "-c", program, json.dumps(options)]
    with Program(*command, cwd=ROOT, stderr=None) as process:
        yield lambda: json.loads(process.next_line()[0])
        process.stop(signal.SIGTERM)


def test_a_member_joins_by_short_code_and_reconnects_after_both_addresses_change(lan, tmp_path):
    files = [str(tmp_path / f"{number}.db") for number in (0, 1)]
    with member(lan, 0, storage=files[0], create=True, name="Ada", gives_code=True) as ada:
        code = ada()["code"]
        with member(lan, 1, storage=files[1], ticket=code, name="Bob") as bob:
            assert bob()["open"]
            wait_for(lambda: bob() == {"sees": 2, "voters": 2}, "two voters")
    for place in (0, 1):
        run("ip", "-n", lan.namespaces[place], "addr", "flush", "dev", "eth0")
        run("ip", "-n", lan.namespaces[place], "addr", "add", f"10.77.0.{101 + place}/24", "dev", "eth0")
    with member(lan, 0, storage=files[0]) as ada, member(lan, 1, storage=files[1]) as bob:
        for each in (ada, bob):
            wait_for(lambda read=each: read().get("sees") == 2, "the members to find each other")


LOBBY = """
import json, sys, trio, failover
from tests.support.tally import Tally
options = json.loads(sys.argv[1])
async def main():
    while "create" not in options and "ticket" not in options:
        for game in await failover.listed_games():
            options["ticket"] = game.code
    async with failover.open_member(Tally(), **options) as member:
        if "create" in options:
            await member.short_code(uses=9, listed="Lobby")
        while True:
            voters = sum(each.votes for each in member.status().members)
            code = member.invitation and member.invitation.code
            print(json.dumps({"code": code, "voters": voters}), flush=True)
            await trio.sleep(0.2)
trio.run(main)
"""


def code_of(read: Any) -> str:
    return wait_for(lambda: read()["code"], "the short code")


def test_a_listed_game_can_be_joined_after_its_computer_changes_networks(lan):
    with member(lan, 0, LOBBY, create=True) as ada:
        code = code_of(ada)
        for place in (0, 1):
            run("ip", "-n", lan.namespaces[place], "addr", "flush", "dev", "eth0")
            run("ip", "-n", lan.namespaces[place], "addr", "add", f"10.88.0.{101 + place}/24", "dev", "eth0")
        with member(lan, 1, LOBBY) as bob:
            assert code_of(bob) == code


@pytest.mark.long
def test_a_listed_game_can_be_joined_after_the_member_that_listed_it_is_killed(lan):
    with ExitStack() as founder, ExitStack() as guests:
        ada = founder.enter_context(member(lan, 0, LOBBY, create=True))
        code = code_of(ada)
        for place in (1, 2):
            read = guests.enter_context(member(lan, place, LOBBY))
            assert code_of(read) == code
        wait_for(lambda: ada()["voters"] == 3, "three voters")
        founder.close()
        with member(lan, 0, LOBBY) as dora:
            assert code_of(dora) == code
