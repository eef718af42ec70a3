"""`static` saves the encoding and loading of a large part of the state, and never changes a result."""

import pygame
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from failover import UsageError, WrongVersion
from failover.rooms import Game, LocalRoom, adapter, static, stored, tick, transient
from failover.rooms.host.referee import Referee
from failover.rooms.player.frame import Reader
from failover.rooms.protocol.event_log import Inbox
from failover.rooms.rules.schema import Schema
from failover.worlds.annotated.conversion import encode
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.constants.guard import Constants
from failover.worlds.format import Numbering
from failover.worlds.graph.writer import write
from failover.worlds.static import writer as static_writer
from failover.worlds.static.advice import CHANGES_MAX
from tests.support.tiers import examples
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
    import random
    from collections import Counter, OrderedDict, defaultdict, deque
    from dataclasses import dataclass
    from functools import cached_property
    from types import SimpleNamespace

    import numpy
    import pygame

    from failover.rooms import InvalidMove

    class Terrain:
        def __init__(self):
            self.cost = 1

    GRASS = Terrain()

    @dataclass(frozen=True)
    class Point:
        x: int

    class Door:
        __slots__ = ("closed", "opened")

    class Area(pygame.Rect):
        pass

    class Chest:
        def __init__(self, items):
            self.items = items

    class Tile:
        def __init__(self):
            self.height, self.slope, self.point, self.is_wall = 1, 0.0, Point(0), True

    class Rubble(Tile):
        pass

    class Water(Tile):
        image = None

        @cached_property
        def depth(self):
            return -self.height

    class Map:
        def __init__(self):
            self.rows = [[Tile(), Tile(), Water()], [Tile(), Tile()]]
            self.terrain, self.door, self.chest = GRASS, Door(), Chest([1, self.rows[0][0]])
            self.door.closed = True
            self.area, self.wind, self.grid = Area(0, 0, 2, 2), pygame.Vector2(), numpy.zeros(3)
            self.costs, self.visited, self.queue = {"a": 1, "b": 1}, {1}, deque([1, 2])
            self.recent, self.counts, self.piles = OrderedDict(a=1, b=1), Counter(), defaultdict(list)
            self.rng, self.fog, self.options = random.Random(1), bytearray(2), SimpleNamespace(pair=([], 1))

    class Unit:
        def __init__(self, tile):
            self.tile, self.steps = tile, 0

    class World:
        def __init__(self):
            self.map = Map()
            self.unit = Unit(self.map.rows[0][0])
            self.kept = []
"""
CHANGES = [
    "tile.height += 1",
    "tile.height = True",
    "tile.height = 1.0",
    "tile.slope = -tile.slope",
    "tile.slope = float('nan')",
    "tile.is_gate = vars(tile).pop('is_wall')",
    "del tile.is_wall",
    "tile.__class__ = Rubble",
    "tile.__dict__ = vars(tile) | {'height': 7}",
    "object.__setattr__(tile.point, 'x', 5)",
    "tile.point = level.rows[1][1].point",
    "tile.occupant = world.unit",
    "level.rows[0][2].depth",
    "level.rows[0][0] = Tile()",
    "level.rows[0].reverse()",
    "level.rows[1].insert(0, level.rows[0].pop())",
    "level.rows[1].append(level.rows[0].pop(0))",
    "level.door.opened = True; del level.door.closed",
    "level.chest.items.append(2)",
    "level.chest.items[0] = True",
    "level.area.x += 1",
    "level.area.name = 'yard'",
    "level.wind.x = -0.0",
    "level.grid[1:][0] += 1",
    "level.costs['a'] = level.costs.pop('a')",
    "level.visited ^= {1, 2}",
    "level.queue.rotate()",
    "level.recent.move_to_end('a')",
    "level.counts['a'] += 1",
    "level.piles['a']",
    "level.piles.default_factory = set",
    "level.rng.random()",
    "level.fog[0] += 1",
    "level.options.pair[0].append(1)",
    "level.options.is_dark = True",
    "world.unit.tile.height += 1",
    "world.map = Map()",
]
OTHER_STEPS = [
    "world.unit.steps += 1",
    "world.unit.tile = tile",
    "world.kept.append({(tile.point, tile): level.rows})",
    "world.kept.append(World())",
    "world.kept.clear()",
    "tile.world = world",
    "tile.__dict__ = vars(tile).copy()",
    "tile.script = lambda: 0",
    "level.rows[0][2].image = world.unit",
    "world.unit.steps += level.rows[0][2].image is None",
    "level.terrain.cost += 1",
    "world.map, world.kept = None, [level]",
]
REJECTION = "; raise InvalidMove('No.')"


def on_tile(code, column=0):
    return f"level = world.map = world.map or Map(); tile = level.rows[0][{column}]; {code}"


def entries_for(model):
    chest = adapter(model.Chest, dump=lambda chest: [list(chest.items)], load=lambda data: model.Chest(*data))
    return [chest, transient(model.Water, "image")]


@pytest.fixture
def model(monkeypatch):
    return module_of(monkeypatch, MODEL)


@pytest.fixture
def game(model):
    return game_of(model, *entries_for(model), static(model.World, "map"))


@pytest.fixture
def encodings(monkeypatch):
    """Gets an item whenever a static section is encoded."""
    calls = []
    watch = static_writer.ChangeWatch
    monkeypatch.setattr(static_writer, "ChangeWatch", lambda *args: calls.append(args) or watch(*args))
    return calls


class Table(Driver):
    """A real room's host, and the views of a player."""

    def __init__(self, game):
        super().__init__(game)
        self.catalog = Catalog(game.state_types)
        self.reader = Reader(self.schema, Inbox())

    @property
    def view(self):
        self.reader.advance(self.room, b"Ada")
        return self.reader.frame.view

    def run(self, code):
        return self.move("run", code=code)

    def step(self):
        assert self.run("world.unit.steps += 1") is None
        return self.view

    def change_host(self, game=None):
        self.schema = Schema(game or type(self.schema.game))
        self.referee = Referee(self.schema)

    def graph_of(self, state):
        """Return bytes that show all values, types, orders and identities."""
        return write(self.catalog, Constants(self.catalog), state, Numbering()).data


@pytest.mark.slow
@pytest.mark.parametrize("column", [0, 2], ids=["plain", "with a transient"])
def test_every_kind_of_change_reaches_the_views_and_the_next_host(model, game, column):
    for change in CHANGES:
        table = Table(game)
        before = table.step()
        expected = table.state
        unchanged = table.graph_of(expected)
        exec(on_tile(change, column), vars(model) | {"world": expected})
        assert table.run(on_tile(change, column)) is None, change
        assert table.graph_of(table.view) == table.graph_of(table.state) == table.graph_of(expected), change
        assert table.graph_of(before) == unchanged != table.graph_of(expected), change


@pytest.mark.slow
@settings(max_examples=examples(60))
@given(
    st.sets(st.sampled_from(["World.map", "Map.rows", "Map.chest", "Unit.tile", "World.kept"]), min_size=1),
    st.lists(
        st.tuples(
            st.sampled_from(CHANGES) | st.sampled_from(OTHER_STEPS),
            st.integers(0, 2),
            st.sampled_from(["accept", "accept", "accept", "reject", "new host", "new version"]),
        ),
        min_size=8,
        max_size=25,
    ),
)
def test_a_game_with_static_parts_never_differs_from_one_without(marks, steps):
    def migrate(self, world, version):
        world.unit.tile.height += version

    with pytest.MonkeyPatch.context() as monkeypatch:
        model = module_of(monkeypatch, MODEL)
        statics = [static(getattr(model, each.split(".")[0]), each.split(".")[1]) for each in sorted(marks)]
        histories = []
        for entries in ([], statics):
            table = Table(game_of(model, *entries_for(model), *entries))
            history = []
            for code, column, event in steps:
                if event == "new host":
                    table.change_host()
                elif event == "new version":
                    version = table.schema.game.version + 1
                    table.change_host(
                        game_of(model, *entries_for(model), *entries, version=version, migrate=migrate)
                    )
                error = table.run(on_tile(code, column) + (REJECTION if event == "reject" else ""))
                history.append((error, table.view, table.state))
            histories.append([(error, *map(table.graph_of, states)) for error, *states in history])
        assert histories[0] == histories[1]


def test_an_unchanged_part_is_neither_encoded_nor_loaded_again(game, encodings):
    table = Table(game)
    first = table.step()
    encodings.clear()
    assert table.run("world.unit.steps = 99" + REJECTION) == "No."
    assert table.run("world.unit.tile = world.map.rows[1][0]; world.map.rows[0][2].image = 1") is None
    second = table.step()
    assert not encodings
    assert second.map is first.map and (first.unit.steps, second.unit.steps) == (1, 2)
    assert second.unit.tile is second.map.rows[1][0]


def test_a_change_of_one_tile_sends_a_small_delta(game):
    table = Table(game)
    table.run("world.map.rows = [[Tile() for _ in range(50)] for _ in range(50)]")
    (entry,) = table.change(["move", 1, "run", encode({"code": "world.map.rows[25][25].height = 5000"})])
    assert len(entry) < 600 and len(table.room.game) > 30_000


def test_a_rejected_move_leaves_nothing_in_a_transient_attribute(game):
    table = Table(game)
    table.step()
    table.run("world.map.rows[0][2].image = world.unit" + REJECTION)
    assert table.run("assert world.map.rows[0][2].image is None") is None


@pytest.mark.parametrize("change", ["world.map.mask.clear()", "world.map.mask = None"])
def test_a_rejected_move_rebuilds_a_transient_attribute(model, encodings, change):
    mask = transient(model.Map, "mask", rebuild=lambda _: pygame.Mask((2, 2), fill=True))
    table = Table(game_of(model, *entries_for(model), mask, static(model.World, "map")))
    table.step()
    encodings.clear()
    table.run(change + REJECTION)
    assert table.run("assert world.map.mask.count() == 4") is None
    assert not encodings


def test_a_new_transient_attribute_appears_in_views(model):
    table = Table(game_of(model, *entries_for(model), transient(model.Map, "paths"), static(model.World, "map")))
    table.step()
    table.run("world.map.paths = {}")
    assert table.view.map.paths is None


def test_views_share_nothing_that_the_rebuild_of_another_object_changes(model, caplog):
    entries = [
        transient(model.Tile, "units", rebuild=lambda _: []),
        transient(model.Unit, "placed", rebuild=lambda unit: unit.tile.units.append(unit)),
    ]
    table = Table(game_of(model, *entries_for(model), *entries, static(model.World, "map")))
    for view in [table.step() for _ in range(3)]:
        assert view.unit.tile.units == [view.unit]
    (warning,) = caplog.messages
    assert "the rebuild function of an object outside" in warning


def test_a_local_room_keeps_an_unchanged_part_and_accepts_edits(game, encodings):
    room = LocalRoom(game, ["Ada"])
    room.state.map.rows[0][0].height = 5
    room.send(0, game.run, "world.unit.tile.height += 1")
    room.send(0, game.run, "world.unit.steps += 1")
    first = room.view(0)
    encodings.clear()
    room.send(0, game.run, "world.unit.steps += 1")
    assert room.view(0).map is first.map and first.map.rows[0][0].height == 6
    assert not encodings


def test_drawing_code_keeps_its_caches_but_not_its_changes(game, caplog):
    table = Table(game)
    water = table.view.map.rows[0][2]
    water.image = water.depth
    assert table.step().map.rows[0][2] is water
    for _ in range(CHANGES_MAX + 2):
        table.view.map.rows[1][1].height = 9
        assert table.run("assert world.map.rows[1][1].height == 1") is None
        assert table.step().map.rows[1][1].height == 1
    (warning,) = caplog.messages
    assert "often changes a static Tile in its view" in warning


def test_a_game_loop_notices_a_changed_view_within_some_frames(game):
    table = Table(type("Loop", (game,), {"update": tick(60)(lambda self, world, ctx, dt: None)}))
    table.view.map.rows[1][1].height = 9
    assert any(table.step().map.rows[1][1].height == 1 for _ in range(30))


def test_a_view_method_can_hide_static_objects(game):
    class Foggy(game):
        @tick(60)
        def update(self, world, ctx, dt):
            world.unit.steps += 1

        def view(self, world, player):
            world.map.rows[1][(player.seat + world.unit.steps) % 2].height = None
            return [each.height for each in world.map.rows[1]]

    room = LocalRoom(Foggy, ["Ada", "Ben"])
    assert (room.view(0), room.view(1)) == ([None, 1], [1, None])
    room.advance(1 / 60)
    assert (room.view(0), room.view(1)) == ([1, None], [None, 1])


def test_a_global_level_is_copied_into_the_state(model):
    model.LEVELS = [model.Map()]
    table = Table(game_of(model, *entries_for(model), static(model.World, "map")))
    table.run("world.map = LEVELS[0]")
    table.run("world.map.rows[0][0].height = 5")
    assert (table.view.map.rows[0][0].height, model.LEVELS[0].rows[0][0].height) == (5, 1)


def test_a_key_and_a_stored_variable_can_be_static(model):
    model.level = [model.Tile()]
    entries = [stored(model, "level"), static(model, "level"), static(dict, "walls")]
    table = Table(game_of(model, *entries_for(model), *entries))
    table.run("world.kept = {'walls': [Tile()], 'start': level[0], 'others': []}")
    first, second = table.view.kept, table.step().kept
    assert [first[key] is second[key] for key in first] == [True, True, False]


def test_static_can_be_added_to_a_saved_game_and_removed_again(model, game):
    plain = game_of(model, *entries_for(model))
    table = Table(plain)
    for height, rules in enumerate([game, plain, game], start=2):
        table.change_host(rules)
        table.run("world.unit.tile.height += 1")
        assert (table.view.map is table.step().map) == (rules is game)
        assert table.view.map.rows[0][0].height == height


def test_a_migration_must_supply_a_new_attribute_of_a_static_object(game, monkeypatch):
    table = Table(game)
    model = module_of(monkeypatch, MODEL.replace("self.door.closed =", "self.is_new = self.door.closed ="))
    entries = [*entries_for(model), static(model.World, "map")]
    table.change_host(game_of(model, *entries, version=2, migrate=lambda self, world, version: None))
    with pytest.raises(WrongVersion, match=r"lacks Map\.is_new"):
        table.step()


def test_a_reference_out_of_a_static_part_is_refused_at_the_start(model, game):
    class Linked(game):
        def setup(self, ctx):
            world = model.World()
            world.map.rows[1][0].world = world
            return world

    error = Driver(Linked, starts=False).apply(["start"])
    assert "World.map.rows[1][0].world refers back to the World" in error and "pass that object" in error
    with pytest.raises(UsageError, match=r"World\.map\.owner refers back"):
        LocalRoom(game, ["Ada"]).send(0, game.run, "world.map.owner = world")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("code", "cause"),
    [
        ("world.map.rows[1][1].world = world", "World.map.rows[1][1].world refers back to the World"),
        ("world.map.rows[1][1].occupant = world.unit", "World.map.rows[1][1].occupant (a Unit) is static but"),
        ("world.map.rows[1][0].height += 1", "World.map.rows[1][0] (a Tile) is static but"),
        ("world.map = Map()", "World.map is static but"),
    ],
)
def test_a_running_match_names_what_changes_too_often(game, caplog, code, cause):
    table = Table(game)
    for _ in range(CHANGES_MAX + 3):
        assert table.run(f"{code}; world.unit.steps += 1") is None
    (warning,) = caplog.messages
    assert cause in warning


def test_a_misspelled_name_causes_a_warning(model, caplog):
    Table(game_of(model, *entries_for(model), static(model.World, "mpa"), static(model.Rubble, "later")))
    (warning,) = caplog.messages
    assert "World.mpa, which does not exist" in warning
    Table(game_of(model, *entries_for(model), static(dict, "wals")))
    assert "wals, which does not exist" in caplog.text
    with pytest.raises(UsageError, match=r'as in static\(World, "map"\)'):
        static(model.World, "map.rows")


SPRITES = """
    import pygame

    class Wall(pygame.sprite.Sprite):
        def __init__(self, *groups):
            super().__init__(*groups)
            self.image, self.rect = None, pygame.Rect(0, 0, 4, 4)

    class Hero(Wall):
        pass

    class World:
        def __init__(self):
            self.walls, self.solids, self.heroes = (pygame.sprite.{group}() for _ in range(3))
            self.unit = Hero(self.heroes)
            self.unit.steps = 0
            for _ in range(3):
                Wall(self.walls, self.solids)
"""


@pytest.mark.parametrize("group", ["Group", "LayeredUpdates"])
def test_static_sprites_can_be_drawn_and_killed_but_need_their_own_groups(monkeypatch, group):
    model = module_of(monkeypatch, SPRITES.format(group=group))
    image = transient(pygame.sprite.Sprite, "image", rebuild=lambda _: pygame.Surface((4, 4)))
    game = game_of(model, pygame.sprite, image, static(model.World, "walls"))
    table = Table(game)
    first = table.step()
    first.walls.draw(pygame.Surface((8, 8)))
    assert table.step().walls is first.walls
    table.run("world.walls.sprites()[0].kill()")
    assert (len(first.walls), len(table.view.walls), len(table.view.solids)) == (3, 2, 2)
    with pytest.raises(UsageError, match=f"shares a {group} with a Hero, which is not; keep static sprites"):
        LocalRoom(game, ["Ada"]).send(0, game.run, "world.solids.add(world.unit)")


@pytest.mark.parametrize(
    ("code", "path", "entry"),
    [
        ("world.map.rows = tiles", "state.map.rows", 'static(model.Map, "rows")'),
        ("world.map = Terrain(); world.map.cost = tiles", "state.map", 'static(model.World, "map")'),
        ("world.kept = {'score': 0, 'walls': tiles}", "state.kept['walls']", 'static(dict, "walls")'),
    ],
)
def test_the_advice_names_the_largest_attribute(model, code, path, entry):
    table = Table(game_of(model, *entries_for(model)))
    table.run(f"tiles = [[Tile() for _ in range(20)] for _ in range(20)]; {code}")
    advice = table.schema.codec.largest_part(table.schema.load_world(table.room))
    assert advice.startswith(f"{path} makes up 9") and f"add {entry} to state_types" in advice


def test_a_level_in_a_constant_is_named_and_cannot_change(model):
    model.GRASS.areas = [pygame.Rect(0, 0, 1, 1) for _ in range(500)]
    table = Table(game_of(model, *entries_for(model), static(model.World, "map")))
    table.step()
    assert "the constant model.GRASS has 502 objects" in table.schema.codec.largest_part(
        table.schema.load_world(table.room)
    )
    assert "has changed" in table.run("GRASS.areas[-1].x = 1")


def test_the_advice_also_covers_a_game_without_state_types():
    class Annotated(Game[dict]):
        id = "org.example.annotated"

        def setup(self, ctx):
            return {"turn": 0, "board": [[0] * 20 for _ in range(20)]}

    driver = Driver(Annotated)
    advice = driver.schema.codec.largest_part(driver.schema.load_world(driver.room))
    assert 'add static(dict, "board")' in advice and advice.endswith("state_types = []")
