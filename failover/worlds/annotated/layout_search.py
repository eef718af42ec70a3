"""Recovers the layout of a room that failover 0.3.0 saved, which holds only the digest of its types.

The search undoes likely edits of the current types until the digest matches, which proves the result. It finds new
fields in dataclasses, together with one other change: a new alternative, field or enum member, or a swap.
"""

from collections.abc import Iterator
from functools import lru_cache
from itertools import combinations, islice

from failover.worlds.annotated.conversion import encode
from failover.worlds.annotated.layouts import Layout, from_rows

ROWS_MAX = 100_000
"""How many rows one search may hash, because it blocks the room."""

Undo = dict[str, list[int]]
"""For the digest of each edited part, the current positions of the items that it had before, in their order."""


def find_layout(
    current: Layout, recorded: Layout | None, digest: str, data: bytes, *, searches: bool
) -> Layout | None:
    """Return the layout with this digest, under which `data` was written, or None if it is unknown."""
    if recorded is not None and recorded.digest == digest:
        return recorded
    if not searches or not current.has_positions:
        return None
    undo = find_undo(current, digest, data)
    return None if undo is None else undone(current, undo)


def find_undo(current: Layout, digest: str, data: bytes) -> Undo | None:
    """Return what turns `current` into the layout with this digest, under which `data` was written, or None."""
    if current.digest == digest:
        return {}
    names = {name for part in current.parts for name in part.names}
    return _search(current, digest, frozenset(name for name in names if encode(name) in data))


def undone(current: Layout, undo: Undo) -> Layout:
    """Return the layout as it was before the edits."""
    earlier = from_rows(current.rows)
    for part, copy in zip(current.parts, earlier.parts, strict=True):
        if (order := undo.get(part.digest)) is None:
            continue
        if part.items:
            copy.items = [copy.items[at] for at in order]
        else:
            copy.details = tuple(part.details[at] for at in order)
        if part.names:
            copy.names = tuple(part.names[at] for at in order)
    del earlier.parts  # the cached list predates the edits
    return earlier


@lru_cache(maxsize=16)
def _search(current: Layout, digest: str, saved_names: frozenset[str]) -> Undo | None:
    new_fields: Undo = {}
    for part in current.parts:
        kept = [at for at, name in enumerate(part.names) if name in saved_names]
        if part.kind == "dataclass" and 0 < len(kept) < len(part.names):
            new_fields[part.digest] = kept
    bases = [{}, new_fields] if new_fields else [{}]
    candidates = (base | edit for edit in _single_edits(current) for base in bases)
    for undo in islice(candidates, ROWS_MAX // len(current.parts)):
        if undone(current, undo).digest == digest:
            return undo
    return None


def _single_edits(current: Layout) -> Iterator[Undo]:
    yield {}
    parts = {part.digest: part for part in current.parts}.values()
    for part in parts:
        if part.names or part.kind in ("union", "choice", "flag"):
            positions = range(len(part.items or part.details))
            for added in positions:
                yield {part.digest: [at for at in positions if at != added]}
    for part in parts:
        if part.is_positional:
            for first, second in combinations(range(len(part.items)), 2):
                order = list(range(len(part.items)))
                order[first], order[second] = second, first
                yield {part.digest: order}
