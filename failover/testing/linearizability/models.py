"""Sequential models: specifications of the replies that a single fault-free server would give.

Each model is as simple as possible. States are immutable and hashable, and `apply` is a pure function.

`AppendOnlyList` is the best model for testing exactly-once semantics. Nothing in the list is overwritten, so a
lost or duplicated append stays visible.
"""

from collections.abc import Collection, Hashable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Protocol, runtime_checkable

from failover.testing.linearizability.history import Operation


class Model(Protocol):
    """A sequential specification that a history is checked against.

    To write a custom model, implement its four methods.
    """

    def initial(self) -> Hashable:
        """Return the model's initial state."""

    def apply(self, state: Any, asked: Any) -> tuple[Hashable, object]:
        """Apply an operation to `state`, and return the new state and the reply. `asked` is the operation.

        This method must be deterministic, must accept every operation in every state, and must not modify `state`.
        """

    def changes_nothing(self, asked: Any, reply: object) -> bool:
        """Return True if an operation with this reply always leaves the state unchanged.

        `asked` is the operation, and `reply` is its recorded reply or `ANY_REPLY`. Return False if in doubt.
        """

    def part(self, asked: Any) -> Hashable:
        """Return the partition of the state that an operation accesses, such as a key in a store.

        `asked` is the operation. Return None if the operation might access the whole state.

        If every operation accesses a single partition, the partitions are checked separately, which is much
        faster. The verdict is the same, because linearizability is a local property (Herlihy and Wing 1990,
        theorem 1).
        """


@runtime_checkable
class OnlyGrows(Protocol):
    """A model whose state only grows, such as a counter or an append-only list.

    The replies of such a model reveal the order in which the operations took effect. The linearizability search
    uses the replies to rule out other orders early.
    """

    def shown_places(self, operations: Collection[Operation]) -> Mapping[int, float]:
        """Infer the order of the operations from their replies.

        Returns a mapping from `Operation.number` to the operation's likely position. The search uses the positions
        only to decide what to try first, so wrong positions can slow it down but cannot change its verdict.
        """

    def is_too_late(self, state: Any, asked: Any, reply: object) -> bool:
        """Return True if an operation cannot return `reply` in `state` or in any later state.

        `asked` is the operation. Return False if in doubt.
        """


@dataclass(frozen=True, slots=True)
class Read:
    """A model operation that returns the whole state of a `Register`, `Counter` or `AppendOnlyList`."""


@dataclass(frozen=True, slots=True)
class Write:
    """A `Register` operation that sets the value and returns None."""

    value: Hashable
    """The value to store in the register."""


@dataclass(frozen=True, slots=True)
class CompareAndSet:
    """A `Register` operation that stores `value` if the register equals `expected`, and returns whether it did."""

    expected: Hashable
    """The value that the register must hold for the operation to succeed."""
    value: Hashable
    """The value to store if the comparison succeeds."""


@dataclass(frozen=True, slots=True)
class Register:
    """A model of a single value, with the operations `Read`, `Write` and `CompareAndSet`."""

    first: Hashable = None
    """The register's initial value."""

    def initial(self) -> Hashable:
        """Return the register's initial value."""
        return self.first

    def apply(self, state: Hashable, asked: Read | Write | CompareAndSet) -> tuple[Hashable, object]:
        """Apply an operation to the register and return the new value and the reply."""
        match asked:
            case Read():
                return state, state
            case Write():
                return asked.value, None
            case CompareAndSet():
                return (asked.value, True) if state == asked.expected else (state, False)

    def changes_nothing(self, asked: Read | Write | CompareAndSet, reply: object) -> bool:
        """Return True for a `Read` or a failed `CompareAndSet`."""
        return isinstance(asked, Read) or (isinstance(asked, CompareAndSet) and reply is False)

    def part(self, asked: object) -> Hashable:
        """Return None, because a register cannot be partitioned."""
        return None


@dataclass(frozen=True, slots=True)
class Add:
    """A `Counter` operation that adds `amount` and returns the new total."""

    amount: int = 1
    """The amount to add to the counter. Must not be negative."""

    def __post_init__(self) -> None:
        assert self.amount >= 0


@dataclass(frozen=True, slots=True)
class Counter:
    """A model of a counter that never decreases. `Add` and `Read` both return the resulting total."""

    def initial(self) -> int:
        """Return 0, the counter's initial value."""
        return 0

    def apply(self, state: int, asked: Add | Read) -> tuple[int, int]:
        """Apply an operation to the counter and return the new total as both state and reply."""
        state += asked.amount if isinstance(asked, Add) else 0
        return state, state

    def changes_nothing(self, asked: Add | Read, reply: object) -> bool:
        """Return True for a `Read`."""
        return isinstance(asked, Read)

    def part(self, asked: object) -> Hashable:
        """Return None, because a counter cannot be partitioned."""
        return None

    def shown_places(self, operations: Collection[Operation]) -> Mapping[int, float]:
        """Map each `Operation.number` to the total that the operation returned.

        The counter never decreases, so sorting by these totals gives the likely order of execution.
        """
        return {each.number: each.reply for each in operations if isinstance(each.reply, int)}

    def is_too_late(self, state: int, asked: Add | Read, reply: object) -> bool:
        """Return True if the counter has already grown past `reply`, or if `reply` is not a number."""
        return not isinstance(reply, int | float) or reply < self.apply(state, asked)[0]


@dataclass(frozen=True, slots=True)
class Append:
    """An `AppendOnlyList` operation that appends `item` and returns the new length."""

    item: Hashable
    """The item to append. Make each item unique, so that lost and duplicated appends can be detected."""


class Chain:
    """An immutable linked list that shares its prefix with earlier versions, so appending takes constant time."""

    __slots__ = ("_before", "_hash", "_item", "length")

    def __init__(self, before: Chain | None = None, item: Hashable = None) -> None:
        self._before = before
        self._item = item
        self.length: int = before.length + 1 if before is not None else 0
        self._hash: int = hash((before._hash, item)) if before is not None else 0

    def __hash__(self) -> int:
        return self._hash

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Chain):
            return NotImplemented
        one: Chain | None = self
        two: Chain | None = other
        while one is not two:
            if one is None or two is None or one._hash != two._hash or one._item != two._item:
                return False
            one, two = one._before, two._before
        return True

    def __repr__(self) -> str:
        items = self.items()
        shown = ", ".join(map(repr, items[-5:]))
        return f"[{'..., ' if len(items) > 5 else ''}{shown}] ({len(items)} items)"

    def _backwards(self) -> Iterator[Hashable]:
        at = self
        while at._before is not None:
            yield at._item
            at = at._before

    def may_become(self, items: tuple[Hashable, ...]) -> bool:
        """Return False if this list is certainly not a prefix of `items`.

        Only the list's length and last item are checked, so True does not prove that the list is a prefix.
        """
        return self.length <= len(items) and (not self.length or items[self.length - 1] == self._item)

    def items(self) -> tuple[Hashable, ...]:
        """Return the items in the order in which they were appended."""
        return tuple(self._backwards())[::-1]


@dataclass(frozen=True, slots=True)
class AppendOnlyList:
    """A model of an append-only list. `Append` returns the new length, and `Read` returns all items as a tuple."""

    def initial(self) -> Chain:
        """Return an empty list."""
        return Chain()

    def apply(self, state: Chain, asked: Append | Read) -> tuple[Chain, object]:
        """Apply an operation to the list and return the new list and the reply."""
        if isinstance(asked, Read):
            return state, state.items()
        return Chain(state, asked.item), state.length + 1

    def changes_nothing(self, asked: Append | Read, reply: object) -> bool:
        """Return True for a `Read`."""
        return isinstance(asked, Read)

    def part(self, asked: object) -> Hashable:
        """Return None, because a list cannot be partitioned."""
        return None

    def shown_places(self, operations: Collection[Operation]) -> Mapping[int, float]:
        """Map each `Append` operation's number to the position of its item in the list.

        The item is looked up in the longest list that any `Read` returned. If the item is not in that list, the
        reply to the `Append` gives the position.
        """
        longest: tuple[Hashable, ...] = ()
        for each in operations:
            if isinstance(each.asked, Read) and isinstance(each.reply, tuple) and len(each.reply) > len(longest):
                longest = each.reply
        standing = {item: at for at, item in enumerate(longest, 1)}
        places: dict[int, float] = {}
        for each in operations:
            if isinstance(each.asked, Append) and each.asked.item in standing:
                places[each.number] = standing[each.asked.item]
            elif isinstance(each.asked, Append) and isinstance(each.reply, int):
                places[each.number] = each.reply
        return places

    def is_too_late(self, state: Chain, asked: Append | Read, reply: object) -> bool:
        """Return True if the operation cannot return `reply`, either now or after further appends."""
        if isinstance(asked, Read):
            return not isinstance(reply, tuple) or not state.may_become(reply)
        return not isinstance(reply, int | float) or reply <= state.length


@dataclass(frozen=True, slots=True)
class Get:
    """A `KeyValue` operation that returns the value of `key`, or None if the key is missing."""

    key: Hashable
    """The key to read."""


@dataclass(frozen=True, slots=True)
class Put:
    """A `KeyValue` operation that sets or deletes `key` and returns its previous value."""

    key: Hashable
    """The key to write."""
    value: Hashable
    """The value to store, or None to delete the key."""


@dataclass(frozen=True, slots=True)
class CompareAndPut:
    """A `KeyValue` operation that stores `value` if the key's value is `expected`, and returns whether it did."""

    key: Hashable
    """The key to compare and write."""
    expected: Hashable
    """The value that the key must have for the operation to succeed. None means that the key must be missing."""
    value: Hashable
    """The value to store if the comparison succeeds, or None to delete the key."""


Items = frozenset[tuple[Hashable, Hashable]]


@dataclass(frozen=True, slots=True)
class KeyValue:
    """A model of a key-value store with `Get`, `Put` and `CompareAndPut`. Each key is checked separately."""

    def initial(self) -> Items:
        """Return an empty store."""
        return frozenset()

    def apply(self, state: Items, asked: Get | Put | CompareAndPut) -> tuple[Items, object]:
        """Apply an operation to the store and return the new store and the reply."""
        value = next((value for key, value in state if key == asked.key), None)
        match asked:
            case Get():
                return state, value
            case Put():
                return self._put(state, asked.key, value, asked.value), value
            case CompareAndPut():
                if value != asked.expected:
                    return state, False
                return self._put(state, asked.key, value, asked.value), True

    def changes_nothing(self, asked: Get | Put | CompareAndPut, reply: object) -> bool:
        """Return True for a `Get` or a failed `CompareAndPut`."""
        return isinstance(asked, Get) or (isinstance(asked, CompareAndPut) and reply is False)

    def part(self, asked: Get | Put | CompareAndPut) -> Hashable:
        """Return the operation's key, because each key is an independent partition."""
        return asked.key

    @staticmethod
    def _put(state: Items, key: Hashable, before: Hashable, after: Hashable) -> Items:
        kept = state - {(key, before)}
        return kept | {(key, after)} if after is not None else kept
