"""The private attributes of a pydantic model, which it keeps in a dict in one of its slots.

That dict is stored like the value of any other slot. Everything else treats its items as attributes.
"""

import sys
from collections.abc import Callable
from copy import deepcopy
from functools import partial
from typing import Any

from failover.worlds.catalog import classes

SLOT = "__pydantic_private__"


class PrivateAttributes:
    """Belongs to a class that declares at least one."""

    def __init__(self, cls: type, is_transient: Callable[[str], bool]) -> None:
        self.defaults = {name: _default_of(each) for name, each in declared_in(cls).items()}
        """What returns each attribute's default, or None if there is none, or only the game's code can tell."""
        self._slot = classes.class_attribute(cls, SLOT)
        self._transient = set(filter(is_transient, self.defaults))

    def unpack(self, attributes: dict[str, Any]) -> None:
        """Replace the slot among an instance's attributes with the items of its dict."""
        if type(attributes.get(SLOT)) is dict:
            attributes.update(attributes.pop(SLOT))

    def drop_transient(self, attributes: dict[str, Any]) -> None:
        """Replace the slot's dict among an instance's attributes with the part that is stored."""
        held = attributes.get(SLOT)
        if self._transient and type(held) is dict:
            attributes[SLOT] = {name: item for name, item in held.items() if name not in self._transient}

    def dict_of(self, value: Any) -> dict[str, Any]:
        """Return an instance's dict. It gets one if it was stored before its class had private attributes."""
        try:
            held = self._slot.__get__(value)
        except AttributeError:
            held = None
        if type(held) is not dict:
            held = {}
            self._slot.__set__(value, held)
        return held

    def complete(self, value: Any) -> None:
        """Give a loaded instance the attributes that are transient, or that its class has gained."""
        held = self.dict_of(value)
        for name, default in self.defaults.items():
            if name in self._transient:
                held[name] = default() if default else None
            elif default and name not in held:
                held[name] = default()


def declared_in(cls: type) -> dict[str, Any]:
    """Return pydantic's description of each private attribute, or nothing for another kind of class."""
    declared = classes.class_attribute(cls, "__private_attributes__")
    return declared if type(declared) is dict else {}


def _default_of(declared: Any) -> Callable[[], Any] | None:
    if declared.default is sys.modules["pydantic_core"].PydanticUndefined:
        return classes.Field(default_factory=declared.default_factory).safe_default
    return partial(deepcopy, declared.default)
