"""Decodes an object graph that another player or a file has supplied.

The bytes choose among the catalog's classes and constants, and supply values. They cause no import, and no call
of `__new__`, `__init__`, `__setattr__`, `__setstate__` or a property. The only code of the game that runs is the
`load` of its adapters, and the `__hash__` and `__eq__` of its keys.
"""

from collections.abc import Callable, Collection, Sequence
from functools import cached_property
from itertools import chain
from typing import Any, NamedTuple

from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.type_codecs import TypeCodec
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
from failover.worlds.graph.nodes import Node, Rows, RowWeights, Weight

LOAD_BASE_S = 4.0
LOAD_S_PER_MB = 4.0
"""Together, these limit the processor time for loading. They leave a wide margin for slow computers."""
_PLAIN_CONTAINERS = frozenset((list, dict, set))
_NO_LINK = object()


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


def load_limit_s(size: int) -> float:
    """Return the limit on the processor time for loading a state of this many bytes."""
    return LOAD_BASE_S + LOAD_S_PER_MB * size / 1e6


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
    seconds = time_share * load_limit_s(len(data))
    try:
        static_data, rest = split_sections_untrusted(data)
        deadline = Deadline(seconds)
        if static_data and static is None:
            tables = _with_shared_strings(decode_tables_untrusted(static_data))
            static = _Reader(catalog, deadline, tables).read(finish, resolver)
        return _Reader(catalog, deadline, decode_tables_untrusted(rest), static).read(finish, resolver)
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
    """Creates each object, and then completes it.

    Most objects are plain: instances, lists, dicts and sets, which exist before their contents do. Such an object
    is completed in one step, unless it holds a placeholder or a key that is not simple. The others get a `Node`,
    and go through an `Assembly`.
    """

    def __init__(self, catalog: Catalog, deadline: Deadline, tables: Tables, static: Loaded | None = None) -> None:
        self._tables = tables
        self._static = static
        self._static_rows: dict[int, int] = {}
        """Maps each row that refers to a static object to that object's row in the separate, static encoding."""
        self._catalog = catalog
        self._deadline = deadline
        self._objects: list[Any] = []
        """The object of each row, or its placeholder."""
        self._rows = Rows(tables.values)
        self._plain_rows: list[int] = []
        self._nodes: dict[int, Node] = {}
        self._unfinished: list[tuple[int, Form]] = []
        self._shared_rows: dict[int, int] = {}
        """The row of each object that has a number."""
        self._link_targets = self._targets(tables.links)
        self._linked: list[Any] = []
        """The values, with an object or a placeholder for each link."""
        self._dropped: set[str] = set()

    def read(self, finish: Callable[[Loaded], None] | None, resolver: Resolver | None) -> Loaded:
        tables = self._tables
        codes = {form: code for code, form in enumerate(tables.forms) if form is not None}
        static = self._static
        forms: dict[int, Form | Constant | Loaded] = {}
        for form, code in codes.items():
            self._deadline.check()
            if form == STATIC_ROW and static is not None:
                forms[code] = static
            else:
                forms[code] = resolve_untrusted(self._catalog, form, resolver)
        self._create_objects(forms, max(self._link_targets, default=-1) + 1)
        self._link()
        assembly = self._complete_objects()
        if any(isinstance(form, Form) and form.convert for form in forms.values()):
            self._convert_sprites()

        objects = self._objects
        numbers = {id(objects[row]): number for number, row in self._shared_rows.items()}
        unfinished = [(objects[row], form) for row, form in self._unfinished]
        root = objects[0] if objects else tables.values[0]
        state, variables = _split(root) if tables.has_variables else (root, {})
        numbering = Numbering(codes, numbers, static.numbering if static else None)
        weights = RowWeights(self._nodes, self._rows)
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
            for value, form in zip(self._objects, self._rows.forms, strict=True):
                self._deadline.check()
                if form is not None and form.convert is not None and form.kind.dict_of is not None:
                    form.convert(form.kind.dict_of(value))

    def _static_weights(self, rows: Collection[int]) -> dict[int, Weight]:
        if self._static is None or self._static.weights is None:
            return {}
        return {row: self._static.weights.of(self._static_rows[row]) for row in self._static_rows.keys() & rows}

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

    def _create_objects(self, forms: dict[int, Form | Constant | Loaded], count: int) -> None:
        """Find the rows, and give each an object, which may be empty or a placeholder."""
        values = self._tables.values
        size = len(values)
        objects = self._objects
        row_forms = self._rows.forms
        ends = self._rows.ends
        end = 1
        for row in range(count):
            form = forms.get(values[end]) if end < size else None
            end += 1
            if not isinstance(form, Form):
                objects.append(self._existing_object(row, form, values[end] if end < size else None))
                end += isinstance(form, Loaded)  # the row in the static section follows
                row_forms.append(None)
                ends.append(end)
                continue
            end += len(form.stored)
            codec = form.codec
            if codec is not None:
                length = values[end] if end < size else None
                if type(length) is not int or length < 0:
                    raise malformed("a row has an invalid length")
                end += 1 + length
            if end > size:
                raise malformed("a row is truncated")
            row_forms.append(form)
            ends.append(end)
            kind = form.kind
            if form.lacking or kind.rebuilds or kind.private:
                self._unfinished.append((row, form))
            try:
                if codec is None or (kind.cls in _PLAIN_CONTAINERS and codec.fill and not form.stored):
                    objects.append(kind.base.__new__(kind.cls))
                    self._plain_rows.append(row)
                else:
                    objects.append(self._create_special(row, form, codec))
            except Exception as error:
                raise unloadable(form, error) from error
        if end != size:
            raise malformed("it has values after its last row")

    def _existing_object(self, row: int, source: Constant | Loaded | None, own_row: object) -> object:
        """Return a constant, or an object of the static section."""
        if source is None:
            raise malformed("a row is missing, or has an unknown form")
        if isinstance(source, Constant):
            return source.value
        if type(own_row) is not int or not 0 <= own_row < len(source.objects):
            raise malformed("a row refers to a static object that does not exist")
        self._static_rows[row] = own_row
        return source.objects[own_row]

    def _create_special(self, row: int, form: Form, codec: TypeCodec) -> Any:
        """Return the object of a row that is not plain. A value that holds only atoms is complete at once."""
        contents = self._rows[row]
        if codec.make is None:
            self._nodes[row] = Node(row, form)
            return form.kind.base.__new__(form.kind.cls)
        if LINK in contents or form.names or form.defaults or codec.keys or codec.is_custom:
            if not codec.takes_objects and LINK in contents[len(form.stored) :]:
                raise TypeError("expected only numbers and strings")
            node = self._nodes[row] = Node(row, form)
            return node
        self._deadline.check()
        return codec.make(form.kind.cls, contents if form.is_verbatim else self._arrange(form, contents))

    def _link(self) -> None:
        values = self._tables.values
        if not values or (values[0] is LINK) != bool(self._link_targets):
            raise malformed("it has rows, but no root")
        linked_objects = iter([*map(self._objects.__getitem__, self._link_targets), _NO_LINK])
        self._linked = [next(linked_objects, None) if each is LINK else each for each in values]
        if next(linked_objects, None) is not _NO_LINK:
            raise malformed("the links do not match the values")

    def _complete_objects(self) -> Assembly:
        nodes = self._nodes
        for node in nodes.values():
            self._link_node(node)
        containers = self._complete_unhashed()
        assembly = Assembly(self._catalog, self._objects, nodes, self._rows, self._deadline)
        for node in nodes.values():
            assembly.add(node)
        for row in self._complete_hashed(containers):  # only now does each key have its attributes
            assembly.add(self._new_node(row))
        assembly.build_simple()
        if assembly.has_delicate:  # their order depends on the whole graph
            for row in set(self._plain_rows) - nodes.keys():
                self._record_links(row)
            assembly.build_delicate(self._static_weights)
        assembly.check_complete()
        return assembly

    def _complete_unhashed(self) -> list[tuple[int, list[Any]]]:
        """Complete the plain instances and lists. Return the row and the items of each plain dict and set."""
        objects = self._objects
        linked = self._linked
        forms: list[Any] = self._rows.forms
        ends = self._rows.ends
        has_placeholders = Node in map(type, objects)
        containers = []
        for row in self._plain_rows:
            form = forms[row]
            codec = form.codec
            values = linked[ends[row] + (1 if codec is None else 2) : ends[row + 1]]
            if has_placeholders and Node in map(type, values):
                self._new_node(row)
            elif codec is None:
                assign(form, objects[row], values if form.is_verbatim else self._arrange(form, values))
            elif codec.keys is None:
                objects[row] += values
            else:
                containers.append((row, values))
        return containers

    def _complete_hashed(self, containers: list[tuple[int, list[Any]]]) -> list[int]:
        """Fill plain dicts and sets, and return the rows of those that need a node instead."""
        if not containers:
            return []
        objects = self._objects
        forms: list[Any] = self._rows.forms
        keys = [items[forms[row].codec.keys] for row, items in containers]
        if not self._catalog.key_types.are_simple(list(chain.from_iterable(keys))):
            return [row for row, _ in containers]
        doubtful = []
        for (row, items), own_keys in zip(containers, keys, strict=True):
            try:
                forms[row].codec.fill(objects[row], self._deadline.paced(items))
            except Exception as error:
                raise unloadable(forms[row], error) from error
            if len(objects[row]) != len(own_keys):
                doubtful.append(row)
        return doubtful

    def _new_node(self, row: int) -> Node:
        form = self._rows.forms[row]
        assert form is not None
        node = self._nodes[row] = Node(row, form)
        self._link_node(node)
        return node

    def _link_node(self, node: Node) -> None:
        values = self._rows.cut(self._linked, node.row)
        node.values = values if node.form.is_verbatim else self._arrange(node.form, values)
        node.targets = self._targets_of(node.row)

    def _record_links(self, row: int) -> None:
        """Give a complete object a node, unless it refers to no other."""
        form = self._rows.forms[row]
        if form is not None and (targets := self._targets_of(row)):
            node = self._nodes[row] = Node(row, form)
            node.targets = targets
            node.is_built = True

    def _targets_of(self, row: int) -> dict[int, int]:
        targets = self._rows.cut(self._linked_rows, row)
        return {at: target for at, target in enumerate(targets) if target is not None}

    @cached_property
    def _linked_rows(self) -> list[int | None]:
        """For each value, the row to which it leads, if it is a link."""
        targets = iter(self._link_targets)
        return [next(targets) if each is LINK else None for each in self._tables.values]

    def _arrange(self, form: Form, values: list[Any]) -> list[Any]:
        for at, name in form.discarded.items():
            if values[at] is not None:
                self._dropped.add(f"{form.kind.cls.__name__}.{name}")
        return form.arrange(values)
