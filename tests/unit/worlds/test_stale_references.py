"""A server cannot silently lose moves through a reference that it took before `load`."""

import pytest

from failover import UsageError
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
            self.board = []
            self.trump = ACE
            self.sockets = []
            self.size = ()

    ACE = Card()
    game = Game()
    hands = {"Ada": []}
    shared = []
    rng = random.Random()
"""


@pytest.fixture
def next_host(monkeypatch):
    """Return a model, and functions that load a first host's world into it and save it."""

    def start(caller):
        model = module_of(monkeypatch, MODEL)
        entries = [model, stored(model), transient(model.Game, "sockets")]
        return model, Keeper(caller, entries, 1, None, lambda: 0.0)

    def migrate(caller="attach"):
        model, keeper = start(caller)
        first = SaveQueue(None, lambda: None)
        keeper.save([model.shared], first)
        model, keeper = start(caller)
        saves = SaveQueue(first.world, lambda: None)
        return model, lambda: keeper.load(saves), lambda world: keeper.save(world, saves)

    return migrate


@pytest.mark.parametrize(
    ("reference", "move", "name"),
    [
        ("game", "held.turn += 1", "model.game"),
        ("game.board", "held.append(1)", "model.game"),
        ("hands['Ada']", "held.append(1)", "model.hands"),
        ("shared", "held.append(1)", "model.shared"),
    ],
)
def test_a_script_cannot_confirm_a_move_that_the_save_lacks(next_host, reference, move, name):
    model, load, save = next_host()
    held = eval(reference, vars(model))
    world = load()
    save(world)
    exec(move, {"held": held})
    for _ in range(2):
        with pytest.raises(UsageError, match=rf"an object that {name} held before load\(\) has changed"):
            save(world)


def test_a_server_beside_its_client_gets_a_warning(next_host, caplog):
    model, load, save = next_host("share_hosting")
    held = model.game
    world = load()
    held.turn += 1
    save(world)
    assert "an object that model.game held before load() has changed" in caplog.text


def test_references_that_lose_nothing_are_allowed(next_host, caplog):
    model, load, save = next_host()
    game, hands, rng = model.game, model.hands, model.rng
    world = load()
    game.sockets = [object()]
    hands["Ben"] = [rng.random()]
    save(world)
    model.game = game  # the next match
    game.turn += 1
    save(world)
    model.game = model.Game()
    save(world)
    assert "before load" not in caplog.text
