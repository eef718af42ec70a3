"""`frozendict`, `sentinel` and lazy imports are safe in a game, and no container is passed over."""

import sys
from dataclasses import replace
from textwrap import dedent

import pytest

from failover import UsageError, WrongVersion
from failover.rooms import LocalRoom, adapter, room_clock, stored
from failover.rooms.guests.json_values import to_json
from failover.rooms.rules.migration import load_for_player, migrated
from failover.rooms.rules.schema import schema_of
from failover.worlds import Model, SavedWorld, World, new_codec
from failover.worlds.annotated.conversion import Converter, Mismatch, decode_untrusted, encode
from failover.worlds.format import LINK, FormName, Tables, encode_tables
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.graphs import game_of, module_of

pytestmark = pytest.mark.filterwarnings("error")
python315 = pytest.mark.python315

ITEMS = """
import collections.abc, types

class Item:
    def __init__(self, name): self.name = name

class World:
    pass

class Table(collections.abc.Mapping):
    def __init__(self, entries): self._entries = entries
    def __getitem__(self, key): return self._entries[key]
    def __iter__(self): return iter(self._entries)
    def __len__(self): return len(self._entries)
"""
READ_ONLY = ["types.MappingProxyType", pytest.param("frozendict", marks=python315)]
MAPPINGS = [*READ_ONLY, "Table", "collections.ChainMap"]


def play(model, *statements, entries=()):
    game = game_of(model, *entries)
    room = LocalRoom(game, ["Ada"])
    for each in statements:
        room.send(0, game.run, each)
    return room.state


@pytest.mark.parametrize("mapping", MAPPINGS)
def test_any_mapping_is_a_table_of_constants(monkeypatch, mapping):
    model = module_of(monkeypatch, f"{ITEMS}\nITEMS = {mapping}(dict(key=Item('key'), hat=Item('hat')))")
    state = play(model, "world.bag = [ITEMS['hat']]", entries=[{"ITEMS": model.ITEMS}])
    assert state.bag[0] is model.ITEMS["hat"]


@pytest.mark.parametrize("mapping", READ_ONLY)
def test_a_save_from_before_a_mapping_was_a_table_opens(monkeypatch, mapping):
    model = module_of(monkeypatch, f"{ITEMS}\nITEMS = {mapping}(dict(key=Item('key')))")
    model_with_table = Model("Rules", entries=[model, {"ITEMS": model.ITEMS}])
    with monkeypatch.context() as released:
        released.setattr("failover.worlds.catalog.catalog.Catalog._add_table", lambda *_: None)
        old = new_codec(model_with_table)
    data = old.capture(World([model.ITEMS, model.ITEMS["key"]]))
    table, key = new_codec(model_with_table).restore(SavedWorld(data, old.shape, old.record_constants(data))).state
    assert (table is model.ITEMS, key.name) == (True, "key")


@pytest.mark.parametrize("mapping", READ_ONLY)
def test_an_entry_of_an_unlisted_mapping_is_reported(monkeypatch, mapping):
    model = module_of(monkeypatch, ITEMS)
    model.shop = module_of(monkeypatch, f"from model import *; ITEMS = {mapping}(dict(key=Item('key')))", "shop")
    with pytest.warns(match="an entry of shop.ITEMS, which is stored as a copy"):
        play(model, "world.bag = [shop.ITEMS['key']]")


@pytest.mark.parametrize("mapping", READ_ONLY)
def test_a_change_inside_a_read_only_global_is_reported(monkeypatch, mapping):
    model = module_of(monkeypatch, f"{ITEMS}\nDECKS = {mapping}(dict(a=[1, 2]))")
    play(model, "world.top = DECKS['a'][-1]", entries=[stored(model)])
    with pytest.raises((UsageError, UserWarning), match=r"model\.DECKS has changed"):
        play(model, "DECKS['a'].pop()")


def test_a_listed_container_that_is_no_table_is_reported(monkeypatch):
    model = module_of(monkeypatch, f"{ITEMS}\nITEMS = dict(key=Item('key')).values()")
    with pytest.warns(match="ITEMS in state_types is a dict_values, whose entries do not become constants"):
        play(model, entries=[{"ITEMS": model.ITEMS}])


@pytest.mark.parametrize("container", ["types.MappingProxyType({})", "{}.keys()", "memoryview(bytearray(2))"])
def test_a_host_reports_a_container_that_stored_cannot_store(monkeypatch, caplog, container):
    model = module_of(monkeypatch, f"{ITEMS}\nprices = {container}")
    Driver(game_of(model, stored(model)))
    (message,) = caplog.messages
    assert message.startswith("model.prices is a ")


@python315
def test_frozendicts_keep_their_order_identity_and_cycles(monkeypatch):
    model = module_of(monkeypatch, f"{ITEMS}\nclass Cost(frozendict): pass")
    state = play(
        model,
        "world.a = world.b = frozendict(z=[], y=Item('hat')); world.a['z'].append(world.a)",
        "world.keys = {frozendict(x=(1, frozendict())): 5}; world.cost = Cost(gold=2); world.cost.note = 'new'",
    )
    assert (type(state.a).__name__, list(state.a), state.a["y"].name) == ("frozendict", ["z", "y"], "hat")
    assert state.a is state.b is state.a["z"][0]
    assert state.keys == eval("{frozendict(x=(1, frozendict())): 5}")
    assert (type(state.cost), dict(state.cost), state.cost.note) == (model.Cost, {"gold": 2}, "new")


@python315
@pytest.mark.parametrize(
    ("step", "problem"),
    [("frozendict(a=key)", "nested more than"), ("frozendict(a=key, b=key)", "expand to more")],
)
def test_a_frozendict_that_would_crash_or_hang_a_hash_is_refused(monkeypatch, step, problem):
    host = Driver(game_of(module_of(monkeypatch, ITEMS)))
    count = 28 if problem == "expand to more" else 200
    assert problem in host.move("run", code=f"key = 0\nfor _ in range({count}): key = {step}\nworld.key = key")


@python315
def test_a_problem_inside_a_frozendict_has_its_path(monkeypatch):
    with pytest.raises(UsageError, match=r"state\.a\['deck'\] is a list_iterator"):
        play(module_of(monkeypatch, ITEMS), "world.a = frozendict(deck=iter([]))")


@python315
def test_a_games_own_adapter_for_frozendict_still_applies(monkeypatch):
    cls = eval("frozendict")
    codec = new_codec(Model("Rules", entries=[adapter(cls, dump=dict, load=cls)]))
    saved = SavedWorld(codec.capture(World(cls(a=1))), codec.shape)
    assert saved.has_adapters() and codec.restore(saved).state == cls(a=1)


@python315
def test_stored_takes_a_frozendict(monkeypatch):
    source = """
        World = dict
        prices = frozendict(ore=1)
        def buy():
            global prices
            prices |= {"ore": prices["ore"] + 1}
    """
    model = module_of(monkeypatch, source)
    state = play(model, "buy()", "buy()", "world.update(prices)", entries=[stored(model)])
    assert (state, dict(model.prices)) == ({"ore": 3}, {"ore": 1})


@python315
@pytest.mark.parametrize("card", ["Card", "frozendict"])
def test_a_save_finds_an_entry_that_differs_only_in_a_frozendict_after_a_reordering(monkeypatch, card):
    before, codec = cards_and_codec(monkeypatch, f"[{card}(ore=1), {card}(wood=1)]")
    data = codec.capture(World([before[1]]))
    saved = SavedWorld(data, codec.shape, codec.record_constants(data))
    after, codec = cards_and_codec(monkeypatch, f"[{card}(wood=1), {card}(ore=1)]")
    assert codec.restore(saved).state[0] is after[0]


@python315
def test_a_save_from_0_7_0_whose_hashes_omit_frozendicts_opens(monkeypatch):
    data = bytes.fromhex(
        "86f701581a824c83646c697374646c697374004b81693a43415244535b315d4382000041804685f70001f701"
    )
    constants = bytes.fromhex(
        "82a1693a43415244535b315d8780a1663a434152445301464aca3ac7d10f46128fe0dad177f4f480a1663a4341524453582b"
        "8384464aca3ac7d10f404043df26d284464aca3ac7d10f404043df26d284464aca3ac7d10f404043df26d2"
    )
    cards, codec = cards_and_codec(monkeypatch, "[Card(ore=1), Card(wood=1), Card()]")
    assert codec.restore(SavedWorld(data, "b9d14d9809c8a3c6", constants)).state[0] is cards[1]


def cards_and_codec(monkeypatch, cards):
    source = "class Card:\n    def __init__(self, **cost): self.cost = frozendict(cost) or None\n"
    model = module_of(monkeypatch, f"{source}CARDS = {cards}")
    return model.CARDS, new_codec(Model("Rules", entries=[model.Card, {"CARDS": model.CARDS}]))


@python315
def test_a_sentinel_is_stored_under_the_name_that_defines_it(monkeypatch):
    source = f"{ITEMS}\nSTART = None\nEMPTY = sentinel('EMPTY')\nWALL = sentinel('WALL')\nSTART = EMPTY"
    host = Driver(game_of(module_of(monkeypatch, source)))
    assert host.move("run", code="world.cell = START") is None
    assert "unnamed sentinel" in host.move("run", code="world.cell = sentinel('OTHER')")
    edited = module_of(monkeypatch, source.replace("START = EMPTY", "START = WALL"))
    assert schema_of(game_of(edited)).load(host.room).cell is edited.EMPTY


def test_a_shape_is_that_of_failover_0_7_0_on_every_python(monkeypatch):
    source = f"{ITEMS}\nfrom dataclasses import MISSING\nKEY = Item('key')"
    if sys.version_info >= (3, 15):
        source += "\nEMPTY = sentinel('EMPTY'); KEY.owner = EMPTY"
    model = module_of(monkeypatch, source)
    with monkeypatch.context() as released:
        released.setattr("failover.worlds.catalog.catalog.FROZEN_DICT", ())
        released.setattr("failover.worlds.catalog.catalog.SENTINEL", ())
        expected = new_codec(Model("Rules", entries=[model])).shape
    assert new_codec(Model("Rules", entries=[model])).shape == expected


@pytest.mark.parametrize("check", [migrated, load_for_player])
def test_python_3_14_refuses_a_frozendict_with_the_cause(monkeypatch, check):
    monkeypatch.setattr("failover.worlds.graph.forms.FROZEN_DICT", ())
    host = Driver(game_of(module_of(monkeypatch, "World = dict")))
    data = encode_tables(Tables([FormName("frozendict", codec="frozendict").encode()], [0], [LINK, 0, 0]))
    with pytest.raises(WrongVersion, match=r"holds a frozendict, which needs Python 3\.15"):
        check(host.schema, replace(host.room, game=data))


ANNOTATED = """
from dataclasses import dataclass, field
EMPTY = sentinel("EMPTY")

@dataclass
class Shop:
    prices: frozendict[str, list[int]] = frozendict()
    cells: list[int | str | EMPTY] = field(default_factory=list)
    extra: object = None
"""


@python315
def test_annotations_can_name_both_types(monkeypatch):
    model = module_of(monkeypatch, ANNOTATED)
    shop = eval("Shop(frozendict(ore=[1]), [EMPTY, 'EMPTY', 3])", vars(model))
    converter = Converter(model.Shop, "state")
    data = decode_untrusted(encode(converter.dump(shop, size_max=1000)))
    for copy in (converter.load(data), converter.restore(data, converter.layout), converter.adapt(shop)):
        assert copy == shop and type(copy.prices) is type(shop.prices)
    assert to_json([shop.prices, model.EMPTY]) == [{"ore": [1]}, "EMPTY"]


def test_an_annotation_that_python_3_14_lacks_is_explained(monkeypatch):
    monkeypatch.delattr("builtins.frozendict", raising=False)
    model = module_of(monkeypatch, "import typing\nclass Shop(typing.NamedTuple): prices: frozendict[str, int]")
    with pytest.raises(UsageError, match=r"needs Python 3\.15"):
        Converter(model.Shop, "state")


@python315
@pytest.mark.parametrize("value", ["EMPTY", "frozendict()"])
def test_both_types_need_their_annotation(monkeypatch, value):
    model = module_of(monkeypatch, ANNOTATED)
    with pytest.raises(Mismatch, match="only where an annotation names that type"):
        Converter(model.Shop, "state").dump(eval(f"Shop(extra={value})", vars(model)))


@pytest.fixture
def write_modules(monkeypatch, tmp_path):
    """Return a function that writes some modules, and imports the first."""

    def write(**sources):
        for name, source in sources.items():
            path = tmp_path / f"{name.replace('__', '/', 1)}.py"
            path.parent.mkdir(exist_ok=True)
            path.write_text(dedent(source), encoding="utf-8")
        monkeypatch.syspath_prepend(tmp_path)
        return __import__(next(iter(sources)))

    yield write
    for name in [each for each in sys.modules if each.startswith("late_")]:
        del sys.modules[name]


@python315
@pytest.mark.parametrize(
    "line", ["lazy from late_model import bag", "__lazy_modules__ = ['late_model']\nfrom late_model import bag"]
)
def test_a_lazy_alias_of_a_stored_global_survives_a_rejected_move(write_modules, line):
    rules = write_modules(late_rules=f"{line}\nWorld = dict\ndef take(): bag.append(1)", late_model="bag = []")
    host = Driver(game_of(rules, stored(__import__("late_model"), "bag")))
    for code in ("take()", "take(); 1 / 0", "take()", "import late_model; world['count'] = len(late_model.bag)"):
        host.move("run", code=code)
    assert host.state == {"count": 2}


@python315
@pytest.mark.parametrize("name", ["late_ids", "late_package.ids"])
def test_a_counter_behind_a_lazy_import_is_reported(write_modules, name):
    counter = "last = 0\ndef new():\n    global last\n    last += 1"
    rules = write_modules(
        late_rules=f"lazy import {name}\nlazy import late_missing\nWorld = dict\ndef spawn(): {name}.new()",
        late_ids=counter,
        late_package____init__="",
        late_package__ids=counter,
    )
    with pytest.warns(match=f"{name}.last has changed"):
        play(rules, "spawn()")


@python315
@pytest.mark.parametrize("source", ["late_game", "late_screens"])
def test_a_lazy_import_does_not_run_the_main_script_again(write_modules, monkeypatch, tmp_path, capsys, source):
    rules = write_modules(
        late_rules=f"lazy from {source} import Screen\nWorld = list",
        late_game="print('started'); Screen = int",
        late_screens="from late_game import Screen",
    )
    module_of(monkeypatch, "", "__main__").__file__ = str(tmp_path / "late_game.py")
    play(rules, "world.append(1)")
    assert capsys.readouterr().out == ""
    assert rules.Screen is int


@python315
def test_a_lazily_imported_type_and_clock_work(write_modules, monkeypatch):
    monkeypatch.delitem(sys.modules, "fractions", raising=False)
    source = """
        lazy import fractions
        lazy import time
        World = list
        def play(world): world += [fractions.Fraction(1, 3), time.time()]
    """
    rules = write_modules(late_rules=source)
    third, now = play(rules, "play(world)", entries=[room_clock(rules)])
    assert (str(third), now) == ("1/3", 0)
