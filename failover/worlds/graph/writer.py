"""Encodes an object graph. The host runs this after every move, so the loops are kept tight."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import count, filterfalse, repeat
from typing import Any, NamedTuple

from failover.worlds.annotated.shapes import DEPTH_MAX, Mismatch
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.handles import HANDLES
from failover.worlds.catalog.type_codecs import TypeCodec
from failover.worlds.constants.guard import Constants
from failover.worlds.format import ATOMS, LINK, OBJECTS_MAX, STATIC_ROW, Numbering, Tables, encode_tables

_COLLISIONS_MAX = 1_000


class Written(NamedTuple):
    """An encoded state."""

    data: bytes
    numbering: Numbering
    is_delicate: bool
    """Whether only a trial can show that the state loads; see `Catalog.is_delicate`."""
    objects: dict[int, Any]
    """Everything in the state except atoms, by `id`."""
    static: Written | None = None
    """The static section, if it was encoded too. `objects` covers only the rest."""

    @property
    def all_objects(self) -> dict[int, Any]:
        """The objects of the sections that were encoded."""
        return self.objects if self.static is None else self.static.objects | self.objects


def write(
    catalog: Catalog,
    constants: Constants,
    state: object,
    previous: Numbering,
    *,
    has_variables: bool = False,
    static_rows: dict[int, int] | None = None,
) -> Written:
    """Encode a state, with the codes and numbers that it had before. Raises anything; `Survey` explains why.

    Args:
        static_rows: The row of each object that is already in the static section, by `id`.
    """
    writer = _RowWriter(catalog, constants, previous.codes, static_rows or {})
    seen: dict[int, Any] = {}  # also keeps an adapter's results alive, so that their ids stay unique
    links: list[int] = []
    values: list[Any] = []
    rows = [state]
    while rows:  # one level of the graph at a time
        level = {}
        if not ATOMS.issuperset(map(type, rows)):
            for at in [at for at, value in enumerate(rows) if type(value) not in ATOMS]:
                value = rows[at]
                rows[at] = LINK
                key = id(value)
                links.append(key)
                if key not in seen:
                    seen[key] = level[key] = value
        if len(seen) > OBJECTS_MAX:
            raise Mismatch(f"is too large: it has more than {OBJECTS_MAX:,} objects and containers")
        values += rows
        rows = writer.rows_of(level)

    numbers = _number_shared(links, previous.numbers) if len(links) > len(seen) else {}
    tables = Tables(writer.codes.table(), list(map(numbers.get, links, repeat(0))), values, has_variables)
    is_delicate = writer.is_delicate or _may_be_too_deep(writer.immutable)
    return Written(encode_tables(tables), Numbering(dict(writer.codes), numbers), is_delicate, seen)


class _Codes(dict[bytes, int]):
    """Gives each form a code when it is first looked up."""

    def __init__(self, previous: dict[bytes, int]) -> None:
        self._previous = previous
        self._unused = _unused(previous.values(), 0)

    def __missing__(self, form: bytes) -> int:
        code = self._previous.get(form)
        if code is None:
            code = next(self._unused)
        self[form] = code
        return code

    def table(self) -> list[bytes | None]:
        forms = dict(zip(self.values(), self, strict=True))
        return list(map(forms.get, range(max(forms, default=-1) + 1)))


class _RowWriter:
    def __init__(
        self, catalog: Catalog, constants: Constants, previous_codes: dict[bytes, int], static_rows: dict[int, int]
    ) -> None:
        self._static_rows = static_rows
        self._catalog = catalog
        self._constants = constants
        self.codes = _Codes(previous_codes)
        self.is_delicate = False
        self.immutable: dict[int, Iterable[Any]] = {}
        """The items of the tuples and other such values that may hold objects, by `id`."""

    def rows_of(self, objects: dict[int, Any]) -> list[Any]:
        """Return the rows of these objects, end to end. They still hold objects in place of links."""
        catalog = self._catalog
        kinds = catalog.kinds
        named = catalog.constants
        static_rows = self._static_rows
        codes = self.codes
        rows: list[Any] = []
        # Neighbors tend to be alike, so the code of the last plain instance is tried first.
        last_class: type | None = None
        last_names: list[str] = []
        last_code = 0
        for key, value in objects.items():
            if key in named:
                self._constants.check(value)
                rows.append(codes[named[key]])
                continue
            if key in static_rows:
                rows += codes[STATIC_ROW], static_rows[key]
                continue
            if type(value) is last_class and [*value.__dict__] == last_names:
                rows.append(last_code)
                rows += value.__dict__.values()
                continue
            kind = kinds.get(type(value)) or HANDLES[type(value)]
            form, attributes = kind.split(value)
            rows.append(codes[form])
            rows += attributes
            codec = kind.codec
            if codec is not None:
                items = kind.items(value)
                rows.append(len(items))
                rows += items
                if codec.make is not None and codec.takes_objects and not ATOMS.issuperset(map(type, items)):
                    self.immutable[key] = items
                elif kind.tuple_fields:
                    self.immutable[key] = attributes
                if (codec.keys or codec.is_shallow) and not self.is_delicate:
                    self.is_delicate = catalog.is_delicate(codec, items) or _has_many_collisions(codec, items)
            elif not kind.slots and kind.dict_of and type(attributes) is not list:  # nothing was left out
                last_class = kind.cls
                last_names = [*value.__dict__]
                last_code = codes[form]
        return rows


def _has_many_collisions(codec: TypeCodec, items: Sequence[Any]) -> bool:
    """Return whether filling a set or a dict could take quadratic time, and so exceed the limit for loading."""
    if codec.keys is None or len(items) <= _COLLISIONS_MAX:
        return False
    keys = items[codec.keys]
    return len(keys) - len(set(map(hash, keys))) > _COLLISIONS_MAX


def _may_be_too_deep(immutable: dict[int, Iterable[Any]]) -> bool:
    level = set(immutable)
    for _ in range(DEPTH_MAX - 2):  # the innermost value is not in `immutable`
        if not level:
            break
        level = {id(item) for key in level for item in immutable[key] if id(item) in immutable}
    return bool(level)


def _number_shared(links: Iterable[int], previous: dict[int, int]) -> dict[int, int]:
    shared = [key for key, times in Counter(links).items() if times > 1]
    numbers = {key: previous[key] for key in shared if key in previous}
    newcomers = [key for key in shared if key not in previous]
    numbers.update(zip(newcomers, _unused(numbers.values(), 1), strict=False))
    return numbers


def _unused(taken: Collection[int], start: int) -> Iterator[int]:
    return filterfalse(set(taken).__contains__, count(start))
