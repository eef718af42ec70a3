"""Private names that have moved, for the tools that also run on the library of an earlier commit."""

from contextlib import suppress
from importlib import import_module


def _first_module(*names):
    """Try the oldest name first, because an editable install would supply a package that a release lacks."""
    for name in names[:-1]:
        with suppress(ModuleNotFoundError):
            return import_module(name)
    return import_module(names[-1])


_conversion = _first_module(
    "failover.rooms.conversion", "failover.rooms.values.conversion", "failover.worlds.annotated.conversion"
)
Converter = _conversion.Converter
encode = _conversion.encode


def catalog_class():
    """Return `Catalog`, which exists from release 0.4.0."""
    return _first_module("failover.rooms.objects.catalog", "failover.worlds.catalog.catalog").Catalog
