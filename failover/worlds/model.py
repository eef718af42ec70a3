"""The values that cross this package's boundary: what a program declares, and a world before and after storing."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from failover.worlds.annotated.layouts import Layout
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog import libraries
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.type_codecs import TypeCodec
from failover.worlds.format import FormName, decode_form_untrusted, forms_in_untrusted, is_object_graph

OnDrop = Callable[[str], None]
"""Receives the path of a stored field that the game no longer has."""


@dataclass(frozen=True)
class Model:
    """Everything that this package knows about a program."""

    name: str
    """The class that sets `state_types`, or the function that receives them, for messages."""
    home: str = "__main__"
    """The module that declares `state_types`. Suggested entries use its names, and it imports the game."""
    version: int = 1
    annotation: Any = Any
    """The type of the state."""
    entries: Sequence[object] | None = ()
    """The entries of `state_types`, or None to store the state by its annotation."""
    type_codecs: Sequence[TypeCodec] = ()
    """For the caller's own types that a state can hold. All programs that share a world must pass the same."""
    excluded: tuple[type, ...] = ()
    """Listing a module does not list the subclasses of these, because they hold rules and not state."""
    is_live: bool = False
    """Whether the program owns the objects and changes them at any time; see `LiveWorld`."""

    def new_catalog(self, entries: Sequence[object]) -> Catalog:
        """Return the catalog that this program has with these entries."""
        return Catalog(entries, self.home, self.type_codecs, self.excluded)


@dataclass
class World:
    """A game's state and its stored variables. They are encoded together, because they can share objects."""

    state: Any
    variables: dict[str, Any] = field(default_factory=dict)


class Loss(NamedTuple):
    """What a program would lose of a saved world by converting it to its own types."""

    dropped: Sequence[str] = ()
    """The paths of the values for which the types have no place."""
    rename: str = ""
    """The error for an author who seems to have renamed a field without raising the version, or ""."""
    is_migrating: bool = False
    """Whether the game's `migrate` runs, which can drop anything."""


class SavedWorld(NamedTuple):
    """An encoded world, and what a reader must know about the program that wrote it. All of it is untrusted."""

    data: bytes
    shape: str
    """The writer's `WorldCodec.shape`."""
    constants: bytes = b""
    """The result of the writer's `WorldCodec.record_constants`."""
    version: int = 1
    """The writer's `Model.version`."""
    layout: Layout | None = None
    """The writer's `WorldCodec.layout`, if that was recorded. It is ignored unless it matches `shape`."""
    is_legacy: bool = False
    """Whether failover 0.2.0 wrote it. That release recorded no shape, and required unchanged types."""
    is_from_peer: bool = False
    """Whether the writer ran the same game as the reader, so that other constants do not indicate an edit."""

    def forms(self) -> set[bytes] | None:
        """Return a key for each kind of object in the world, or None if it is annotated. Raises Mismatch."""
        return forms_in_untrusted(self.data) if is_object_graph(self.data) else None

    def has_adapters(self) -> bool:
        """Return whether restoring the world runs an adapter."""
        return any(form.codec == "adapter" for form in self._form_names())

    def needs_python_315(self) -> bool:
        """Return whether the world holds a `frozendict`. The shape is the same on a Python that lacks it."""
        return any(form.needs_python_315 for form in self._form_names())

    def needs_pygame_ce(self) -> bool:
        """Return whether the world holds objects of pygame-ce that this computer's plain pygame cannot use."""
        return libraries.needs_pygame_ce(self._form_names())

    def _form_names(self) -> list[FormName]:
        with suppress(Mismatch):  # restoring reports this
            return [decode_form_untrusted(each) for each in self.forms() or ()]
        return []
