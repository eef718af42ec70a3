"""Unmodified engines play to the end on real processes, through a killed host and a resume."""

import importlib
import random
from pathlib import Path
from types import SimpleNamespace

import pytest

from failover.rooms import Player
from tests.support.tiers import long_after
from tests.support.waiting import wait_for
from tests.system.processes.support.example_runner import Terminals

pytestmark = pytest.mark.usefixtures("relaxed_timing", "rooms_folder")

NAMES = ("Ada", "Ben", "Cyn")
DETAILS = {
    "uno": "[card.str for card in view.round.played_cards + view.dealer.deck]",
    "poker": "view.operations",
    "sheep": "[(sprite.rect, sprite.image.get_at((10, 10))) for sprite in view.everything]",
}


def play_without_a_room(port):
    """Return the moves, the result and the details of a match whose objects are never stored."""
    rules = importlib.import_module(f"tests.system.processes.programs.engines.{port}").Rules()
    results = []
    ctx = SimpleNamespace(players=[Player(seat, name, b"") for seat, name in enumerate(NAMES)], end=results.append)
    previous = random.getstate()
    random.seed(1)
    state = rules.setup(ctx)
    random.setstate(previous)
    moves = []
    while not results:
        (ctx.player,) = [each for each in ctx.players if rules.actions(state, each)]
        (argument,) = rules.actions(state, ctx.player)[0].args
        rules.play(state, ctx, argument)
        moves.append((ctx.player.name, argument))
    return moves, str(results[0]), str(eval(DETAILS[port], {"view": state}))


class Table(Terminals):
    def __init__(self, port):
        super().__init__(Path(__file__).parent / "programs" / "engines" / "player.py")
        self.port = port
        self.numbers = {}
        self.code = []

    def enter(self, name):
        self.start(self.port, name, *self.code)
        self.numbers[name] = max(self.running)
        printed = self.expect(self.numbers[name], r"Room code: (\S*)")[1]
        self.code = self.code or [printed]

    def ask(self, name, expression):
        self.type(self.numbers[name], expression)
        return self.expect(self.numbers[name], "^= (.*)")[1]

    def wait_for_phase(self, phase):
        wait_for(lambda: all(self.ask(name, "room.phase") == phase for name in NAMES), f"the phase {phase}")

    def play(self, moves):
        self.wait_for_phase("playing")
        for name, argument in moves:
            self.ask(name, f"room.send(Rules.play, {argument!r}).result()")

    def quit(self):
        for number in self.numbers.values():
            assert self.running[number].finish() == 0


@pytest.mark.parametrize("port", long_after(1, DETAILS))
def test_an_engine_ends_in_the_same_state_as_without_a_room(port, observer):
    moves, result, details = play_without_a_room(port)
    third = len(moves) // 3
    assert third >= 5
    table = Table(port)
    try:
        for name in NAMES:
            table.enter(name)
            table.ask(name, "room.ready().result()")
        table.play(moves[:third])

        host = observer.wait_for_host()
        table.kill(host.pid)
        survivors = set(NAMES) - {host.name}
        wait_for(lambda: any(table.ask(name, "room.is_host") == "True" for name in survivors), "a new host")
        table.enter(host.name)
        table.play(moves[third : 2 * third])

        table.quit()
        for name in reversed(NAMES):
            table.enter(name)
        table.play(moves[2 * third :])

        table.wait_for_phase("over")
        for name in NAMES:
            assert table.ask(name, "room.result") == result
            assert table.ask(name, DETAILS[port].replace("view", "room.view")) == details
    finally:
        table.close()
