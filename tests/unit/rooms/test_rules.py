"""Moves, timers, hooks and seats, tested through `LocalRoom` and a room's referee and state machine."""

import random
from dataclasses import dataclass

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import DeterministicRandom, UsageError
from failover.rooms import Game, InvalidMove, LocalRoom, move, timer
from failover.rooms.game import RoomRandom
from failover.rooms.machine import RoomMachine
from failover.rooms.rules.schema import schema_of
from failover.worlds.annotated.conversion import encode
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.games import Diary, OpenDiary, SecretDiary

NAMES = ["Ada", "Ben", "Cyn"]


def test_setup_draws_from_the_seeded_generator():
    first, again, other = (LocalRoom(Diary, NAMES, seed).state.secrets for seed in (1, 1, 2))
    assert first == again != other


def test_a_move_changes_the_state_and_returns_its_value():
    room = LocalRoom(Diary, NAMES)
    assert room.send(1, Diary.write, text="hello") == 1
    assert room.state.lines == ["Ben: hello"]


def test_a_test_can_edit_the_state_to_set_up_a_situation():
    room = LocalRoom(SecretDiary, NAMES[:2])
    room.state.secrets[0] = 500
    assert room.view(0) == 500
    room.state.lines.append("rigged")
    assert room.send(1, Diary.write, "hello") == 2


def test_an_invalid_move_is_undone():
    room = LocalRoom(Diary, NAMES)
    with pytest.raises(InvalidMove, match="That is not allowed"):
        room.send(0, Diary.write, "invalid")
    assert room.state.lines == []


def test_a_bug_is_raised_to_the_test_and_undone_with_its_timer_and_result():
    room = LocalRoom(Diary, NAMES)
    with pytest.raises(IndexError):
        room.send(0, Diary.write, "bug")
    room.advance(5)
    assert (room.phase, room.state.lines) == ("playing", [])


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"text": 7}, "write: text must be a str, got 7"),
        ({}, "write: missing a required argument: 'text'"),
        ({"text": "", "size": 1}, "write: got an unexpected keyword argument 'size'"),
        ({"text": "x" * 70_000}, "write: text is too large: 70,011 bytes, and the limit is 60,000"),
    ],
)
def test_bad_arguments_are_named(arguments, message):
    with pytest.raises(InvalidMove) as raised:
        LocalRoom(Diary, NAMES).send(0, Diary.write, **arguments)
    assert str(raised.value) == message


def test_timers_fire_once_in_deadline_order_and_can_be_restarted_or_canceled():
    room = LocalRoom(Diary, NAMES)
    for label, seconds in {"late": 9, "early": 3, "restarted": 1, "canceled": 2}.items():
        room.send(0, Diary.set_alarm, seconds, label)
    room.send(0, Diary.set_alarm, 5, "restarted")
    room.send(0, Diary.cancel_alarm, "canceled")
    room.advance(2.9)
    assert room.state.lines == []
    room.advance(100)
    assert room.state.lines == ["ring early", "ring restarted", "ring late"]


def test_the_end_of_a_match_stops_timers_and_moves_until_the_rematch():
    room = LocalRoom(Diary, NAMES)
    secrets = room.state.secrets
    room.send(0, Diary.set_alarm, 1)
    room.send(2, Diary.finish)
    room.advance(5)
    assert (room.phase, room.result, room.state.lines) == ("over", {"winner": 2}, [])
    with pytest.raises(InvalidMove, match="The match is over"):
        room.send(0, Diary.write, "late")
    room.rematch()
    assert (room.phase, room.result, [each.name for each in room.players]) == ("playing", None, NAMES)
    assert room.state.secrets != secrets


def test_seats_are_stable_during_a_match_and_close_up_for_the_next():
    room = LocalRoom(Diary, NAMES)
    room.disconnect(0)
    assert [each.is_owner for each in room.players] == [False, True, False]
    room.reconnect(0)
    room.leave(1)
    room.join("Dev")
    assert room.state.lines == ["disconnect Ada", "reconnect Ada", "leave Ben"]
    assert [(each.name, each.has_left) for each in room.players] == [("Ada", False), ("Ben", True), ("Cyn", False)]
    room.send(2, Diary.finish)
    room.rematch()
    assert [(each.seat, each.name) for each in room.players] == [(0, "Ada"), (1, "Cyn"), (2, "Dev")]


def test_late_joiners_take_new_seats_and_then_vacated_ones():
    room = LocalRoom(OpenDiary, NAMES)
    room.leave(0)
    room.join("Dev")
    room.join("Eve")
    assert [each.name for each in room.players] == ["Eve", "Ben", "Cyn", "Dev"]
    assert room.state.lines == ["leave Ada", "join Dev", "join Eve"]


def test_a_view_hides_the_state_from_other_players_and_from_spectators():
    room = LocalRoom(SecretDiary, NAMES[:2])
    assert [room.view(0), room.view(1), room.view(None)] == [*room.state.secrets, None]
    room = LocalRoom(Diary, NAMES)
    assert room.view(None) == room.view(0) == room.state


class Careless(Game[dict]):
    id = "org.example.careless"

    def setup(self, ctx):
        return {}

    @move
    def roll(self, state, ctx):
        state["die"] = random.random()

    @move
    def remember(self, state, ctx):
        self.count = 1

    @move
    def store_function(self, state, ctx):
        state["callback"] = lambda: None

    @move
    def long_answer(self, state, ctx):
        state["changed"] = True
        return "x" * 70_000

    @move
    def recurse(self, state, ctx):
        self.recurse(state, ctx)

    @move
    def spin(self, state, ctx):
        ctx.start_timer(self.again, 0)

    @timer
    def again(self, state, ctx):
        ctx.start_timer(self.again, 0)


def test_the_rules_can_use_the_random_module():
    room = LocalRoom(Careless, NAMES)
    room.send(0, Careless.roll)
    assert 0 <= room.state["die"] < 1


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("remember", "Bug in Careless.remember: cannot set self.count"),
        (
            "store_function",
            "Bug in Careless.store_function: state['callback'] is a function, which cannot be stored",
        ),
        ("long_answer", "Bug in Careless.long_answer: long_answer: the return value is too large: 70,005 bytes"),
        ("recurse", "Bug in Careless.recurse: RecursionError"),
    ],
)
def test_a_bug_goes_to_the_sender_and_the_log_and_the_match_continues(name, message, caplog):
    driver = Driver(Careless)
    before = driver.machine.digest()
    assert driver.move(name).startswith(message)
    assert caplog.records[-1].exc_info
    assert driver.machine.digest() == before
    assert driver.move("roll") is None


def test_the_reply_to_a_bug_contains_no_memory_address():
    assert (
        Driver(Diary).move("write", text="bug")
        == "Bug in Diary.write: IndexError: no such card in <object object>"
    )


def test_a_timer_that_restarts_itself_at_once_does_not_hang_the_member():
    driver = Driver(Careless)
    assert [driver.move("spin"), driver.move("roll")] == [None, None]


def test_a_failing_timer_is_logged_once_and_does_not_reject_the_next_move(caplog):
    driver = Driver(Diary)
    driver.move("set_alarm", seconds=1, label="bug")
    driver.time = 2.0
    assert [driver.move("write", text="a"), driver.move("write", text="b")] == [None, None]
    assert driver.state.lines == ["Ada: a", "Ada: b"]
    assert [record.getMessage() for record in caplog.records] == [
        "Diary.ring raised an exception; the room stays open"
    ]


def test_a_timer_that_is_due_fires_before_a_late_move():
    driver = Driver(Diary)
    driver.move("set_alarm", seconds=1, label="turn")
    driver.time = 1.5
    driver.move("write", text="late")
    assert driver.state.lines == ["ring turn", "Ada: late"]


@pytest.mark.parametrize(
    ("command", "message"),
    [
        (["move", 1, "setup", encode({})], "Unknown move 'setup'; the moves are: cancel_alarm, finish,"),
        (["move", 1, "ring", encode({"label": ""})], "Unknown move 'ring'"),
        (["move", 1, "write", encode({"text": 7})], "write: text must be a str, got 7"),
        (["move", 1, "write", encode({"test": ""})], "write takes the arguments (text)"),
        (["move", 1, "write", b"\x9f"], "invalid CBOR"),
        (["move", 0, "write", encode({"text": ""})], "The match is over."),
        (["bot", 1, 1, "write", encode({"text": ""})], "The command is malformed."),
        (["members", []], "The command is malformed."),
        (["add bot", "Bot"], "The match has already started."),
    ],
)
def test_a_bad_command_is_rejected_with_its_cause(command, message):
    driver = Driver(Diary)
    before = driver.machine.digest()
    assert driver.apply(command).startswith(message)
    assert driver.machine.digest() == before


WORDS = st.sampled_from(["move", "bot", "members", "ready", "start", "add bot", "remove bot", "write", "finish"])
PARTS = WORDS | st.integers(-1, 2) | st.booleans() | st.binary(max_size=3) | st.lists(st.lists(st.none()))


@given(st.lists(st.tuples(st.binary() | st.lists(PARTS, max_size=5), st.sampled_from([None, b"Ada", b"Eve"]))))
def test_no_command_stops_the_member_or_breaks_its_snapshot(commands):
    driver, restored = Driver(Diary, starts=False), RoomMachine(schema_of(Diary))
    for command, sender in commands:
        driver.apply(command, sender)
    restored.restore(driver.machine.snapshot())
    assert restored.digest() == driver.machine.digest()


def test_a_match_starts_when_all_are_ready_and_only_the_owner_can_force_it():
    driver = Driver(Diary, ["Ada"], starts=False)
    assert driver.apply(["start"]) == "The match needs 2 players, and has 1."
    driver.apply(["ready", True])
    driver.apply(["members", [(b"Ada", "Ada", True), (b"Ben", "Ben", True)]], None)
    assert driver.apply(["start"], b"Ben") == "Only the room's owner can do that."
    assert driver.machine.room.phase == "lobby"
    driver.apply(["ready", True], b"Ben")
    assert driver.machine.room.phase == "playing"


def test_a_disconnected_player_does_not_block_the_start_and_becomes_a_spectator():
    driver = Driver(Diary, NAMES, starts=False)
    driver.apply(["ready", True], b"Ben")
    driver.apply(["ready", True], b"Cyn")
    driver.apply(["members", [(name.encode(), name, name != "Ada") for name in NAMES]], None)
    room = driver.machine.room
    assert (room.phase, [each.name for each in room.players]) == ("playing", ["Ben", "Cyn"])
    assert driver.move("finish") == "Spectators cannot make moves."


def test_bots_fill_seats_and_reduce_the_member_limit():
    driver = Driver(Diary, starts=False)
    assert [driver.apply(["add bot", "Bot"]) for _ in range(3)] == [None, None, "There is no free seat."]
    assert driver.machine.max_members == 2
    driver.apply(["remove bot", driver.machine.room.players[2].id])
    assert driver.machine.max_members == 3


class BadSetup(Diary):
    def setup(self, ctx):
        raise KeyError("deck")


def test_a_failing_setup_leaves_the_room_in_the_lobby():
    driver = Driver(BadSetup, starts=False)
    assert driver.apply(["start"]) == "Bug in BadSetup.setup: KeyError: 'deck'"
    assert (driver.machine.room.phase, driver.machine.room.match) == ("lobby", 0)


@pytest.mark.parametrize(
    ("is_legacy", "digest"),
    [(True, "7c8ac53c4e9b48bd9b0e65d32c27b7e7"), (False, "eb0da98b75f3fc4e95d406583aa8df0e")],
)
def test_the_storage_format_of_a_room_is_unchanged(is_legacy, digest):
    """Saved rooms contain these commands and this snapshot. If this test fails, write a migration."""
    driver = Driver(Diary, starts=False, is_legacy=is_legacy)
    for command in (["list"], ["add bot", "Bot"], ["ready", True], ["start"], ["tick"]):
        assert driver.apply(command) is None
    driver.move("set_alarm", seconds=1.5, label="turn")
    driver.apply(["bot", 2, 1, "write", encode({"text": "é"})], None)
    assert driver.machine.digest().hex() == digest


@dataclass
class Score:
    points: int = 0


def game_with(**attributes):
    return type("Mine", (Game,), {"id": "mine", "setup": lambda self, ctx: {}} | attributes)


async def coroutine(self, state, ctx): ...


@pytest.mark.parametrize(
    ("game", "message"),
    [
        (game_with(id=None), 'Mine needs a unique id, for example: id = "org.example.mine"'),
        (game_with(setup=Game.setup), "Mine needs a method `setup"),
        (game_with(min_players=5, max_players=4), "min_players=5, max_players=4"),
        (game_with(max_spectators=21), "at most 28 players and spectators"),
        (game_with(play=move(lambda self, state: None)), r"must have the form `def play\(self, state, ctx"),
        (game_with(on_leave=coroutine), "Mine.on_leave must not be async"),
        (game_with(run_on_host=lambda self, host: None), "Mine.run_on_host must be async"),
        (game_with(__init__=lambda self: setattr(self, "deck", [])), r"put the value in the state that setup\(\)"),
        (game_with(setup=lambda self, ctx: Score()), r"state is a Score, .* write `class Mine\(Game\[Score\]\)`"),
        (Diary(), "the class itself, not an instance"),
    ],
)
def test_a_mistake_in_the_game_class_is_explained(game, message):
    with pytest.raises(UsageError, match=message):
        LocalRoom(game, NAMES)


def test_sending_a_method_without_the_decorator_is_explained():
    with pytest.raises(
        UsageError, match="ring is not a move of Diary; pass a method that is decorated with @move"
    ):
        LocalRoom(Diary, NAMES).send(0, Diary.ring, "")


def test_the_generator_keeps_its_numbers_and_has_every_method_of_random():
    old, new = DeterministicRandom("seed"), RoomRandom("seed")
    for name, arguments in {"random": (), "randint": (1, 6), "choice": ("abc",), "sample": (range(9), 3)}.items():
        assert getattr(new, name)(*arguments) == getattr(old, name)(*arguments)
    assert LocalRoom(Diary, NAMES, seed=1).state.secrets == [69, 80, 22], "the result under 0.2.0"

    def draw(rng):
        return (
            rng.uniform(2, 3),
            rng.randrange(10**30),
            rng.choices("ab", [0, 1]),
            rng.sample("abc", k=2),
            rng.gauss(),
        )

    state, drawn = new.getstate(), draw(new)
    new.setstate(state)
    assert drawn == draw(new) != draw(new)
    assert 2 <= drawn[0] <= 3 and drawn[2] == ["b"]
    assert {new.getrandbits(2) for _ in range(100)} == {0, 1, 2, 3}


class Arena(Game[dict]):
    id = "org.example.arena"

    def setup(self, ctx):
        return {"fighters": [{"health": 10}, {"health": 10}]}

    @move
    def activate(self, state, ctx, index: int):
        state["active"] = state["fighters"][index]

    @move
    def target(self, state, ctx):
        state["target"] = state["fighters"][0]


def test_an_object_in_two_fields_causes_one_warning_that_names_both(caplog):
    room = LocalRoom(Arena, NAMES)
    for index in (0, 1, 0):
        room.send(0, Arena.activate, index)
    room.send(0, Arena.target)
    assert [record.getMessage().partition(" are the same object")[0] for record in caplog.records] == [
        "state['fighters'][0] and state['active'] of Arena",
        "state['fighters'][0] and state['target'] of Arena",
    ]
