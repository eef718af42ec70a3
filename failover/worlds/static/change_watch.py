"""Detects every change to a fixed set of objects, in a small fraction of the time that encoding them takes.

The garbage collector can list what many objects refer to without running any bytecode, so most objects are
compared by those addresses. Unlike `==`, that notices when `1` becomes `True`, or an object is replaced by an
equal one. The objects whose contents it cannot see, such as adapted ones, are compared by a description of what
would be stored.
"""

import ctypes
import gc
import marshal
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from itertools import chain, cycle, islice
from operator import length_hint
from typing import Any, NamedTuple

from failover.worlds.catalog import libraries
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.classes import has_cached_property
from failover.worlds.catalog.handles import HANDLES
from failover.worlds.catalog.kinds import Kind
from failover.worlds.catalog.snapshots import IMMUTABLE, lasting_attributes
from failover.worlds.format import ATOMS, OBJECTS_MAX, STATE_MAX

BATCH_SIZE = 500
"""This many objects stay in the processor's cache while they are compared."""

_CONTAINERS = (list, dict, set, defaultdict)
_FIXED_ITEMS = ("tuple", "frozenset", "SimpleNamespace")
"""With these codecs, only an instance's attributes can change."""
_END = (object(),)
"""Follows each container, so that an item cannot move to the next one unnoticed."""
_POINTER_SIZE = ctypes.sizeof(ctypes.c_void_p)
_ITEMS_OFFSET = list.__basicsize__ - 2 * _POINTER_SIZE
"""A `PyListObject` ends with the address of its items, and its capacity."""


class _Signature(NamedTuple):
    """What some objects hold. Each string is the concatenation of the strings of the single objects."""

    strings: tuple[bytes, ...]
    referents: object = None
    """Keeps the addresses from being reused."""


_Probe = Callable[[], _Signature]
_Method = Callable[[Sequence[Any]], _Probe]


class _Batch:
    """Some objects of one class. If they differ from their signature, `fallback` decides whether that matters."""

    def __init__(self, objects: Sequence[Any], method: _Method, fallback: _Batch | None = None) -> None:
        self._objects = objects
        self._method = method
        self._fallback = fallback
        self._probe = method(objects)
        self._signature = self._probe()

    def has_changed(self) -> bool:
        try:
            if self._probe().strings == self._signature.strings:
                return False
            if self._fallback is None or self._fallback.has_changed():
                return True
            self._probe = self._method(self._objects)  # an object may have a new `__dict__`
            self._signature = self._probe()
        except Exception:  # the probe succeeded with the original contents
            return True
        return False

    def first_changed(self) -> object:
        if self._fallback is not None:
            return self._fallback.first_changed()
        rests = self._signature.strings
        for value in self._objects:
            try:
                strings = self._method([value])().strings
            except Exception:
                break
            if not all(map(bytes.startswith, rests, strings, strict=False)):
                break
            rests = tuple(map(bytes.removeprefix, rests, strings, strict=False))
        return value


class ChangeWatch:
    """Compares objects with what they held at its creation, apart from their transient attributes.

    Args:
        objects: Everything that is reachable from some roots, except for atoms.
        ignores_caches: Whether a `cached_property` counts as transient too.
    """

    def __init__(self, catalog: Catalog, objects: Iterable[Any], *, ignores_caches: bool = False) -> None:
        self._catalog = catalog
        self._ignores_caches = ignores_caches
        self._members = {id(each): each for each in objects if id(each) not in catalog.constants}
        by_class = defaultdict(list)
        for value in self._members.values():
            by_class[type(value)].append(value)
        groups = [each for cls in by_class if libraries.is_sprite_group(cls) for each in by_class[cls]]
        if groups:  # their descriptions include these containers
            records = {id(vars(each).get(name)) for each in groups for name in ("spritedict", "lostsprites")}
            for cls in (dict, list):
                by_class[cls] = [each for each in by_class[cls] if id(each) not in records]
        self._batches = [
            batch
            for cls, values in by_class.items()
            for at in range(0, len(values), BATCH_SIZE)
            for batch in self._new_batches(self._kind_of(cls), values[at : at + BATCH_SIZE])
        ]
        kinds = map(self._kind_of, by_class)
        self._with_transients = [(kind, by_class[kind.cls]) for kind in kinds if kind.transients]
        self._turns = cycle(self._batches)

    def has_changed(self) -> bool:
        """Return whether any object has changed. Assigning an equal value can count as a change."""
        return any(map(_Batch.has_changed, self._batches))

    def sample_has_changed(self) -> bool:
        """Like `has_changed`, but compare only the next batch of objects."""
        return any(map(_Batch.has_changed, islice(self._turns, 1)))

    def first_changed(self) -> object:
        """Return an object that has changed, or None."""
        return next((each.first_changed() for each in self._batches if each.has_changed()), None)

    def sets_transients(self, function: Callable[[], object]) -> bool:
        """Call a function, and return whether it has changed the objects that have transient attributes."""
        holders: list[object] = []
        for kind, values in self._with_transients:
            holders += values
            if kind.dict_of is not None:
                holders += map(kind.dict_of, values)
        holders += [each for each in gc.get_referents(*holders) if type(each) in _CONTAINERS]
        before = gc.get_referents(*holders)
        function()
        return _addresses(before) != _addresses(gc.get_referents(*holders))

    def _kind_of(self, cls: type) -> Kind:
        return self._catalog.kinds.get(cls) or HANDLES[cls]

    def _new_batches(self, kind: Kind, values: list[Any]) -> list[_Batch]:
        codec = kind.codec
        if kind.cls in IMMUTABLE:
            return []
        if kind.cls in _CONTAINERS:
            return [_Batch(values, _probe_containers)]
        if libraries.is_sprite_group(kind.cls) and codec is None:
            return [_Batch(values, self._probe_description), _Batch(values, _probe_sprites)]
        if codec is not None and codec.takes_objects and codec.name not in _FIXED_ITEMS:
            return [_Batch(values, self._probe_description)]
        has_caches = kind.transients or (self._ignores_caches and has_cached_property(kind.cls))
        fallback = _Batch(values, self._probe_description) if has_caches else None
        return [_Batch(values, lambda some: _probe_instances(kind, some), fallback)]

    def _probe_description(self, values: Sequence[Any]) -> _Probe:
        size_max = sys.maxsize

        def probe() -> _Signature:
            nonlocal size_max
            descriptions = list(map(self._describe, values))
            # Growth proves a change, and the encoding of a string that is now repeated might not fit in memory.
            size = sum(map(length_hint, chain.from_iterable(descriptions)))
            if size > size_max:
                return _Signature(())
            size_max = min(size_max, size + STATE_MAX)
            return _Signature((_exact_bytes(descriptions),))

        return probe

    def _describe(self, root: object) -> list[object]:
        """Return what an object holds as plain data, including any new objects that an adapter's `dump` makes."""
        description: list[object] = []
        queue = [root]
        positions: dict[int, int] = {}
        for value in islice(queue, OBJECTS_MAX):
            form, contents = self._contents(value)
            description.append([form])
            for item in contents:
                if type(item) in ATOMS:
                    description.append(item)
                elif id(item) in self._members or id(item) in self._catalog.constants:
                    description.append((id(item),))
                else:
                    if id(item) not in positions:
                        positions[id(item)] = len(queue)
                        queue.append(item)
                    description.append([positions[id(item)]])
        return description

    def _contents(self, value: object) -> tuple[object, Iterable[Any]]:
        kind = self._kind_of(type(value))
        attributes = lasting_attributes(kind, value) if self._ignores_caches else kind.stored_attributes(value)
        if "lostsprites" in attributes and libraries.is_sprite_group(kind.cls):
            del attributes["lostsprites"]
        # The stored form also shows which transient attributes exist, because those are loaded as None.
        form = (kind.name, *attributes) if self._ignores_caches else kind.split(value)[0]
        return form, chain(attributes.values(), kind.items(value))


def _probe_containers(containers: Sequence[Any]) -> _Probe:
    holders = tuple(each for container in containers for each in (container, _END))
    dicts = containers if isinstance(containers[0], dict) else ()
    return lambda: _signature_of(holders, dicts)


def _probe_instances(kind: Kind, values: Sequence[Any]) -> _Probe:
    """An instance refers to its class, its slots and its `__dict__`. A rectangle or the like adds its numbers."""
    dicts = list(map(kind.dict_of, values)) if kind.dict_of else []
    holders = tuple(chain.from_iterable(zip(dicts, values, strict=True)) if dicts else values)
    filled = {slot: [each for each in values if _is_filled(slot, each)] for slot in kind.slots.values()}
    if all(len(owners) == len(values) for owners in filled.values()):
        filled = {}

    def probe() -> _Signature:
        # The garbage collector skips empty slots, so a value could move to one unnoticed. Then this raises.
        for slot, owners in filled.items():
            list(map(slot.__get__, owners))
        if kind.codec is None or kind.codec.takes_objects:
            return _signature_of(holders, dicts)
        return _signature_of(holders, dicts, _exact_bytes(list(map(kind.codec.items, values))))

    return probe


def _probe_sprites(groups: Sequence[Any]) -> _Probe:
    """Drawing a pygame group records the area of each sprite, which is not a change."""
    return lambda: _signature_of((), [each for group in groups for each in (group.spritedict, _END)])


def _signature_of(holders: tuple[object, ...], dicts: Iterable[Any], items: bytes = b"") -> _Signature:
    referents = gc.get_referents(*holders)
    keys = list(chain.from_iterable(dicts))  # the garbage collector skips the keys that are strings
    return _Signature((_addresses(referents), _addresses(keys), items), (referents, keys))


def _addresses(values: list[Any]) -> bytes:
    """Return the `id` of each item. Copying the list's own array halves the time of the whole comparison."""
    start = ctypes.c_size_t.from_address(id(values) + _ITEMS_OFFSET).value
    return ctypes.string_at(start, _POINTER_SIZE * len(values))


def _exact_bytes(plain: list[Any]) -> bytes:
    """Encode the items of a list, without its length. This version of the format ignores their identities."""
    return marshal.dumps(plain, 2)[5:]


def _is_filled(slot: Any, owner: object) -> bool:
    try:
        slot.__get__(owner)
    except AttributeError:
        return False
    return True
