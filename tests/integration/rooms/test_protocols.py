"""A host upgrades an older room to its own protocol, and a member that lacks it is asked to update.

tests/system/processes/test_released_rooms.py runs the real releases.
"""

from contextlib import contextmanager

import pytest
import trio

import failover
from failover import NotAdmitted
from failover.rooms import RoomClosed, move, saved_rooms
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.versions import PROTOCOL_VERSION
from failover.rooms.session import runtime
from tests.unit.rooms.support.loops import Idle

OFTEN = failover.Settings(timing=failover.Timing(snapshot_entries=20, kept_entries=5))


class Stepping(Idle):
    join_in_progress = True

    @move
    def step(self, track, ctx):
        track.ticks += 1
        return track.ticks


class OldMachine(RoomMachine):
    """Announces protocol 3, as 0.4.0 does."""

    version = PROTOCOL_VERSION - 1
    cluster_version_min = 1


@pytest.fixture
def as_old(monkeypatch):
    """Return a context in which the members that open or start to host are old ones."""

    @contextmanager
    def as_old():
        with monkeypatch.context() as patch:
            patch.setattr(runtime, "RoomMachine", OldMachine)
            patch.setattr("failover.rooms.machine.PROTOCOL_VERSION", OldMachine.version)
            patch.setattr("failover.rooms.host.server.PROTOCOL_VERSION", OldMachine.version)
            yield

    return as_old


async def resume(party, game, laptop, name, **options):
    (room,) = [each for each in saved_rooms(game) if each.name == name]
    return await party.open(game, name, room, at=laptop.transport.address, **options)


def view_of(laptop):
    return laptop.room._link.member.state


async def resume_without_ben(party, as_old):
    with as_old():
        ada = await party.open(Stepping, "Ada")
        ben = await party.open(Stepping, "Ben", ada.room.ticket)
        await ada.room.start()
        await ben.room.send(Stepping.step)
        await ben.close()
        await ada.close()
    return await resume(party, Stepping, ada, "Ada", settings=OFTEN), ben


async def test_an_old_newcomer_is_refused_although_an_absent_member_is_old_too(party, as_old):
    ada, _ = await resume_without_ben(party, as_old)
    with pytest.MonkeyPatch.context() as patch, pytest.raises(NotAdmitted, match=r"older failover .* must update"):
        patch.setattr(runtime, "RoomMachine", OldMachine)
        await party.open(Stepping, "Cyn", ada.room.ticket)


@pytest.mark.parametrize("moves", [1, 50], ids=["log", "snapshot"])
async def test_an_old_member_is_asked_to_update_and_keeps_the_seat(party, as_old, moves):
    ada, ben = await resume_without_ben(party, as_old)
    for _ in range(moves):
        await ada.room.send(Stepping.step)
    with as_old():
        ben = await resume(party, Stepping, ben, "Ben")
        await ben.until(lambda room: room.is_closed)
    assert "update the game" in str(*ben.seen(RoomClosed))
    await ben.close()
    ben = await resume(party, Stepping, ben, "Ben")
    assert await ben.room.send(Stepping.step) == moves + 2
    assert ben.room.seat == 1


class Patient(Idle):
    stop_clock_on_resume = True

    @move
    def read_clock(self, track, ctx):
        return ctx.time


async def test_a_stopped_clock_keeps_its_reading_across_a_migration_and_a_resume(party):
    ada, ben = await party.match(Patient, ("Ada", "Ben"))
    await ben.room.send(Patient.pause)
    stopped_at = await ben.room.send(Patient.read_clock)
    await trio.sleep(8)
    await ada.close()
    await trio.sleep(8)
    await ben.room.send(Patient.unpause)
    assert await ben.room.send(Patient.read_clock) == pytest.approx(stopped_at, abs=0.05)
    await ben.close()
    ben = await resume(party, Patient, ben, "Ben")
    await trio.sleep(8)
    await ben.room.send(Patient.unpause)
    await trio.sleep(3)
    await ben.room.send(Patient.finish)
    await ben.room.start()
    assert await ben.room.send(Patient.read_clock) == pytest.approx(stopped_at + 3, abs=0.1)


async def test_the_wait_for_a_guest_continues_while_the_clock_is_stopped(wifi):
    class WithGuests(Idle):
        guests = True
        guest_away_s = 10

    screen = await wifi.screen("TV", game=WithGuests)
    ann = await wifi.guest(screen, "Ann", stays_awake=False)
    await screen.room.start()
    await ann.poll(wait=False)
    await ann.move("pause")
    await screen.until(lambda room: room.is_clock_stopped and view_of(screen).room.expired)
