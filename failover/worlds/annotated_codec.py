"""Stores a world by its annotations. This is what a game without `state_types` uses."""

import dataclasses
import re
from collections.abc import Callable, Sequence
from typing import Any

from failover import UsageError
from failover.logs import player_logger
from failover.worlds.advice.problems import Survey
from failover.worlds.annotated.conversion import (
    Converter,
    Mismatch,
    Plain,
    decode_untrusted,
    encode,
    encode_bounded,
)
from failover.worlds.annotated.layout_search import find_layout
from failover.worlds.annotated.layouts import Layout, added_fields, describe_rename
from failover.worlds.annotated.shapes import TooLarge, UnsupportedType, combined, too_large
from failover.worlds.codec import WorldCodec
from failover.worlds.constants.guard import Constants
from failover.worlds.format import STATE_MAX, Unreadable, is_object_graph
from failover.worlds.model import Model, OnDrop, SavedWorld, World
from failover.worlds.notices import Notices
from failover.worlds.static.advice import StaticAdvice
from failover.worlds.static.cache import StaticCache

log = player_logger()


class SharingWarnings:
    """Warns about an object that is in two fields, once for each pair of fields."""

    def __init__(self, game: str) -> None:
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
                self._game,
                alternative(),
            )


class AnnotatedCodec(WorldCodec):
    """Stores a state as a tree of plain data, so an object that appears twice comes back as two.

    Args:
        is_legacy: Whether to accept exactly what failover 0.2.0 did, whose members each run every move.
    """

    def __init__(self, model: Model, *, is_legacy: bool = False) -> None:
        self.model = model
        annotation = model.annotation
        self._is_legacy = is_legacy
        try:
            self.converter = Converter(annotation, "state", is_legacy=is_legacy)
        except UnsupportedType as error:
            raise Mismatch(f"{error.problem}. {self._suggestion([annotation, error.cls])}", error.path) from None
        self.layout = self.converter.layout
        self.shape = self.types_digest = self.converter.shape
        self._last: tuple[bytes, Plain] = b"", Plain(None)
        """The state that was last stored or loaded, in both forms, which spares the host decoding it.

        Threads can share it, because it is replaced as a whole, and plain data never changes.
        """
        self._warnings = SharingWarnings(model.name)

    def restore(
        self, saved: SavedWorld, on_drop: OnDrop = lambda path: None, cache: StaticCache | None = None
    ) -> World:
        """Build the state from plain data. With another shape, match its fields by name."""
        if (last := self._last)[0] != saved.data:
            last = self._last = saved.data, _decode(saved)
        if saved.shape == self.shape:
            return World(self.converter.copy(last[1]))
        layout = self._layout_of(saved)
        return World(self.converter.restore(last[1], layout, on_drop, trusts_positions=saved.is_legacy))

    def capture(self, world: World) -> bytes:
        """Check the state against its annotation, and encode it."""
        state = world.state
        size_max = None if self._is_legacy else STATE_MAX

        def on_shared(first: str, second: str) -> None:
            self._warnings.report(first, second, lambda: f". {self._suggestion(state)}")

        try:
            plain = self.converter.dump(state, on_shared, size_max=size_max, skips_ints=True)
            data = encode(plain) if size_max is None else encode_bounded(plain, size_max)
        except TooLarge as error:
            raise TooLarge(error.problem, "state") from None
        except Mismatch as error:
            raise self._explained(error, state) from None
        if len(data) > STATE_MAX and not self._is_legacy:
            raise too_large("state", len(data), STATE_MAX)
        self._last = data, plain
        return data

    def thaw(self, saved: SavedWorld) -> Any:
        """Return the state as plain data."""
        return self.converter.thaw(_decode(saved), self._layout_of(saved))

    def migrate(self, saved: SavedWorld, convert: Callable[[Any], Any], on_drop: OnDrop) -> World:
        """Pass plain data to `convert`, because the earlier classes may no longer exist."""
        return World(self.converter.adapt(convert(self.thaw(saved)), on_drop))

    def find_rename(self, saved: SavedWorld, dropped: Sequence[str]) -> str:
        """The two fields may be in different classes, because a move loses the value too."""
        return describe_rename(dropped, added_fields(self._layout_of(saved), self.layout))

    def largest_part(self, world: World) -> str:
        """Also suggest `state_types`, which the remedy needs."""
        advice = StaticAdvice(self.model.new_catalog(()), Notices(is_test=False))
        return f"{advice.largest_part(world)}. The game has no state_types yet. {self._suggestion(world.state)}"

    def _layout_of(self, saved: SavedWorld) -> Layout | None:
        return find_layout(self.layout, saved.layout, saved.shape, saved.data, searches=not saved.is_legacy)

    def _explained(self, error: Mismatch, state: object) -> Mismatch:
        if self._is_legacy:  # every member of such a room must give the same answer
            return error
        problems = self.converter.problems(state) or [error]
        is_graph = any(each.is_about_objects for each in problems)
        return combined("state", problems, self._suggestion(state) if is_graph else "")

    def _suggestion(self, sample: object) -> str:
        catalog = self.model.new_catalog(())
        entries = ", ".join(Survey(catalog, Constants(catalog), {"state": sample}, is_brief=True).entries)
        return f"To store the objects as they are, add this line to {self.model.name}: state_types = [{entries}]"


def earlier_codec(model: Model, *, is_legacy: bool = False) -> AnnotatedCodec:
    """Return the codec for the worlds that a game saved before it had `state_types`."""
    try:
        return AnnotatedCodec(model, is_legacy=is_legacy)
    except UsageError:
        return AnnotatedCodec(dataclasses.replace(model, annotation=Any), is_legacy=is_legacy)


def _decode(saved: SavedWorld) -> Plain:
    if is_object_graph(saved.data):
        raise Unreadable("was stored with state_types, which the game must therefore keep", "state")
    return Plain(decode_untrusted(saved.data))
