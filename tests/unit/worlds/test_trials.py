"""A save loads only what is in doubt, in a room and on a server, and still refuses a world that cannot load."""

import pytest

from failover.rooms import adapter, static, transient
from failover.worlds import LiveWorld, Model, SavedWorld, graph_codec, new_codec, new_observer, new_working_copy
from failover.worlds.annotated.shapes import Mismatch
from tests.unit.rooms.support.graphs import module_of

SOURCE = """
    from collections import OrderedDict, defaultdict
    from dataclasses import dataclass

    rebuilt = []

    @dataclass(frozen=True)
    class Hex:
        q: int
        r: int = 0

    @dataclass(frozen=True, slots=True)
    class Edge:
        start: Hex
        end: Hex

    class Key:
        def __init__(self, name):
            self.name = name
            self.image = None

        def __hash__(self):
            return hash(self.name)

        def __eq__(self, other):
            return self.name == other.name

    class Share:
        def __init__(self, parts):
            self.parts = parts
            self.size = 1 / parts

    class Unit:
        def __init__(self):
            self.image = None

    class World:
        def __init__(self):
            self.turn = 0
            self.units = [Unit() for _ in range(300)]
            self.map = [[0]]
            self.extra = None
"""
KINDS_OF_DOUBT = {
    "record keys": ("{Hex(0, 0): 1, Hex(-1): 2, Hex(-2): 3}", "world.extra[Hex(world.turn, 1)] = 1"),
    "nested records": ("{Edge(Hex(0), Hex(1)), (Hex(0), 1)}", "world.extra.add((Hex(world.turn), 2))"),
    "own hash": ("{Key(0)}", "world.extra.add(Key(world.turn))"),
    "adapter": ("Share(1)", "world.extra.parts += 1"),
    "defaultdicts": ("defaultdict(dict, a=defaultdict(int))", "world.extra['a'][world.turn] += 1"),
}


@pytest.fixture
def model(monkeypatch):
    return module_of(monkeypatch, SOURCE)


@pytest.fixture
def loads(monkeypatch):
    """The number of objects in each load."""
    sizes = []
    read = graph_codec.read_untrusted

    def counting_read(*arguments, **options):
        loaded = read(*arguments, **options)
        sizes.append(len(loaded.objects))
        return loaded

    monkeypatch.setattr(graph_codec, "read_untrusted", counting_read)
    return sizes


def codec_of(model, *more, is_live):
    entries = [model, adapter(model.Share, dump=lambda share: share.parts, load=model.Share), *more]
    entries += [transient(cls, "image", rebuild=model.rebuilt.append) for cls in (model.Unit, model.Key)]
    return new_codec(Model("Rules", entries=entries, is_live=is_live))


def start_room(model, *entries):
    codec = codec_of(model, *entries, is_live=False)
    working_copy = new_working_copy(codec, new_observer(codec))
    saved = SavedWorld(working_copy.create(model.World), codec.shape)

    def run(code):
        nonlocal saved
        data, _ = working_copy.edit(saved, lambda world: exec(code, vars(model) | {"world": world}))
        saved = saved._replace(data=data)

    return run


def start_server(model, *entries):
    codec = codec_of(model, *entries, is_live=True)
    live = LiveWorld(codec, new_observer(codec))
    world = model.World()
    live.capture(world)

    def run(code):
        exec(code, vars(model) | {"world": world})
        live.capture(world)

    return run


@pytest.fixture(params=[start_room, start_server])
def start(request):
    return request.param


@pytest.mark.parametrize("has_static", [False, True])
@pytest.mark.parametrize("doubt", KINDS_OF_DOUBT)
def test_a_save_neither_loads_the_whole_world_nor_rebuilds(model, start, loads, doubt, has_static):
    value, change = KINDS_OF_DOUBT[doubt]
    run = start(model, *[static(model.World, "map")] * has_static)
    run(f"world.extra = {value}")
    run("world.turn += 1")
    loads.clear()
    model.rebuilt.clear()
    for _ in range(5):
        run("world.turn += 1")
    assert loads == []
    for _ in range(5):
        run(f"world.turn += 1; {change}")
    assert max(loads, default=0) < 10
    assert model.rebuilt == []


def test_a_new_kind_of_object_is_loaded_by_itself(model, start, loads):
    run = start(model, static(model.World, "map"))
    loads.clear()
    run("world.extra = Key(1)")
    assert loads == [2]


def test_keys_that_reach_the_whole_world_do_not_rebuild_it(model, start):
    run = start(model)
    run("key = Key(0); key.world = world; world.extra = {key}")
    model.rebuilt.clear()
    run("world.turn += 1")
    assert model.rebuilt == []


@pytest.mark.parametrize("attribute", ["extra", "map"])
@pytest.mark.parametrize(
    "value, mistake, problem",
    [
        ("[Share(1)]", "part[0].parts = 0", "ZeroDivisionError"),
        ("dict.fromkeys([Key(1), Key(2)])", "next(iter(part)).name = 2", "keys have become equal"),
        ("OrderedDict.fromkeys(map(Key, range(3)))", "[*part][1].name = 0", "keys have become equal"),
        ("{Key(1): 1}", "next(iter(part)).name = []", "unhashable"),
        ("dict.fromkeys([Hex(1), Hex(2)])", "vars(next(iter(part)))['q'] = 2", "keys have become equal"),
        ("[()]", "exec('part[0] = (part[0],);' * 40)", "nested more than"),
    ],
)
def test_a_later_change_that_cannot_load_is_refused(model, start, attribute, value, mistake, problem):
    run = start(model, static(model.World, "map"))
    run(f"world.{attribute} = {value}")
    run("world.turn += 1")
    with pytest.raises(Mismatch, match=problem):
        run(f"part = world.{attribute}; {mistake}")


def test_a_large_world_is_loaded_again_only_once_it_has_grown(model, start, loads, monkeypatch):
    monkeypatch.setattr("failover.worlds.trials.LARGE_OBJECTS", 1000)
    run = start(model)
    loads.clear()
    for _ in range(100):
        run("world.units += [Unit() for _ in range(20)]")
    assert loads == [1004, 1264, 1584, 1984]


def test_the_next_server_loads_and_encodes_its_world_once(monkeypatch, model, loads):
    codec = new_codec(Model("attach", entries=[model], is_live=True))
    data = LiveWorld(codec, new_observer(codec)).capture(model.World())
    loads.clear()
    writes = []
    write = codec.write
    monkeypatch.setattr(codec, "write", lambda *arguments: writes.append(1) or write(*arguments))
    live = LiveWorld(codec, new_observer(codec))
    world = live.restore(data)
    world.turn += 1
    assert live.capture(world) != data
    assert (len(loads), len(writes)) == (1, 1)


@pytest.mark.parametrize("container", [set, frozenset, dict.fromkeys])
@pytest.mark.parametrize("key", ["Hex(1, {})", "(Hex(1, {}), 0)"])
def test_an_edit_that_would_merge_two_record_keys_is_refused(monkeypatch, model, container, key):
    codec = new_codec(Model("attach", entries=[model], is_live=True))
    state = container([eval(key.format(r), vars(model)) for r in (1, 2)])
    saved = SavedWorld(LiveWorld(codec, new_observer(codec)).capture(state), codec.shape)
    edited = module_of(monkeypatch, SOURCE.replace("r: int = 0", ""))
    with pytest.raises(Mismatch, match="keys have become equal"):
        new_codec(Model("attach", entries=[edited], is_live=True)).restore(saved)
