"""Decodes an object graph that another player or a file has supplied.

The bytes choose among the catalog's classes and constants, and supply values. They cause no import, and no call
of `__new__`, `__init__`, `__setattr__`, `__setstate__` or a property. The only code of the game that runs is the
`load` of its adapters, and the `__hash__` and `__eq__` of its keys.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.constants.identities import Resolver
from failover.worlds.failures import is_interruption
from failover.worlds.format import (
    LINK,
    OBJECTS_MAX,
    STATIC_ROW,
    Numbering,
    Tables,
    Unreadable,
    decode_tables_untrusted,
    malformed,
    split_sections_untrusted,
)
from failover.worlds.graph.assembly import Assembly, assign, summarize, unloadable
from failover.worlds.graph.deadline import Deadline, OutOfTime
from failover.worlds.graph.forms import Constant, Form, resolve_untrusted
from failover.worlds.graph.nodes import Node, RowWeights, Weight

LOAD_BASE_S = 4.0
LOAD_S_PER_MB = 4.0
"""Together, these limit the processor time for loading. They leave a wide margin for slow computers."""


class Incomplete(Mismatch):
    """Some objects lack attributes that their classes have gained."""


class Loaded(NamedTuple):
    """A decoded state."""

    state: Any
    numbering: Numbering
    unfinished: list[tuple[Any, Form]]
    """The objects that have attributes to rebuild, or that lack new ones."""
    objects: list[Any]
    """The object of each row, in the order of `Written.objects`."""
    variables: dict[str, Any]
    """The values of the `stored` variables, by the names that the writer used."""
    static: Loaded | None = None
    """The static section, if there is one. `unfinished` and `objects` cover only the rest."""
    weights: RowWeights | None = None
    """None if the objects are this program's own."""
    dropped: frozenset[str] = frozenset()
    """The attributes, as `Class.name`, that had values, but are transient in this program."""

    @property
    def sections(self) -> list[Loaded]:
        """The static section, if there is one, and the rest."""
        return [self] if self.static is None else [self.static, self]


def read_untrusted(
    catalog: Catalog,
    data: bytes,
    time_share: float = 1.0,
    finish: Callable[[Loaded], None] | None = None,
    resolver: Resolver | None = None,
    static: Loaded | None = None,
) -> Loaded:
    """Decode a state, within this share of the time limit. Raises only Mismatch.

    Args:
        finish: Completes the unfinished objects. It has no time limit, and may change their hashes.
        resolver: Finds the constants, if the writer's names may have had other meanings.
        static: The objects of the state's static section, if they need not be loaded again.
    """
    seconds = time_share * (LOAD_BASE_S + LOAD_S_PER_MB * len(data) / 1e6)
    try:
        static_data, rest = split_sections_untrusted(data)
        deadline = Deadline(seconds)
        if static_data and static is None:
            tables = _with_shared_strings(decode_tables_untrusted(static_data))
            static = _Reader(catalog, deadline).read(tables, finish, resolver)
        return _Reader(catalog, deadline, static).read(decode_tables_untrusted(rest), finish, resolver)
    except OutOfTime:
        raise Unreadable(f"takes more than {seconds:.1f} s to load", "state") from None
    except Incomplete:
        raise
    except Mismatch as error:
        raise Unreadable(error.problem, error.path or "state") from error.__cause__
    except BaseException as error:
        if is_interruption(error):
            raise
        raise Unreadable(f"cannot be loaded: {summarize(error)}", "state") from error


def _with_shared_strings(tables: Tables) -> Tables:
    """Checking a map for changes touches each of its values, and is a third faster with only one "grass"."""
    strings: dict[str, str] = {}
    values = [strings.setdefault(each, each) if type(each) is str else each for each in tables.values]
    return tables._replace(values=values)


def _split(root: Any) -> tuple[Any, dict[str, Any]]:
    if type(root) is list and len(root) == 2:
        state, variables = root
        if type(variables) is dict and all(type(name) is str for name in variables):
            return state, variables
    raise malformed("its variables are invalid")


class _Reader:
    def __init__(self, catalog: Catalog, deadline: Deadline, static: Loaded | None = None) -> None:
        self._static = static
        self._static_rows: dict[int, int] = {}
        """Maps each row that refers to a static object to that object's row in the separate, static encoding."""
        self._catalog = catalog
        self._deadline = deadline
        self._objects: list[Any] = []
        """The object of each row, or its placeholder."""
        self._contents: list[Sequence[Any]] = []
        self._nodes: dict[int, Node] = {}
        self._unfinished: list[tuple[int, Form]] = []
        self._shared_rows: dict[int, int] = {}
        """The row of each object that has a number."""
        self._dropped: set[str] = set()

    def read(self, tables: Tables, finish: Callable[[Loaded], None] | None, resolver: Resolver | None) -> Loaded:
        if not tables.values or tables.values.count(LINK) != len(tables.links):
            raise malformed("the links do not match the values")
        codes = {form: code for code, form in enumerate(tables.forms) if form is not None}
        static = self._static
        forms: dict[int, Form | Constant | Loaded] = {}
        for form, code in codes.items():
            self._deadline.check()
            if form == STATIC_ROW and static is not None:
                forms[code] = static
            else:
                forms[code] = resolve_untrusted(self._catalog, form, resolver)
        targets = self._targets(tables.links)
        count = max(targets, default=-1) + 1
        self._read_rows(forms, tables.values, count)

        root = tables.values[0]
        if (root is LINK) != bool(targets):
            raise malformed("it has rows, but no root")
        self._link(iter(targets[1:]))
        objects = self._objects
        assembly = Assembly(self._catalog, objects, self._nodes, self._contents, self._deadline)
        assembly.run(self._static_weights)
        if any(isinstance(form, Form) and form.convert for form in forms.values()):
            self._convert_sprites()
        numbers = {id(objects[row]): number for number, row in self._shared_rows.items()}
        unfinished = [(objects[row], form) for row, form in self._unfinished]
        root = objects[0] if objects else root
        state, variables = _split(root) if tables.has_variables else (root, {})
        numbering = Numbering(codes, numbers, static.numbering if static else None)
        weights = RowWeights(self._nodes, self._contents)
        loaded = Loaded(
            state, numbering, unfinished, objects, variables, static, weights, frozenset(self._dropped)
        )
        if finish is not None and unfinished:
            finish(loaded)
            self._deadline.restart()
            assembly.verify()
        return loaded

    def _convert_sprites(self) -> None:
        with self._deadline.enforced():
            for row, node in self._nodes.items():
                self._deadline.check()
                if node.form.convert is not None and node.form.kind.dict_of is not None:
                    node.form.convert(node.form.kind.dict_of(self._objects[row]))

    def _static_weights(self) -> dict[int, Weight]:
        if self._static is None or self._static.weights is None:
            return {}
        return {row: self._static.weights.of(own) for row, own in self._static_rows.items()}

    def _targets(self, links: Sequence[int]) -> list[int]:
        """Return the row to which each link leads."""
        if min(links, default=0) < 0 or max(links, default=0) > OBJECTS_MAX or links.count(0) > OBJECTS_MAX:
            raise malformed("it has too many objects")
        shared_rows = self._shared_rows
        targets = []
        unclaimed = 0
        for number in links:
            row = shared_rows.setdefault(number, unclaimed) if number else unclaimed
            targets.append(row)
            if row == unclaimed:
                unclaimed += 1
        if unclaimed > OBJECTS_MAX:
            raise malformed("it has too many objects")
        return targets

    def _read_rows(self, forms: dict[int, Form | Constant | Loaded], values: list[Any], count: int) -> None:
        end = 1
        size = len(values)
        for row in range(count):
            form = forms.get(values[end]) if end < size else None
            if form is None:
                raise malformed("a row is missing, or has an unknown form")
            start = end = end + 1
            if not isinstance(form, Form):
                if isinstance(form, Constant):
                    self._objects.append(form.value)
                else:
                    self._objects.append(self._static_object(row, form, values[end] if end < size else None))
                    end += 1
                self._contents.append(())
                continue
            end += len(form.stored)
            contents = values[start:end]
            if form.codec is not None:
                length = values[end] if end < size else None
                if type(length) is not int or length < 0:
                    raise malformed("a row has an invalid length")
                start = end + 1
                end = start + length
                contents += values[start:end]
            if end > size:
                raise malformed("a row is truncated")
            try:
                self._objects.append(self._create(row, form, contents))
            except Exception as error:
                raise unloadable(form, error) from error
            self._contents.append(contents)
        if end != size:
            raise malformed("it has values after its last row")

    def _static_object(self, row: int, static: Loaded, own_row: object) -> object:
        if type(own_row) is not int or not 0 <= own_row < len(static.objects):
            raise malformed("a row refers to a static object that does not exist")
        self._static_rows[row] = own_row
        return static.objects[own_row]

    def _create(self, row: int, form: Form, contents: list[Any]) -> Any:
        """Return the object of a row. It is complete if it holds only atoms, and otherwise gets a node."""
        kind = form.kind
        codec = form.codec
        if form.lacking or kind.rebuilds:
            self._unfinished.append((row, form))
        needs_node = not form.is_verbatim or LINK in contents
        if codec is None or codec.make is None:
            value = kind.base.__new__(kind.cls)
            if needs_node or codec is not None:
                self._nodes[row] = Node(row, form, contents)
            else:
                assign(form, value, contents)
            return value
        if needs_node or form.stored or codec.keys or codec.is_custom:
            if not codec.takes_objects and LINK in contents[len(form.stored) :]:
                raise TypeError("expected only numbers and strings")
            node = self._nodes[row] = Node(row, form, contents)
            return node
        self._deadline.check()
        return codec.make(kind.cls, contents)

    def _link(self, targets: Iterator[int]) -> None:
        objects = self._objects
        for node in self._nodes.values():
            values = node.values
            for at, value in enumerate(values):
                if value is LINK:
                    row = next(targets)
                    values[at] = objects[row]
                    node.targets[at] = row
            if not node.form.is_verbatim:
                for at, name in node.form.discarded.items():
                    if values[at] is not None:
                        self._dropped.add(f"{node.form.kind.cls.__name__}.{name}")
                node.values = node.form.arrange(values)
