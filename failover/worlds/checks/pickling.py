"""Notices a class whose `__getstate__` omits or replaces an attribute that the library stores as it is."""

from collections.abc import Iterator
from contextlib import suppress
from types import FunctionType
from typing import Any

from failover.worlds.advice.suggestions import Suggester
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog import classes, libraries
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.kinds import Kind
from failover.worlds.catalog.modules import holds_no_state
from failover.worlds.catalog.snapshots import lasting_attributes
from failover.worlds.format import ATOMS
from failover.worlds.graph.reader import read_untrusted
from failover.worlds.graph.writer import Written

_INSTANCES_MAX = 200
"""How many objects one check passes to `__getstate__`."""


class PicklingWatch:
    """Calls `__getstate__` on reloaded copies, because some change their object. Most games have no such class."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._kinds = {cls: kind for cls, kind in catalog.kinds.items() if _has_own_getstate(kind)}
        """The classes that have not been reported yet."""
        self._forms: set[bytes] = set()
        self._checks = 0

    def problems(self, written: Written) -> Iterator[str]:
        """Yield a warning for each such class. Reloading is slow, so this happens ever more rarely."""
        if not self._kinds or self._kinds.keys().isdisjoint(map(type, written.all_objects.values())):
            return
        self._checks += 1
        new_forms = written.forms - self._forms
        self._forms |= new_forms
        names = [kind.name.encode() for kind in self._kinds.values()]
        if self._checks.bit_count() > 1 and not any(name in form for form in new_forms for name in names):
            return
        instances: dict[type, list[Any]] = {cls: [] for cls in self._kinds}
        with suppress(Mismatch):
            for section in read_untrusted(self._catalog, written.data).sections:
                for value in section.objects:
                    if type(value) in instances and id(value) not in self._catalog.constants:
                        instances[type(value)].append(value)
        for cls, values in instances.items():
            kind = self._kinds[cls]
            if changed := sorted({name for each in values[-_INSTANCES_MAX:] for name in _changed(kind, each)}):
                del self._kinds[cls]
                yield self._explain(kind, changed)

    def _explain(self, kind: Kind, names: list[str]) -> str:
        suggest = Suggester(self._catalog.home)
        entries = ", ".join(suggest.transient(kind, name).text for name in names)
        return (
            f"{kind.cls.__name__}.__getstate__ omits or replaces {', '.join(names)}, but the state is stored "
            f"without calling it or __setstate__; for what is not state, add {entries} to state_types, or to "
            "store the class in another form, adapter(...)"
        )


def _has_own_getstate(kind: Kind) -> bool:
    """Those that dataclasses, pydantic and the like supply only copy the attributes."""
    method = classes.class_attribute(kind.cls, "__getstate__")
    if type(method) is not FunctionType or kind.codec_name == "adapter" or holds_no_state(method.__module__):
        return False
    package = method.__module__.partition(".")[0]
    return package == libraries.package_of(kind.cls) or not libraries.is_installed(package)


def _changed(kind: Kind, value: Any) -> list[str]:
    """Return the stored attributes that the result of `__getstate__` lacks, or holds with another value."""
    attributes = lasting_attributes(kind, value)
    try:
        pickled = value.__getstate__()
        parts = list(pickled) if type(pickled) in (tuple, list) else [pickled]
        named = {key: item for part in parts if type(part) is dict for key, item in part.items()}
        # A value may also be kept under another name, or by its position.
        others = [*parts, *(item for key, item in named.items() if key not in attributes)]
        return [
            name
            for name, item in attributes.items()
            if not any(_is_same(item, each) for each in ([named[name]] if name in named else others))
        ]
    except Exception:  # it may need a transient attribute, which these copies lack
        return []


def _is_same(stored: Any, pickled: Any) -> bool:
    if stored is pickled:
        return True
    return type(stored) is type(pickled) and type(stored) in (*ATOMS, list, dict, set, tuple) and stored == pickled
