"""A server gets a warning if it makes moves through a reference that it took before `load`."""

import pytest

from failover.hosting.save_queue import SaveQueue
from failover.hosting.world import Keeper
from failover.rooms import stored, transient
from tests.unit.rooms.support.graphs import module_of

MODEL = """
    import random

    class Card:
        pass

    class Game:
        def __init__(self):
            self.turn = 0
            self.board = [Card(), None]
            self.cells = [[Card() for _ in range(25)] for _ in range(25)]
            self.trump = ACE
            self.sockets = []
            self.rng = random.Random()

    ACE = Card()
    game = Game()
    hands = {"Ada": []}
    marks = [0, 0]
    shared = []
"""


@pytest.fixture
def next_host(monkeypatch):
    """Return a model, and functions that load a first host's world into it and save it."""

    def start():
        model = module_of(monkeypatch, MODEL)
        entries = [model, stored(model), transient(model.Game, "sockets")]
        return model, Keeper("attach", entries, 1, None, lambda: 0.0)

    model, first_keeper = start()
    model.marks = [1, 0]
    first = SaveQueue(None, lambda: None)
    first_keeper.save([model.shared], first)
    model, keeper = start()
    saves = SaveQueue(first.world, lambda: None)
    return model, lambda: keeper.load(saves), lambda world: keeper.save(world, saves)


@pytest.mark.parametrize(
    ("reference", "move", "name"),
    [
        ("game", "held.turn += 1", "game"),
        ("game.board", "held.reverse()", "game"),
        ("game.cells", "held[-1][-1].is_open = True", "game"),
        ("hands['Ada']", "held.append(1)", "hands"),
        ("marks", "held[1] = 1", "marks"),
        ("shared", "held.append(1)", "shared"),
    ],
)
def test_a_move_that_the_save_lacks_gets_a_warning(next_host, caplog, reference, move, name):
    model, load, save = next_host
    held = eval(reference, vars(model))
    load()
    world = load()
    save(world)
    exec(move, {"held": held})
    save(world)
    (message,) = caplog.messages
    assert message.startswith(f"an object that model.{name} held before load() has changed")


@pytest.mark.parametrize("use", ["old.sockets = [1]", "old.rng.random()", "model.game = old; old.turn += 1"])
def test_a_reference_that_loses_nothing_gets_none(next_host, caplog, use):
    model, load, save = next_host
    old = model.game
    world = load()
    exec(use, {"model": model, "old": old})
    save(world)
    model.game = model.Game()
    save(world)
    assert not caplog.messages


def test_loading_leaves_a_starting_value_as_it_is(next_host):
    model, load, _ = next_host
    template = model.marks
    load()
    assert (model.marks, template) == ([1, 0], [0, 0])
