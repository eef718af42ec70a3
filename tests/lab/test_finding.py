"""Tests LAN discovery with real sockets: joining by short code, and reconnecting after both addresses change."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.lab.namespaces import run
from tests.waiting import DEADLINE_S, wait_for

ROOT = Path(__file__).parents[2]
MEMBER = """
import json, sys, threading, trio, failover
from tests.unit.node.tally import Tally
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
def member(lan: Any, place: int, **options: Any) -> Iterator[Any]:
    """Run a member in a namespace, and yield a function that reads its next line of JSON output."""
    command = [*lan.inside(place), sys.executable, "-c", MEMBER, json.dumps(options)]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, cwd=ROOT)

    def next_line() -> dict[str, Any]:
        line = process.stdout.readline()
        assert line, "the member process exited"
        return json.loads(line)

    try:
        yield next_line
    finally:
        process.terminate()
        process.wait(DEADLINE_S)
        process.stdout.close()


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
