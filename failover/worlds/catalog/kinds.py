"""Decides how the instances of one class are stored."""

import enum
import inspect
from collections.abc import Callable, Iterable, Sequence
from functools import cached_property, lru_cache
from typing import Any, NamedTuple

from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog import classes, libraries
from failover.worlds.catalog.private_attributes import SLOT, PrivateAttributes, declared_in
from failover.worlds.catalog.type_codecs import TypeCodec
from failover.worlds.declarations import Transient
from failover.worlds.format import ATOMS, FormName

_PLANS_KEPT = 256
_NEVER_STORED = (
    "__orig_class__",  # set by calling a generic class as `Pile[int](...)`
    "_attrs_cached_hash",  # the hash of a string differs between processes
)


class _Plan(NamedTuple):
    """How to write the objects that have one sequence of attribute names."""

    form: bytes
    sources: list[int | None] | None
    """For each stored attribute, its position, or None if it is transient. None if all are stored as they are."""


class Kind:
    """A class whose instances consist of attributes, and of the items of a codec if it has one."""

    def __init__(self, cls: type, name: str, codec: TypeCodec | None, transients: Sequence[Transient]) -> None:
        self.cls = cls
        self.name = name
        self.codec = codec
        self.codec_name = codec.name if codec else ""
        self.base: Any = codec.cls if codec else object
        self.slots: dict[str, Any] = {}
        self.dict_of: Callable[[Any], dict[str, Any]] | None = None
        self.declared: tuple[str, ...] = ()
        self.tuple_fields: tuple[str, ...] = ()
        """The fields of a named tuple. They are stored like attributes, so that they can be reordered."""
        self.private: PrivateAttributes | None = None
        self.transients = _inherited(cls, transients)
        self.rebuilds = [each for each in self.transients if each.rebuild]
        if codec is None or codec.has_subclasses:
            self._find_attributes()
        if self.tuple_fields:
            self.codec_name = "namedtuple"
        self._has_only_dict = not self.slots and not self.tuple_fields and self.dict_of is not None
        self._has_only_fields = not self.slots and self.dict_of is None and not self.transients
        self._is_sprite_group = libraries.is_sprite_group(cls)
        self._is_bare = not self.slots and not self.tuple_fields and self.dict_of is None
        self._plan = lru_cache(_PLANS_KEPT)(self._new_plan)
        self._bare_form = FormName(name, False, self.codec_name).encode()

    def _find_attributes(self) -> None:
        self.slots = classes.slots_of(self.cls, self.base)
        if descriptor := classes.dict_descriptor(self.cls):
            self.dict_of = descriptor.__get__
        if self.base is tuple:
            self.tuple_fields = getattr(self.cls, "_fields", ())
        if declared_in(self.cls) and not self.is_transient(SLOT):
            self.private = PrivateAttributes(self.cls, self.is_transient)
        if self.slots or self.dict_of:
            declared = classes.declared_attributes(self.cls)
            self.declared = tuple(name for name in declared if not self.is_transient(name))

    def attributes(self, value: Any) -> dict[str, Any]:
        """Return all attributes of an instance, including the transient ones."""
        found = self._held_attributes(value)
        if self.private:
            self.private.unpack(found)
        return found

    def _held_attributes(self, value: Any) -> dict[str, Any]:
        found: dict[str, Any] = {}
        if self.tuple_fields:
            found.update(zip(self.tuple_fields, tuple.__iter__(value), strict=True))
        for name, slot in self.slots.items():
            try:  # noqa: SIM105  # `suppress` would double the time for a save
                found[name] = slot.__get__(value)
            except AttributeError:
                pass
        if self.dict_of is not None:
            found.update(self.dict_of(value))
        return found

    def stored_attributes(self, value: Any) -> dict[str, Any]:
        """Return the attributes of an instance, without the transient ones."""
        attributes = self.attributes(value).items()
        return {name: item for name, item in attributes if name not in self._transient_names}

    def items(self, value: Any) -> Sequence[Any]:
        """Return the contents of an instance that are not attributes. Raises Mismatch."""
        if self.codec is None or self.tuple_fields:
            return ()
        if self.dict_of is not None and self.dict_of(value) is value:
            raise Mismatch("is its own __dict__")
        items = self.codec.items(value)
        if not self.codec.takes_objects and not ATOMS.issuperset(map(type, items)):
            raise Mismatch("holds something other than plain numbers and strings")
        return items

    def split(self, value: Any) -> tuple[bytes, Iterable[Any]]:
        """Return an instance's encoded `FormName`, and the attribute values that go with it. Raises Mismatch.

        The values are a list if the next instance needs this call too, even if it has the same attributes.
        """
        if self._has_only_dict:
            attributes = value.__dict__
        elif self._is_bare:
            return self._bare_form, ()
        elif self._has_only_fields and tuple.__len__(value) == len(self.tuple_fields):
            return self._plan(*self.tuple_fields).form, list(tuple.__iter__(value))
        else:
            attributes = self._held_attributes(value)
            if self.private:
                self.private.drop_transient(attributes)
        form, sources = self._plan(*attributes)
        if self._is_sprite_group:
            _forget_killed_sprites(attributes)
            if sources is None:
                return form, list(attributes.values())
        if sources is None:
            return form, attributes.values()
        values = list(attributes.values())
        return form, [None if at is None else values[at] for at in sources]

    def is_transient(self, name: str) -> bool:
        """Return whether an attribute is left out of the state."""
        return name in self._transient_names

    def is_private(self, name: str) -> bool:
        """Return whether this is one of the `PrivateAttributes`."""
        return self.private is not None and name in self.private.defaults

    @cached_property
    def _transient_names(self) -> set[str]:
        return {*_NEVER_STORED, *(name for each in self.transients for name in self.spellings(each.name))}

    def spellings(self, name: str) -> list[str]:
        """Return the names under which instances may hold an attribute, such as `_Sprite__image` for `image`."""
        is_property = inspect.isdatadescriptor(classes.class_attribute(self.cls, name)) and name not in self.slots
        if not is_property and not name.startswith("__"):
            return [name]
        private = [f"_{base.__name__.lstrip('_')}__{name.removeprefix('__')}" for base in self.cls.__mro__]
        return [name, f"_{name}", *private]

    def needs_placeholder(self, name: str) -> bool:
        """Return whether a transient attribute is loaded as None, rather than left to the class."""
        if self.private and self.is_private(name):
            return self.private.defaults[name] is None
        return not classes.has_default(self.cls, name) and not classes.is_dunder(name)

    def hides_method(self, name: str) -> bool:
        """Return whether an attribute of this name would replace some of the class's behavior."""
        return name not in self.slots and classes.hides_method(self.cls, name)

    def assign(self, value: Any, name: str, item: object) -> None:
        """Set an attribute without running any of the class's code."""
        if name in self.slots:
            self.slots[name].__set__(value, item)
        elif self.private and self.is_private(name):
            self.private.dict_of(value)[name] = item
        else:
            assert self.dict_of is not None
            self.dict_of(value)[name] = item

    def delete(self, value: Any, name: str) -> None:
        """Remove an attribute without running any of the class's code."""
        if name in self.slots:
            self.slots[name].__delete__(value)
        else:
            assert self.dict_of is not None
            del self.dict_of(value)[name]

    def _new_plan(self, *names: str) -> _Plan:
        sources: dict[str, int | None] = {}
        for at, name in enumerate(names):
            if not isinstance(name, str):
                raise Mismatch("has an attribute whose name is not a string")
            if not self.is_transient(name):
                if self.hides_method(name):
                    raise Mismatch("hides a method", f".{name}")
                sources[name] = at
            elif name in self.tuple_fields or self.needs_placeholder(name):
                sources[name] = None
        absent = tuple(name for name in self.declared if name not in sources)
        form = FormName(self.name, False, self.codec_name, tuple(map(str.__str__, sources)), absent).encode()
        positions = list(sources.values())
        return _Plan(form, None if positions == list(range(len(names))) else positions)


def codec_for(cls: type, codecs: dict[type, TypeCodec]) -> TypeCodec | None:
    """Return the codec that a class has or inherits, if any. Raises Mismatch if its instances cannot be stored."""
    if cls in codecs:
        return codecs[cls]
    if cls is object or issubclass(cls, enum.Enum):
        raise Mismatch("can be stored only as a named constant")
    codec = next((codecs[base] for base in cls.__mro__ if base in codecs), None)
    covered = codec.cls.__mro__ if codec else ()
    if any(classes.is_native(base) for base in cls.__mro__ if base not in covered):
        raise Mismatch("cannot be stored")
    if codec is not None and not codec.has_subclasses:
        raise Mismatch(f"cannot be stored like its base class {codec.cls.__name__}")
    if classes.class_attribute(cls, "__del__") is not classes.MISSING:
        raise Mismatch("has a __del__ method that would run for every copy")
    return codec


def _forget_killed_sprites(group: dict[str, Any]) -> None:
    """Empty a pygame group's list of the areas to erase. Only drawing does that, and the host never draws.

    The list stays in the state, because each player needs it to draw.
    """
    if type(areas := group.get("lostsprites")) is list:
        areas.clear()


def _inherited(cls: type, transients: Sequence[Transient]) -> list[Transient]:
    """Return the entries that apply to a class, in their order. A subclass's entry replaces its base's."""
    closest = {each.name: each for base in reversed(cls.__mro__) for each in transients if each.owner is base}
    return [each for each in transients if closest.get(each.name) is each]
