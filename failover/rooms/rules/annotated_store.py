"""Stores a match's state by its annotations. This is what a game without `state_types` uses."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeVar

from failover import UsageError
from failover.logs import player_logger
from failover.rooms.objects.catalog import Catalog
from failover.rooms.objects.constants import Constants
from failover.rooms.objects.encoding import STATE_MAX, Unreadable, is_object_graph
from failover.rooms.objects.notices import Notices
from failover.rooms.objects.problems import Survey
from failover.rooms.objects.static_advice import StaticAdvice
from failover.rooms.objects.variables import WholeState
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.saved_types import saved_layout
from failover.rooms.values.conversion import Converter, Mismatch, Plain, decode_untrusted
from failover.rooms.values.encoder import CachingEncoder
from failover.rooms.values.shapes import UnsupportedType, combined, too_large

log = player_logger()

T = TypeVar("T")
OnDrop = Callable[[str], None]
"""Receives the path of a stored field that the game no longer has."""


class SharingWarnings:
    """Warns about an object that is in two fields, once for each pair of fields."""

    def __init__(self, game: type) -> None:
        self._game = game
        self._reported: set[str] = set()

    def report(self, first: str, second: str, alternative: Callable[[], str] = str) -> None:
        """Log the warning. `alternative` returns the end of its remedy."""
        fields = re.sub(r"\[\d+\]", "[]", f"{first} {second}")
        if fields not in self._reported:
            self._reported.add(fields)
            log.warning(
                "%s and %s of %s are the same object, but each field is stored separately, so a later change to "
                "one will not affect the other; store an index or a key, or make a copy%s",
                first,
                second,
                self._game.__name__,
                alternative(),
            )


class AnnotatedStore:
    """Gives each call its own copy of the state. `ObjectStore` has the same methods."""

    def __init__(self, game: type, annotation: Any, *, is_legacy: bool = False) -> None:
        self._game = game
        self._annotation = annotation
        self._is_legacy = is_legacy
        try:
            self.converter = Converter(annotation, "state", is_legacy=is_legacy)
        except UnsupportedType as error:
            raise Mismatch(f"{error.problem}. {self._suggestion([annotation, error.cls])}", error.path) from None
        self.layout = self.converter.layout
        self.shape = self.converter.shape
        self._last: tuple[bytes, Plain] = b"", Plain(None)
        """The state that was last stored or loaded, in both forms, which spares the host decoding it."""
        self._spares: dict[tuple[int, str], tuple[bytes, Any]] = {}
        self._encoder = CachingEncoder()
        self._warnings = SharingWarnings(game)

    def load(self, room: RoomState, on_drop: OnDrop = lambda path: None) -> Any:
        """Return a copy of the state. Raises Mismatch if it was written by rules that differ too much."""
        if (spare := self._spares.pop((id(room.game), room.shape), None)) is not None:
            return spare[1]
        if (last := self._last)[0] != room.game:
            last = self._last = room.game, _decode(room)
        if room.shape == self.shape:
            return self.converter.copy(last[1])
        layout = saved_layout(room, self.converter, room.shape, room.game)
        # A snapshot of protocol 1 has no digest, and such a room requires unchanged rules.
        return self.converter.restore(last[1], layout, on_drop, trusts_positions=room.is_legacy)

    def dump(self, state: object) -> bytes:
        """Encode a state. Raises Mismatch if it cannot be stored."""

        def on_shared(first: str, second: str) -> None:
            self._warnings.report(first, second, lambda: f". {self._suggestion(state)}")

        try:
            plain = self.converter.dump(state, on_shared)
        except Mismatch as error:
            raise self._explained(error, state) from None
        data = self._encoder.encode(plain)
        if len(data) > STATE_MAX and not self._is_legacy:
            raise too_large("state", len(data), STATE_MAX)
        self._last = data, plain
        return data

    def create(self, setup: Callable[[], object]) -> bytes:
        """Call a function that returns a new state, and encode that."""
        state = setup()
        if self._annotation is Any and dataclasses.is_dataclass(state):
            game = self._game.__name__
            kind = type(state).__name__
            raise UsageError(f"the state is a {kind}, which must be declared: write `class {game}(Game[{kind}])`")
        return self.dump(state)

    def edit(self, room: RoomState, change: Callable[[Any], T]) -> tuple[bytes, T]:
        """Call a function that changes the state in place. Return the encoded state and the function's result."""
        state = self.load(room)
        result = change(state)
        return self.dump(state), result

    def prepare(self, room: RoomState) -> None:
        """Make the copy for the next call now, while the host is waiting for the disk anyway."""
        # The value keeps the bytes alive, so their id stays unique. Hashing them instead would take too long.
        with suppress(Mismatch):  # the call that needs the state reports this
            self._spares = {(id(room.game), room.shape): (room.game, self.load(room))}

    def thaw(self, room: RoomState) -> Any:
        """Return the state as plain data for `Game.migrate`."""
        return self.converter.thaw(_decode(room), saved_layout(room, self.converter, room.shape, room.game))

    def migrate(self, room: RoomState, convert: Callable[[Any], Any], on_drop: OnDrop) -> Any:
        """Return the state after `convert` has fitted it to these rules. Raises Mismatch."""
        return self.converter.adapt(convert(self.thaw(room)), on_drop)

    def largest_part(self, room: RoomState) -> str:
        """Name the part of the state that takes the longest to encode, and the remedy. Raises Mismatch."""
        state = self.load(room)
        advice = StaticAdvice(Catalog(()), self._game.__module__, Notices(is_test=False))
        return (
            f"{advice.largest_part(WholeState(state))}. The game has no state_types yet. {self._suggestion(state)}"
        )

    def _explained(self, error: Mismatch, state: object) -> Mismatch:
        if self._is_legacy:  # every member of such a room must give the same answer
            return error
        problems = self.converter.problems(state) or [error]
        is_graph = any(each.is_about_objects for each in problems)
        return combined("state", problems, self._suggestion(state) if is_graph else "")

    def _suggestion(self, sample: object) -> str:
        catalog = Catalog(())
        entries = ", ".join(Survey(catalog, Constants(catalog), self._game.__module__, {"state": sample}).entries)
        return (
            f"To store the objects as they are, add this line to {self._game.__name__}: state_types = [{entries}]"
        )


def _decode(room: RoomState) -> Plain:
    if is_object_graph(room.game):
        raise Unreadable("was stored with state_types, which the game must therefore keep", "state")
    return Plain(decode_untrusted(room.game))
