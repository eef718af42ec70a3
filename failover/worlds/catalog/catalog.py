"""The table of everything that a stored state can name. It is built once, from `Game.state_types` alone."""

import collections
import enum
import hashlib
import inspect
import sys
import types
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import takewhile
from operator import itemgetter
from typing import Any

from failover import UsageError
from failover.worlds.annotated.conversion import Converter
from failover.worlds.annotated.recent_types import FROZEN_DICT, LAZY_IMPORT, SENTINEL
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog import classes
from failover.worlds.catalog.arrays import numpy_codecs
from failover.worlds.catalog.foreign import foreign_codecs
from failover.worlds.catalog.keys import KeyTypes
from failover.worlds.catalog.kinds import Kind, codec_for
from failover.worlds.catalog.modules import GameModules, with_submodules
from failover.worlds.catalog.type_codecs import CONTAINERS, TypeCodec, frozendict_codec, value_codec
from failover.worlds.declarations import Declaration, RoomClock, Static, Stored, Transient, Transients, TypeAdapter
from failover.worlds.format import ATOMS, FormName

_STANDARD = (collections.Counter, collections.ChainMap, collections.UserDict, collections.UserList, bool)


def is_entry(value: object) -> bool:
    """Return whether a value belongs in `state_types`. A dict of names does too, but never on its own."""
    return isinstance(value, types.ModuleType | type | Declaration) or inspect.isroutine(value)


class Catalog:
    """The classes and constants of one game. It does not change after construction, so any thread can use it.

    `Model` describes the arguments.
    """

    def __init__(
        self,
        entries: Iterable[object],
        home: str = "__main__",
        type_codecs: Iterable[TypeCodec] = (),
        excluded: tuple[type, ...] = (),
    ) -> None:
        entries = list(entries)
        if LAZY_IMPORT:  # the codecs and the listed names depend on what has been imported
            GameModules([sys.modules.get(home), *map(_namespace_of, entries)])
        self.home = home
        self.excluded = excluded
        self.codecs = {each.cls: each for each in (*CONTAINERS, *foreign_codecs(), *type_codecs, *numpy_codecs())}
        self.transients: list[Transient] = []
        self.stored: list[Stored] = []
        self.statics: list[Static] = []
        self.clocked: list[types.ModuleType] = []
        """The modules that use the room's clock."""
        self.tables: dict[str, Sequence[Any]] = {}
        """The entries of each listed list or tuple, by its stored name."""
        self.namespaces: dict[Any, str] = {}
        """The listed modules and classes, each with the prefix for the stored names of its attributes."""
        self.kinds: dict[type, Kind] = {}
        """The classes whose instances can be stored."""
        self.constants: dict[int, bytes] = {}
        """The encoded `FormName` of each object that is stored by name, by its `id`."""
        self.named: dict[str, Any] = {}
        """The classes and constants by stored name. An object can have several names."""
        self._names: dict[int, str] = {}
        self.namesakes: dict[str, list[str]] = {}
        """The stored names that differ only in their modules."""
        self.on_invalid_text: Callable[[], None] | None = None
        """If this is set, an unpaired surrogate is stored escaped and reported here, instead of refused."""
        self.unhashed: set[int] = set()
        """The `id` of `frozendict` and of each sentinel that needs no entry. No digest covers them, so that a
        game has the same shape on Python 3.14 and 3.15, and under failover 0.7.0."""

        built_in = {codec.cls: codec.name for codec in self.codecs.values()}
        built_in |= {cls: cls.__name__ for cls in _STANDARD}
        for cls, name in built_in.items():
            self._register(name, cls)
        for entry in entries:
            self._add(entry)
        for cls in FROZEN_DICT:
            if cls not in self.codecs:  # the game may have its own adapter
                self.codecs[cls] = frozendict_codec(cls)
                self._register_unhashed("frozendict", cls)
        for cls in (*FROZEN_DICT, *built_in, *self.namespaces):
            if isinstance(cls, type) and cls not in ATOMS:
                with suppress(Mismatch):  # `problems` explains this if a state ever holds an instance
                    self.kinds[cls] = self.new_kind(cls)
        for namespace, prefix in self.namespaces.items():
            self._add_constants(namespace, prefix)
        self._add_sentinels()
        for declared in self.stored:
            self._remove_constants(declared)

        self.key_types = KeyTypes(self.kinds, self.named.values())
        self._shallow = {cls for cls, codec in self.codecs.items() if codec.nests_unsafely}

    def new_kind(self, cls: type) -> Kind:
        """Return how a class is stored, or would be if it were listed. Raises Mismatch if it cannot be."""
        name = self._names.get(id(cls)) or classes.stored_name(cls)
        return Kind(cls, name, codec_for(cls, self.codecs), self.transients)

    def find_modules(self) -> GameModules:
        """Return the game's modules that have been imported so far, listed or not."""
        return GameModules([sys.modules.get(self.home), *self.namespaces])

    def first_name(self, constant: object) -> str:
        """Return the name under which a constant is stored."""
        return self._names[id(constant)]

    def name_of(self, constant: object) -> str:
        return self._names[id(constant)].replace(":", ".").removeprefix(".")

    def find_untrusted(self, name: str) -> Any:
        """Return the class or constant with a stored name. Raises Mismatch.

        The module matters only among namesakes, so a class can move to another file or into a package.
        """
        if name in self.named:
            return self.named[name]
        module, _, short_name = name.partition(":")
        candidates = self.namesakes.get(short_name, [])
        scores = {each: common_suffix(module, each.partition(":")[0]) for each in candidates}
        best = [self.named[each] for each in candidates if scores[each] == max(scores.values())]
        if len(set(map(id, best))) == 1:
            return best[0]
        if not short_name:
            raise Mismatch(f"holds a {name!r:.80}, but its module had not been imported when the game opened")
        problem = "fits several entries of" if best else "is not in"
        alias = name if best else short_name
        raise Mismatch(
            f"holds {short_name!r:.80} from {module!r:.80}, which {problem} state_types; "
            f"if it was renamed, add {{{alias!r:.160}: NewName}} there"
        )

    def is_delicate(self, codec: TypeCodec, items: Sequence[Any]) -> bool:
        """Return whether building a container can run the game's code, or needs a check of its nesting."""
        if codec.is_custom and (codec.cls in self.namespaces or not ATOMS.issuperset(map(type, items))):
            return True
        if codec.nests_unsafely and not self._shallow.isdisjoint(map(type, items)):
            return True
        return codec.keys is not None and not self.key_types.are_simple(items[codec.keys])

    def digest(self) -> str:
        """Return a hash that changes with any edit that can keep a stored state from loading."""
        described: list[object] = [
            sorted(name for name, each in self.named.items() if id(each) not in self.unhashed)
        ]
        for kind in self.kinds.values():
            if kind.cls in self.namespaces:
                members = sorted(name for name in dir(kind.cls) if not classes.is_dunder(name))
                described.append((kind.name, kind.declared, kind.tuple_fields, members, kind.codec_name))
        return hashlib.blake2b(ascii(described).encode(), digest_size=8).hexdigest()

    def _add(self, entry: object) -> None:
        if isinstance(entry, types.ModuleType):
            for module in with_submodules(entry):
                self._add_module(module)
        elif isinstance(entry, type):
            self._add_class(entry)
        elif isinstance(entry, TypeAdapter):
            self._add_class(entry.cls)
            self.namespaces.setdefault(entry.cls, f"{classes.stored_name(entry.cls)}.")
            self.codecs[entry.cls] = _adapter_codec(entry)
        elif isinstance(entry, Transient):
            self.transients.append(entry)
        elif isinstance(entry, Transients):
            self.transients += entry.entries
        elif isinstance(entry, Stored):
            self.stored.append(entry)
        elif isinstance(entry, Static):
            self.statics.append(entry)
        elif isinstance(entry, RoomClock):
            self.clocked.append(entry.module)
        elif inspect.isroutine(entry):
            function = getattr(entry, "__func__", entry)
            self._register_unique(classes.stored_name(function), function)
        elif isinstance(entry, Mapping) and all(type(name) is str for name in entry):
            self._add_names(entry)
        else:
            raise UsageError(
                "state_types can list modules, classes, functions, adapter(...), transient(...), stored(...), "
                'static(...), room_clock(...) and dicts of names such as {"CARDS": model.CARDS}, '
                f"got {entry!r:.80}"
            )

    def _add_module(self, module: types.ModuleType) -> None:
        prefix = self.namespaces[module] = f"{classes.module_name(module.__name__)}:"
        for name, value in list(vars(module).items()):
            if issubclass(type(value), type) and value.__module__ in (module.__name__, "types"):
                is_imported = value in vars(types).values()  # `types.new_class` claims that module
                if not is_imported and not issubclass(value, self.excluded):
                    is_alias = vars(module).get(value.__qualname__) is value
                    self._add_class(value, prefix + (value.__qualname__ if is_alias else name))

    def _add_class(self, cls: type, name: str | None = None) -> None:
        if id(cls) in self._names:
            return
        name = name or classes.stored_name(cls)
        self._register_unique(name, cls)
        self.namespaces[cls] = f"{name}."
        if issubclass(cls, enum.Flag):
            self.codecs[cls] = _flag_codec(cls)
        for attribute, value in vars(cls).items():
            if issubclass(type(value), type) and value.__qualname__ == f"{cls.__qualname__}.{attribute}":
                self._add_class(value, f"{name}.{attribute}")

    def _add_names(self, names: Mapping[str, object]) -> None:
        for name, value in names.items():
            if isinstance(value, enum.Enum):
                self._add_class(type(value))
                self._add_constants(type(value), self.namespaces[type(value)])
            stored = name if ":" in name else f":{name}"
            if isinstance(value, type):
                is_taken = classes.stored_name(value) in self.named
                self._add_class(value, stored if is_taken else None)
            self._register_unique(stored, value)
            if isinstance(value, enum.EnumType):
                self._add_constants(value, self.namespaces[value])
                self._add_constants(value, f"{stored}.")
            elif isinstance(value, list | tuple | Mapping):
                self._add_table(stored, value)

    def _add_table(self, name: str, table: Sequence[object] | Mapping[object, object]) -> None:
        if not isinstance(table, Mapping):
            self.tables[name] = tuple(table)
        for key, item in table.items() if isinstance(table, Mapping) else enumerate(table):
            label = key.name if isinstance(key, enum.Enum) else repr(key)
            if " at 0x" in label:
                raise UsageError(
                    f"the keys of {name.lstrip(':')} in state_types must be plain values, got {label}"
                )
            if type(item) not in ATOMS:
                self._register(f"{name}[{label}]", item)

    def _add_constants(self, namespace: Any, prefix: str) -> None:
        if isinstance(namespace, enum.EnumType):
            members: Mapping[str, object] = namespace.__members__
            for name, member in members.items():
                self._register(prefix + name, member)
            return
        for name, value in list(vars(namespace).items()):
            cls = type(value)
            is_constant = name.isupper() and cls in self.namespaces and not issubclass(cls, enum.Enum)
            is_alias = issubclass(cls, type) and value in self.namespaces
            if cls is object or is_constant or is_alias:
                self._register(prefix + name, value)

    def _add_sentinels(self) -> None:
        """Name each sentinel after the variable that defines it, if possible, because an alias can change."""
        found = [
            (name != value.__name__, prefix + name, value)
            for namespace, prefix in self.namespaces.items()
            for name, value in list(vars(namespace).items())
            if issubclass(type(value), SENTINEL)
        ]
        for _, name, value in sorted(found, key=itemgetter(0)):
            self._register_unhashed(name, value)

    def _register_unhashed(self, name: str, value: object) -> None:
        if id(value) not in self._names or id(value) in self.unhashed:
            self.unhashed.add(id(value))
            self._register(name, value)

    def _remove_constants(self, declared: Stored) -> None:
        """Let a stored variable such as `WORLD` change, unless it is only an alias of a constant."""
        for name in filter(str.isupper, declared.names):
            value = vars(declared.owner).get(name)
            names = [each for each, constant in self.named.items() if constant is value]
            if type(value) in self.kinds and all(each.endswith((f":{name}", f".{name}")) for each in names):
                self.constants.pop(id(value), None)

    def _register_unique(self, name: str, value: object) -> None:
        if self.named.get(name, value) is not value:
            raise UsageError(
                f"two entries of state_types are both named {name.partition(':')[2]}; "
                'give each a name of its own, as in {"first": one, "second": another}'
            )
        self._register(name, value)

    def _register(self, name: str, value: object) -> None:
        """Let `name` stand for an object. The first name of an object is the one that is written."""
        if name not in self.named:
            self.named[name] = value
            if short_name := name.partition(":")[2]:
                self.namesakes.setdefault(short_name, []).append(name)
        elif ":" in name and self.named[name] is not value:  # only NumPy's equivalent types share a name
            return
        if id(value) not in self._names:
            self._names[id(value)] = name
            self.constants[id(value)] = FormName(name, is_constant=True).encode()


def _namespace_of(entry: object) -> object:
    """Return what identifies the module that an entry of `state_types` refers to."""
    if isinstance(entry, Stored):
        return entry.owner
    return entry.module if isinstance(entry, RoomClock) else entry


def _adapter_codec(entry: TypeAdapter) -> TypeCodec:
    def make(cls: type, items: Sequence[Any]) -> object:
        (data,) = items
        value = entry.load(data)
        if cls not in type(value).__mro__:
            raise TypeError(f"the adapter's load function returned a {type(value).__name__}")
        return value

    return TypeCodec(
        "adapter",
        entry.cls,
        lambda value: [entry.dump(value)],
        make=make,
        has_subclasses=False,
        is_custom=True,
        is_shallow=True,
    )


def _flag_codec(cls: type) -> TypeCodec:
    converter = Converter(cls, cls.__name__)
    return value_codec("flag", cls, lambda value: [converter.dump(value)], converter.load)


def common_suffix(module: str, other: str) -> int:
    """Return how many of their last components two dotted names share."""
    pairs = zip(reversed(module.split(".")), reversed(other.split(".")), strict=False)
    return len(list(takewhile(lambda pair: pair[0] == pair[1], pairs)))
