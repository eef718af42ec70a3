"""Lists and names the variables of modules and classes."""

import enum
from types import MethodType, ModuleType
from typing import Any

from failover.worlds.catalog import classes
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.modules import classes_in
from failover.worlds.catalog.snapshots import inspected_kind, view_kind
from failover.worlds.format import ATOMS


def all_variables(catalog: Catalog, namespace: Any) -> dict[str, Any]:
    """Return everything that a module or a class defines, except for transients and Python's own names."""
    if isinstance(namespace, enum.EnumType):
        return {}
    owners = namespace.__mro__ if isinstance(namespace, type) else [namespace]
    ignored = {each.name for each in catalog.transients if each.owner in owners}
    return {
        name: value
        for name, value in list(vars(namespace).items())
        if type(name) is str and not classes.is_dunder(name) and name not in ignored
    }


def variables(catalog: Catalog, namespace: Any) -> dict[str, Any]:
    """Return only the variables that hold data."""
    return {name: value for name, value in all_variables(catalog, namespace).items() if is_data(catalog, value)}


def is_data(catalog: Catalog, value: object) -> bool:
    """Return whether a value can be inspected, unlike a function, a socket or an iterator."""
    cls: type = type(value)
    if not classes.is_hashable(cls) or cls is MethodType:
        return False
    return cls in ATOMS or issubclass(cls, enum.Enum) or inspected_kind(catalog, cls) is not None


def watched_variables(catalog: Catalog, namespace: Any) -> dict[str, Any]:
    """Return the variables whose contents can be compared, even if they cannot be stored."""
    return {name: each for name, each in all_variables(catalog, namespace).items() if is_watched(catalog, each)}


def is_watched(catalog: Catalog, value: object) -> bool:
    """Return whether a value is data, or a read-only view of some."""
    cls: type = type(value)
    return is_data(catalog, value) or (classes.is_hashable(cls) and view_kind(catalog, cls) is not None)


def namespaces_in(modules: dict[str, ModuleType]) -> list[Any]:
    """Return some modules and their classes."""
    return [each for module in modules.values() for each in (module, *classes_in(module))]


def label_of(namespace: Any, name: str) -> str:
    """Return the name of a variable, for a message."""
    owner = classes.source_name(namespace) if isinstance(namespace, type) else namespace.__name__
    return f"{owner}.{name}".removeprefix("__main__.")
