"""`Game.actions` gives a game a random bot and simulated players."""

from dataclasses import dataclass
from typing import Literal

import pytest
import trio

from failover import UsageError
from failover.rooms import Game, InvalidMove, action, move
from failover.rooms.local import LocalRoom
from failover.rooms.rules.actions import match_offers
from failover.testing import Violation, simulate


@dataclass
class Card:
    rank: int


class Nim(Game[dict]):
    id = "org.example.nim"

    def setup(self, ctx):
        return {"stones": 9, "turn": 0}

    def actions(self, state, player):
        if player.seat == state["turn"]:
            yield action(Nim.take, count=range(1, min(3, state["stones"]) + 1))

    @move
    def take(self, state, ctx, count: int, mood: Literal["calm", "smug"], remark: str, is_loud: bool = False):
        if ctx.player.seat != state["turn"]:
            raise InvalidMove("It is not your turn.")
        assert 1 <= count <= 3 and remark and not is_loud
        state["stones"] -= count
        state["turn"] = (state["turn"] + 1) % len(ctx.players)
        if state["stones"] <= 0:
            ctx.end(ctx.player.name)

    @move
    def show(self, state, ctx, card: Card):
        pass


def offers(game):
    room = LocalRoom(game, ["Ada", "Ben"])
    return match_offers(room._schema, room._room, room.players[0])


def test_the_player_supplies_the_omitted_arguments_that_have_no_default():
    (offer,) = offers(Nim)
    assert offer.arguments == {"is_loud": False}
    assert [(each.name, each.kind, list(each.values)) for each in offer.inputs] == [
        ("count", "integer", [1, 2, 3]),
        ("mood", "choice", ["calm", "smug"]),
        ("remark", "text", []),
    ]


def test_without_actions_every_move_that_can_be_typed_is_offered():
    class Plain(Nim):
        actions = Game.actions

    assert [(each.move.name, len(each.inputs)) for each in offers(Plain)] == [("take", 4)]


@pytest.mark.parametrize(
    ("returned", "words"),
    [
        ([action(Nim.show)], "must pass a value for show: card, because a player cannot type one"),
        ([action(Nim.show, 7)], "show: card must be a Card, got 7"),
        ([action(Nim.take, stones=1)], "wrong arguments for take"),
        ([action(Nim.take, range(0))], "empty range for take: count"),
        ([action(Nim.setup)], "setup is not a move"),
        ([Nim.take], r"must return a list of action\(...\) values, but one is a function"),
    ],
)
def test_a_wrong_action_is_explained(returned, words):
    with pytest.raises(UsageError, match=words):
        offers(type("Wrong", (Nim,), {"actions": lambda self, state, player: returned}))


async def test_bots_play_a_match_by_themselves(party):
    class Watched(Nim):
        max_spectators = 1

    ada = await party.open(Watched, "Ada", plays=False)
    for name in ("Left", "Right"):
        ada.room.add_bot(name)
    await ada.room.start()
    await ada.until(lambda room: room.result in ("Left", "Right"))
    assert ada.room.view["stones"] == 0


def test_simulate_needs_no_play_function():
    assert simulate(Nim, seeds=[1], seconds=20).matches > 1


async def async_actions(self, state, player):
    return []


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(("state_types", each) for each in (trio, {trio}, ["trio"], "trio", Nim, {"STONES": 5})),
        ("guests", 1),
        ("guests", "yes"),
        ("lobby_type", "Lobby"),
        ("event_type", "Played"),
        ("live_type", 3),
        ("actions", lambda self, state: []),
        ("actions", async_actions),
    ],
    ids=lambda value: str(value) if isinstance(value, str | int) else type(value).__name__,
)
def test_a_mistyped_setting_is_reported_when_the_game_opens(name, value):
    with pytest.raises(UsageError, match=rf"Mistyped\.{name} must "):
        LocalRoom(type("Mistyped", (Nim,), {name: value}), ["Ada", "Ben"])


class Faulty(Nim):
    def actions(self, state, player):
        return ["take", "wait"][player]


def test_an_exception_in_actions_fails_a_simulation():
    with pytest.raises(Violation, match=r"Faulty\.actions raised TypeError"):
        simulate(Faulty, seeds=[1], seconds=10)


async def test_an_exception_in_actions_fails_only_that_call_in_a_live_match(party, caplog):
    errors = [TypeError("once")]

    class Flaky(Nim):
        max_spectators = 1

        def actions(self, state, player):
            if errors:
                raise errors.pop()
            return super().actions(state, player)

    ada = await party.open(Flaky, "Ada", plays=False)
    for name in ("Left", "Right"):
        ada.room.add_bot(name)
    await ada.room.start()
    await ada.until(lambda room: room.result in ("Left", "Right"))
    [record] = caplog.records
    assert "Flaky.actions raised TypeError" in str(record.exc_info[1])
