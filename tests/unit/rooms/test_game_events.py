"""Each player gets the events of `ctx.emit` once and in order, with the change that caused them."""

from __future__ import annotations

from dataclasses import dataclass

import pytest
import trio

from failover import Settings, Timing, UsageError
from failover.rooms import (
    EventsMissed,
    GameEvent,
    InvalidMove,
    LocalRoom,
    PhaseChanged,
    StateChanged,
    event_log,
    move,
)
from failover.rooms.machine import RoomMachine
from tests.unit.rooms.support.games import Diary, League, Said

TWO = ["Ada", "Ben"]
OFTEN = Settings(timing=Timing(snapshot_entries=10, kept_entries=2))


def in_virtual_time(test):
    return pytest.mark.slow(pytest.mark.virtual_time(test))


def emitted(events):
    return [event.value for event in events if isinstance(event, GameEvent)]


def test_events_are_ordered_among_the_phase_changes():
    room = LocalRoom(League, TWO, start=False)
    room.send(0, League.chat, "before")
    room.start()
    room.send(0, League.win)
    room.send(0, League.chat, "after")
    assert room.poll(1) == [
        GameEvent(Said("Ada", "before")),
        PhaseChanged("playing"),
        GameEvent("match 1"),
        GameEvent("won"),
        PhaseChanged("over"),
        GameEvent(Said("Ada", "after")),
        StateChanged(),
    ]
    assert room.poll(1) == []


def test_a_private_event_reaches_only_its_recipient():
    room = LocalRoom(League, TWO)
    room.join("Cyn", plays=False)
    room.send("Cyn", League.chat, "psst", to=1)
    room.send("Cyn", League.chat, "hello")
    texts = [[each.text for each in emitted(room.poll(name)) if each != "match 1"] for name in (*TWO, "Cyn")]
    assert texts == [["hello"], ["psst", "hello"], ["hello"]]


def test_a_rejected_move_emits_nothing():
    room = LocalRoom(League, TWO)
    with pytest.raises(InvalidMove):
        room.send(0, League.announce, "invalid")
    room.send(0, League.announce, "valid")
    assert emitted(room.poll(0)) == ["match 1", "valid 0"]


class Script(League):
    @move
    def run(self, journal, ctx, code: str):
        exec(code)


class Undeclared(Diary):
    run = Script.run


@pytest.mark.parametrize(
    ("game", "code", "message"),
    [
        (Script, "ctx.emit(Said('Ada', 7))", "event.text must be a str, got 7"),
        (Script, "ctx.emit(7)", "event must be Said or str, got 7"),
        (Script, "ctx.emit(Said('Ada', 'x' * 70_000))", "event.text is too large: 70,0.. bytes"),
        (Script, "for _ in range(257): ctx.emit('')", "at most 256 events"),
        (Script, "for _ in range(2): ctx.emit('x' * 40_000)", "60,000 bytes in all"),
        (Script, "ctx.emit('', to=2)", "seat from 0 to 1, got 2"),
        (Script, "ctx.emit('', to=-1)", "a spectator has no seat"),
        (Script, "ctx.emit('', to='Ben')", "seat from 0 to 1, got 'Ben'"),
        (Undeclared, "ctx.emit(Said('', ''))", "event is a Said.*; set Undeclared.event_type"),
    ],
)
def test_a_faulty_event_is_explained(game, code, message):
    with pytest.raises(UsageError, match=message):
        LocalRoom(game, TWO).send(0, game.run, code)


def test_recipients_can_be_seats_players_or_no_one():
    room = LocalRoom(Script, [*TWO, "Cyn"])
    room.send(0, Script.run, "ctx.emit('a', to={0, 2}); ctx.emit('b', to=ctx.players[1:]); ctx.emit('c', to=[])")
    assert [emitted(room.poll(seat))[1:] for seat in range(3)] == [["a"], ["b"], ["a", "b"]]


class Welcoming(League):
    join_in_progress = True

    def on_join(self, journal, ctx):
        ctx.emit("welcome", to=ctx.player)

    def on_reconnect(self, journal, ctx):
        ctx.emit("welcome back", to=ctx.player)


@in_virtual_time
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


@in_virtual_time
async def test_an_event_arrives_in_the_same_poll_as_its_change(party):
    ada, ben = await party.match(League, TWO)
    for number in range(50):
        ada.room.send(League.announce, str(number))
        await trio.sleep(0.0007)
        events = ben.room.poll()
        assert emitted(events)[-1:] == ([f"{ben.room.view.lines[0]} 0"] if events else [])
    assert ben.room.view.lines != ["", ""]


@in_virtual_time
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


@pytest.mark.parametrize(
    ("text", "count", "kept"), [("x", 100, 4096), ("x" * 49_900, 1, 80)], ids=["many", "large"]
)
def test_a_player_who_stops_polling_keeps_only_the_latest_events(text, count, kept):
    room = LocalRoom(League, TWO)
    for _ in range(90):
        room.send(0, League.announce, text, count)
    events = [each for each in room.poll(1) if isinstance(each, GameEvent | EventsMissed)]
    assert (events[0], len(events), events[-1]) == (EventsMissed(), kept + 1, GameEvent(f"{text} {count - 1}"))


@dataclass
class Other:
    number: int


@in_virtual_time
async def test_an_event_of_a_type_that_this_program_lacks_is_reported_as_missed(party, caplog):
    ada = await party.open(League, "Ada")
    ben = await party.open(type("Edited", (League,), {"event_type": Other}), "Ben", ada.room.code)
    await ada.room.start()
    await ben.until(lambda room: room.phase == "playing")
    assert ben.seen(GameEvent, EventsMissed) == [EventsMissed()]
    assert "another event_type" in caplog.text
