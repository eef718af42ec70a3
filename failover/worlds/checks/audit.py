"""Checks the parts of a state that adapters and transients hide from the writer.

A test continues with reloaded objects after every call, in the test's own thread. A real host keeps its objects,
in the room's thread. Comparing each object with its reloaded copy shows where the two would behave differently.
"""

import math
import sys
import types
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from itertools import islice
from typing import Any

from failover.worlds.advice.suggestions import Suggester
from failover.worlds.annotated.recent_types import DICTS, FROZEN_DICT
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog import classes, libraries
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.kinds import Kind
from failover.worlds.format import ATOMS
from failover.worlds.graph.reader import Loaded
from failover.worlds.graph.writer import Written
from failover.worlds.notices import Notices

_VALUES_MAX = 1_000
"""How much is inspected behind each adapted object or transient attribute."""
_SEQUENCES = (list, tuple, deque)
_CODE = (type, types.ModuleType, types.FunctionType, types.MethodType)

_Copies = dict[int, Any]
"""The reloaded copy of each stored object, by the `id` of the original."""


class Audit:
    """Warns once about each cause. See `Model.is_live`."""

    def __init__(self, catalog: Catalog, notices: Notices, *, is_live: bool) -> None:
        self._is_live = is_live
        self._catalog = catalog
        self._suggest = Suggester(catalog.home)
        self._hiding = {cls: kind for cls, kind in catalog.kinds.items() if _is_adapted(kind) or kind.transients}
        self._views: dict[type, Kind] = {}
        self._warn = notices.warn

    def check(self, written: Written, reload: Callable[[], Loaded]) -> None:
        """Compare the objects of a state with their reloaded copies. Raises Mismatch."""
        hiding = self._hiding.keys() & map(type, written.all_objects.values())
        if not any(_is_adapted(self._hiding[cls]) or self._has_library_checks() for cls in hiding):
            return
        loaded = reload()
        if written.static is not None and loaded.static is not None:
            self._check_section(written.static.objects, loaded.static.objects)
        self._check_section(written.objects, loaded.objects)

    def _check_section(self, written: dict[int, Any], reloaded: Sequence[Any]) -> None:
        """Both are in the order of their rows."""
        copies = dict(zip(written, reloaded, strict=True))
        stored = {*written, *map(id, reloaded)}
        for key, value in written.items():
            kind = self._hiding.get(type(value))
            copy = copies[key]
            if kind is None or copy is value:  # a constant, or an object from a cache
                continue
            if self._has_library_checks():
                self._check_libraries(kind, value, copy, stored)
            if _is_adapted(kind):
                self._check_adapter(value, copy, copies)

    def _has_library_checks(self) -> bool:
        """They concern a room's thread and its reloads. A server loads once, in the program's own thread."""
        return not self._is_live and ("pyglet" in sys.modules or "pymunk" in sys.modules)

    def _check_libraries(self, kind: Kind, value: Any, copy: Any, stored: set[int]) -> None:
        owner = kind.cls.__name__
        if _is_adapted(kind) and libraries.is_drawable(kind.cls):
            raise Mismatch(f"holds a {owner}, which {libraries.OPENGL_ADVICE}", "state")
        before = self._hidden(value, stored)
        after = self._hidden(copy, stored)
        dropped = {type(each) for key, each in before.items() if key not in after}
        created = {type(each) for key, each in after.items() if key not in before}
        for cls in dropped | created:
            # A texture that appears on only one side normally comes from the program's cache.
            if libraries.is_drawable(cls) or (libraries.needs_opengl(cls) and cls in dropped & created):
                holder = "the state" if cls is kind.cls else f"a {owner} in the state"
                self._warn(f"{holder} holds a {cls.__name__}, which {libraries.OPENGL_ADVICE}")
            elif libraries.is_physics_space(cls):
                self._warn(
                    "a pymunk Space loses its contacts whenever the state is reloaded, which a test does after "
                    "every call, and a room after a rejected move or a host migration, so they will differ; "
                    + libraries.PYMUNK_ADVICE
                )

    def _hidden(self, root: object, stored: set[int]) -> dict[int, Any]:
        """Return an object, and those that it holds but that are not stored, by `id`."""
        found = {id(root): root}
        queue: list[Any] = [root]
        for value in queue:
            cls = type(value)
            if issubclass(cls, dict):
                parts = [*islice(dict.keys(value), _VALUES_MAX), *islice(dict.values(value), _VALUES_MAX)]
            elif cls in FROZEN_DICT:
                parts = [*islice(value, _VALUES_MAX), *islice(value.values(), _VALUES_MAX)]
            elif cls in (*_SEQUENCES, set, frozenset):
                parts = list(islice(value, _VALUES_MAX))
            elif issubclass(cls, _CODE) or libraries.is_infrastructure(cls) or libraries.needs_opengl(cls):
                continue
            else:
                parts = list(self._view(cls).attributes(value).values())
            for part in parts:
                is_new = type(part) not in ATOMS and id(part) not in found and id(part) not in stored
                if is_new and len(queue) < _VALUES_MAX:
                    found[id(part)] = part
                    queue.append(part)
        return found

    def _check_adapter(self, value: Any, copy: Any, copies: _Copies) -> None:
        lost = []
        with suppress(Exception):  # an object that resists inspection must not fail a test
            for name, old, new in self._attribute_pairs(value, copy):
                if self._differs(old, new, copies):
                    lost.append(name)
        for name in lost:
            view = self._view(type(value))
            self._warn(
                f"the adapter for {view.name} does not restore {view.name}.{name}, so it is lost whenever the "
                "state is loaded, as after a host migration; store it in dump and load, "
                f"or if it is not state, add {self._suggest.transient(view, name).text} to state_types"
            )

    def _differs(self, original: Any, copy: Any, copies: _Copies) -> bool:
        """Return whether two values certainly differ."""
        queue = [(original, copy)]
        seen = set()
        for old, new in queue:
            if old is new or id(old) in seen or copies.get(id(old), old) is new:
                continue
            if new is classes.MISSING:
                return True
            if type(old) in ATOMS or type(new) in ATOMS:
                if not _are_close(old, new):
                    return True
                continue
            seen.add(id(old))
            queue += islice(self._pairs(old, new), _VALUES_MAX - len(queue))
        return False

    def _pairs(self, old: Any, new: Any) -> Iterator[tuple[Any, Any]]:
        """Yield the corresponding parts of two objects."""
        codec = self._catalog.codecs.get(type(old))
        if isinstance(old, DICTS) and isinstance(new, DICTS):
            yield len(old), len(new)
            for key, item in old.items():
                if key in new or type(key) in ATOMS:  # any other key may be hashed by its identity
                    yield item, new.get(key, classes.MISSING)
        elif isinstance(old, set | frozenset) and isinstance(new, set | frozenset):
            yield len(old), len(new)
        elif isinstance(old, _SEQUENCES) and isinstance(new, _SEQUENCES):
            yield len(old), len(new)
            yield from zip(old, new, strict=False)
        elif id(old) in self._catalog.constants and id(new) in self._catalog.constants:
            yield id(old), id(new)
        elif type(old) is type(new):
            if codec is not None and codec.name != "adapter":
                yield codec.items(old), codec.items(new)
            for _, old_item, new_item in self._attribute_pairs(old, new):
                yield old_item, new_item

    def _attribute_pairs(self, old: Any, new: Any) -> Iterator[tuple[str, Any, Any]]:
        """Yield the attributes that should match. A class's own `==` decides what matters, as for chess.Board."""
        cls = type(old)
        if issubclass(cls, _CODE) or libraries.is_infrastructure(cls) or _are_equal(old, new):
            return
        is_library = any(libraries.is_installed(libraries.package_of(base)) for base in cls.__mro__)
        view = self._view(cls)
        restored = view.attributes(new)
        for name, item in view.attributes(old).items():
            default = classes.class_attribute(cls, name)
            is_internal = is_library and (name.startswith("_") or libraries.is_network_graph(cls))
            if not (is_internal or view.is_transient(name) or isinstance(default, cached_property)):
                yield name, item, restored.get(name, default)

    def _view(self, cls: type) -> Kind:
        """Return a kind that reads the attributes of a class, even if it has an adapter or is not listed."""
        if cls not in self._views:
            self._views[cls] = Kind(cls, cls.__name__, None, self._catalog.transients)
        return self._views[cls]


def _is_adapted(kind: Kind) -> bool:
    return kind.codec_name == "adapter"


def _are_equal(old: Any, new: Any) -> bool:
    with suppress(Exception):
        return bool(old == new)
    return False


def _are_close(old: Any, new: Any) -> bool:
    if isinstance(old, float) and isinstance(new, float):
        return math.isclose(old, new, abs_tol=1e-9) or (math.isnan(old) and math.isnan(new))
    return _are_equal(old, new)
