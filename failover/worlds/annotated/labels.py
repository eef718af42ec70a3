"""Labels saved data with the layouts under which it was written.

The labels are attributes of subclasses of list, tuple, dict and int. `Game.migrate` thus sees ordinary data, and a
value keeps its label wherever that method moves or copies it. What the method builds itself has no label, and is
read by the positions of the new types.
"""

from typing import Any

from failover.worlds.annotated.layouts import Layout

_ANY = Layout("any")


class Saved:
    """A part of the saved data."""

    layout: Layout
    original: Any
    """The value without its label, which `migrate` cannot reach."""


class SavedIndex(Saved, int):
    """The position of an alternative. Its layout is that of the union."""


class _SavedList(Saved, list[Any]):
    pass


class _SavedTuple(Saved, tuple[Any, ...]):
    __slots__ = ()


class _SavedDict(Saved, dict[Any, Any]):
    pass


_LABELED: dict[type, Any] = {int: SavedIndex, list: _SavedList, tuple: _SavedTuple, dict: _SavedDict}


def labeled(layout: Layout, data: Any) -> Any:
    """Return a copy of thawed data in which every container and every index of a union has a label."""
    if layout.kind == "optional":
        return labeled(layout.items[0], data)
    if type(data) is dict:
        return _with_label(layout, _labeled_dict(layout, data))
    if type(data) not in (list, tuple):
        return data
    if layout.kind == "union" and len(data) == 2 and data[0] in range(len(layout.items)):
        index, value = data
        items = [_with_label(layout, index), labeled(layout.items[index], value)]
    elif layout.kind == "tuple" and len(data) == len(layout.items):
        items = list(map(labeled, layout.items, data, strict=True))
    elif layout.kind in ("list", "set"):
        items = [labeled(layout.items[0], each) for each in data]
    else:
        layout = _ANY
        items = [labeled(_ANY, each) for each in data]
    return _with_label(layout, type(data)(items))


def unlabeled(data: Any) -> Any:
    """Return a copy of data without its labels, for a field that has no annotation."""
    kind = type(data)
    if isinstance(data, Saved):
        kind = type(data.original)
    if is_saved_union(data) and not data.layout.needs_annotation:
        return unlabeled(data[1])
    if kind is dict:
        return {unlabeled(key): unlabeled(each) for key, each in data.items()}
    if kind in (list, tuple, set):
        return kind(map(unlabeled, data))
    return int(data) if kind is int else data


def has_saved_index(data: object) -> bool:
    """Return whether `data` is `[index, value]` with an index from the saved room."""
    return isinstance(data, list | tuple) and len(data) == 2 and isinstance(data[0], SavedIndex)


def is_saved_union(data: object) -> bool:
    """Return whether the pair itself is from the saved room, too."""
    return isinstance(data, Saved) and data.layout.kind == "union" and has_saved_index(data)


def _labeled_dict(layout: Layout, data: dict[Any, Any]) -> dict[Any, Any]:
    if layout.kind == "dict":
        keys, values = layout.items
        return {labeled(keys, key): labeled(values, each) for key, each in data.items()}
    fields = dict(zip(layout.names, layout.items, strict=False))
    if layout.kind == "typeddict":  # its other fields are stored as if they had no annotation
        fields = {name: each for name, each in fields.items() if each.needs_annotation}
    return {labeled(_ANY, key): labeled(fields.get(key, _ANY), each) for key, each in data.items()}


def _with_label(layout: Layout, data: Any) -> Any:
    saved = _LABELED[type(data)](data)
    saved.layout = layout
    saved.original = data
    return saved
