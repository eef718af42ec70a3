"""Ordinary classes of every kind that `state_types` supports. They record each call that loading must not make."""

import enum
from dataclasses import dataclass
from typing import NamedTuple

calls = []
NOTHING = object()


class Plain:
    def __new__(cls, **attributes):
        calls.append("__new__")
        return super().__new__(cls)

    def __init__(self, **attributes):
        calls.append("__init__")
        vars(self).update(attributes)

    def __setattr__(self, name, value):
        calls.append("__setattr__")
        super().__setattr__(name, value)

    def __getattr__(self, name):
        calls.append("__getattr__")
        raise AttributeError(name)

    def act(self, *arguments, **options):
        calls.append("a method")
        return 1

    __setstate__ = __reduce_ex__ = __call__ = __index__ = __float__ = __iter__ = __len__ = __array__ = act
    __bool__ = __fspath__ = act
    size = property(act, act)


class Derived(Plain):
    pass


class Slotted:
    __slots__ = ("a", "b", "c")


class Mixed(Slotted):
    pass


class Named:
    """Hashes an attribute, so it must be complete before it enters a set."""

    def __init__(self, name):
        self.name = name

    def __hash__(self):
        return hash(self.name)

    def __eq__(self, other):
        return type(other) is Named and self.name == other.name


@dataclass(frozen=True)
class Frozen:
    left: object
    right: object


class Pair(NamedTuple):
    left: object
    right: object


class Route(tuple):
    pass


class Hand(list):
    extend = append = clear = Plain.act


class Registry(dict):
    update = clear = Plain.act


class Coins(int):
    pass


class Suit(enum.Enum):
    HEARTS = 1
    SPADES = 2


class Wall(enum.Flag):
    NORTH = 1
    SOUTH = 2


class Box:
    """Stored through an adapter."""

    def __init__(self, contents):
        self.contents = contents


class Closing:
    def __del__(self):
        calls.append("__del__")


def listed():
    calls.append("listed")


def unlisted():
    calls.append("unlisted")


EMPTY = Slotted()
