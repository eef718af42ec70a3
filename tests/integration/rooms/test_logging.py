"""A room logs only what a player or an author can act on, and other members keep their logs."""

from __future__ import annotations

import logging
from dataclasses import replace
from pathlib import Path

import pytest
import trio

import failover
from failover.rooms import MovesDiscarded, log_filter, open_room
from tests.support.world import virtual_surroundings
from tests.unit.rooms.support.games import Diary


def warnings(caplog):
    return [each.getMessage() for each in caplog.records if each.levelno >= logging.WARNING]


@pytest.mark.parametrize("level", [logging.WARNING, logging.INFO])
async def test_a_kick_a_pause_a_split_and_a_rejoin_log_no_warning(party, caplog, level):
    caplog.set_level(level)
    ada, ben, _ = await party.match()
    await ada.room.kick(2)
    await trio.sleep(5)
    party.air.cut.add(ben.transport.address)
    for laptop in (ada, ben):
        await laptop.until(lambda room: room.is_paused)
        await laptop.room.continue_alone()
        await laptop.room.send(Diary.write, "alone")
    party.air.cut.clear()
    await ben.until(lambda room: room.is_split)
    await ben.room.rejoin()
    await ben.until(lambda room: ben.seen(MovesDiscarded))
    assert warnings(caplog) == []
    assert ("generation" in caplog.text) == (level == logging.INFO)


async def test_the_program_around_a_room_keeps_its_warnings(party, caplog):
    surroundings = virtual_surroundings(open_lan_sockets=party.lan.open)
    async with open_room(Diary, transport=party.air.transport(), surroundings=surroundings):
        log_as("divergence", "the states differ")
    assert warnings(caplog) == ["the states differ"]


def log_as(module, message, exc_info=None):
    log = logging.getLogger("failover")
    log.handle(log.makeRecord(log.name, logging.WARNING, f"failover/node/{module}.py", 1, message, (), exc_info))


async def test_a_traceback_is_kept_without_the_low_level_message(nursery, caplog):
    async def in_room(task_status):
        log_filter.filter_below(trio.lowlevel.current_task())
        log_as("server_runner", "the server function failed", (KeyError, KeyError("bug"), None))
        task_status.started()

    await nursery.start(in_room)
    assert warnings(caplog) == ["unexpected error in the room"]
    assert "KeyError: 'bug'" in caplog.text


async def test_a_blocked_port_and_a_full_disk_are_reported_once(party, caplog, monkeypatch):
    await party.open(Diary, "Ada", has_lan=False)
    status = failover.Member.status
    monkeypatch.setattr(failover.Member, "status", lambda self: replace(status(self), trouble="the disk is full"))
    await trio.sleep(5)
    assert [each.split(": ")[-1] for each in warnings(caplog)] == ["the port is taken", "the disk is full"]


def test_each_plain_module_exists_once():
    modules = [path.stem for path in Path(failover.__file__).parent.glob("n*/**/*.py")]
    assert [name for name in log_filter.PLAIN_MODULES if modules.count(name) != 1] == []
