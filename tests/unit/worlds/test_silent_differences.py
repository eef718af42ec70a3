"""What would differ on the next host gets one warning, with or without `state_types`."""

import re

import pytest

from failover.rooms import LocalRoom, adapter, static, stored, transient
from failover.worlds import Model, SavedWorld, new_codec, new_observer, new_working_copy
from tests.unit.rooms.support.graphs import game_of, module_of
from tests.unit.worlds.test_checks_in_play import OwnServer, RoomHost, each_host, model_with, stopped_clock

pytestmark = pytest.mark.filterwarnings("error")

TUTORIAL = """
import datetime, functools, random, time, weakref
from dataclasses import dataclass, field
from failover.rooms import Game, move

last_number = 0
SUITS = ["clubs", "hearts"]
seen = weakref.WeakValueDictionary()

@functools.cache
def square(number):
    return number * number

@dataclass
class Table:
    cards: list[dict[str, float]] = field(default_factory=list)
    made = 0

class Cards(Game[Table]):
    id = "org.example.cards"
    min_players = 1

    def setup(self, ctx):
        return Table()

    @move
    def draw(self, table, ctx):
        play(table)

def play(table):
    global last_number
"""
MISTAKES = {
    "last_number += 1": r"rules\.last_number has changed.* keep it in the state",
    "Table.made += 1": r"rules\.Table\.made has changed",
    "SUITS.reverse()": r"rules\.SUITS has changed",
    "table.cards.append({'until': time.time() + 5})": r"rules calls time\(\).* use ctx\.time$",
    "table.cards.append({'at': datetime.datetime.now().timestamp()})": r"rules calls now\(\)",
    "seen['table'] = table": r"rules\.seen is a WeakValueDictionary, which cannot be stored or inspected",
}
HARMLESS = "time.time(); table.cards.append({random.choice(SUITS): square(len(table.cards))})"


def play_in_test(rules):
    room = LocalRoom(rules.Cards, ["Ada"])
    for _ in range(3):
        room.send(0, rules.Cards.draw)


def play_annotated(rules, *, samples, peers=None):
    codec = new_codec(Model("Cards", home="rules", annotation=rules.Table, entries=None))
    observer = new_observer(codec, samples=samples)
    if peers is not None:
        observer.compare_with(peers)
    copy = new_working_copy(codec, observer)
    data = copy.create(rules.Table)
    for name in ("first", "second"):
        data, _ = copy.edit(SavedWorld(data, codec.shape), rules.play, name)


@pytest.mark.parametrize("statement", MISTAKES)
def test_a_game_without_state_types_is_checked_in_tests_and_tryouts(monkeypatch, caplog, statement):
    rules = module_of(monkeypatch, f"{TUTORIAL}    {statement}", "rules")
    with pytest.warns(match=MISTAKES[statement]) as warnings:
        play_in_test(rules)
    play_annotated(rules, samples=False)
    assert caplog.messages == []
    play_annotated(rules, samples=True)
    assert caplog.messages == [str(each.message) for each in warnings]
    assert len(warnings) == 1 and "state_types" not in caplog.text


def test_a_correct_game_without_state_types_gets_no_warning(monkeypatch, caplog):
    rules = module_of(monkeypatch, f"{TUTORIAL}    {HARMLESS}", "rules")
    play_in_test(rules)
    play_annotated(rules, samples=True)
    assert caplog.messages == []


def test_an_unknown_container_that_the_rules_use_gets_a_remedy_that_works(monkeypatch):
    model = model_with(monkeypatch, "import weakref; seen = weakref.WeakSet()", "seen.add(play)")
    game = game_of(model)
    with pytest.warns(match=re.escape('add transient(model, "seen")')):
        LocalRoom(game, ["Ada"]).send(0, game.run, "play(world)")
    game = game_of(model, transient(model, "seen"))
    LocalRoom(game, ["Ada"]).send(0, game.run, "play(world)")


UNIT = """
class Unit:
    def __init__(self):
        self.hp = self.armor = 0
        self.path = [1]

    def __getstate__(self):
        state = self.__dict__.copy()
        {}
        return state
"""


@each_host
@pytest.mark.parametrize(
    ("change", "name"),
    [
        ("del state['armor']", "armor"),
        ("state['path'] = []", "path"),
        ("state = self.__dict__; state.pop('path').clear()", "path"),
        ("state = (self.hp, self.armor)", "path"),
    ],
)
def test_a_getstate_that_changes_something_is_named_in_ordinary_play(host_type, change, name, monkeypatch, caplog):
    model = model_with(monkeypatch, UNIT.format(change), "world.append(Unit())")
    host = host_type(model)
    for move in [len] * 5 + [model.play] * 3:
        host.play(move)
    (message,) = caplog.messages
    assert message.startswith(f"Unit.__getstate__ omits or replaces {name},")
    assert [vars(each) for each in host.codec.restore(host.saved).state] == [vars(model.Unit())] * 3

    entry = eval(re.search(r"transient\(.*?\)", message)[0], {"transient": transient, "model": model})
    host_type(model, entry).play(model.play)
    host_type(adapter(model.Unit, dump=lambda unit: 0, load=lambda _: model.Unit())).play(model.play)
    assert caplog.messages == [message]


@pytest.mark.parametrize(
    "definition",
    [
        UNIT.format("state['version'] = 2"),
        UNIT.format("state = (self.hp, self.armor, list(self.path))"),
        "import dataclasses\n@dataclasses.dataclass(frozen=True, slots=True)\nclass Unit: hp: int = 0",
        "import random\nclass Unit(random.Random): pass",
    ],
)
def test_a_getstate_that_keeps_everything_is_not(definition, monkeypatch, caplog):
    model = model_with(monkeypatch, definition, "world.append(Unit())")
    RoomHost(model).play(model.play)
    assert caplog.messages == []


ARRAYS = "import numpy as np\nclass Map: pass"


@each_host
@pytest.mark.parametrize(
    "statement",
    [
        "board = np.zeros((3, 3)); world += [board, board[1]]",
        "board = np.zeros(9); world += [board[:5], board[4:]]",
        "data = bytearray(8); world += [data, np.frombuffer(data, np.uint8)]",
        "board = np.zeros(9); world += [board, np.lib.stride_tricks.sliding_window_view(board, 2)]",
    ],
)
def test_arrays_that_share_memory_are_named_in_ordinary_play(host_type, statement, monkeypatch, caplog):
    model = model_with(monkeypatch, ARRAYS, statement)
    host = host_type(model)
    for move in [len] * 5 + [model.play] * 3:
        host.play(move)
    (message,) = caplog.messages
    assert "share memory" in message


def test_a_view_of_a_static_array_is_named(monkeypatch, caplog):
    model = model_with(monkeypatch, ARRAYS, "world.append(Map()); world[0].tiles = np.zeros((3, 3))")
    host = OwnServer(model, static(model.Map, "tiles"))
    host.play(model.play)
    host.play(lambda world: world.append(world[0].tiles[1]))
    assert "share memory" in caplog.text


@each_host
def test_separate_arrays_are_not(host_type, monkeypatch, caplog):
    statement = "board = np.arange(9).reshape(3, 3); world += [board[:, 0], board[:, 1], board.copy(), board[:0]]"
    model = model_with(monkeypatch, ARRAYS, statement)
    host = host_type(model)
    for _ in range(3):
        host.play(model.play)
    assert caplog.messages == []


class Peers(list):
    """The hashes of all players."""

    publish_hashes = list.append
    read_hashes = list.copy


def join(peers, host_type, model, *entries):
    class Host(host_type):
        def start(self, observer):
            observer.compare_with(peers)
            super().start(observer)

    return Host(model, *entries, clock=stopped_clock)


@each_host
@pytest.mark.parametrize(
    "value",
    [
        "{}",
        "[[0, 0], [0, {}]]",
        "types.MappingProxyType(dict(ore=[{}]))",
        "Tile({})",
        pytest.param("frozendict(ore={})", marks=pytest.mark.python315),
    ],
)
def test_an_uppercase_global_that_differs_is_named_until_it_is_stored(host_type, value, monkeypatch, caplog):
    def play(number, entries=lambda model: ()):
        definitions = (
            f"import types\nclass Tile(list):\n def __init__(s, n): s.n = n\nMAP = {value.format(number)}"
        )
        model = model_with(monkeypatch, definitions, "world.append(bool(MAP))")
        host = join(peers, host_type, model, *entries(model))
        for _ in range(3):
            host.play(model.play)

    peers = Peers()
    play(1)
    play(1)
    assert caplog.messages == []
    play(2)
    (message,) = caplog.messages
    assert message.startswith("model.MAP differs between the players") and 'stored(model, "MAP")' in message
    if "Proxy" not in value:
        play(3, lambda model: [stored(model, "MAP")])
        assert caplog.messages == [message]


@each_host
def test_what_may_differ_is_not(host_type, monkeypatch, caplog):
    definitions = "import random\nRNG = random.Random()\nSTARS = [random.random()]\nSUITS = {'a', 'b', 'c'}"
    peers = Peers()
    for _ in range(2):
        model = model_with(monkeypatch, definitions, "world.append(bool(RNG) + len(SUITS))")
        join(peers, host_type, model).play(model.play)
    assert caplog.messages == []


def test_a_random_global_that_only_starts_the_state_is_not(monkeypatch, caplog):
    peers = Peers()
    for _ in range(2):
        source = TUTORIAL.replace("default_factory=list", "default_factory=lambda: list(DECK)")
        rules = module_of(monkeypatch, f"{source}    pass\nDECK = [dict(ace=random.random())]", "rules")
        play_annotated(rules, samples=True, peers=peers)
        model = model_with(monkeypatch, "import random; WORLD = [random.random()]", "WORLD.append(1)")
        own = Peers()
        server = join(own, OwnServer, model)
        own.append(dict.fromkeys(own[0], "another hash"))
        server.state = model.WORLD
        server.play(model.play)
    assert caplog.messages == []


@pytest.mark.parametrize("is_static", [False, True])
def test_a_server_saves_half_of_an_emoji_as_an_escape_sequence(monkeypatch, caplog, is_static):
    model = module_of(monkeypatch, "class Chat: pass")
    server = OwnServer(model, *[static(model.Chat, "lines")] * is_static)
    chat = model.Chat()
    chat.lines = {chr(0xDC00): "gg \U0001f600\ud83d", chr(0xDC01): ""}
    server.play(lambda world: world.append(chat))
    server.play(lambda world: world.append(2**70))
    [loaded, number] = server.live.restore(server.data)
    assert (loaded.lines, number) == ({"\\udc00": "gg \U0001f600\\ud83d", "\\udc01": ""}, 2**70)
    assert ["unpaired surrogate" in each for each in caplog.messages] == [True]
