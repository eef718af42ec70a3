"""Each player gets the events of `ctx.emit` once and in order, with the change that caused them."""

import pytest

from failover import UsageError
from failover.rooms import (
    EventsMissed,
    GameEvent,
    InvalidMove,
    LocalRoom,
    PhaseChanged,
    StateChanged,
    move,
)
from tests.unit.rooms.support.games import Diary, League, Position, Said

TWO = ["Ada", "Ben"]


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


@pytest.mark.parametrize(
    ("text", "count", "kept"), [("x", 100, 4096), ("x" * 49_900, 1, 80)], ids=["many", "large"]
)
def test_a_player_who_stops_polling_keeps_only_the_latest_events(text, count, kept):
    room = LocalRoom(League, TWO)
    for _ in range(90):
        room.send(0, League.announce, text, count)
    events = [each for each in room.poll(1) if isinstance(each, GameEvent | EventsMissed)]
    assert (events[0], len(events), events[-1]) == (EventsMissed(), kept + 1, GameEvent(f"{text} {count - 1}"))


def test_only_a_value_that_an_annotation_would_allow_suggests_one():
    room = LocalRoom(Diary, ["Ada", "Ben"])
    with pytest.raises(UsageError, match=r"; set Diary\.live_type$"):
        room.publish(0, [Position(1.0)])
    with pytest.raises(UsageError, match=r"cannot be stored$"):
        room.publish(0, type("annotation", (), {})())
