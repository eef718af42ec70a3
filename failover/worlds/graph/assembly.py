"""Builds the objects of a graph in an order that works, even if it has cycles.

An instance, a list or a dict is created empty, so others can refer to it at once. A tuple or an adapted value can
be created only from its items. Until then, its `Node` takes its place, and its holders wait.

Most containers are then built as soon as their items exist, which runs none of the game's code. The delicate ones
(see `Catalog.is_delicate`) come last, innermost first, because a `__hash__` or an adapter needs complete objects.
In a cycle, no object is innermost, so a container that fails is retried, and the hashes are verified at the end.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from failover.worlds.annotated.shapes import DEPTH_MAX, Mismatch
from failover.worlds.catalog.arrays import check_collisions
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.failures import is_interruption
from failover.worlds.graph.deadline import Deadline, OutOfTime
from failover.worlds.graph.forms import Form
from failover.worlds.graph.nodes import Node, Weight, check_nesting, post_order, too_deep


def assign(form: Form, value: Any, values: Sequence[Any]) -> None:
    """Set the attributes of a new object."""
    kind = form.kind
    if kind.dict_of is not None and not kind.slots:
        kind.dict_of(value).update(zip(form.names, values))  # noqa: B905  # items may follow; `strict=` is slow
    else:
        for name, item in zip(form.names, values, strict=False):
            kind.assign(value, name, item)


def summarize(error: BaseException) -> str:
    """Describe an exception on one line. `str` could call the `__repr__` of a stored object, as for a KeyError."""
    words = [repr(each[:200]) for each in error.args[:3] if type(each) is str]
    return " ".join([type(error).__name__, *words])


def unloadable(form: Form, error: BaseException) -> Mismatch:
    """Return the error for an object that could not be built."""
    return Mismatch(f"holds a {form.kind.cls.__name__} that cannot be loaded: {summarize(error)}")


class Assembly:
    """Completes the nodes of one state.

    Args:
        objects: The object or the placeholder for each row. The placeholders are replaced.
        nodes: The incomplete objects, by row.
        contents: The stored values of each row.
    """

    def __init__(
        self,
        catalog: Catalog,
        objects: list[Any],
        nodes: dict[int, Node],
        contents: Sequence[Sequence[Any]],
        deadline: Deadline,
    ) -> None:
        self._catalog = catalog
        self._objects = objects
        self._nodes = nodes
        self._contents = contents
        self._deadline = deadline
        self._ready: list[Node] = []
        """The containers whose items all exist."""
        self._delicate: list[Node] = []
        """The ready containers that must wait for the others."""
        self._hashed: list[Node] = []

    def run(self, static_weights: Callable[[], dict[int, Weight]]) -> None:
        """Build everything. Raises Mismatch or OutOfTime."""
        for node in self._nodes.values():
            self._prepare(node)
        self._build_ready()
        built: list[Node] = []
        if self._delicate:
            edges = {row: node.targets.values() for row, node in self._nodes.items()}
            order = post_order(edges, [row for row, node in self._nodes.items() if not node.is_built])
            nodes = [self._nodes[row] for row in order if row in edges]
            check_nesting(nodes, self._contents, static_weights(), self._deadline)
            while self._delicate:
                built += self._build_delicate(order)
        for node in self._nodes.values():
            if not node.is_built:
                raise Mismatch(f"holds a {node.form.kind.cls.__name__} that can be built only from itself")
        self._hashed = [node for node in built if node.form.codec and node.form.codec.keys]
        self.verify()

    def _prepare(self, node: Node) -> None:
        form = node.form
        if Node in map(type, node.values):
            for at, value in enumerate(node.values):
                if type(value) is Node:
                    value.holders.append((node.row, at))
                    node.missing += at >= len(form.names)
        if form.names and self._objects[node.row] is not node:
            assign(form, self._objects[node.row], node.values)
        if not node.is_built and not node.missing:
            self._ready.append(node)

    def _build_ready(self) -> None:
        while self._ready:
            node = self._ready.pop()
            items = node.items
            codec = node.form.codec
            assert codec is not None
            if (codec.keys or codec.is_shallow) and self._catalog.is_delicate(codec, items):
                self._delicate.append(node)
            else:
                self._build(node, self._deadline.paced(items) if codec.keys else items)

    def _build_delicate(self, order: list[int]) -> list[Node]:
        """Try each waiting container once, and return those that were built."""
        waiting = {node.row for node in self._delicate}
        self._delicate = []
        built = []
        failure = None
        for row in order:
            if row not in waiting:
                continue
            try:
                self._build_carefully(self._nodes[row])
            except Mismatch as error:
                failure = failure or error
                continue
            built.append(self._nodes[row])
            waiting.remove(row)
            self._build_ready()
            waiting.update(node.row for node in self._delicate)
            self._delicate = []
        if failure is not None and not built:
            raise failure
        self._delicate = [self._nodes[row] for row in waiting]
        return built

    def _build_carefully(self, node: Node) -> None:
        assert node.form.codec is not None
        self._deadline.check()
        if node.form.codec.is_custom:
            self._require_containers(node)
        if node.form.codec.keys is None:
            self._build(node, node.items)
        else:
            with self._deadline.enforced():
                self._build(node, self._checked_items(node, node.form.codec.keys))

    def _checked_items(self, node: Node, keys: slice) -> Iterator[Any]:
        """Yield the items one by one, so that the deadline is checked between any two."""
        check_collisions(node.items[keys])
        for item in node.items:
            self._deadline.check()
            yield item

    def _require_containers(self, adapted: Node) -> None:
        """Raise Mismatch if an adapter would receive a container that is still empty."""
        queue = [adapted]
        seen = set()
        for node in queue:
            for row in node.item_rows():
                inner = self._nodes.get(row)
                if inner is not None and inner.form.codec is not None and row not in seen:
                    if not inner.is_built:
                        raise Mismatch(
                            f"holds a {adapted.form.kind.cls.__name__} that can be built only from itself"
                        )
                    seen.add(row)
                    queue.append(inner)

    def _build(self, node: Node, items: Iterable[Any]) -> None:
        form = node.form
        assert form.codec is not None
        if node.depth > DEPTH_MAX and form.codec.make is not None:
            raise too_deep()
        try:
            if form.codec.fill is not None:
                form.codec.fill(self._objects[node.row], items)
            elif form.codec.make is not None:
                self._publish(node, form.codec.make(form.kind.cls, items))
        except BaseException as error:
            if isinstance(error, OutOfTime) or is_interruption(error):
                raise
            raise unloadable(form, error) from error
        node.is_built = True

    def _publish(self, node: Node, value: Any) -> None:
        """Replace a placeholder everywhere."""
        self._objects[node.row] = value
        if node.form.names:
            assign(node.form, value, node.values)
        for row, at in node.holders:
            holder = self._nodes[row]
            holder.values[at] = value
            if at >= len(holder.form.names):
                holder.depth = max(holder.depth, node.depth + 1)
                holder.missing -= 1
                if not holder.missing:
                    self._ready.append(holder)
            elif self._objects[row] is not holder:
                holder.form.kind.assign(self._objects[row], holder.form.names[at], value)

    def verify(self) -> None:
        """Refill the sets and dicts whose keys were hashed before they were complete."""
        stale = [node for node in self._hashed if not self._has_its_keys(node)]
        if not stale:
            return
        for node in stale:
            if node.form.codec and node.form.codec.fill:
                self._build_carefully(node)
        for node in self._hashed:
            if not self._has_its_keys(node):
                assert node.form.codec and node.form.codec.keys
                names = sorted({type(key).__name__ for key in node.items[node.form.codec.keys]})
                raise Mismatch(
                    f"holds a {node.form.kind.cls.__name__} of {' and '.join(names)} whose keys have become "
                    "equal, or whose hashes depend on it; do not change an object while it is a key"
                )

    def _has_its_keys(self, node: Node) -> bool:
        codec = node.form.codec
        assert codec is not None and codec.keys is not None
        container = self._objects[node.row]
        keys = node.items[codec.keys]
        if codec.cls.__len__(container) != len(keys):
            return False
        with self._deadline.enforced():
            return all(codec.cls.__contains__(container, key) for key in keys)
