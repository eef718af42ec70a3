"""A game's events reach the players of a whole room."""

from dataclasses import dataclass

import pytest
import trio

from failover import Settings, Timing
from failover.rooms import (
    EventsMissed,
    GameEvent,
)
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol import event_log
from tests.unit.rooms.support.games import League

TWO = ["Ada", "Ben"]
OFTEN = Settings(timing=Timing(snapshot_entries=10, kept_entries=2))


def emitted(events):
    return [event.value for event in events if isinstance(event, GameEvent)]


class Welcoming(League):
    join_in_progress = True

    def on_join(self, journal, ctx):
        ctx.emit("welcome", to=ctx.player)

    def on_reconnect(self, journal, ctx):
        ctx.emit("welcome back", to=ctx.player)


async def test_an_arriving_player_gets_the_events_of_the_arrival_and_no_history(party):
    ada, _ = await party.match(Welcoming, TWO)
    await ada.room.send(League.announce, "early")
    cyn = await party.open(Welcoming, "Cyn", ada.room.code)
    assert cyn.emitted() == ["welcome"]
    await cyn.close()
    await ada.until(lambda room: not room.players[2].is_connected)
    await ada.room.send(League.announce, "meanwhile")
    cyn = await party.open(Welcoming, "Cyn", ada.room.code)
    await cyn.until(lambda room: room.players[2].is_connected)
    assert cyn.emitted() == ["welcome back"]
    await trio.sleep(2)
    await cyn.crash()  # the others do not notice before she is back
    cyn = await party.open(Welcoming, "Cyn", ada.room.code, at=cyn.transport.address)
    await ada.room.send(League.announce, "late")
    await cyn.until(lambda room: room.view.lines == ["late"])
    assert cyn.emitted() == ["late 0"]


async def test_an_event_arrives_in_the_same_poll_as_its_change(party):
    ada, ben = await party.match(League, TWO)
    for number in range(50):
        ada.room.send(League.announce, str(number))
        await trio.sleep(0.0007)
        events = ben.room.poll()
        assert emitted(events)[-1:] == ([f"{ben.room.view.lines[0]} 0"] if events else [])
    assert ben.room.view.lines != ["", ""]


@pytest.mark.parametrize("count", [1, 100], ids=["kept", "too many"])
async def test_a_player_who_catches_up_from_a_snapshot_gets_the_events_or_learns_of_the_gap(
    party, count, monkeypatch
):
    ada = await party.open(League, "Ada", settings=OFTEN)
    _, cyn = [await party.open(League, name, ada.room.code, settings=OFTEN) for name in ("Ben", "Cyn")]
    await trio.sleep(2)
    await ada.room.start()
    restore, restored = RoomMachine.restore, []
    monkeypatch.setattr(RoomMachine, "restore", lambda *call: restored.append(restore(*call)))
    party.air.cut.add(cyn.transport.address)
    for number in range(60):
        await ada.room.send(League.announce, str(number), count)
        await trio.sleep(0.2)
    party.air.cut.clear()
    await cyn.until(lambda room: room.view and room.view.lines[0] == "59")
    everything = ["match 1", *(f"{number} {at}" for number in range(60) for at in range(count))]
    events = cyn.seen(GameEvent, EventsMissed)
    assert restored
    if count == 1:
        assert events == [GameEvent(each) for each in everything]
    else:
        gap = events.index(EventsMissed())
        assert emitted(events) == everything[:gap] + everything[gap + 1 - len(events) :]
        assert len(events) > event_log.KEPT_MAX


@dataclass
class Other:
    number: int


async def test_an_event_of_a_type_that_this_program_lacks_is_reported_as_missed(party, caplog):
    ada = await party.open(League, "Ada")
    ben = await party.open(type("Edited", (League,), {"event_type": Other}), "Ben", ada.room.code)
    await ada.room.start()
    await ben.until(lambda room: room.phase == "playing")
    assert ben.seen(GameEvent, EventsMissed) == [EventsMissed()]
    assert "another event_type" in caplog.text
