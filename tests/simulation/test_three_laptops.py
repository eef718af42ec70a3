"""Three laptops lose their Wi-Fi one after another, and return. Players are asked only if moves are at stake."""

import ast
from functools import cache
from itertools import permutations, product

import pytest

from failover.rooms import Game, GameContext, MoveRejected, MovesDiscarded, Split, move, tick
from failover.rooms.host import checkpoints
from tests.simulation.support.evenings.evening import Evening
from tests.simulation.support.evenings.people import NAMES
from tests.support import readme
from tests.unit.rooms.support.examples import load_rules

BETWEEN_LOSSES_S = 5.0
"""The manual promises a countdown from about four seconds after the loss of a third computer."""
BETWEEN_RETURNS_S = 3.0
IN_CI = (
    "guess-moving-Cyn,Ben,Ada-Ben,Cyn,Ada",
    "bumpers-moving-Ada,Cyn-Cyn,Ada",  # both hosts are cut off with an uncommitted checkpoint
)


@cache
def rules_of(name):
    if name == "bumpers":
        return load_rules("bumpers").Bumpers
    program = ast.parse(readme.GUESS)
    program.body = [each for each in program.body if isinstance(each, ast.Import | ast.ImportFrom | ast.ClassDef)]
    namespace = {"__name__": __name__}
    exec(compile(program, "quickstart.md", "exec", dont_inherit=True), namespace)
    return namespace["Guess"]


def cases():
    """The last laptop either stays online, or also loses its Wi-Fi after it has continued alone."""
    for game, play, count in product(("guess", "bumpers"), ("idle", "moving"), (2, 3)):
        for lost in permutations(NAMES[:3], count):
            for returning in permutations(lost):
                name = f"{game}-{play}-{','.join(lost)}-{','.join(returning)}"
                marks = () if name in IN_CI else pytest.mark.long
                yield pytest.param(game, play == "moving", lost, returning, id=name, marks=marks)


def gather(evening):
    ada, ben, cyn = evening.friends
    ada.open(None, "creates the room")
    evening.expect(lambda: ada.is_playing, 10, "the room did not open")
    ada.call(ada.room.ready)
    ben.open(ada.room.code, "joins")
    evening.wait(2)
    cyn.open(ada.room.code, "joins")
    evening.wait(2)
    assert [each.room.seat for each in evening.friends] == [0, 1, 2]


def play(evening, game):
    """Let each player who is online make a move, and wait for the confirmations."""
    replies = []
    for friend in evening.friends:
        if not friend.is_online:
            continue
        if game == "bumpers":
            friend.call(friend.room.publish, (evening.world.rng.choice((-1, 1)), 0))
            replies.append(friend.call(friend.room.send, rules_of(game).dash))
        else:
            replies.append(friend.call(friend.room.send, rules_of(game).guess, 50))
    evening.expect(lambda: all(each.done() for each in replies), 5, "the moves were not confirmed")


@pytest.mark.parametrize(("game", "is_moving", "lost", "returning"), list(cases()))
def test_the_game_continues_down_to_one_laptop_and_reunites(game, is_moving, lost, returning):
    evening = Evening(rules_of(game), f"{lost} {returning}", friends=3, trace=print)
    with evening.running():
        friends = evening.friends
        by_name = {each.name: each for each in friends}
        gather(evening)
        for name in lost:
            if is_moving:
                play(evening, game)
            if is_moving and len(lost) == 3:
                # Otherwise a new live value is in flight. Two laptops that return first can act on it, or cannot
                # tell whether it was confirmed. Both count as play, so the players would rightly be asked.
                evening.wait(checkpoints.INTERVAL_S)
            evening.set_wifi(by_name[name], is_on=False)
            evening.wait(BETWEEN_LOSSES_S)
            evening.expect(lambda: all(each.is_playing for each in friends if each.is_online), 3, "play stalled")
        assert all(by_name[name].room.pause.is_offline for name in lost[:2])
        if is_moving:
            play(evening, game)

        for name in returning:
            evening.set_wifi(by_name[name], is_on=True)
            evening.wait(BETWEEN_RETURNS_S)
        evening.expect(lambda: all(map(friends[0].is_with, friends)), 20, "the laptops did not reunite")
        play(evening, game)
        confirmed = set(evening.party.ledger.confirmed)
        evening.wait(0.5)
        for seat, friend in enumerate(friends):
            assert friend.room.seat == seat
            assert confirmed <= friend.process.machine.moves
            assert [
                each for each in friend.events if isinstance(each, Split | MovesDiscarded | MoveRejected)
            ] == []


class Fuse(Game[dict[str, int]]):
    """Only a copy in which the fuse burns adds ticks to its log."""

    id = "org.example.fuse"
    min_players = 1
    max_players = 3
    join_in_progress = True

    def setup(self, ctx: GameContext) -> dict[str, int]:
        return {"length": 0}

    @move
    def light(self, state: dict[str, int], ctx: GameContext, length: int) -> None:
        state["length"] = length

    @tick(60)
    def burn(self, state: dict[str, int], ctx: GameContext, dt: float) -> None:
        state["length"] = max(state["length"] - 1, 0)


def test_a_restarted_laptop_keeps_its_moves_when_it_meets_a_kicked_host_that_continued_alone():
    """At the index where Ada forked, Cyn's log lists only Cyn and Ben. That does not make Ben the founder."""
    evening = Evening(Fuse, "kicked host", friends=3, trace=print)
    with evening.running():
        ada, ben, cyn = evening.friends
        gather(evening)
        evening.set_wifi(ada, is_on=False)
        ada.call(ada.room.send, Fuse.light, 60)
        evening.expect(lambda: ben.room.is_owner, 10, "Ben did not become the owner")
        replies = [ben.call(ben.room.kick, "Ada"), cyn.call(cyn.room.send, Fuse.light, 1)]
        evening.expect(lambda: all(each.done() for each in replies), 5, "the kick and the move were not confirmed")
        assert [each.exception() for each in replies] == [None, None]
        ada.call(ada.room.continue_alone)
        evening.wait(1)
        ben.crash(silently=True)
        cyn.crash(silently=True)

        evening.set_wifi(ada, is_on=True)
        cyn.open(ada.room.code, "restarts")
        evening.expect(lambda: cyn.room is not None and cyn.room.is_split, 15, "Cyn was not asked")
        assert not cyn.is_with(ada)
