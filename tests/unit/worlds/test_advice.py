"""The advice for a state that cannot be stored is short, and works when it is pasted into the rules."""

import logging
import os
import re
import socket
import threading

import pytest

from failover import UsageError
from failover.rooms import LocalRoom, adapter, transient
from failover.worlds import LiveWorld, Model, new_codec, new_observer
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.format import LINK, FormName, Tables, encode_tables, forms_in_untrusted
from failover.worlds.graph.reader import read_untrusted
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
import asyncio, collections, io, logging, operator, queue, threading
from importlib import import_module as lib

class Pump(threading.Thread):
    pass

class World:
    def __init__(self):
        self.it = {value}
"""
RULES = """
import model
from failover.rooms import Game, move
{imports}

class Rules(Game[model.World]):
    id = "org.example.advice"
    min_players = 1
    state_types = [model, {entries}]

    def setup(self, ctx):
        return model.World()

    @move
    def ask(self, world, ctx, question: str):
        return eval(question, vars(model) | vars(world))
"""


@pytest.fixture
def start(monkeypatch):
    def start(value, imports="", entries=""):
        module_of(monkeypatch, MODEL.format(value=value))
        game = module_of(monkeypatch, RULES.format(imports=imports, entries=entries), "rules").Rules
        room = LocalRoom(game, ["Ada"])
        return lambda question: room.send(0, game.ask, question)

    return start


def advice_for(start, value, **edits):
    with pytest.raises(UsageError) as raised:
        start(value, **edits)
    return str(raised.value)


def pasted(advice):
    entries = re.search(r"suggested entries for \S+: (.*)", advice) or re.search(
        r"add (.*?) to state_types", advice
    )
    return {"imports": "\n".join(re.findall(r"`(.*?)`", advice)), "entries": entries[1]}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("value", "entries", "question"),
    [
        ("Pump()", 'transient(model.World, "it")', "it is None"),
        (
            "[threading.Timer(1, print), queue.Queue(), io.StringIO()]",
            'transient(model.World, "it", rebuild=lambda _: list())',
            "it == []",
        ),
        ("lib('rich.console').Console()", 'transient(model.World, "it")', "it is None"),
        ("threading.Condition()", "rebuild=lambda _: threading.Condition()", "it.acquire()"),
        ("asyncio.Lock()", "rebuild=lambda _: asyncio.Lock()", "not it.locked()"),
        ("lib('networkx').grid_2d_graph(2, 2)", "adapter(networkx.Graph,", "len(it[0, 0]) == 2"),
        ("lib('networkx').MultiDiGraph([(1, 2)] * 2)", "adapter(networkx.MultiDiGraph,", "it.in_degree(2) == 2"),
        ("lib('pymunk').Vec2d(3, 4)", "pymunk.Vec2d", "it.length == 5"),
        ("lib('pygame').sprite.Group()", "pygame.sprite", "not it.sprites()"),
        ("type(None)", "types.NoneType", "isinstance(None, it)"),
        ("operator.add", "operator.add", "it(1, 2) == 3"),
    ],
)
def test_a_foreign_object_has_one_remedy_which_works_when_pasted(start, recwarn, value, entries, question):
    advice = advice_for(start, value)
    assert re.fullmatch(r"state\.it(\[0\])? is .*", advice)
    assert entries in pasted(advice)["entries"]
    assert start(value, **pasted(advice))(question) is True
    assert not recwarn


@pytest.mark.slow
def test_a_model_that_is_an_installed_package_is_listed_in_one_round(start):
    value = "lib('pokerkit').FixedLimitTexasHoldem((), True, 0, (1, 2), 2, 4)"
    edits = pasted(advice_for(start, value))
    assert edits == {"imports": "import pokerkit", "entries": "pokerkit, pokerkit.divmod, pokerkit.rake"}
    assert start(value, **edits)("it.small_bet") == 2


@pytest.mark.slow
def test_the_advice_states_what_a_transient_loses(start):
    assert "it becomes None" in advice_for(start, "Pump()")
    assert "all of it becomes empty" in advice_for(start, "{'score': 1, 'pump': Pump()}")
    assert "all of it becomes None" in advice_for(start, "(1, Pump())")


def test_each_attribute_that_holds_the_same_thread_gets_an_entry(start):
    value = "self.other = Pump()"
    assert start(value, **pasted(advice_for(start, value)))("it is other is None")


@pytest.mark.parametrize("entries", ["", "pymunk"])
def test_all_of_pymunk_is_one_problem_that_points_to_the_recipe(start, entries):
    value = "[lib('pymunk').Space(), lib('pymunk').Body(1, 1)]"
    advice = advice_for(start, value, imports="import pymunk", entries=entries)
    assert re.fullmatch(r"state\.it\[0\] is a Space.*libraries\.md\)", advice)


def test_loggers_and_locks_need_no_entry(start):
    ask = start("[logging.getLogger('table'), logging.root, threading.RLock(), *[threading.Lock()] * 2]")
    assert ask("it[:2] == [logging.getLogger('table'), logging.root] and it[3] is it[4]")
    assert ask("it[2].acquire(False) and it[2].acquire(False) and it[3].acquire(False)")
    assert ask("not it[3].locked()")


def load_forged(name, *items):
    data = encode_tables(Tables([FormName(name, codec=name).encode()], [0], [LINK, 0, len(items), *items]))
    return read_untrusted(Catalog(()), data).state


@pytest.mark.parametrize("repeats", [1, 500_000])
def test_a_stored_name_registers_no_logger(repeats):
    parent = logging.getLogger("table")
    before = set(logging.root.manager.loggerDict)
    name = "table" + ".seat" * repeats
    logger = load_forged("Logger", name)
    assert (logger.name, logger.parent) == (name, parent)
    assert set(logging.root.manager.loggerDict) == before


@pytest.mark.parametrize("row", [("Logger", 5), ("Logger",), ("Lock", 1), ("RLock", 1)])
def test_a_malformed_logger_or_lock_is_refused(row):
    with pytest.raises(Mismatch, match="cannot be loaded"):
        load_forged(*row)


def test_a_games_own_entries_for_loggers_and_locks_keep_their_stored_names(monkeypatch):
    model = module_of(monkeypatch, MODEL.format(value="logging.getLogger('table'); self.lock = threading.Lock()"))
    by_name = adapter(logging.Logger, dump=lambda logger: logger.name, load=logging.getLogger)
    host = Driver(game_of(model, by_name, transient(model.World, "lock")))
    assert FormName("logging:Logger", codec="adapter").encode() in forms_in_untrusted(host.room.game)
    assert host.state.lock is None
    assert {logging.Logger, type(threading.Lock())}.isdisjoint(
        Catalog(()).named.values()
    )  # these are in the digest


def test_a_failure_on_a_transient_attribute_points_to_rebuild(start):
    ask = start("io.StringIO()", **pasted(advice_for(start, "io.StringIO()")))
    with pytest.raises(AttributeError, match=r"World\.it is transient.*rebuild"):
        ask("it.tell()")


def test_the_advice_never_drops_the_members_of_a_group(start):
    advice = advice_for(start, "lib('pygame').sprite.Group(); self.it.add_internal(Pump())")
    assert "is a Pump" in advice and '"spritedict"' not in advice


SERVER = """
class Lobby:
    waiting = []

lobby = Lobby()
listener = None
clients = []
names = {}
score = 0
"""


@pytest.fixture
def serve(monkeypatch):
    def serve(entries="", imports="", declared="stored(server), stored(server.Lobby)"):
        server = module_of(monkeypatch, SERVER, "server")
        source = f"import server\nfrom failover.rooms import stored\n{imports}\n"
        main = module_of(monkeypatch, f"{source}TYPES = [server, {declared}, {entries}]", "main")
        codec = new_codec(Model("share_hosting", "main", entries=main.TYPES, is_live=True))
        return server, LiveWorld(codec, new_observer(codec))

    return serve


@pytest.fixture(params=["socket", "file", "thread"])
def resource(request):
    with socket.socket() as connection, open(os.devnull, "rb") as file:
        yield {"socket": connection, "file": file, "thread": threading.Thread()}[request.param]


@pytest.mark.parametrize(
    ("code", "check"),
    [
        ("listener = it", "listener is None"),
        ("clients.append((it, 1)); names[it] = 'Ada'", "clients == [] and names == {}"),
        ("Lobby.waiting.append(it)", "Lobby.waiting == []"),
        ("lobby.link = it", "lobby.link is None"),
        ("lobby.links = {'Ada': it}", "lobby.links == {}"),
    ],
)
def test_the_advice_for_a_servers_resource_works_when_pasted(serve, resource, code, check):
    def save(**edits):
        server, world = serve(**edits)
        exec(f"{code}; score = 7", {"it": resource}, vars(server))
        return world.capture({})

    with pytest.raises(UsageError) as raised:
        save()
    assert "adapter" not in str(raised.value)
    edits = pasted(str(raised.value))
    data = save(**edits)
    server, world = serve(**edits)
    world.restore(data)
    assert server.score == 7 and eval(check, vars(server))


@pytest.mark.parametrize(
    ("names", "advice"),
    [('"listener"', 'remove stored(server, "listener") from'), ('"listener", "score"', 'remove "listener" from')],
)
def test_a_resource_that_stored_names_must_be_removed_there(serve, resource, names, advice):
    server, world = serve(declared=f"stored(server, {names})")
    server.listener = resource
    with pytest.raises(UsageError, match=re.escape(advice)):
        world.capture({})


def test_the_advice_includes_the_modules_whose_classes_appear_later(start, monkeypatch):
    module_of(monkeypatch, "class Shot: pass", "shots")
    module_of(monkeypatch, "class Sunk(Exception): pass", "errors")
    module_of(monkeypatch, "import errors, shots, rich.console\nclass Ship: pass", "ships")
    value = "[lib('ships').Ship()]"
    edits = pasted(advice_for(start, value))
    assert edits["entries"] == "ships, shots"
    assert start(value, **edits)("it.append(lib('shots').Shot()) or len(it)") == 2
