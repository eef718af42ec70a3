"""The previous release never hosts a world that an in-process server has ended."""

import os
import sys

import pytest

from tests.support.paths import ROOT
from tests.support.releases import PREVIOUS
from tests.support.waiting import wait_for
from tests.system.support.program import Program

PLAYER = """
import os, sys
from pathlib import Path
from failover import BecomeHost
from failover.hosting import share_hosting

name, code, trigger = sys.argv[1:]
with share_hosting("org.example.end", name=name, code=code or None, bind="127.0.0.1") as hosting:
    epoch = None
    has_ticket = False
    while not hosting.is_closed:
        for event in hosting.poll(0.05):
            print(type(event).__name__, event, flush=True)
            if isinstance(event, BecomeHost):
                epoch = event.epoch
                hosting.save(hosting.load() or ["world"], epoch).result()
        if hosting.ticket and not has_ticket:
            has_ticket = True
            print("ticket", hosting.ticket, flush=True)
        if epoch and Path(trigger).exists():
            hosting.end("Ada wins.", epoch).result()
            print("has ended", flush=True)
            epoch = None
"""


@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize("release", [PREVIOUS])
def test_a_released_member_is_locked_out_and_shows_the_end_once_updated(released, tmp_path):
    trigger = tmp_path / "end"

    def start(name, library, code=""):
        environment = os.environ | {"PYTHONPATH": str(library)}
        return Program(sys.executable, "-P", "-c", PLAYER, name, code, trigger, env=environment)

    with start("Ada", ROOT) as ada:
        ticket = ada.expect(r"ticket (\S+)\n")[1]
        with start("Ben", released, ticket) as ben:
            ben.expect("HostChanged")
            trigger.touch()
            ada.expect("RoomClosed Ada wins.")
            ben.expect("RoomClosed .*Update the game")
            wait_for(lambda: None not in (ada.poll(), ben.poll()), "both to exit")
            assert "BecomeHost" not in ben.output

    with start("Ben", released, ticket) as ben:
        ben.expect("Update the game")
        assert "BecomeHost" not in ben.output
    with start("Ben", ROOT, ticket) as ben, start("Ada", ROOT, ticket) as ada:
        ben.expect("RoomClosed Ada wins.")
        assert "BecomeHost" not in ben.output + ada.output
