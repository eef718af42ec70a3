"""A stored constant never turns into another one, however the game's tables and aliases are edited."""

import itertools
import re
from dataclasses import replace

import pytest

from failover import WrongVersion
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.migration import check_readable, migrated
from failover.rooms.rules.schema import Schema
from failover.worlds import World
from failover.worlds.annotated.conversion import encode
from failover.worlds.constants.identities import Identity, Record
from tests.unit.rooms.support.graphs import game_of, module_of

CLASSES = """
import enum
from functools import partial
World = list
class Card:
    def __init__(self, name, cost=1): self.name, self.cost = name, cost
class Level:
    def __init__(self, size): self.size = size
Suit = enum.Enum("Suit", "A B C", module=__name__)
def cards(text): return [Card(each[0], int(each[1:] or 1)) for each in text.split()]
def levels(*sizes): return [Level(each) for each in sizes]
TABLE = []
"""


class Program:
    """One version of a game. Its source sets `held` to the constant that the state holds, or should hold."""

    def __init__(self, monkeypatch, source, entry="{}", other=""):
        self.model = module_of(monkeypatch, CLASSES + source)
        self.held = vars(self.model).pop("held", None)
        other = module_of(monkeypatch, f"import model\n{other}", "other")
        entries = other, self.model, {"TABLE": self.model.TABLE}, eval(entry, {"the_constant": self.held})
        self.schema = Schema(game_of(self.model, state_types=entries))

    def save(self, state=None):
        return self.schema.store(RoomState(version=1, match=1), World(state or [self.held]))

    def open(self, room):
        """Return the state with which a host resumes a saved room."""
        check_readable(self.schema, room, allows_older=True)
        hosted = migrated(self.schema, room)
        return self.schema.load(hosted)


@pytest.fixture
def program(monkeypatch):
    return lambda *args, **kwargs: Program(monkeypatch, *args, **kwargs)


def table(entries, key):
    return f"TABLE = {entries}; held = TABLE[{key!r}]"


HEAL = table("cards('A H')", 1)
NAMED = "A, H = TABLE = cards('A H'); held = H"
SUITS = "RED, BLUE = levels((9, 0), (0, 9)); ICE = object(); FIRE = object(); "
FOLLOWED = {
    "inserted": (HEAL, table("cards('A C H')", 2)),
    "another is removed": (HEAL, table("cards('H')", 0)),
    "new cost": (HEAL, table("cards('A H2')", 1)),
    "new text": (HEAL, table("cards('A h')", 1)),
    "new cost and a new card at the end": (HEAL, table("cards('A H2 C')", 1)),
    "costs swapped": (table("cards('A2 H1')", 1), table("cards('A1 H2')", 1)),
    "list becomes a dict": (HEAL, table("dict(zip('xy', cards('H A')))", "x")),
    "equal cards": (table("cards('H H A')", 1), table("cards('C H H A')", 2)),
    "numbers reordered": (table("levels(1, 2)", 1), table("levels(2, 1)", 0)),
    "numbers made equal": (table("levels(1, 2)", 0), table("levels(2, 2)", 0)),
    "key outranks numbers": (
        table("dict(zip('xy', levels(1, 2)))", "y"),
        table("dict(zip('xy', levels(2, 1)))", "y"),
    ),
    "name outranks numbers": ("A, B = TABLE = levels(1, 2); held = B", "A, B = TABLE = levels(2, 1); held = B"),
    "named, moved and edited": (NAMED, "A, C, H = TABLE = cards('A C H2'); held = H"),
    "renamed": ("held = H = Card('H')", "held = CURE = Card('H')"),
    "alias of an entry": (HEAL + "; FIRST = TABLE[1]", HEAL + "; FIRST = TABLE[0]"),
    "alias of a name": ("FIRST = held = B = Level(2); A = Level(1)", "FIRST = A = Level(1); held = B = Level(2)"),
    "enum members": (table("[Suit.A, Suit.B]", 1), table("[Suit.B, Suit.C]", 0)),
    "lambdas": (table("[lambda x: x + 1, lambda x: x - 1]", 1), table("[lambda x: x - 1, lambda x: x + 1]", 0)),
    "lambdas with other operands": (
        table("[lambda x: x.a - x.b, lambda x: x.b - x.a]", 1),
        table("[lambda x: x.b - x.a, lambda x: x.a - x.b]", 0),
    ),
    "lambda moved, and its operands swapped": (
        table("[lambda x: x.a + x.b, lambda x: x.a - x.b]", 0),
        table("[lambda x: x.a - x.b, lambda x: x.b + x.a]", 1),
    ),
    "lambdas with other factors": (
        table("[lambda x: 2 * x + 3, lambda x: 3 * x + 2]", 1),
        table("[lambda x: 3 * x + 2, lambda x: 2 * x + 3]", 0),
    ),
    "partials": (table("[partial(max, 1), partial(max, 2)]", 1), table("[partial(max, 2)]", 0)),
    "copies edited, and a new card": (table("cards('H H A')", 1), table("cards('H2 H2 A C')", 1)),
    "keys outrank shifted costs": (
        table("dict(zip('xy', cards('H1 H2')))", "y"),
        table("dict(zip('xy', cards('H2 H3')))", "y"),
    ),
    "suits": (SUITS + table("[Card(RED), Card(BLUE)]", 0), SUITS + table("[Card(BLUE), Card(RED)]", 1)),
    "sentinels": (SUITS + table("[Card(ICE), Card(FIRE)]", 0), SUITS + table("[Card(FIRE), Card(ICE)]", 1)),
    "another folder": (
        "__file__ = '/old/model.py'; " + table("[Card('/old/a.png'), Card('/old/h.png')]", 1),
        "__file__ = '/new/model.py'; " + table("[Card('/new/h.png'), Card('/new/a.png')]", 0),
    ),
    "its constant edited": (
        "A, B = levels(1, 2); " + table("[Card(A), Card(B)]", 1),
        "A, B = levels(2, 4); " + table("[Card(A), Card(B)]", 1),
    ),
    "tuples": (table("[('A', 1), ('H', 1)]", 1), table("[('H', 1), ('A', 1)]", 0)),
}
CONFLICTS = {
    "moved and edited": (HEAL, table("cards('A C H2')", 2)),
    "costs shifted or edited": (table("cards('H1 H2')", 1), table("cards('H2 H4 C')", 1)),
    "reordered and renumbered": (table("[Card(0, 5), Card(1, 7)]", 0), table("[Card(0, 7), Card(1, 5)]", 1)),
    "numbered keys reordered": (
        table("dict(enumerate(levels(1, 2)))", 1),
        table("dict(enumerate(levels(2, 1)))", 0),
    ),
    "alias among similar globals": ("x = levels(1, 2); FIRST = held = x[1]", "FIRST, held = x = levels(1, 2)"),
    "fewer copies": (table("cards('H H A')", 1), table("cards('H A A')", 0)),
    "removed, and others inserted": (table("cards('A H')", 1), table("cards('N N A')", 0)),
    "removed": (table("cards('A H C')", 1), table("cards('A C N')", 2)),
    "replaced under a new name": (NAMED, "A, C = TABLE = cards('A C'); held = A"),
    "keys renumbered": (table("dict(enumerate(cards('A H')))", 1), table("dict(enumerate(cards('A C H')))", 2)),
    "numbers shifted or edited": (table("levels(1, 2)", 1), table("levels(2, 3)", 1)),
    "alias moved, card edited": (NAMED + "; FIRST = H", NAMED.replace("H'", "H2'") + "; FIRST = A"),
    "alias of an entry moved, card edited": (
        HEAL + "; FIRST = held",
        table("cards('A H2')", 1) + "; FIRST = TABLE[0]",
    ),
    "alias moved, card removed": ("FIRST = held = H = Card('H')", "FIRST = A = Card('A'); held = N = Card('N')"),
    "alias into an unlisted table": ("x = cards('A H'); FIRST = held = x[1]", "FIRST, held = x = cards('A H')"),
}


@pytest.mark.parametrize("edit", FOLLOWED)
def test_a_constant_is_followed_through_an_edit(program, edit):
    old, new = map(program, FOLLOWED[edit])
    assert new.open(old.save())[0] is new.held
    assert new.schema.load(old.save())[0] is new.held


@pytest.mark.parametrize("edit", CONFLICTS)
def test_conflicting_evidence_is_refused_with_an_entry_that_resolves_it(program, edit):
    old, new = CONFLICTS[edit]
    saved = program(old).save()
    with pytest.raises(WrongVersion, match="point to different constants") as raised:
        program(new).open(saved)
    answered = program(new, re.search(r"\{.*\}", str(raised.value))[0])
    assert answered.open(saved)[0] is answered.held


def test_an_alias_in_an_earlier_module_can_change(program):
    source = "A, H = cards('A H'); held = H"
    saved = program(source, other="FIRST = model.H").save()
    new = program(source, other="FIRST = model.A")
    assert new.open(saved) == [new.held]


def test_a_removed_constant_does_not_become_its_namesake_in_another_module(program):
    other = "FIRE = model.Card('spell')"
    saved = program("held = FIRE = Card('weapon')", other=other).save()
    with pytest.raises(WrongVersion):
        program("", other=other).open(saved)


@pytest.mark.slow
@pytest.mark.parametrize("new_cards", ["A1 B2 C3 N1", "A2 B1 C3 N2", "A2 B3 C1 N3"])
def test_no_order_or_selection_of_cards_turns_one_into_another(program, new_cards):
    old = program("TABLE = cards('A1 B2 C3')")
    saves = [old.save([card]) for card in old.model.TABLE]
    for order in (each for count in (2, 3, 4) for each in itertools.permutations(new_cards.split(), count)):
        new = program(f"TABLE = cards({' '.join(order)!r})")
        names = [card.name for card in new.model.TABLE]
        for index, (card, saved) in enumerate(zip(old.model.TABLE, saves, strict=True)):
            try:
                (found,) = new.open(saved)
            except WrongVersion:
                assert f"{card.name}{card.cost}" not in order and names[index : index + 1] != [card.name]
            else:
                is_edited_in_place = card.name not in names and names[index : index + 1] == ["N"]
                assert found.name == ("N" if is_edited_in_place else card.name)


def test_a_state_without_a_record_opens_by_index_and_warns_if_the_table_may_have_changed(program, caplog):
    old = program(HEAL)
    saved = replace(old.save(), constants=b"", shape=old.schema.codec._released_shape)
    assert old.open(saved) == [old.held] and not caplog.text
    assert migrated(old.schema, saved).constants

    grown = program(table("cards('A H C')", 1))
    assert grown.open(saved) == [grown.held]
    assert caplog.text.count("entries of TABLE have kept their positions") == 1


def test_entries_that_cannot_be_distinguished_keep_their_indexes_with_a_warning(program, caplog):
    saved = program(table("[object(), object()]", 1)).save()
    grown = program(table("[object(), object(), object()]", 1))
    assert grown.open(saved) == [grown.held]
    assert "several have equal contents" in caplog.text


def test_the_record_keeps_its_stored_bytes(program):
    assert program(NAMED).save().constants.hex() == (
        "82a1693a5441424c455b315d8781676d6f64656c3a48a1663a5441424c450146fa156a450ed946e5d6b1539fbcf5f580a166"
        "3a5441424c4558298284469bbcaea2d74e433ac1224371ba4f43df26d28446fa156a450ed9431571dd4371ba4f43df26d2"
    )


@pytest.mark.parametrize(
    "record",
    [
        b"\xff",
        encode([1, 2]),
        encode(Record({":TABLE[1]": Identity([], {":TABLE": -1}, b"", b"", False, False, [])}, {})),
    ],
)
def test_a_forged_record_is_refused(program, record):
    game = program(HEAL)
    with pytest.raises(WrongVersion, match="malformed"):
        game.open(replace(game.save(), constants=record, shape="other"))


SCALED = {
    "list": table("levels(*[SIZE * n for n in (1, 2, 3)])", 1),
    "numbered keys": table("dict(enumerate(levels(SIZE, 2 * SIZE)))", 1),
    "named entries": "A, B = TABLE = [Card(f'{SIZE * n}.png') for n in (1, 2)]; held = B",
    "names": "SMALL = Card(f'{SIZE}.png'); held = BIG = Card(f'{2 * SIZE}.png')",
    "keys": table("{'small': Card(f'{SIZE}.png'), 'big': Card(f'{2 * SIZE}.png')}", "big"),
    "unlisted global": "margin = Level(SIZE); held = BIG = Level(2 * SIZE)",
}


@pytest.mark.parametrize("kind", SCALED)
def test_only_a_peers_constants_may_depend_on_the_screen(program, kind):
    small, large = (program(f"SIZE = {size}; {SCALED[kind]}") for size in (1, 2))
    assert large.schema.load(small.save())[0] is large.held
    assert small.schema.load(large.save())[0] is small.held
    with pytest.raises(WrongVersion, match="point to different constants"):
        large.open(small.save())


def test_a_peers_keys_in_a_second_table_may_depend_on_the_screen(program):
    by_pixel = "{'AT': {each.size: each for each in __import__('model').TABLE}}"
    small, large = (program(f"SIZE = {size}; {SCALED['list']}", by_pixel) for size in (1, 2))
    assert large.schema.load(small.save())[0] is large.held


@pytest.mark.parametrize("edit", ["moved and edited", "keys renumbered", "alias moved, card edited"])
def test_a_peer_whose_table_or_names_were_evidently_edited_is_refused(program, edit):
    old, new = map(program, CONFLICTS[edit])
    with pytest.raises(WrongVersion, match="same release"):
        check_readable(new.schema, old.save(), is_from_peer=True)


LAMBDAS = "[lambda x: [u.hp for u in x], lambda x: x.hp, lambda x: x.gold]"
RECORDS_BY_PYTHON = {
    "3.11": (
        "82a1693a5441424c455b305d8780a1663a5441424c4500460e6a41673fab46c36e19cbd4ecf5f580a1663a5441424c455843"
        "8384460e6a41673fab43ad4c0c43322b84430cca9b84467d46ffa3e2c046ad4c0ca2619a43c92c78430cca9b84468fdc05e7"
        "eee546ad4c0c0a980f43c92c78430cca9b"
    ),
    "3.14": (
        "82a1693a5441424c455b305d8780a1663a5441424c450046bd65d00bf47a46324fb2125f46f5f480a1663a5441424c455846"
        "838446bd65d00bf47a46ad4c0ca2619a43d7a894430cca9b8446d913fd9f3fde46ad4c0ca2619a431214a6430cca9b844636"
        "9bf79fd07b46ad4c0c0a980f431214a6430cca9b"
    ),
}
"""What release e036e98b has recorded for the first of `LAMBDAS`."""


@pytest.mark.parametrize("python", RECORDS_BY_PYTHON)
def test_a_peer_may_have_another_python(program, python):
    game = program(table(LAMBDAS, 0))
    saved = replace(game.save(), constants=bytes.fromhex(RECORDS_BY_PYTHON[python]), shape="other")
    assert game.schema.load(saved) == [game.held]


@pytest.mark.parametrize(
    ("entries", "key", "warns"),
    [
        ("[lambda x: sum(u.hp for u in x), lambda x: sum(u.gold for u in x)]", 0, True),
        ("[lambda x: sum(u.hp for u in x), lambda x: sum(u.gold for u in x), lambda x: x]", 2, False),
        ("dict(a=lambda x: sum(u.hp for u in x), b=lambda x: sum(u.gold for u in x))", "a", False),
    ],
)
def test_storing_a_lambda_that_only_its_index_identifies_warns(program, caplog, entries, key, warns):
    program(table(entries, key)).save()
    assert ("reordering TABLE would swap them" in caplog.text) == warns


def test_a_save_is_refused_if_its_lambdas_were_edited_and_swapped(program):
    old = program(table("[lambda hp: hp + 1000, lambda hp: hp - 2500]", 0))
    new = program(table("[lambda hp: max(0, hp - 2500), lambda hp: min(100, hp + 1000)]", 1))
    with pytest.raises(WrongVersion):
        new.open(old.save())


def test_a_peer_follows_a_named_card_through_a_table_that_was_reordered_and_edited(program):
    old = program(table("[Card('sword'), Card('shield'), Card('bow')]", 0))
    new = program(table("[Card('shield'), Card('sword'), Card('axe')]", 1))
    assert new.schema.load(old.save())[0] is new.held
