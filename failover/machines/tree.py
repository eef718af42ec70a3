"""A persistent (immutable) sorted map with byte string keys, implemented as a B+ tree with path copying.

Nodes are never modified. An update copies the path from the root to one leaf and shares all other nodes (Driscoll
et al., "Making data structures persistent", 1989, section 2). A view or snapshot of the state therefore costs one
reference to the root and is unaffected by later updates. Values are opaque to the tree.

The tree's shape depends on the order of insertions and deletions, but its contents and their order do not. Digests
and snapshots must therefore be computed from the contents only.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from typing import Any

FANOUT_MAX = 32
"""Maximum number of children or values in a node."""
FANOUT_MIN = 8
"""A node with fewer entries than this is merged with a neighbor, so that deletions leave no tiny nodes."""


class _Node:
    """A node of the B+ tree.

    A leaf (height 0) holds keys and their values. An inner node holds child nodes and the first key of each child.
    """

    __slots__ = ("children", "height", "keys")

    def __init__(self, height: int, keys: tuple[bytes, ...], children: tuple[Any, ...]) -> None:
        self.height = height
        self.keys = keys
        self.children = children


class Tree[V]:
    """An immutable sorted map with byte string keys. Values cannot be None, because None marks an absent key."""

    __slots__ = ("_length", "_root")

    def __init__(self, root: _Node | None = None, length: int = 0) -> None:
        self._root = root if root is not None else _Node(0, (), ())
        self._length = length

    @classmethod
    def from_sorted(cls, pairs: Iterable[tuple[bytes, V]]) -> Tree[V]:
        """Build a tree from key-value pairs. The caller must ensure that the keys are strictly ascending."""
        nodes, length = [], 0
        keys: list[bytes] = []
        values: list[V] = []
        for key, value in pairs:
            keys.append(key)
            values.append(value)
            if len(keys) == FANOUT_MAX:
                nodes.append(_Node(0, tuple(keys), tuple(values)))
                length += len(keys)
                keys, values = [], []
        if keys:
            nodes.append(_Node(0, tuple(keys), tuple(values)))
            length += len(keys)
        while len(nodes) > 1:
            parts = (nodes[at : at + FANOUT_MAX] for at in range(0, len(nodes), FANOUT_MAX))
            nodes = [_parent_of(part) for part in parts]
        return cls(nodes[0] if nodes else None, length)

    def __len__(self) -> int:
        return self._length

    def get(self, key: bytes) -> V | None:
        """Return the value for `key`, or None if the key is absent."""
        node = self._root
        while node.height:
            node = node.children[max(0, bisect_right(node.keys, key) - 1)]
        at = bisect_left(node.keys, key)
        if at < len(node.keys) and node.keys[at] == key:
            value: V = node.children[at]
            return value
        return None

    def put(self, key: bytes, value: V) -> Tree[V]:
        """Return a new tree with `key` set to `value`."""
        assert value is not None
        return self._changed(key, value, self._length + (self.get(key) is None))

    def without(self, key: bytes) -> Tree[V]:
        """Return a tree that does not contain `key`."""
        if self.get(key) is None:
            return self
        return self._changed(key, None, self._length - 1)

    def items(self, start: bytes = b"") -> Iterator[tuple[bytes, V]]:
        """Yield the key-value pairs in key order, skipping keys that are less than `start`."""
        waiting = [self._root]
        while waiting:
            node = waiting.pop()
            if node.height:
                first = max(0, bisect_right(node.keys, start) - 1)
                waiting.extend(reversed(node.children[first:]))
            else:
                for at in range(bisect_left(node.keys, start), len(node.keys)):
                    yield node.keys[at], node.children[at]

    def _changed(self, key: bytes, value: V | None, length: int) -> Tree[V]:
        nodes = _put(self._root, key, value)
        root = _parent_of(nodes) if len(nodes) > 1 else nodes[0] if nodes else None
        while root is not None and root.height and len(root.children) == 1:
            root = root.children[0]
        return Tree(root, length)


def differences[V](before: Tree[V], after: Tree[V]) -> Iterator[tuple[bytes, V | None, V | None]]:
    """Yield `(key, old value, new value)` for each key that differs between two trees, in key order.

    Shared subtrees are skipped, so the cost scales with the number of changes rather than the number of keys.
    """
    old: list[Any] = [before._root]
    new: list[Any] = [after._root]
    while old or new:
        one: Any = old[-1] if old else None
        two: Any = new[-1] if new else None
        if one is two:  # the two trees share this subtree, so it contains no differences
            old.pop()
            new.pop()
        elif isinstance(one, _Node) and not (isinstance(two, _Node) and two.height > one.height):
            # Always expand the taller node first. The shorter node may be a subtree that both trees share. If so,
            # it later appears on top of both stacks at once, and the first `if` above skips it.
            _expand(old)
        elif isinstance(two, _Node):
            _expand(new)
        elif two is None or (one is not None and one[0] < two[0]):
            old.pop()
            yield one[0], one[1], None
        elif one is None or two[0] < one[0]:
            new.pop()
            yield two[0], None, two[1]
        else:
            old.pop()
            new.pop()
            if one[1] != two[1]:
                yield one[0], one[1], two[1]


def _expand(waiting: list[Any]) -> None:
    """Replace the node on top of the stack with its children or key-value pairs."""
    node: _Node = waiting.pop()
    inside = node.children if node.height else tuple(zip(node.keys, node.children, strict=True))
    waiting.extend(reversed(inside))


def _parent_of(nodes: list[_Node]) -> _Node:
    return _Node(nodes[0].height + 1, tuple(node.keys[0] for node in nodes), tuple(nodes))


def _put(node: _Node, key: bytes, value: Any) -> list[_Node]:
    """Set `key` to `value` in the subtree at `node`, or delete the key if `value` is None.

    Returns the nodes that replace `node`: none if it became empty, two if it was split, and otherwise one.
    """
    if node.height:
        return _put_below(node, key, value)
    at = bisect_left(node.keys, key)
    end = at + (at < len(node.keys) and node.keys[at] == key)
    keys, below = ((), ()) if value is None else ((key,), (value,))
    return _split(
        _Node(0, node.keys[:at] + keys + node.keys[end:], node.children[:at] + below + node.children[end:])
    )


def _put_below(node: _Node, key: bytes, value: Any) -> list[_Node]:
    at = max(0, bisect_right(node.keys, key) - 1)
    end = at + 1
    children = _put(node.children[at], key, value)
    if value is None and len(children) == 1 and len(children[0].keys) < FANOUT_MIN and len(node.children) > 1:
        if at:
            at -= 1
            children = _split(_merge(node.children[at], children[0]))
        else:
            end += 1
            children = _split(_merge(children[0], node.children[at + 1]))
    firsts = tuple([child.keys[0] for child in children])
    return _split(
        _Node(
            node.height,
            node.keys[:at] + firsts + node.keys[end:],
            (*node.children[:at], *children, *node.children[end:]),
        )
    )


def _merge(left: _Node, right: _Node) -> _Node:
    return _Node(left.height, left.keys + right.keys, left.children + right.children)


def _split(node: _Node) -> list[_Node]:
    """Split `node` in two if it is too large. Return a list of the resulting nodes, or [] for an empty node."""
    size = len(node.keys)
    if size <= FANOUT_MAX:
        return [node] if size else []
    # Keys are usually inserted in ascending order, so the left node is unlikely to grow again. If the node is only
    # one entry too large, split it unevenly to leave the left node mostly full.
    at = FANOUT_MAX - FANOUT_MIN if size == FANOUT_MAX + 1 else size // 2
    return [
        _Node(node.height, node.keys[:at], node.children[:at]),
        _Node(node.height, node.keys[at:], node.children[at:]),
    ]
