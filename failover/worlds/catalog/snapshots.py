"""Remembers the contents of an object outside the state, so that a change to it can be noticed and undone."""

import enum
import types
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, lru_cache
from itertools import chain
from typing import Any, NamedTuple

from failover.worlds.annotated.recent_types import DICTS, FROZEN_DICT
from failover.worlds.catalog import classes
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.kinds import Kind
from failover.worlds.catalog.libraries import package_of
from failover.worlds.catalog.modules import MEDIA_PACKAGES, holds_no_state
from failover.worlds.catalog.type_codecs import TypeCodec
from failover.worlds.format import ATOMS

START_VALUES = 500
"""How many of the values inside a variable count as its start."""
IMMUTABLE = (tuple, frozenset, *FROZEN_DICT)

_MEDIA_DEPTH = 3
_PYGAME_DATA = ("Rect", "FRect", "Vector2", "Vector3", "Color")

Place = tuple[object, object]
"""A class and an attribute, or a dict and a key. Other items belong to the closest place that leads to them."""


class Part(NamedTuple):
    """A shallow copy of one object."""

    value: Any
    kind: Kind
    place: Place
    attributes: dict[str, Any]
    items: Sequence[Any]

    def place_of(self, key: object) -> Place:
        """Return the place of a key in this dict. The hash keeps the places in nested dicts flat."""
        return hash(self.place), key

    def split(self, limit: int) -> tuple[dict[Place, Any], Sequence[Any]]:
        """Return the values that have places of their own, and the others among the first `limit` items."""
        placed: dict[Place, Any] = {(self.kind.cls, name): each for name, each in self.attributes.items()}
        items = self.items[:limit]
        if self.kind.cls is not dict:
            return placed, items
        others = []
        for key, value in zip(items[::2], items[1::2], strict=False):
            if type(key) is str or _is_media(value):
                placed[self.place_of(key)] = value
            else:
                others += [key, value]
        return placed, others


class Snapshot:
    """A copy of the objects among the first `limit` values that are reachable from `root`.

    Args:
        enters_unlisted: Whether to include the instances of classes that `state_types` does not list.
    """

    def __init__(self, catalog: Catalog, root: object, limit: int, *, enters_unlisted: bool = False) -> None:
        self.root = root
        self.parts: list[Part] = []
        self.image_count = 0
        self._catalog = catalog
        self._limit = limit
        self._enters_unlisted = enters_unlisted
        # Python compares these two lists without running any bytecode, as long as their items are identical.
        self._containers: list[Any] = []
        self._copies: list[Any] = []
        self._dicts: list[Any] = []
        self._key_orders: list[list[Any]] = []
        self._values: dict[Callable[[Any], object], tuple[list[Any], list[object]]] = {}
        """The rectangles and similar objects, and their items, by the function that reads those."""
        self._others: list[Part] = []
        self._walk()

    @property
    def can_change(self) -> bool:
        """Whether any of the objects is mutable."""
        return bool(self._containers or self._values or self._others)

    @property
    def cost(self) -> int:
        """The relative time that `is_intact` takes."""
        return len(self._containers) + 20 * (
            len(self._others) + sum(len(each) for each, _ in self._values.values())
        )

    @cached_property
    def media(self) -> set[Place]:
        """The places that hold only images, sounds or fonts. Those are never state."""
        found: set[Place] = {(None, "")} if _is_media(self.root) else set()
        for part in self.parts:
            placed, _ = part.split(self._limit)
            found.update(place for place, value in placed.items() if _is_media(value))
        return found

    def is_intact(self) -> bool:
        """Return quickly whether nothing has changed. After False, only `changes` shows if anything has."""
        try:
            if self._containers != self._copies or list(map(list, self._dicts)) != self._key_orders:
                return False
            if any(list(map(read, values)) != items for read, (values, items) in self._values.items()):
                return False
            return all(map(_is_intact, self._others))
        except Exception:  # a new value's `__eq__` can raise anything
            return False

    def find_changed(self) -> list[Any]:
        """Return the objects whose own items or lasting attributes have changed."""
        changed = []
        for part in self.parts:
            with suppress(Exception):  # a new value's `__eq__` can raise anything
                if _is_intact(part):
                    continue
            changed.append(part.value)
        return changed

    def refreshed(self) -> Snapshot:
        """Return a snapshot of the current contents, which is this one if they are intact."""
        if self.is_intact():
            return self
        return Snapshot(self._catalog, self.root, self._limit, enters_unlisted=self._enters_unlisted)

    def changes(self, newer: Snapshot) -> set[Place]:
        """Return the places whose contents differ. An object that was replaced by an equal one does not count."""
        if newer is self:
            return set()
        places = (self._tokens.keys() | newer._tokens.keys()) - self.media - newer.media
        return {each for each in places if self._tokens.get(each) != newer._tokens.get(each)}

    def additions(self, older: Snapshot) -> set[Place]:
        """Return the places that an older snapshot lacks."""
        return self._tokens.keys() - older._tokens.keys()

    def restore(self, keep: Collection[Place]) -> None:
        """Put back the contents of all other places."""
        for part in self.parts:
            with suppress(Exception):  # an immutable part needs no repair
                _restore(part, keep)

    def _walk(self) -> None:
        seen: set[int] = set()
        queue: list[tuple[Any, Place]] = [(self.root, (None, ""))]
        for value, place in queue:
            cls = type(value)
            if not classes.is_hashable(cls) or cls in ATOMS or id(value) in seen:
                continue
            if self._enters_unlisted and len(seen) > START_VALUES and _is_frozen(cls):
                continue  # a lookup table, which would take seconds to copy
            kind = self._kind_of(value)
            if kind is None:
                self.image_count += _is_media(value)
                continue
            seen.add(id(value))
            is_copied = self._copy_for_comparison(value, kind)  # first, in case another thread changes it now
            part = Part(value, kind, place, lasting_attributes(kind, value), _items(kind, value))
            self.parts.append(part)
            if part.items and kind.codec and not (kind.codec.takes_objects or kind.dict_of or kind.slots):
                values, items = self._values.setdefault(kind.codec.items, ([], []))
                values.append(value)
                items.append(part.items)
            elif not is_copied:
                self._others.append(part)
            if (space := self._limit - len(queue)) > 0:
                placed, others = part.split(space)
                for inner, each in placed.items():
                    if cls is dict:
                        queue.append((None, inner))  # the key counts toward the limit
                    queue.append((each, inner))
                queue += [(each, place) for each in others]
                del queue[self._limit :]

    def _kind_of(self, value: object) -> Kind | None:
        cls = type(value)
        if issubclass(cls, enum.Enum):
            return _enum_kind(self._catalog, cls) if value is self.root else None
        # `random.shuffle` is a method of the global generator, which the rules may use.
        if cls is types.MethodType and holds_no_state(getattr(value, "__module__", None)):
            return None
        kind = inspected_kind(self._catalog, cls) if self._enters_unlisted else self._catalog.kinds.get(cls)
        return kind or view_kind(self._catalog, cls)

    def _copy_for_comparison(self, value: Any, kind: Kind) -> bool:
        """Return False if `is_intact` must compare this object in the slow way."""
        if (kind.base in IMMUTABLE and kind.dict_of is None) or (_is_frozen(kind.cls) and value is not self.root):
            return True
        if kind.cls in (list, dict, set, defaultdict):
            container = value
            if isinstance(value, dict) and len(value) <= START_VALUES:  # `==` ignores the order
                self._dicts.append(value)
                self._key_orders.append(list(value))
        elif kind.codec is None and kind.dict_of is not None and not kind.slots:
            container = kind.dict_of(value)
        else:
            return False
        self._containers.append(container)
        self._copies.append(container.copy())
        return True

    @cached_property
    def _tokens(self) -> dict[Place, list[object]]:
        tokens: dict[Place, list[object]] = defaultdict(list)
        ordinals: Counter[Place] = Counter()
        tokens[None, ""].append(self._token(self.root))
        for part in self.parts:
            placed, others = part.split(self._limit)
            unseen = max(0, len(part.items) - self._limit)
            tokens[part.place] += [part.kind.name, len(others) + unseen, *map(self._token, others)]
            ordinals[part.place] += 1
            for position, (place, value) in enumerate(placed.items()):
                tokens[place].append(self._token(value))
                if part.kind.cls is dict:  # a key can move to another dict in the same list, or within its own
                    tokens[place] += [ordinals[part.place], position]
        return tokens

    def _token(self, value: Any) -> object:
        """Return what identifies an atom or a constant, and None for any other object."""
        if type(value) is float:
            return value.hex()  # NaN differs from itself
        if self._enters_unlisted and issubclass(type(value), enum.Enum):
            return value._name_
        if classes.is_hashable(type(value)) and type(value) in ATOMS:
            return value
        return self._catalog.constants.get(id(value))


def inspected_kind(catalog: Catalog, cls: type) -> Kind | None:
    """Return how to look inside an instance, even if its class is not listed, or None if it cannot be state."""
    return catalog.kinds.get(cls) or _unlisted_kind(catalog, cls)


@lru_cache(maxsize=4096)
def _unlisted_kind(catalog: Catalog, cls: type) -> Kind | None:
    if cls.__module__ == "pygame.sprite" or not holds_no_state(cls.__module__):
        with suppress(Exception):  # a metaclass can raise anything
            return catalog.new_kind(cls)
    return None


def view_kind(catalog: Catalog, cls: type) -> Kind | None:
    """Return how to read one of Python's own containers that has no codec, such as a `MappingProxyType`."""
    if cls.__module__ not in ("builtins", "collections") or cls is memoryview:
        return None
    return _view_kind(cls) if is_unknown_container(catalog, cls) else None


@lru_cache
def _view_kind(cls: type) -> Kind:
    def items(value: Any) -> list[Any]:
        return list(chain.from_iterable(value.items()) if issubclass(cls, Mapping) else value)

    return Kind(cls, cls.__name__, TypeCodec("view", cls, items, has_subclasses=False), ())


def is_unknown_container(catalog: Catalog, cls: type) -> bool:
    """Return whether a class holds other values, but cannot be stored even if it is listed."""
    if not classes.is_hashable(cls) or cls in ATOMS or issubclass(cls, type | enum.Enum):
        return False
    is_tool = package_of(cls) in (*MEDIA_PACKAGES, "os")  # such as a sequence of frames, or `os.environ`
    return issubclass(cls, Collection) and not is_tool and inspected_kind(catalog, cls) is None


def lasting_attributes(kind: Kind, value: Any) -> dict[str, Any]:
    """Return the attributes of an instance, without transient and cached ones."""
    return {name: item for name, item in kind.attributes(value).items() if _is_lasting(kind, name)}


@lru_cache(maxsize=4096)
def _is_lasting(kind: Kind, name: str) -> bool:
    is_internal = isinstance(kind.cls, enum.EnumType) and name.startswith("_") and name.endswith("_")
    is_cached = isinstance(classes.class_attribute(kind.cls, name), cached_property)
    return not (is_internal or is_cached or kind.is_transient(name))


@lru_cache
def _enum_kind(catalog: Catalog, cls: type) -> Kind:
    return Kind(cls, cls.__name__, None, catalog.transients)


def _is_frozen(cls: type) -> bool:
    return getattr(vars(cls).get("__dataclass_params__"), "frozen", False)


def _is_media(value: Any, depth: int = _MEDIA_DEPTH) -> bool:
    """Return whether a value is an image or the like, or a container of nothing else."""
    cls = type(value)
    if cls in (list, tuple, *DICTS):
        items = list(value.values() if cls in DICTS else value)
        return bool(depth and items) and all(_is_media(each, depth - 1) for each in items)
    is_data = cls.__name__ in _PYGAME_DATA or cls.__module__ == "pygame.sprite"
    return package_of(cls) in MEDIA_PACKAGES and not is_data


def _items(kind: Kind, value: Any) -> Sequence[Any]:
    try:
        return kind.items(value)
    except Exception:  # a global need not be storable
        return ()


def _is_intact(part: Part) -> bool:
    value, kind, _, attributes, items = part
    return lasting_attributes(kind, value) == attributes and _items(kind, value) == items


def _restore(part: Part, keep: Collection[Place]) -> None:
    value, kind, place, attributes, items = part
    for name in (lasting_attributes(kind, value).keys() | attributes.keys()) - set(kind.tuple_fields):
        if (kind.cls, name) in keep:
            continue
        if name in attributes:
            kind.assign(value, name, attributes[name])
        else:
            delattr(value, name)
    if kind.codec is None or place in keep:
        return
    if kind.cls is dict:
        kept = {key: each for key, each in value.items() if part.place_of(key) in keep}
        items = [*items, *chain.from_iterable(kept.items())]
    if kind.codec.fill is not None:
        kind.codec.fill(value, items)
    elif kind.codec.make is not None:
        value[:] = kind.codec.make(kind.cls, items)  # a rectangle, a vector or an array
