"""Encodes an object graph. The host runs this after every move, so the loops are kept tight."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain, count, filterfalse, repeat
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
    delicate: dict[int, Sequence[Any]]
    """The items of each container that only a trial can show to load, by `id`; see `Catalog.is_delicate`."""
    examples: dict[bytes, Any]
    """An object for each encoded `FormName`. Constants have none."""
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
        return {form for each in self.sections for form in each.numbering.codes}

    @property
    def sections(self) -> list[Written]:
        """The sections that were encoded."""
        return [self] if self.static is None else [self.static, self]


def write(
    catalog: Catalog,
    constants: Constants | None,
    state: object,
    previous: Numbering,
    *,
    has_variables: bool = False,
    static_rows: dict[int, int] | None = None,
    known_items: Mapping[int, Sequence[Any]] | None = None,
) -> Written:
    """Encode a state, with the codes and numbers that it had before. Raises anything; `Survey` explains why.

    TooLarge takes precedence over other errors, because `Survey` is too slow for such a state.

    Args:
        constants: Checks that no constant in the state has changed. Pass None if that has been done.
        static_rows: The row of each object that is already in the static section, by `id`.
        known_items: The `Written.delicate` of an encoding of the same objects, so that no adapter runs twice.
    """
    writer = _RowWriter(catalog, constants, previous.codes, static_rows or {}, known_items or {})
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
    try:
        data = encode_tables(tables)
    except UnicodeEncodeError:
        if catalog.on_invalid_text is None:
            raise
        values[:] = [_escape_surrogates(each) if type(each) is str else each for each in values]
        data = encode_tables(tables)
        catalog.on_invalid_text()
    if writer.error is not None:
        raise writer.error
    delicate = writer.delicate
    if _nests(writer.immutable, DEPTH_MAX - 2):  # it lacks the innermost value
        delicate |= {
            key: catalog.kinds[type(seen[key])].items(seen[key]) for key in writer.immutable.keys() - delicate
        }
    return Written(data, Numbering(dict(writer.codes), numbers), delicate, writer.examples, seen)


def _escape_surrogates(text: str) -> str:
    """Unlike a replacement character, this keeps different keys apart."""
    return text.encode(errors="backslashreplace").decode()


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
        self,
        catalog: Catalog,
        constants: Constants | None,
        previous_codes: dict[bytes, int],
        static_rows: dict[int, int],
        known_items: Mapping[int, Sequence[Any]],
    ) -> None:
        self._static_rows = static_rows
        self._known_items = known_items
        self._catalog = catalog
        self._constants = constants
        self.codes = _Codes(previous_codes)
        self._budget = Budget()
        self.error: Exception | None = None
        """Why the first object that could not be stored was skipped."""
        self.delicate: dict[int, Sequence[Any]] = {}
        self.examples: dict[bytes, Any] = {}
        self.immutable: dict[int, Iterable[Any]] = {}
        """The items of the tuples and other such values that may hold objects, by `id`."""
        self._instance_codes: dict[type, tuple[list[str], int]] = {}
        """The attribute names and the code of each class's latest instance, if it is stored as its `__dict__`."""
        self._container_codes: dict[type, int] = {}
        """The codes of `list`, `dict` and `tuple`, unless the game has an adapter for them."""

    def rows_of(self, objects: dict[int, Any]) -> list[Any]:
        """Return the rows of these objects, end to end. They still hold objects in place of links.

        Most objects are like an earlier one, so the loop writes those by itself, and inspects them all at once.
        """
        named = self._catalog.constants
        static_rows = self._static_rows
        instance_codes = self._instance_codes
        container_codes = self._container_codes
        rows: list[Any] = []
        dicts = []
        tuples = []
        last_class = None
        last_names: list[str] = []
        last_code = 0
        for key, value in objects.items():
            cls = type(value)
            try:
                if key in named:
                    if self._constants is not None:
                        self._constants.check(value)
                    rows.append(self.codes[named[key]])
                elif key in static_rows:
                    rows += self.codes[STATIC_ROW], static_rows[key]
                elif cls is last_class and [*(fields := value.__dict__)] == last_names:
                    rows.append(last_code)
                    rows += fields.values()
                elif cls in container_codes and len(value) < _SHORT:
                    if cls is tuple:
                        tuples.append(value)
                        items = value
                    elif cls is list:
                        items = value.copy()  # another thread may change it
                    else:
                        dicts.append(value)
                        items = [*chain.from_iterable(value.items())]
                    rows += container_codes[cls], len(items)
                    rows += items
                elif (latest := instance_codes.get(cls)) and [*(fields := value.__dict__)] == latest[0]:
                    last_class = cls
                    last_names, last_code = latest
                    rows.append(last_code)
                    rows += fields.values()
                else:
                    self._append_row(rows, value)
            except Exception as error:
                self._skip(error)
        self._inspect_tuples(tuples)
        self._inspect_dicts(dicts)
        return rows

    def _append_row(self, rows: list[Any], value: Any) -> None:
        cls = type(value)
        kind = self._catalog.kinds.get(cls) or HANDLES[cls]
        form, attributes = kind.split(value)
        code = self.codes[form]
        self.examples[form] = value
        rows.append(code)
        rows += attributes
        codec = kind.codec
        if codec is None:
            if not kind.slots and kind.dict_of and type(attributes) is not list:  # nothing was left out
                self._instance_codes[cls] = [*value.__dict__], code
            return
        is_built_in = cls in _BUILT_IN and not codec.is_custom
        if is_built_in and cls is not set:
            self._container_codes[cls] = code
        if id(value) in self._known_items:
            items = self._known_items[id(value)]
        elif is_built_in and len(value) < _SHORT:
            items = codec.items(value)
        else:
            items = self._budget.take_items(kind, value)
        rows.append(len(items))
        rows += items
        parts = attributes if kind.tuple_fields else items
        if codec.make is not None and codec.takes_objects and not ATOMS.issuperset(map(type, parts)):
            self.immutable[id(value)] = parts
        if codec.keys or codec.nests_unsafely or codec.is_custom:
            self._inspect(value, codec, items)

    def _inspect_tuples(self, tuples: list[tuple[Any, ...]]) -> None:
        if tuples and not ATOMS.issuperset(map(type, chain.from_iterable(tuples))):
            self.immutable.update((id(each), each) for each in tuples if not ATOMS.issuperset(map(type, each)))

    def _inspect_dicts(self, dicts: list[dict[Any, Any]]) -> None:
        scalars = self._catalog.key_types.scalars
        if dicts and not scalars.issuperset(map(type, chain.from_iterable(dicts))):
            codec = self._catalog.codecs[dict]
            for each in dicts:
                if not scalars.issuperset(map(type, each)):
                    self._inspect(each, codec, codec.items(each))

    def _inspect(self, value: Any, codec: TypeCodec, items: Sequence[Any]) -> None:
        if self._catalog.is_delicate(codec, items) or (codec.keys and self._may_clash(items[codec.keys])):
            self.delicate[id(value)] = items

    def _may_clash(self, keys: Sequence[Any]) -> bool:
        """Return whether simple keys could take quadratic time to insert, or have been changed into equal ones."""
        have_records = self._catalog.key_types.have_records(keys)
        if len(keys) <= _COLLISIONS_MAX and not have_records:
            return False
        hashes = list(map(hash, keys))
        collisions = len(keys) - len(set(hashes))
        if not have_records or not collisions or collisions > _COLLISIONS_MAX:
            return collisions > _COLLISIONS_MAX
        return len(set(keys)) < len(keys)

    def _skip(self, error: Exception) -> None:
        if isinstance(error, TooLarge):
            raise error
        if self.error is None:
            self.error = error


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
