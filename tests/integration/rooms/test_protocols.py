"""A room stays usable for released libraries, unless its game needs protocol 4.

tests/system/processes/test_released_rooms.py runs the real releases.
"""

import pytest
import trio

import failover
from failover import NotAdmitted
from failover.rooms import OutOfSync, RoomClosed, move, saved_rooms, stored
from failover.rooms.host.host_clock import HostClock
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.versions import FIELDS_VERSION, PROTOCOL_VERSION
from failover.rooms.session import runtime
from failover.worlds.annotated.conversion import decode_untrusted
from tests.unit.rooms.support.loops import Idle

OFTEN = failover.Settings(timing=failover.Timing(snapshot_entries=20, kept_entries=5))


class Before(Idle):
    state_types = ()
    join_in_progress = True

    @move
    def step(self, track, ctx):
        track.ticks += 1
        return track.ticks


class Bullet:
    count = 0


class After(Before):
    """The same game with an entry that needs protocol 4."""

    state_types = (stored(Bullet, "count"),)


class Removed(Before):
    """The entry is gone again. Dropping its variable takes a new version."""

    version = 2


@pytest.fixture
def open_old(party, monkeypatch):
    """Open a room as a member that announces protocol 3."""

    class OldMachine(RoomMachine):
        version = PROTOCOL_VERSION

    async def open_old(*args, game=Before):
        with monkeypatch.context() as patch:
            patch.setattr(runtime, "RoomMachine", OldMachine)
            return await party.open(game, *args)

    return open_old


async def resume(party, game, laptop, name):
    (room,) = [each for each in saved_rooms(game) if each.name == name]
    return await party.open(game, name, room, at=laptop.transport.address)


def view_of(laptop):
    return laptop.room._link.member.state


def has_fake_names(laptop):
    return b"not a player's name" in view_of(laptop).encoded


async def test_an_unchanged_game_admits_an_old_member_after_a_period_without_any(party, open_old):
    ada, ben, _ = await party.match(Before)
    await ada.close()
    await trio.sleep(10)
    dev = await open_old("Dev", ben.room.ticket)
    assert await dev.room.send(Before.step) == 1
    assert has_fake_names(dev)


@pytest.mark.parametrize("moves", [1, 50], ids=["log", "snapshot"])
async def test_a_room_of_protocol_4_stays_usable_when_its_game_no_longer_needs_that(party, open_old, moves):
    ada = await party.open(After, "Ada", settings=OFTEN)
    assert not has_fake_names(ada)
    await ada.room.start()
    for _ in range(moves):
        await ada.room.send(After.step)
    await ada.close()
    ada = await resume(party, Removed, ada, "Ada")
    ben = await party.open(Removed, "Ben", ada.room.ticket)
    assert await ben.room.send(Before.step) == moves + 1
    with pytest.raises(NotAdmitted, match="older failover library"):
        await open_old("Cyn", ada.room.ticket, game=Removed)


async def resume_without_ben(party, open_old):
    ada = await open_old("Ada")
    ben = await open_old("Ben", ada.room.ticket)
    await ada.room.start()
    await ben.room.send(Before.step)
    await ben.close()
    await ada.close()
    ada = await resume(party, After, ada, "Ada")
    assert await ada.room.send(After.step) == 2
    assert decode_untrusted(view_of(ada).encoded)["version"] == FIELDS_VERSION
    return ada, ben


async def test_a_room_switches_between_two_moves_when_its_last_old_member_has_updated(party, open_old):
    ada, ben = await resume_without_ben(party, open_old)
    with pytest.raises(NotAdmitted, match="older failover library"):
        await open_old("Cyn", ada.room.ticket)
    cyn = await party.open(After, "Cyn", ada.room.ticket)
    replies = []
    async with trio.open_nursery() as nursery:
        nursery.start_soon(resume, party, After, ben, "Ben")
        while has_fake_names(cyn):
            assert len(replies) < 5000
            replies.append(cyn.room.send(After.step))
            await trio.sleep(0.002)
    assert [await each for each in replies] == list(range(3, 3 + len(replies)))
    ben = party.laptops[-1]
    await trio.sleep(5)
    await ada.crash()
    assert await ben.room.send(After.step) == 3 + len(replies)
    assert not ben.seen(OutOfSync, RoomClosed)


async def test_a_room_switches_when_its_last_old_member_is_kicked(party, open_old):
    ada, _ = await resume_without_ben(party, open_old)
    await ada.room.kick("Ben")
    await ada.until(lambda room: not has_fake_names(ada))


async def test_removing_the_entry_before_the_switch_lets_old_members_back_in(party, open_old):
    ada, _ = await resume_without_ben(party, open_old)
    await ada.close()
    ada = await resume(party, Removed, ada, "Ada")
    cyn = await open_old("Cyn", ada.room.ticket, game=Removed)
    assert await cyn.room.send(Before.step) == 3
    assert decode_untrusted(view_of(cyn).encoded)["version"] == Removed.version


class Patient(Idle):
    stop_clock_on_resume = True

    @move
    def read_clock(self, track, ctx):
        return ctx.time


async def lag_s(laptop):
    """Return how far `ctx.time` would jump, and how early the timers would fire, under a 0.3.0 host."""
    reading = await laptop.room.send(Patient.read_clock)
    return view_of(laptop).room.time - reading


async def test_the_clusters_time_stops_with_the_clock_across_a_migration_and_a_resume(party):
    ada, ben = await party.match(Patient, ("Ada", "Ben"))
    await ben.room.send(Patient.pause)
    await trio.sleep(8)
    await ada.close()
    await trio.sleep(8)
    assert await lag_s(ben) == pytest.approx(0, abs=0.01)
    await ben.room.send(Patient.unpause)
    await ben.close()
    ben = await resume(party, Patient, ben, "Ben")
    stopped_at = await ben.room.send(Patient.read_clock)
    await trio.sleep(8)
    await ben.room.send(Patient.unpause)
    await trio.sleep(3)
    assert await ben.room.send(Patient.read_clock) == pytest.approx(stopped_at + 3, abs=0.05)
    assert await lag_s(ben) == pytest.approx(0, abs=0.01)


async def test_a_saved_offset_neither_moves_the_clock_nor_outlasts_its_match(party, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(HostClock, "hold", lambda clock, is_held: None)  # as in 0.4.0
        (ada,) = await party.match(Patient, ("Ada",))
        await ada.room.send(Patient.pause)
        await trio.sleep(8)
        stopped_at = await ada.room.send(Patient.read_clock)
        await ada.close()
    ada = await resume(party, Patient, ada, "Ada")
    await trio.sleep(20)
    await ada.room.send(Patient.unpause)
    assert await ada.room.send(Patient.read_clock) == pytest.approx(stopped_at, abs=0.05)
    assert await lag_s(ada) == pytest.approx(8, abs=0.1)
    await ada.room.send(Patient.finish)
    await ada.room.start()
    assert await lag_s(ada) == pytest.approx(0, abs=0.01)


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
