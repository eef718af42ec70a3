"""A state of ordinary objects survives host migration, saving, and edits of its classes."""

from types import SimpleNamespace

import pytest
import trio

from failover import WrongVersion
from failover.rooms import action, room_clock, saved_rooms, stored, transient
from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
import enum
from dataclasses import dataclass, field
from typing import NamedTuple

class Side(enum.Enum):
    RED = 1

class Cell(NamedTuple):
    row: int; column: int

@dataclass(slots=True)
class Bag:
    gold: int = 0

class Knight:
    def __init__(self, world, is_boss=False):
        self.world = world
        self.health = 10
        if is_boss:
            self.crown = True

class World:
    def __init__(self):
        self.units = [Knight(self)]
        self.current = self.units[0]
        self.things = [Side.RED, Cell(1, 2), Bag(5)]
"""
HIT = "world.current.health -= 1"
NEW_ATTRIBUTE = "self.health = 10", "self.health = self.shield = 10"


@pytest.fixture
def edited(monkeypatch):
    return lambda old="", new="", name="model": module_of(monkeypatch, MODEL.replace(old, new), name)


async def save(party, game, code=HIT):
    (ada,) = await party.match(game, ["Ada"])
    await ada.room.send(game.run, code)
    await ada.close()


async def resume(party, game, code=HIT):
    ada = await party.open(game, "Ada", saved_rooms(game)[0], at=party.laptops[0].transport.address)
    await ada.room.send(game.run, code)
    await ada.close()
    return ada.room.view


async def test_identities_survive_a_crashed_host_and_a_bot_keeps_playing(party, edited):
    game = game_of(edited(), actions=lambda self, world, player: [action(game.run, HIT)])
    laptops = await party.lobby(game)
    await laptops[0].room.add_bot()
    await laptops[0].room.start()
    await laptops[1].until(lambda room: room.view and room.view.current.health < 8)
    host, survivor, _ = sorted(laptops, key=lambda each: not each.room.is_host)
    await host.crash()
    await survivor.until(lambda room: room.view.units[0].health < 0)
    assert survivor.room.view.current.world is survivor.room.view


@pytest.mark.parametrize(
    ("edit", "expected"),
    [
        (("", "", "__main__"), "Cell(row=1, column=2), Bag(gold=5)"),
        (("", "", "package.pieces"), "Cell(row=1, column=2), Bag(gold=5)"),
        (("row: int; column: int", "column: int; row: int; floor: int = 7"), "Cell(column=2, row=1, floor=7)"),
        (("int = 0", "int = 0; size: int = 3; gems: list = field(default_factory=list)"), "5, size=3, gems=[]"),
        (("RED = 1", "BLUE = 1; RED = 2"), "Side.RED: 2"),
    ],
)
async def test_a_harmless_edit_needs_no_migration(party, edited, edit, expected):
    await save(party, game_of(edited()))
    view = await resume(party, game_of(edited(*edit)))
    assert view.units[0].health == 8 and expected in repr(view.things)


@pytest.mark.parametrize(
    ("edit", "message", "remedy"),
    [
        (("Knight", "Paladin"), "'Knight' from 'model'", lambda model: {"Knight": model.Paladin}),
        (("Bag", "str"), "'Bag' from 'model'", lambda model: {"Bag": SimpleNamespace}),
        (("RED", "PINK"), "'Side.RED'", lambda model: {"Side.RED": model.Side.PINK}),
        (("Side", "Team"), "'Side.RED'", lambda model: {"Side": model.Team}),
        (("gold", "coins"), "Bag with the attribute 'gold'", lambda model: transient(model.Bag, "gold")),
        (NEW_ATTRIBUTE, "lacks Knight.shield", lambda model: setattr(model.Knight, "shield", 0) or {}),
    ],
)
async def test_any_other_edit_is_named_and_leaves_the_saved_room_intact(party, edited, edit, message, remedy):
    original = game_of(edited())
    await save(party, original)
    path = saved_rooms(original)[0].path
    before = path.read_bytes()
    model = edited(*edit)
    with pytest.raises(WrongVersion, match=message):
        await resume(party, game_of(model))
    assert path.read_bytes() == before
    assert (await resume(party, game_of(model, remedy(model)))).units[0].health == 8


async def test_migrate_receives_objects_and_must_supply_their_new_attributes(party, edited):
    def migrate(self, world, version):
        world.current.shield = world.current.health + version

    await save(party, game_of(edited()))
    model = edited(*NEW_ATTRIBUTE)
    with pytest.raises(WrongVersion, match=r"lacks Knight\.shield.*Correct Rules\.migrate"):
        await resume(party, game_of(model, version=2, migrate=lambda self, world, version: world))
    for health in (8, 7):
        (knight,) = (await resume(party, game_of(model, version=2, migrate=migrate))).units
        assert (knight.health, knight.shield) == (health, 10)


ANNOTATED = """
from dataclasses import dataclass, field

@dataclass
class Knight:
    health: int | str = 10

@dataclass
class World:
    current: Knight = field(default_factory=Knight)
"""


async def test_a_saved_room_opens_after_the_game_adds_state_types_but_not_after_it_drops_them(party, monkeypatch):
    model = module_of(monkeypatch, ANNOTATED)
    await save(party, game_of(model, state_types=None))
    await resume(party, game_of(model), "world.alias = world.current")
    with pytest.raises(WrongVersion, match="was stored with state_types"):
        await resume(party, game_of(model, state_types=None))
    assert (await resume(party, game_of(model))).alias == model.Knight(8)


async def test_migrate_turns_an_annotated_state_into_ordinary_objects(party, edited, monkeypatch):
    def migrate(self, saved, version):
        world = model.World()
        _, world.current.health = saved["current"]["health"]
        return world

    await save(party, game_of(module_of(monkeypatch, ANNOTATED), state_types=None))
    model = edited()
    with pytest.raises(WrongVersion, match="saved under other annotations"):
        await resume(party, game_of(model))
    assert (await resume(party, game_of(model, version=2, migrate=migrate))).units[0].health == 8


async def test_tuples_stay_tuples_if_migrate_runs_when_the_game_adds_state_types(party, monkeypatch):
    model = module_of(monkeypatch, "World = dict[str, tuple[int, int]]")
    await save(party, game_of(model, state_types=None), "world['king'] = (1, 2)")
    game = game_of(model, version=2, migrate=lambda self, world, version: world)
    assert await resume(party, game, "pass") == {"king": (1, 2)}


async def test_loosening_annotations_while_adding_state_types_does_not_turn_objects_into_dicts(party, monkeypatch):
    await save(party, game_of(module_of(monkeypatch, ANNOTATED), state_types=None))
    loosened = module_of(monkeypatch, ANNOTATED.replace("current: Knight", "current: object"))
    with pytest.raises(WrongVersion, match="saved under other annotations"):
        await resume(party, game_of(loosened))


ATTRS = """
import attrs

@attrs.frozen(cache_hash=True)
class Card:
    name: str

class World:
    def __init__(self):
        self.cards = {Card("ace")}
"""


async def test_an_attrs_class_gets_its_new_fields_and_a_new_hash(party, monkeypatch):
    await save(party, game_of(module_of(monkeypatch, ATTRS)), "pass")
    with pytest.raises(WrongVersion, match="cost"):
        await resume(party, game_of(module_of(monkeypatch, ATTRS.replace("str", "str; cost: int"))))
    model = module_of(monkeypatch, ATTRS.replace("str", "str; cost: int = 2"))
    assert model.Card("ace", 2) in (await resume(party, game_of(model), "pass")).cards


CARDS = """
class Card:
    def __init__(self, name, cost): self.name, self.cost = name, cost

CARDS = [Card(*each) for each in {!r}.split()]
World = list
"""
DRAW_HEAL = "world += [each for each in CARDS if each.name == 'H']"


def card_game(monkeypatch, cards):
    model = module_of(monkeypatch, CARDS.format(cards))
    return game_of(model, {"CARDS": model.CARDS})


async def test_a_saved_card_is_refused_if_it_was_moved_and_edited_but_opens_in_two_steps(party, monkeypatch):
    original = card_game(monkeypatch, "A1 H1")
    await save(party, original, DRAW_HEAL)
    path = saved_rooms(original)[0].path
    before = path.read_bytes()
    with pytest.raises(WrongVersion, match=r"CARDS\[1\]"):
        await resume(party, card_game(monkeypatch, "A1 C1 H2"), "pass")
    assert path.read_bytes() == before

    await resume(party, card_game(monkeypatch, "A1 C1 H1"), "pass")
    (card,) = await resume(party, card_game(monkeypatch, "A1 C1 H2"), "pass")
    assert (card.name, card.cost) == ("H", "2")


async def test_computers_that_build_a_table_in_different_orders_hold_the_same_cards(party, monkeypatch):
    games = [card_game(monkeypatch, each) for each in ("H1 A1 C1", "A1 H1 C1", "A1 C1 H1")]
    ada = await party.open(games[0], "Ada")
    ben = await party.open(games[1], "Ben", ada.room.ticket)
    cyn = await party.open(games[2], "Cyn", ada.room.ticket)
    await ada.room.start()
    await ada.room.send(games[0].run, DRAW_HEAL)
    await ada.until(lambda room: room.survives_crash)
    host, *survivors = sorted([ada, ben, cyn], key=lambda each: not each.room.is_host)
    await host.crash()
    await survivors[0].room.send(games[0].run, DRAW_HEAL)
    for each in survivors:
        await each.until(lambda room: room.view and len(room.view) == 2)
        assert [card.name for card in each.room.view] == ["H", "H"]


BOMBS = """
import time

class Bomb:
    count = 0
    def __init__(self):
        self.id = Bomb.count = Bomb.count + 1
        self.lit_at = time.time()
    def age(self): return time.time() - self.lit_at

World = list
"""


async def test_a_stored_counter_and_the_models_clock_continue_on_the_next_host(party, monkeypatch):
    model = module_of(monkeypatch, BOMBS)
    game = game_of(model, stored(model.Bomb, "count"), room_clock(model))
    host, survivor, _ = sorted(await party.match(game), key=lambda each: not each.room.is_host)
    await survivor.room.send(game.run, "world.append(Bomb())")
    await trio.sleep(20)
    assert survivor.room.view[0].age() == pytest.approx(20, abs=0.5)

    await host.crash()
    await survivor.room.send(game.run, "world.append(Bomb())")
    first, second = survivor.room.view
    assert (second.id, second.lit_at - first.lit_at) == (2, pytest.approx(20, abs=2))
