"""Builds the objects of a graph in an order that works, even if it has cycles.

An instance, a list or a dict is created empty, so others can refer to it at once. A tuple or an adapted value can
be created only from its items. Until then, its `Node` takes its place, and its holders wait.

Most containers are then built as soon as their items exist, which runs none of the game's code. The delicate ones
(see `Catalog.is_delicate`) come last, innermost first, because a `__hash__` or an adapter needs complete objects.
In a cycle, no object is innermost, so a container that fails is retried, and the hashes are verified at the end.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from typing import Any

from failover.worlds.annotated.shapes import DEPTH_MAX, Mismatch
from failover.worlds.catalog.arrays import check_collisions
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.failures import is_interruption
from failover.worlds.graph.deadline import Deadline, OutOfTime
from failover.worlds.graph.forms import Form
from failover.worlds.graph.nodes import Node, Rows, Weight, check_nesting, post_order, too_deep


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
    """Completes the nodes of one state. Call its public methods in their order. They raise Mismatch or OutOfTime.

    Args:
        objects: The object or the placeholder for each row. The placeholders are replaced.
        nodes: The incomplete objects, by row. For `build_delicate`, also the complete ones with links.
        contents: The stored values of each row.
    """

    def __init__(
        self,
        catalog: Catalog,
        objects: list[Any],
        nodes: dict[int, Node],
        contents: Rows,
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

    def add(self, node: Node) -> None:
        """Set a node's attributes, and note what it waits for."""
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

    def build_simple(self) -> None:
        """Build each container whose items exist, unless it is delicate."""
        while self._ready:
            node = self._ready.pop()
            items = node.items
            codec = node.form.codec
            assert codec is not None
            if (codec.keys or codec.is_shallow) and self._catalog.is_delicate(codec, items):
                self._delicate.append(node)
                continue
            self._build(node, self._deadline.paced(items) if codec.keys else items)
            keys = items[codec.keys] if codec.keys else []
            has_merged = keys and codec.cls.__len__(self._objects[node.row]) != len(keys)
            if has_merged and self._catalog.key_types.have_records(keys):
                self._hashed.append(node)  # `verify` refuses it

    @property
    def has_delicate(self) -> bool:
        """Whether any container is waiting for `build_delicate`."""
        return bool(self._delicate)

    def build_delicate(self, static_weights: Callable[[Collection[int]], dict[int, Weight]]) -> None:
        """Build the remaining containers.

        The limits on nesting apply only to what a delicate container reaches. A trial can thus load that alone.
        """
        nodes = self._nodes
        edges = {row: node.targets.values() for row, node in nodes.items()}
        unbuilt = sorted(row for row, node in nodes.items() if not node.is_built)
        roots = [row for row in unbuilt if not nodes[row].missing or self._may_be_delicate(nodes[row])]
        reached = post_order(edges, roots)
        reached_nodes = [nodes[row] for row in reached if row in nodes]
        check_nesting(reached_nodes, self._contents, static_weights(reached), self._deadline)
        order = reached if roots == unbuilt else post_order(edges, unbuilt)
        while self._delicate:
            self._hashed += [
                node for node in self._try_delicate(order) if node.form.codec and node.form.codec.keys
            ]

    def check_complete(self) -> None:
        """Refuse the state if an object could not be built, or a container lacks a key."""
        for node in self._nodes.values():
            if not node.is_built:
                raise Mismatch(f"holds a {node.form.kind.cls.__name__} that can be built only from itself")
        self.verify()

    def _may_be_delicate(self, node: Node) -> bool:
        """Judge a container that still holds placeholders. As keys, they count as not simple."""
        codec = node.form.codec
        assert codec is not None
        items = node.items
        if self._catalog.is_delicate(codec, items):
            return True
        awaited = [each.form.codec for each in items if type(each) is Node]
        return codec.nests_unsafely and any(each is not None and each.nests_unsafely for each in awaited)

    def _try_delicate(self, order: list[int]) -> list[Node]:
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
            self.build_simple()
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
        stale = self._find_stale()
        if not stale:
            return
        for node in stale:
            if node.form.codec and node.form.codec.fill:
                self._build_carefully(node)
        for node in self._find_stale():
            assert node.form.codec and node.form.codec.keys
            names = sorted({type(key).__name__ for key in node.items[node.form.codec.keys]})
            raise Mismatch(
                f"holds a {node.form.kind.cls.__name__} of {' and '.join(names)} whose keys have become "
                "equal, or whose hashes depend on it; do not change an object while it is a key"
            )

    def _find_stale(self) -> list[Node]:
        if not self._hashed:
            return []
        with self._deadline.enforced():  # setting the hook costs more than checking a small container
            return [node for node in self._hashed if not self._has_its_keys(node)]

    def _has_its_keys(self, node: Node) -> bool:
        codec = node.form.codec
        assert codec is not None and codec.keys is not None
        container = self._objects[node.row]
        keys = node.items[codec.keys]
        if codec.cls.__len__(container) != len(keys):
            return False
        return all(map(partial(codec.cls.__contains__, container), keys))
