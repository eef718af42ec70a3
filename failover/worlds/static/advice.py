"""Explains why a `static` entry does not save any time, and where a slow state needs one."""

from collections.abc import Iterator
from itertools import islice
from typing import Any

from failover.worlds.advice.paths import Step, Tree
from failover.worlds.advice.suggestions import Source, Suggester
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog import libraries
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.namespaces import label_of
from failover.worlds.catalog.snapshots import Snapshot
from failover.worlds.declarations import Static
from failover.worlds.environment.variables import prefix_of
from failover.worlds.model import World
from failover.worlds.notices import Notices
from failover.worlds.static.marks import Marked, StaticMarks

CHANGES_MAX = 20
REUSES_PER_CHANGE = 4
"""Together, these define "often": that many changes, after this many reuses have each canceled one."""
_OBJECT_COST = 10
"""An object takes about as long to encode as this many numbers."""


class ChangeRate:
    """Decides when a static section changes too often to be worth keeping."""

    def __init__(self) -> None:
        self._excess = 0.0
        self._was_reported = False

    def record_reuse(self) -> None:
        """Count a use that found no change."""
        self._excess = max(0.0, self._excess - 1 / REUSES_PER_CHANGE)

    def record_change(self) -> bool:
        """Count a change. Return True the first time that there are too many."""
        self._excess += 1
        is_due = self._excess >= CHANGES_MAX and not self._was_reported
        self._was_reported |= is_due
        return is_due


class StaticAdvice:
    """Writes the messages for one game."""

    def __init__(self, catalog: Catalog, notices: Notices) -> None:
        self._catalog = catalog
        self._marks = StaticMarks(catalog)
        self._suggest = Suggester(catalog.home)
        self._notices = notices

    def check(self, world: World) -> None:
        """Raise Mismatch if a static part refers to the rest of the state. Warn of entries that mark nothing."""
        root = [world.state, world.variables]
        marked = self._marks.find(root)
        if problem := self._outward_reference(marked):
            raise problem
        for entry in set(self._catalog.statics) - {each.entry for each in marked}:
            self._check_name(entry, root)

    def warn_of_changes(self, root: object, changed: object) -> None:
        """Report that the rules often change a static object, or replace a marked value if `changed` is None."""
        marked = self._marks.find(root)
        if problem := self._outward_reference(marked):
            self._notices.warn(f"static(...) slows the game down, because {problem}")
            return
        tree = Tree(self._catalog, _roots(marked))
        what = " or ".join(dict.fromkeys(_label(each.entry) for each in marked))
        if id(changed) in tree.steps:
            what = f"{tree.path_to(changed)} (a {type(changed).__name__})"
        self._notices.warn(
            f"{what} is static but changes often, and each change encodes all static parts again; keep what "
            "changes outside them, for example in a dict whose keys are the tiles, or remove static(...)"
        )

    def warn_of_changed_views(self, changed: object) -> None:
        """Report that the code that reads the state often changes a static object."""
        self._notices.warn(
            f"the program often changes a static {type(changed).__name__} in its view of the state, so each view "
            "must load all static parts again; change a copy, or declare the attribute with transient(...)"
        )

    def warn_of_rebuilds(self) -> None:
        """Report that loading the rest of the state changes static objects."""
        self._notices.warn(
            "the rebuild function of an object outside the static parts changes an object inside them, so each "
            "view must load them again; keep such values outside, for example in a dict whose keys are the tiles"
        )

    def largest_part(self, world: World, constant: Snapshot | None = None) -> str:
        """Name the attribute that takes the longest to encode, or else the largest `constant`, and the remedy."""
        roots = [("state", world.state), *world.variables.items()]
        marked = self._marks.find([world.state, world.variables]) if self._catalog.statics else []
        static = Tree(self._catalog, _roots(marked))
        tree = Tree(self._catalog, roots, lambda step: id(step.value) not in static.steps)
        costs = _subtree_costs(tree)
        if constant is not None and len(constant.parts) > max(_OBJECT_COST * len(tree.steps), len(static.steps)):
            return (
                f"the constant {self._catalog.name_of(constant.root)} has {len(constant.parts):,} objects, which "
                "are checked twice each time; put a copy of it in the state, and mark that with static(...)"
            )
        if len(static.steps) > _OBJECT_COST * len(tree.steps):
            return (
                f"its static parts have {len(static.steps):,} objects, which are checked each time, and encoded "
                "after each change; change them less often, or use numbers or bytes instead of objects"
            )
        named = [(step, entry) for step in _costliest_path(tree, costs) if (entry := self._entry_for(step))]
        if not named:
            return "make it smaller"
        while len(named) > 1 and _is_only_attribute(tree, named[-1][0], named[-2][0]):
            named.pop()
        step, entry = named[-1]
        total = sum(costs[key] for key, each in tree.steps.items() if each.holder is None)
        return (
            f"{tree.path_to(step.value)} makes up {100 * costs[id(step.value)] // total}% of it; make that "
            f"smaller, or if it rarely changes, add {entry.text} to state_types{entry.imports_note()}"
        )

    def _entry_for(self, step: Step) -> Source | None:
        if step.holder is None:
            prefix, _, name = str(step.key).rpartition(".")
            owners = [each.owner for each in self._catalog.stored if prefix_of(each.owner) == prefix]
            return self._suggest.static(owners[0], name) if owners else None
        if isinstance(step.key, str):
            is_internal = libraries.is_sprite_group(type(step.holder))
            return None if is_internal else self._suggest.static(type(step.holder), step.key)
        if type(step.holder) is dict:
            key = next(islice(step.holder, step.key // 2, None))
            if type(key) is str and key.isidentifier():
                return self._suggest.static(dict, key)
        return None

    def _check_name(self, entry: Static, root: object) -> None:
        names: set[str] = set()
        if entry.owner is dict:
            for step in Tree(self._catalog, [("state", root)]).steps.values():
                if type(step.value) is dict:
                    names.update(key for key in step.value if type(key) is str)
        elif isinstance(entry.owner, type):
            for step in Tree(self._catalog, [("state", root)]).steps.values():
                kind = self._catalog.kinds.get(type(step.value))
                if kind is not None and entry.owner in kind.cls.__mro__:
                    names.update(kind.attributes(step.value), kind.declared, dir(kind.cls))
                    if not names.isdisjoint(kind.spellings(entry.name)):
                        return
        else:
            names.update(vars(entry.owner))
        if (names or entry.owner is dict) and entry.name not in names:
            self._notices.warn(
                f"static(...) names {_label(entry)}, which does not exist; correct the name, or give it an "
                "initial value"
            )

    def _outward_reference(self, marked: list[Marked]) -> Mismatch | None:
        groups: dict[int, tuple[Any, Any]] = {}

        def follows(step: Step) -> bool:
            if step.key != libraries.SPRITE_GROUPS:
                return True
            for group in step.value:
                groups.setdefault(id(group), (group, step.holder))
            return False

        tree = Tree(self._catalog, _roots(marked), follows)
        for each in marked:
            if id(each.owner) in tree.steps:  # that is harmless if only another static part holds it
                own = Tree(self._catalog, _roots([each]), follows)
                if id(each.owner) in own.steps:
                    problem = (
                        f"refers back to the {type(each.owner).__name__}, but a static part cannot refer to the "
                        "rest of the state, because views share it; pass that object to the methods that need it, "
                        "or store an index or a key instead"
                    )
                    return Mismatch(problem, own.path_to(each.owner))
        for group, sprite in groups.values():
            if others := [each for each in group.spritedict if id(each) not in tree.steps]:
                problem = (
                    f"is static, but shares a {type(group).__name__} with a {type(others[0]).__name__}, which is "
                    "not; keep static sprites in groups of their own, and draw those separately"
                )
                return Mismatch(problem, tree.path_to(sprite))
        return None


def _label(entry: Static) -> str:
    return entry.name if entry.owner is dict else label_of(entry.owner, entry.name)


def _roots(marked: list[Marked]) -> list[tuple[str, Any]]:
    return [(_label(each.entry), each.value) for each in marked]


def _subtree_costs(tree: Tree) -> dict[int, int]:
    costs = {key: _OBJECT_COST + count for key, count in tree.value_counts.items()}
    for key, step in reversed(tree.steps.items()):
        if step.holder is not None:
            costs[id(step.holder)] += costs[key]
    return costs


def _costliest_path(tree: Tree, costs: dict[int, int]) -> Iterator[Step]:
    """Yield the costliest root and its costliest part, and then each part that makes up most of the last one."""
    costliest = {id(tree.steps[key].holder): tree.steps[key] for key in sorted(costs, key=costs.__getitem__)}
    step = costliest.get(id(None))
    while step is not None:
        yield step
        inner = costliest.get(id(step.value))
        if inner is not None and step.holder is not None and 2 * costs[id(inner.value)] < costs[id(step.value)]:
            return
        step = inner


def _is_only_attribute(tree: Tree, inner: Step, outer: Step) -> bool:
    """Return whether marking the attribute `outer` has the same effect as marking `inner`."""
    return inner.holder is outer.value and isinstance(outer.key, str) and tree.value_counts[id(outer.value)] == 1
