"""Lists and names the variables of modules and classes."""

from __future__ import annotations

import enum
from types import MethodType, ModuleType
from typing import Any

from failover.worlds.catalog import classes
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.modules import classes_in
from failover.worlds.catalog.snapshots import inspected_kind
from failover.worlds.format import ATOMS


def variables(catalog: Catalog, namespace: Any) -> dict[str, Any]:
    """Return the variables of a module or a class that can hold state. Functions and transients cannot."""
    if isinstance(namespace, enum.EnumType):
        return {}
    owners = namespace.__mro__ if isinstance(namespace, type) else [namespace]
    ignored = {each.name for each in catalog.transients if each.owner in owners}
    found = {}
    for name, value in list(vars(namespace).items()):
        cls: type = type(value)
        if type(name) is not str or not classes.is_hashable(cls):
            continue
        is_data = cls in ATOMS or issubclass(cls, enum.Enum) or inspected_kind(catalog, cls) is not None
        if is_data and cls is not MethodType and not classes.is_dunder(name) and name not in ignored:
            found[name] = value
    return found


def namespaces_in(modules: dict[str, ModuleType]) -> list[Any]:
    """Return some modules and their classes."""
    return [each for module in modules.values() for each in (module, *classes_in(module))]


def label_of(namespace: Any, name: str) -> str:
    """Return the name of a variable, for a message."""
    owner = classes.source_name(namespace) if isinstance(namespace, type) else namespace.__name__
    return f"{owner}.{name}".removeprefix("__main__.")
