"""The private attributes of a pydantic model, which it keeps in a dict in one of its slots.

That dict is stored like the value of any other slot. Everything else treats its items as attributes.
"""

from collections.abc import Callable
from typing import Any

from failover.worlds.catalog import classes

SLOT = "__pydantic_private__"


class PrivateAttributes:
    """Belongs to a class that declares at least one. No method runs any of that class's code."""

    def __init__(self, cls: type, is_transient: Callable[[str], bool]) -> None:
        self.fields = classes.private_fields_of(cls)
        self._slot = classes.class_attribute(cls, SLOT)
        self._transient = set(filter(is_transient, self.fields))
        computed = [name for name, each in self.fields.items() if each.default_factory is not classes.MISSING]
        self.required = [name for name in computed if not (self.fields[name].safe_default or is_transient(name))]
        """Those that every new instance has, but whose default only the game's code can supply."""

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
        for name, declared in self.fields.items():
            if name in self._transient or name not in held:
                if default := declared.safe_default:
                    held[name] = default()
                elif name in self._transient:
                    held[name] = None
