"""The graph of a state that is being loaded, and the limits on how its containers are nested."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from failover.rooms.objects.codecs import Codec
from failover.rooms.objects.deadline import Deadline
from failover.rooms.objects.forms import Form
from failover.rooms.values.shapes import DEPTH_MAX, Mismatch

WEIGHT_MAX = 10_000_000
"""How many values a key may expand to. Python compares and hashes nested containers without a pause."""
CYCLIC_MAX = 2_000
"""The depth of a cycle cannot be measured, so this limits the number of containers that could be part of one."""


class Node:
    """An object under construction that refers to other objects."""

    __slots__ = ("form", "holders", "is_built", "missing", "row", "targets", "values")
    __hash__ = None  # type: ignore[assignment]  # so that a `__hash__` fails if it reaches a placeholder

    def __init__(self, row: int, form: Form, values: list[Any]) -> None:
        self.row = row
        self.form = form
        self.values = values
        """The attributes, and then the items."""
        self.targets: list[int] = []
        """The rows of the objects among the values."""
        self.holders: list[tuple[int, int]] = []
        """The row and the position of each value that is waiting for this object to be created."""
        self.missing = 0
        """How many of the items are placeholders."""
        self.is_built = form.codec is None

    @property
    def items(self) -> list[Any]:
        """The values that go to the codec."""
        return self.values[len(self.form.names) :]


def post_order(nodes: dict[int, Node], roots: Iterable[int]) -> list[int]:
    """Return the rows that are reachable through `nodes`, each after its targets, except in a cycle."""
    order = []
    seen = set()
    stack = [(-1, iter(roots))]
    while stack:
        for row in stack[-1][1]:
            if row in seen:
                continue
            seen.add(row)
            if row in nodes:
                stack.append((row, iter(nodes[row].targets)))
                break
            order.append(row)
        else:
            order.append(stack.pop()[0])
    return order[:-1]


def check_nesting(
    nodes: dict[int, Node], rows: list[int], contents: Sequence[Sequence[Any]], deadline: Deadline
) -> None:
    """Raise Mismatch if hashing, comparing or freeing one of these rows could hang or crash the interpreter.

    Each group of types is measured by itself, because a cycle through another type would hide a part of it.
    """

    def select(is_wanted: Callable[[Codec], bool]) -> dict[int, Node]:
        deadline.check()
        reached = (nodes[row] for row in rows if row in nodes)
        return {node.row: node for node in reached if node.form.codec and is_wanted(node.form.codec)}

    hashed_recursively = select(lambda codec: codec.is_shallow and codec.make is not None)
    _check_depth(hashed_recursively)
    _check_depth(select(lambda codec: codec.is_shallow))
    _check_weight(hashed_recursively, contents)
    _check_weight(select(lambda codec: True), contents)


def _check_depth(nodes: dict[int, Node]) -> None:
    depths: dict[int, int] = {}
    for row in post_order(nodes, nodes):
        if row in nodes:
            depths[row] = 1 + max((depths.get(each, 0) for each in nodes[row].targets), default=0)
            is_in_cycle = not all(map(depths.__contains__, nodes[row].targets))
            if depths[row] > DEPTH_MAX or (is_in_cycle and len(nodes) > CYCLIC_MAX):
                name = nodes[row].form.kind.cls.__name__
                raise Mismatch(f"holds a {name} that is nested more than {DEPTH_MAX} levels deep; use lists")
        else:
            depths[row] = 0


def _check_weight(nodes: dict[int, Node], contents: Sequence[Sequence[Any]]) -> None:
    weights: dict[int, int] = {}
    for row in post_order(nodes, nodes):
        weight = sum(map(_weight_of, contents[row]))
        if row in nodes:
            weight += sum(weights.get(each, 0) for each in nodes[row].targets)
        if weight > WEIGHT_MAX:
            raise Mismatch(f"holds a key whose shared containers expand to more than {WEIGHT_MAX:,} values")
        weights[row] = weight


def _weight_of(value: Any) -> int:
    if type(value) is int:
        return 1 + (value.bit_length() // 64) ** 2
    if type(value) in (str, bytes):
        return 1 + len(value) // 8
    return 1
