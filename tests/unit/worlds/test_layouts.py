"""Reading a value after its annotation was edited, with and without the layout under which it was saved."""

import copy
import enum
from collections import namedtuple
from dataclasses import make_dataclass
from typing import Any, Literal, NamedTuple, TypedDict

import pytest

from failover.worlds.annotated.conversion import Converter, decode_untrusted, encode
from failover.worlds.annotated.layout_search import find_undo, undone
from failover.worlds.annotated.shapes import Ambiguous

Attack, Curse, Heal, Twin = (
    make_dataclass(name, [("points", int)]) for name in ("Attack", "Curse", "Heal", "Heal")
)
LongHeal = make_dataclass("Heal", [("points", int), ("turns", int, 1)])
Team, Suit = enum.Enum("Team", "RED BLUE"), enum.Enum("Suit", "RED BLACK")
X, XY, YX, XZ = (namedtuple("Point", names) for names in ("x", "x y", "y x", "x z"))
XZY = namedtuple("Point", "x z y", defaults=[0, 0])


class Score(NamedTuple):
    name: str
    points: int


def holder(annotation):
    return TypedDict("Holder", {"item": annotation})


def restored(old, value, new, *, has_layout=True, migrate=None):
    writer, reader = Converter(old, "state"), Converter(new, "state")
    plain = decode_untrusted(encode(writer.dump(value)))
    if migrate:
        return reader.adapt(migrate(reader.thaw(plain, writer.layout)))
    return reader.restore(plain, writer.layout if has_layout else None)


@pytest.mark.parametrize(
    ("old", "value", "new", "expected"),
    [
        (Attack | Heal, Heal(5), Attack | Curse | LongHeal, LongHeal(5)),
        (Attack | Heal, Heal(5), Heal, Heal(5)),
        (list[Attack | Heal | None], [None, Heal(5)], list[Heal | None], [None, Heal(5)]),
        (list[Heal | None], [None, Heal(5)], list[Curse | Heal | None], [None, Heal(5)]),
        (Heal | Twin, Twin(5), Curse | Heal | Twin, Twin(5)),
        (list[Attack] | list[Heal], [Heal(5)], list[LongHeal] | list[Attack], [LongHeal(5)]),
        (Team | Suit, Suit.RED, Suit | Team, Suit.RED),
        (Team | str, "RED", str | Team, "RED"),
        (Literal["a"] | int, "a", int | Literal["a", "b"], "a"),
        (int | str, 1, str | float, 1.0),
        (int | str, "a", Any, "a"),
        (list[int], [0, 5], int | list[int], [0, 5]),
        (Any, [0, 5], int | list[int], [0, 5]),
        (tuple[Any, XY], ({(1,): [{2}]}, XY(1, 2)), tuple[Any, X], ({(1,): [{2}]}, X(1))),
        (dict[XY | int, set[XY]], {XY(1, 2): {XY(3, 4)}}, dict[int | YX, set[XZY]], {YX(2, 1): {XZY(3, 0, 4)}}),
        (tuple[int, int], (1, 2), XY, XY(1, 2)),
        (holder(Attack | Heal), {"item": Heal(5)}, holder(Heal | Attack), {"item": Heal(5)}),
        (holder(int | list[int]), {"item": [0, 5]}, holder(int | list[int] | Heal), {"item": [0, 5]}),
        (holder(int | Heal), {"item": 5}, holder(int | list[int]), {"item": 5}),
        (holder(list[int] | tuple), {"item": (0, 5)}, holder(tuple | list[int]), {"item": (0, 5)}),
    ],
)
def test_a_value_keeps_its_meaning(old, value, new, expected):
    result = restored(old, value, new)
    assert (result, repr(result)) == (expected, repr(expected))


@pytest.mark.parametrize(
    ("old", "value", "new", "has_layout"),
    [
        (Attack | Heal, Heal(5), Attack, True),
        (list[Heal] | int, [Heal(5)], list[Curse] | int, True),
        (XY, XY(1, 2), XZ, True),
        (Attack | Heal, Heal(5), int | Curse | LongHeal, False),
        (Team | Suit, Suit.RED, Suit | Team, False),
        (XY, XY(1, 2), XZY, False),
        (dict[XY, int], {XY(1, 2): 0}, dict[YX, int], False),
    ],
)
def test_a_value_that_could_change_its_meaning_is_refused(old, value, new, has_layout):
    with pytest.raises(Ambiguous):
        restored(old, value, new, has_layout=has_layout)


def test_a_value_with_one_reading_needs_no_layout():
    values = [Heal(5), 1, Suit.BLACK, Score("Ada", 3)]
    old, new = list[Heal | int | Suit | Score], list[Score | float | Heal | Team | Suit | int]
    assert repr(restored(old, values, new, has_layout=False)) == repr(values)


def shift_in_place(state):
    state[0][0] += 1
    state[1].reverse()
    return state


@pytest.mark.parametrize(
    "migrate",
    [
        copy.deepcopy,
        shift_in_place,
        lambda state: [[state[0][0], dict(state[0][1])], state[1]],
        lambda state: [[2, state[0][1]], state[1][::-1]],
        lambda state: (Heal(5), YX(x=1, y=2)),
    ],
)
def test_migrate_may_leave_positions_alone_or_correct_them(migrate):
    old, new = tuple[Attack | Heal, XY], tuple[Attack | Curse | Heal, YX]
    assert restored(old, (Heal(5), XY(1, 2)), new, migrate=migrate) == (Heal(5), YX(x=1, y=2))


def test_migrate_may_store_an_index_as_a_number():
    assert restored(int | str, "a", tuple[int, str], migrate=tuple) == (1, "a")


def test_the_search_finds_new_fields_together_with_a_new_alternative():
    old = make_dataclass("Table", [("card", Attack | Heal)])
    new = make_dataclass("Table", [("card", Attack | Curse | LongHeal), ("round", int, 0), ("note", str, "")])
    writer, current = Converter(old, "state"), Converter(new, "state").layout
    undo = find_undo(current, writer.shape, encode(writer.dump(old(Heal(5)))))
    assert undone(current, undo).rows == writer.layout.rows
