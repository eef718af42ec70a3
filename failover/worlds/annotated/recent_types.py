"""The built-in types that are new in Python 3.15. Each tuple is empty on 3.14, and suits `isinstance` and `in`."""

import builtins
import types
from typing import Any


def _if_defined(module: types.ModuleType, name: str) -> tuple[Any, ...]:
    cls = getattr(module, name, None)
    return (cls,) if getattr(cls, "__module__", None) == "builtins" else ()  # and not a game's own substitute


FROZEN_DICT = _if_defined(builtins, "frozendict")
SENTINEL = _if_defined(builtins, "sentinel")
LAZY_IMPORT = _if_defined(types, "LazyImportType")
DICTS = (dict, *FROZEN_DICT)
"""A `frozendict` is not a subclass of `dict`."""
