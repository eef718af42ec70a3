"""The interface that both ways of storing a world share.

A third way needs a subclass, a branch in each of `new_codec` and `new_working_copy`, and bytes that the others
can recognize; see `is_object_graph`. `LiveWorld` and most checks work only with a `GraphCodec`.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from types import ModuleType
from typing import Any

from failover.worlds.annotated.conversion import Converter
from failover.worlds.annotated.layouts import Layout
from failover.worlds.model import Model, OnDrop, SavedWorld, World
from failover.worlds.static.cache import StaticCache


class WorldCodec(ABC):
    """Converts one program's worlds to bytes and back. Its methods raise Mismatch.

    A codec keeps none of a world's objects, so all rooms and threads of a process can share one.
    """

    model: Model
    layout: Layout
    """Describes the program's types. Store it with a world, so that an edited program can read that."""
    shape: str
    """The digest of `layout`. Programs with equal shapes read each other's bytes without fitting them."""
    constants_digest = ""
    """A hash of the names and contents of the program's constants, or "" if no edit can confuse them."""
    types_digest = ""
    """Changes with any edit that can make `restore` drop a value. Unlike `shape`, it is not stored in a world."""
    converter: Converter
    """Converts the state by its annotation. With `state_types`, it only reads the saves that predate them."""
    clocked: Sequence[ModuleType] = ()
    """The modules that `room_clock` names."""
    has_variables = False
    """Whether `installed` does anything. It then waits for `VARIABLE_LOCK`."""

    @abstractmethod
    def capture(self, world: World) -> bytes:
        """Encode a world that has no previous version, and check that it can be restored."""

    @abstractmethod
    def restore(
        self, saved: SavedWorld, on_drop: OnDrop = lambda path: None, cache: StaticCache | None = None
    ) -> World:
        """Return new objects. They share only constants with any others, and the static objects in `cache`."""

    @abstractmethod
    def migrate(self, saved: SavedWorld, convert: Callable[[Any], Any], on_drop: OnDrop) -> World:
        """Return a world of an earlier version, after the game's `convert` has fitted its state to this one."""

    @abstractmethod
    def largest_part(self, world: World) -> str:
        """Name the part of a world that takes the longest to encode, and the remedy."""

    def is_native(self, saved: SavedWorld) -> bool:
        """Return whether a world needs no fitting, and is certain to lose nothing in `restore`."""
        return saved.shape == self.shape

    def find_rename(self, saved: SavedWorld, dropped: Sequence[str]) -> str:
        """Describe a field that is gone and one that is new, if there are both. `restore` supplies `dropped`."""
        return ""

    def record_constants(self, data: bytes) -> bytes:
        """Return `SavedWorld.constants` for bytes that this program has written."""
        return b""

    def installed(self, world: World) -> AbstractContextManager[object]:
        """Give the stored variables a world's values while the game's code runs, and then collect them again."""
        return nullcontext()
