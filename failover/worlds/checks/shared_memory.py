"""Notices objects that share their storage on the host, but not after loading."""

import sys
from collections import defaultdict
from collections.abc import Iterator
from itertools import combinations, islice
from typing import Any

from failover.worlds.catalog.catalog import Catalog
from failover.worlds.graph.writer import Written
from failover.worlds.notices import Notices
from failover.worlds.static.writer import StaticSection

_ARRAY_PAIRS_MAX = 1_000
_OVERLAP_WORK_MAX = 10_000
"""Deciding exactly whether two arrays overlap can take exponential time."""


class SharedArrays:
    """Finds the NumPy arrays whose memory is also that of another object in the state. It runs in every game."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._classes = {cls for cls, kind in catalog.kinds.items() if kind.codec_name == "numpy.ndarray"}
        self._disjoint: set[int] = set()
        """The arrays with a base that the latest check has found harmless."""

    def problems(self, written: Written) -> Iterator[str]:
        """Yield the warning, at most once."""
        if not self._classes or not any(b"numpy.ndarray" in form for form in written.forms):
            return
        objects = written.all_objects
        constants = self._catalog.constants
        arrays = [each for key, each in objects.items() if type(each) in self._classes and key not in constants]
        views = [each for each in arrays if each.base is not None and each.size]
        static = written.numbering.static
        static_rows = static.rows if isinstance(static, StaticSection) else {}
        groups = defaultdict(list)
        is_shared = False
        for view in views:
            owners = list(_owners(view))
            is_shared |= any(
                (id(each) in objects or id(each) in static_rows) and _may_change(each) for each in owners
            )
            groups[id(owners[-1])].append(view)
        if is_shared or (self._disjoint != set(map(id, views)) and any(map(_overlap, groups.values()))):
            self._classes = set()
            yield (
                "the state holds NumPy arrays that share memory, such as a board and one of its rows, but they "
                "are separate after loading; store an index instead of the slice, or call .copy() on it"
            )
        self._disjoint = set(map(id, views))


def warn_of_shared_attributes(catalog: Catalog, objects: dict[int, Any], notices: Notices) -> None:
    """Warn about separate objects of a state that have the same `__dict__`."""
    dictionaries = set()
    for key, value in objects.items():
        kind = catalog.kinds.get(type(value))
        if kind is None or kind.dict_of is None or key in catalog.constants:
            continue
        dictionary = id(kind.dict_of(value))
        if dictionary in dictionaries:
            notices.warn(
                f"a {kind.cls.__name__} in the state shares its __dict__ with another object, but has its own "
                "after loading; let both refer to one object that holds the shared attributes"
            )
        dictionaries.add(dictionary)


def _owners(value: Any) -> Iterator[Any]:
    """Yield the chain of arrays and buffers from which an array has its memory."""
    while (value := value.obj if type(value) is memoryview else getattr(value, "base", None)) is not None:
        yield value


def _may_change(owner: Any) -> bool:
    flags = getattr(owner, "flags", None)
    return flags is None or bool(flags.writeable)


def _overlap(views: list[Any]) -> bool:
    numpy = sys.modules["numpy"]
    pairs = islice(combinations(views, 2), _ARRAY_PAIRS_MAX)
    try:
        return any(
            (_may_change(one) or _may_change(other)) and numpy.shares_memory(one, other, _OVERLAP_WORK_MAX)
            for one, other in pairs
        )
    except RuntimeError:  # NumPy has given up
        return False
