"""The graph of a state that is being loaded, and the limits on how its containers are nested."""

import sys
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cached_property
from typing import Any, NamedTuple

from failover.worlds.annotated.shapes import DEPTH_MAX, Mismatch
from failover.worlds.catalog.type_codecs import TypeCodec
from failover.worlds.graph.deadline import Deadline
from failover.worlds.graph.forms import Form

WEIGHT_MAX = 10_000_000
"""How many values a key may expand to. Python compares and hashes nested containers without a pause."""
CYCLIC_MAX = 2_000
"""The depth of a cycle cannot be measured, so this limits the number of containers that could be part of one."""


class Rows:
    """Locates the rows among a state's values. Indexing returns the stored attributes and items of one."""

    def __init__(self, values: list[Any]) -> None:
        self._values = values
        self.forms: list[Form | None] = []
        """None stands for a constant or a static object."""
        self.ends = [1]
        """The position after the root, and after each row."""

    def __getitem__(self, row: int) -> list[Any]:
        return self.cut(self._values, row)

    def cut[T](self, values: list[T], row: int) -> list[T]:
        """Return a row's attributes and items from a list that parallels the stored values."""
        form = self.forms[row]
        if form is None:
            return []
        contents = values[self.ends[row] + 1 : self.ends[row + 1]]
        if form.codec is not None:
            del contents[len(form.stored)]  # the number of items
        return contents


class Node:
    """An object under construction that refers to other objects."""

    __slots__ = ("depth", "form", "holders", "is_built", "missing", "row", "targets", "values")
    __hash__ = None  # type: ignore[assignment]  # so that a `__hash__` fails if it reaches a placeholder

    def __init__(self, row: int, form: Form) -> None:
        self.row = row
        self.form = form
        self.values: list[Any] = []
        """The attributes, and then the items."""
        self.targets: dict[int, int] = {}
        """The row of each object among the stored values, by position."""
        self.holders: list[tuple[int, int]] = []
        """The row and the position of each value that is waiting for this object to be created."""
        self.missing = 0
        """How many of the items are placeholders."""
        self.depth = 1
        """The length of the longest chain of placeholders that ends here. Python hashes tuples recursively."""
        self.is_built = form.codec is None

    @property
    def items(self) -> list[Any]:
        """The values that go to the codec."""
        return self.values[len(self.form.names) :]

    def item_rows(self) -> list[int]:
        """Return the rows of the objects among the items. Python hashes and compares these, but no attributes."""
        return [row for at, row in self.targets.items() if self.form.is_item(at)]

    def key_rows(self) -> list[int]:
        """Return the rows of the objects among the keys."""
        if self.form.codec is None or self.form.codec.keys is None:
            return []
        positions = range(len(self.form.stored), sys.maxsize)[self.form.codec.keys]
        return [row for at, row in self.targets.items() if at in positions]


Edges = Mapping[int, Collection[int]]


def post_order(edges: Edges, roots: Iterable[int]) -> list[int]:
    """Return the rows that are reachable from `roots`, each after its targets, except in a cycle."""
    order = []
    seen = set()
    stack = [(-1, iter(roots))]
    while stack:
        for row in stack[-1][1]:
            if row in seen:
                continue
            seen.add(row)
            if row in edges:
                stack.append((row, iter(edges[row])))
                break
            order.append(row)
        else:
            order.append(stack.pop()[0])
    return order[:-1]


class Weight(NamedTuple):
    """How many values Python visits to hash an object, and to compare it as a key."""

    hashing: int
    comparing: int


class RowWeights:
    """Measures the objects of a static section, which the rest of the state can use in its keys."""

    def __init__(self, nodes: dict[int, Node], contents: Rows) -> None:
        self._nodes = nodes
        self._contents = contents

    def of(self, row: int) -> Weight:
        """Return the weight of one row."""
        hashing, comparing = self._tables
        return Weight(hashing[row], comparing[row])

    @cached_property
    def _tables(self) -> tuple[dict[int, int], dict[int, int]]:
        edges: dict[int, Collection[int]] = dict.fromkeys(range(len(self._contents.forms)), ())
        frozensets = set()
        for row, node in self._nodes.items():
            codec = node.form.codec
            if codec is not None and codec.make is not None:
                edges[row] = node.item_rows()
                if codec.keys is not None:
                    frozensets.add(row)
        hashing = _weights(edges, self._contents, (), {})
        _check_weights(hashing.values())  # a key's own `__hash__` can reach any of them
        return hashing, _weights(edges, self._contents, frozensets, {})


def check_nesting(nodes: list[Node], contents: Rows, static: dict[int, Weight], deadline: Deadline) -> None:
    """Raise Mismatch if hashing, comparing or freeing one of these objects could hang or crash the interpreter.

    A cycle hides a part of a graph from these measurements. The types that Python hashes are therefore measured
    by themselves: they are built from their items, so those in a cycle never come to exist.

    Args:
        static: The weight of each row that stands for an object of the static section.
    """

    containers = [(node.row, node.form.codec, node.item_rows()) for node in nodes if node.form.codec]

    def edges(is_wanted: Callable[[TypeCodec], bool]) -> Edges:
        deadline.check()
        return {row: item_rows for row, codec, item_rows in containers if is_wanted(codec)}

    shallow = edges(lambda codec: codec.is_shallow)
    if any(shallow.values()):
        _check_depth(shallow)
    immutable = edges(lambda codec: codec.make is not None)
    hashing = {row: each.hashing for row, each in static.items()}
    comparing = {row: each.comparing for row, each in static.items()}
    key_weights = _weights(immutable, contents, (), hashing)
    weights = list(key_weights.values())
    # Adding one key can compare it with all the others, and comparing two frozensets can take quadratic time.
    # The same goes for frozendicts.
    frozensets = edges(lambda codec: codec.make is not None and codec.keys is not None)
    if frozensets or comparing != hashing:
        key_weights = _weights(immutable, contents, frozensets, comparing)
    weights += [sum(key_weights.get(row, 1) for row in node.key_rows()) for node in nodes if node.targets]
    _check_weights(weights)


def _check_weights(weights: Iterable[int]) -> None:
    if max(weights, default=0) > WEIGHT_MAX:
        raise Mismatch(f"holds keys or tuples that expand to more than {WEIGHT_MAX:,} values")


def too_deep() -> Mismatch:
    """Return the error for nesting that could overflow the interpreter's stack."""
    return Mismatch(f"holds tuples, deques or the like that are nested more than {DEPTH_MAX} deep; use lists")


def _check_depth(edges: Edges) -> None:
    depths: dict[int, int] = {}
    for row in post_order(edges, edges):
        targets = edges.get(row, ())
        is_in_cycle = not all(map(depths.__contains__, targets))
        depths[row] = 1 + max((depths.get(each, 0) for each in targets), default=-1)
        if depths[row] > DEPTH_MAX or (is_in_cycle and len(edges) > CYCLIC_MAX):
            raise too_deep()


def _weights(edges: Edges, contents: Rows, quadratic: Collection[int], known: dict[int, int]) -> dict[int, int]:
    weights = known.copy()
    for row in post_order(edges, edges):
        if row in known:
            continue
        weight = sum(map(_weight_of, contents[row])) + sum(weights.get(each, 0) for each in edges.get(row, ()))
        if row in quadratic:
            weight *= len(contents[row])
        weights[row] = min(weight, WEIGHT_MAX + 1)
    return weights


def _weight_of(value: Any) -> int:
    if type(value) is int:
        return 1 + (value.bit_length() // 64) ** 2
    if type(value) in (str, bytes):
        return 1 + len(value) // 8
    return 1
