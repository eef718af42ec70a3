"""A room logs only what a player or an author can act on, and other members keep their logs."""

import logging
from dataclasses import replace
from functools import partial

import pytest
import trio

import failover
from failover.logs import player_logger
from failover.node.runtime.disk_writer import InlineWriter
from failover.node.runtime.main_loop import MainLoop
from failover.rooms import MovesDiscarded, open_room
from failover.rooms.session import log_filter
from tests.support.tiers import long
from tests.support.world import virtual_surroundings
from tests.unit.rooms.support.games import Diary


def warnings(caplog):
    return [each.getMessage() for each in caplog.records if each.levelno >= logging.WARNING]


@pytest.mark.parametrize("level", [*long(logging.WARNING), logging.INFO])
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


async def test_a_setting_that_keeps_every_joiner_out_is_reported(party, caplog):
    await party.open(Diary, "Ada", settings=failover.Settings(confirm_identity=True))
    (warning,) = warnings(caplog)
    assert "confirm_identity" in warning


async def test_the_program_around_a_room_keeps_its_warnings(party, caplog):
    surroundings = virtual_surroundings(open_lan_sockets=party.lan.open)
    async with open_room(Diary, transport=party.air.transport(), surroundings=surroundings):
        logging.getLogger("failover").warning("the states differ")
    assert warnings(caplog) == ["the states differ"]


async def test_a_traceback_is_kept_without_the_low_level_message(nursery, caplog):
    async def in_room(task_status):
        log_filter.filter_below(trio.lowlevel.current_task())
        logging.getLogger("failover").warning("the server function failed", exc_info=KeyError("bug"))
        task_status.started()

    await nursery.start(in_room)
    assert warnings(caplog) == ["unexpected error in the game"]
    assert "KeyError: 'bug'" in caplog.text


async def test_a_blocked_port_and_a_full_disk_are_reported_once(party, caplog):
    ada = await party.open(Diary, "Ada", has_lan=False)
    await trio.sleep(2)
    ada.disk.fill()
    ada.room.ready()
    await trio.sleep(5)
    ada.disk.repair()
    assert [each.split(": ")[-1] for each in warnings(caplog)] == ["the port is taken", "the disk is full"]


async def test_a_warning_for_players_is_kept_whichever_file_logs_it(nursery, caplog):
    async def in_room(task_status):
        log_filter.filter_below(trio.lowlevel.current_task())
        player_logger().warning("the relay is down")
        logging.getLogger("failover").warning("the term has changed")
        task_status.started()

    await nursery.start(in_room)
    assert warnings(caplog) == ["the relay is down"]
    assert (caplog.records[0].name, caplog.records[0].funcName) == ("failover", "in_room")


async def test_a_warning_stays_off_the_terminal_if_a_completed_write_causes_it(party, caplog, monkeypatch):
    """The real disk writer calls back through trio's own task, which is not below the room's."""
    on_stored = MainLoop.on_stored

    def warn_when_stored(loop, number):
        logging.getLogger("failover").warning("the cluster has split")
        on_stored(loop, number)

    def open_writer(storage, stored, failed, troubled):
        return InlineWriter(storage, partial(trio.lowlevel.current_trio_token().run_sync_soon, stored))

    monkeypatch.setattr(MainLoop, "on_stored", warn_when_stored)
    caplog.set_level(logging.INFO)
    surroundings = replace(virtual_surroundings(open_lan_sockets=party.lan.open), open_writer=open_writer)
    async with open_room(Diary, transport=party.air.transport(), surroundings=surroundings):
        assert "the cluster has split" in caplog.text
    assert warnings(caplog) == []
