"""Notices objects that share their storage on the host, but not after loading."""

from __future__ import annotations

import sys
from collections import defaultdict
from itertools import combinations, islice
from typing import Any

from failover.worlds.catalog.catalog import Catalog
from failover.worlds.notices import Notices

_ARRAY_PAIRS_MAX = 1_000


def warn_of_shared_memory(catalog: Catalog, objects: dict[int, Any], notices: Notices) -> None:
    """Warn about separate objects of a state that have the same storage."""
    numpy = sys.modules.get("numpy")
    arrays = defaultdict(list)
    dictionaries = set()
    for key, value in objects.items():
        kind = catalog.kinds.get(type(value))
        if kind is None or key in catalog.constants:
            continue
        if numpy is not None and kind.base is numpy.ndarray:
            arrays[key if value.base is None else id(value.base)].append(value)
        elif kind.dict_of is not None:
            dictionary = id(kind.dict_of(value))
            if dictionary in dictionaries:
                notices.warn(
                    f"a {kind.cls.__name__} in the state shares its __dict__ with another object, but has its own "
                    "after loading; let both refer to one object that holds the shared attributes"
                )
            dictionaries.add(dictionary)
    for views in arrays.values():
        assert numpy is not None
        if any(numpy.shares_memory(*pair) for pair in islice(combinations(views, 2), _ARRAY_PAIRS_MAX)):
            notices.warn(
                "the state holds NumPy arrays that share memory, such as a board and one of its rows, but they "
                "are separate after loading; store an index instead of the slice, or call .copy() on it"
            )
