"""Encodes an object graph. The host runs this after every move, so the loops are kept tight."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import count, filterfalse, repeat
from operator import length_hint
from typing import Any, NamedTuple

from failover.worlds.annotated.shapes import DEPTH_MAX, TooLarge
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.handles import HANDLES
from failover.worlds.catalog.type_codecs import TypeCodec
from failover.worlds.constants.guard import Constants
from failover.worlds.format import ATOMS, LINK, OBJECTS_MAX, STATIC_ROW, Numbering, Tables, encode_tables
from failover.worlds.graph.budget import Budget
from failover.worlds.graph.nodes import too_deep

_COLLISIONS_MAX = 1_000
_BUILT_IN = frozenset((list, dict, tuple, set))
_SHORT = 1_000
"""Shorter built-in containers are counted only with their level, because copying them multiplies nothing."""
_NUMBERS = ATOMS - {str, bytes}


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

    @property
    def forms(self) -> set[bytes]:
        """The encoded `FormName`s of those objects."""
        return {form for each in (self, self.static) if each for form in each.numbering.codes}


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

    TooLarge takes precedence over other errors, because `Survey` is too slow for such a state.

    Args:
        static_rows: The row of each object that is already in the static section, by `id`.
    """
    writer = _RowWriter(catalog, constants, previous.codes, static_rows or {})
    seen: dict[int, Any] = {}  # also keeps an adapter's results alive, so that their ids stay unique
    links: list[int] = []
    values: list[Any] = []
    rows = [state]
    budget = Budget()
    depth = 0
    while rows:  # one level of the graph at a time
        budget.spend(len(rows))
        level = _append_rows(rows, values, links, seen, budget)
        rows = writer.rows_of(level)
        depth += 1
        if depth > 2 * DEPTH_MAX and depth.bit_count() == 1:  # rarely, so that a long linked list stays cheap
            _check_tuples(writer.immutable, seen)

    numbers = _number_shared(links, previous.numbers) if len(links) > len(seen) else {}
    link_numbers = list(map(numbers.get, links, repeat(0))) if numbers else [0] * len(links)
    tables = Tables(writer.codes.table(), link_numbers, values, has_variables)
    data = encode_tables(tables)
    if writer.error is not None:
        raise writer.error
    is_delicate = writer.is_delicate or _nests(writer.immutable, DEPTH_MAX - 2)  # it lacks the innermost value
    return Written(data, Numbering(dict(writer.codes), numbers), is_delicate, seen)


def _append_rows(
    rows: list[Any], values: list[Any], links: list[int], seen: dict[int, Any], budget: Budget
) -> dict[int, Any]:
    """Append rows to `values`, with links in place of objects, and return the new objects. Raises TooLarge.

    The encoder stops at the limit by itself, but only after it has copied a whole string, so those count here.
    """
    level: dict[int, Any] = {}
    if _NUMBERS.issuperset(map(type, rows)):
        values += rows
        return level
    if ATOMS.issuperset(map(type, rows)):
        budget.spend(sum(map(length_hint, rows)))
        values += rows
        return level
    text_size = 0
    for value in rows:
        cls = type(value)
        if cls is int:
            values.append(value)
        elif cls in ATOMS:
            values.append(value)
            if cls is str or cls is bytes:
                text_size += len(value)
        else:
            values.append(LINK)
            key = id(value)
            links.append(key)
            if key not in seen:
                seen[key] = level[key] = value
                if len(seen) > OBJECTS_MAX:
                    raise TooLarge(f"is too large: it has more than {OBJECTS_MAX:,} objects and containers")
    budget.spend(text_size)
    return level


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
        self._budget = Budget()
        self.error: Exception | None = None
        """Why the first object that could not be stored was skipped."""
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
            try:
                if key in named:
                    self._constants.check(value)
                    rows.append(codes[named[key]])
                    continue
                if key in static_rows:
                    rows += codes[STATIC_ROW], static_rows[key]
                    continue
                if type(value) is last_class and [*(fields := value.__dict__)] == last_names:
                    rows.append(last_code)
                    rows += fields.values()
                    continue
                kind = kinds.get(type(value)) or HANDLES[type(value)]
                form, attributes = kind.split(value)
                rows.append(codes[form])
                rows += attributes
                codec = kind.codec
                if codec is not None:
                    if type(value) in _BUILT_IN and len(value) < _SHORT and not codec.is_custom:
                        items = codec.items(value)
                    else:
                        items = self._budget.take_items(kind, value)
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
            except Exception as error:
                self._skip(error)
        return rows

    def _skip(self, error: Exception) -> None:
        if isinstance(error, TooLarge):
            raise error
        if self.error is None:
            self.error = error


def _has_many_collisions(codec: TypeCodec, items: Sequence[Any]) -> bool:
    """Return whether filling a set or a dict could take quadratic time, and so exceed the limit for loading."""
    if codec.keys is None or len(items) <= _COLLISIONS_MAX:
        return False
    keys = items[codec.keys]
    return len(keys) - len(set(map(hash, keys))) > _COLLISIONS_MAX


def _check_tuples(immutable: dict[int, Iterable[Any]], objects: dict[int, Any]) -> None:
    """Refuse a chain of tuples that the trial would refuse, without following it to its end."""
    tuples = {key: items for key, items in immutable.items() if type(objects[key]) is tuple}
    if _nests(tuples, 2 * DEPTH_MAX):
        raise TooLarge(too_deep().problem)


def _nests(immutable: dict[int, Iterable[Any]], depth: int) -> bool:
    """Return whether one of these values is `depth` levels inside another."""
    level = set(immutable)
    for _ in range(depth):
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
