"""Follows the entries of a list of constants from a saved version of that list to the current one."""

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from itertools import chain

from failover.worlds.constants.fingerprints import Fingerprint


class TableEdit:
    """Pairs the entries that have unchanged contents, and then those that were edited in place."""

    def __init__(self, old: Sequence[Fingerprint], new: Sequence[Fingerprint]) -> None:
        self.old = old
        self.new = new
        self.unchanged: dict[int, int] = {}
        """The new index of each entry with unchanged contents, by its old index."""
        self.guessed: set[int] = set()
        """The old indexes of equal entries whose number has changed, so that only position distinguishes them."""
        self._vanished = set(range(len(old)))
        self._appeared = set(range(len(new)))
        # Swapping a function's operands is an edit only if no exact copy of the function remains.
        self._pair_by(lambda entry: entry.ordered_contents)
        self._pair_by(lambda entry: entry.contents)
        self._is_rearranged = len(old) != len(new) or any(at != to for at, to in self.unchanged.items())
        # Entries that are numbered by their positions have new contents after reordering, but no new traits.
        if self._vanished and _are_traits_exchanged(old, new):
            self._is_rearranged = True

    @property
    def may_be_same_table(self) -> bool:
        """Whether a saved position may still identify its entry. It cannot after a resize or a mere reordering."""
        is_permutation = self._is_rearranged and not self._vanished
        return len(self.old) == len(self.new) and not is_permutation

    def has_moved_labels(self, index: int) -> bool:
        """Return whether an entry's labels have gone to another index, or have been replaced from one."""
        old = self.old[index].family
        new = self.new[index].family
        pairs = [(before.family, after.family) for before, after in zip(self.old, self.new, strict=True)]
        return old != new and any(after == old or before == new for before, after in pairs if before != after)

    def follow(self, index: int) -> int | None:
        """Return the new index of an entry, or None if it is gone or the evidence conflicts."""
        target = self.unchanged.get(index)
        if target is None:
            return index if self._was_edited_in_place(index) else None
        if target != index and self._may_be_new_numbers(index):
            return None
        return target

    def resembles_another(self, entry: Fingerprint, index: int) -> bool:
        """Return whether a current entry is closer to some other old entry than to the one at `index`."""
        own = entry.similarity(self.old[index])
        return any(entry.similarity(each) > own for each in self.old)

    def _pair_by(self, key: Callable[[Fingerprint], bytes]) -> None:
        """Pair the remaining entries that have equal keys."""
        new_indexes = _group_indexes(self.new, self._appeared, key)
        for value, indexes in _group_indexes(self.old, self._vanished, key).items():
            self._pair_equal(indexes, new_indexes[value])
        self._vanished.difference_update(self.unchanged.keys())
        self._appeared.difference_update(self.unchanged.values())

    def _pair_equal(self, old: list[int], new: list[int]) -> None:
        if len(old) != len(new):
            if len(self.old) != len(self.new):
                self.guessed.update(old)
            stayed = set(old) & set(new)
            self.unchanged.update((at, at) for at in stayed)
            old = [at for at in old if at not in stayed]
            new = [at for at in new if at not in stayed]
        self.unchanged.update(zip(old, new, strict=False))

    def _may_be_new_numbers(self, index: int) -> bool:
        """From [Potion(1), Potion(2)] to [Potion(2), Potion(4)], the second may have moved or been edited."""
        entry = self.old[index]
        if len(self.new) < len(self.old) or self.new[index].family != entry.family:
            return False
        return any(self.old[at].family == entry.family for at in self._vanished)

    def _was_edited_in_place(self, index: int) -> bool:
        if index not in self._appeared:
            return False
        old = self.old[index]
        new = self.new[index]
        if new.family != old.family:
            is_extra_copy = new in self.old
            has_new_neighbors = any((at < index) != (to < index) for at, to in self.unchanged.items())
            if is_extra_copy or has_new_neighbors:
                return False
        rivals = [old.similarity(self.new[at]) for at in self._appeared if self.new[at] != new]
        rivals += [new.similarity(self.old[at]) for at in self._vanished if self.old[at] != old]
        if not rivals:
            return True
        if self._is_rearranged:
            return old.similarity(new) > max(rivals)
        return old.similarity(new) >= max(rivals)


def _are_traits_exchanged(old: Sequence[Fingerprint], new: Sequence[Fingerprint]) -> bool:
    before = [each.traits for each in old]
    after = [each.traits for each in new]
    return before != after and Counter(chain(*before)) == Counter(chain(*after))


def _group_indexes(
    entries: Sequence[Fingerprint], indexes: set[int], key: Callable[[Fingerprint], bytes]
) -> defaultdict[bytes, list[int]]:
    groups = defaultdict(list)
    for at in sorted(indexes):
        groups[key(entries[at])].append(at)
    return groups
