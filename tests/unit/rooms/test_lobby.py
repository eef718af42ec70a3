"""The state that outlasts matches, and the choice between playing and watching."""

from dataclasses import dataclass

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import UsageError
from failover.rooms import InvalidMove, LocalRoom, MoveRejected, lobby_move, move
from tests.unit.rooms.support.games import Club, Diary, League

TWO = ["Ada", "Ben"]


def names(players):
    return [each.name for each in players]


def test_setup_sees_the_choices_and_the_lobby_outlasts_the_match():
    room = LocalRoom(League, TWO, start=False)
    assert (room.phase, room.match, room.lobby) == ("lobby", 0, Club())
    room.send(1, League.choose, "blue")
    room.ready(0)
    room.ready(1)
    assert (room.state.lines, room.match) == (["", "blue"], 1)
    room.send(0, League.win)
    room.send("Ada", League.choose, "red")
    room.rematch()
    assert (room.state.lines, room.match, room.lobby.wins) == (["red", "blue"], 2, 1)


def test_only_a_move_that_says_so_changes_the_lobby_during_a_match():
    room = LocalRoom(League, TWO)
    with pytest.raises(InvalidMove, match="only before and between matches"):
        room.send(0, League.choose, "red")
    room.send(0, League.chat, "hello")
    assert room.lobby == Club(chat=["hello"])


def test_a_rejected_move_leaves_the_lobby_unchanged():
    room = LocalRoom(League, TWO, start=False)
    with pytest.raises(InvalidMove, match="no such team"):
        room.send(0, League.choose, "invalid")
    assert room.lobby == Club()


def test_setup_can_refuse_the_choices_and_the_match_starts_once_they_are_corrected():
    room = LocalRoom(League, [*TWO, "Cyn"], start=False)
    for seat in (0, 1):
        room.send(seat, League.choose, "red")
        room.ready(seat)
    room.leave(2)  # everyone is ready now
    assert MoveRejected("ready", "Someone must play blue.") in room.poll(1)
    with pytest.raises(InvalidMove, match="Someone must play blue"):
        room.start()
    room.send(1, League.choose, "blue")
    assert room.phase == "playing"


def test_a_lobby_move_sees_the_seats_of_the_next_match():
    room = LocalRoom(League, TWO)
    room.send(0, League.win)
    room.leave(0)
    room.join("Cyn")
    room.join("Dev", plays=False)
    assert [room.send(name, League.choose, "blue") for name in ("Ben", "Cyn", "Dev")] == [0, 1, -1]
    assert (names(room.lineup), room.spectators) == (["Ben", "Cyn"], ("Cyn", "Dev"))


def test_a_test_can_edit_the_lobby():
    room = LocalRoom(League, TWO)
    room.lobby.wins = 7
    room.send(0, League.win)
    assert room.lobby.wins == 8


class Faulty(League):
    @lobby_move
    def run(self, club, ctx, code: str):
        exec(code)


@pytest.mark.parametrize(
    ("code", "message"),
    [
        ("club.wins = '1'", "lobby.wins must be an int, got '1'"),
        ("club.chat = ['x' * 1_000_000]", "lobby.chat is too large"),
        ("ctx.end()", "ctx.end works only during a match"),
        ("ctx.start_timer(self.ring, 1, '')", "ctx.start_timer works only during a match"),
    ],
)
def test_a_faulty_lobby_move_is_explained(code, message):
    room = LocalRoom(Faulty, TWO, start=False)
    with pytest.raises(UsageError, match=message):
        room.send(0, Faulty.run, code)
    assert (room.phase, room.lobby) == ("lobby", Club())


def test_a_lobby_move_can_make_everyone_agree_again():
    room = LocalRoom(Faulty, TWO, start=False)
    room.ready("Ben")
    room.send("Ada", Faulty.run, "ctx.reset_ready()")
    room.ready("Ada")
    assert (room.phase, [each.is_ready for each in room.lineup]) == ("lobby", [True, False])


@dataclass
class Required:
    rounds: int


@pytest.mark.parametrize("attributes", [{"lobby_type": Required}, {"choose": League.choose}])
def test_a_missing_or_incomplete_lobby_type_is_explained(attributes):
    with pytest.raises(UsageError, match="lobby_type to a dataclass whose fields all have defaults"):
        LocalRoom(type("Incomplete", (Diary,), attributes), TWO)


class Clock(Diary):
    @move
    def read(self, journal, ctx) -> float | None:
        return ctx.time_left(self.ring, "alarm")


def test_the_rules_and_a_test_can_read_a_timer():
    room = LocalRoom(Clock, TWO)
    assert room.send(0, Clock.read) is room.time_left(Clock.ring, "alarm") is None
    room.send(0, Clock.set_alarm, 10)
    room.advance(4)
    assert room.send(0, Clock.read) == room.time_left(Clock.ring, "alarm") == 6


# --- watching ---


class Duel(League):
    max_players = 2


def test_a_seat_that_is_given_up_goes_to_whoever_waits_for_one():
    room = LocalRoom(Duel, TWO, start=False)
    room.join("Cyn")
    with pytest.raises(InvalidMove, match="no free seat"):
        room.take_seat("Cyn")
    room.watch("Ada")
    assert (names(room.players), room.spectators) == (["Ben", "Cyn"], ("Ada",))
    with pytest.raises(InvalidMove, match="no free seat"):
        room.take_seat("Ada")
    with pytest.raises(InvalidMove, match="no place for another spectator"):
        room.watch("Ben")
    room.leave("Cyn")
    assert names(room.players) == ["Ben"]
    room.take_seat("Ada")
    assert names(room.players) == ["Ben", "Ada"]


def test_a_player_can_stop_playing_only_between_matches_and_is_not_waited_for():
    room = LocalRoom(League, [*TWO, "Cyn"])
    with pytest.raises(InvalidMove, match="already started"):
        room.watch("Ben")
    room.send(0, League.win)
    room.ready("Ada")
    room.ready("Cyn")
    room.watch("Ben")
    assert (room.match, names(room.players), room.spectators) == (2, ["Ada", "Cyn"], ("Ben",))


ACTIONS = st.sampled_from(
    ["join", "join to watch", "watch", "take_seat", "leave", "disconnect", "reconnect", "next"]
)


@pytest.mark.slow
@given(st.lists(st.tuples(ACTIONS, st.sampled_from("ABCD")), max_size=30), st.booleans())
def test_someone_who_has_chosen_to_watch_never_plays(steps, join_in_progress):
    room = LocalRoom(
        type("Any", (Duel,), {"join_in_progress": join_in_progress, "max_spectators": 2}), [], start=False
    )
    present, watchers = set(), set()
    for action, name in steps:
        if action.startswith("join") == (name in present):
            continue
        try:
            if action.startswith("join"):
                room.join(name, plays=action == "join")
            elif action == "next":
                room.send(name, League.win) if room.phase == "playing" else room.start()
            else:
                getattr(room, action)(name)
        except InvalidMove:
            continue
        (present.discard if action == "leave" else present.add)(name)
        if "watch" in action or action in ("take_seat", "leave"):
            (watchers.add if "watch" in action else watchers.discard)(name)
        seated = names(each for each in room.players if not each.has_left and room.phase != "over")
        assert not watchers & {*names(room.lineup), *seated}
        assert len(room.players) <= 2
