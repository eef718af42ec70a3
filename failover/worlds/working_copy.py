"""The host's objects, for a game whose code runs only in calls such as moves and ticks."""

import dataclasses
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple, Protocol

from failover import UsageError
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.annotated_codec import AnnotatedCodec
from failover.worlds.codec import WorldCodec
from failover.worlds.environment.clocks import warn_of_saved_times
from failover.worlds.format import Numbering, split_sections_untrusted, values_in_untrusted
from failover.worlds.graph.reader import Loaded
from failover.worlds.graph.writer import Written
from failover.worlds.graph_codec import GraphCodec
from failover.worlds.model import SavedWorld, World
from failover.worlds.observer import Observer
from failover.worlds.static.writer import StaticSection
from failover.worlds.trials import Trials


class WorkingCopy(Protocol):
    """Runs the game's code as a transaction: a call either returns new bytes, or raises and has no effect.

    The caller keeps the bytes and passes them to each call, so it can also undo a call by passing earlier ones.
    They must have this program's shape. Any but the very object that the last call returned cause a reload. Only
    one thread may use a working copy.
    """

    def create(self, setup: Callable[[], object]) -> bytes:
        """Call a function that returns a new state, and encode that."""

    def edit[T](self, saved: SavedWorld, change: Callable[[Any], T], name: str = "") -> tuple[bytes, T]:
        """Call a function that changes the state in place. Return the encoded world and the function's result.

        Args:
            name: The move or the tick, so that sampled checks cover a rare one as well as a frequent one.
        """

    def prepare(self, saved: SavedWorld) -> None:
        """Restore the objects for the next call now, while the host is waiting for the disk anyway."""


def new_working_copy(codec: WorldCodec, observer: Observer) -> WorkingCopy:
    """Return a working copy that has no objects yet."""
    if isinstance(codec, GraphCodec):
        return _GraphCopy(codec, observer)
    assert isinstance(codec, AnnotatedCodec)
    return _AnnotatedCopy(codec, observer)


class _AnnotatedCopy:
    """Gives each call new objects, so there is never anything to undo."""

    def __init__(self, codec: AnnotatedCodec, observer: Observer) -> None:
        self._codec = codec
        self._observer = observer
        self._spare: tuple[SavedWorld, World] | None = None

    def create(self, setup: Callable[[], object]) -> bytes:
        with self._observer.watching_call("setup"), self._observer.watching_rules():
            state = setup()
        model = self._codec.model
        if model.annotation is Any and dataclasses.is_dataclass(state):
            kind = type(state).__name__
            raise UsageError(
                f"the state is a {kind}, which must be declared: write `class {model.name}(Game[{kind}])`"
            )
        return self._capture(World(state))

    def edit[T](self, saved: SavedWorld, change: Callable[[Any], T], name: str = "") -> tuple[bytes, T]:
        world = self._take(saved)
        with self._observer.watching_call(name), self._observer.watching_rules():
            result = change(world.state)
        return self._capture(world), result

    def prepare(self, saved: SavedWorld) -> None:
        with suppress(Mismatch):  # the call that needs the state reports this
            self._spare = saved, self._take(saved)

    def _capture(self, world: World) -> bytes:
        data = self._codec.capture(world)
        self._observer.on_annotated_call(data)
        return data

    def _take(self, saved: SavedWorld) -> World:
        spare, self._spare = self._spare, None
        if spare is not None:
            source, world = spare
            if source.data is saved.data and source.shape == saved.shape:
                return world
        return self._codec.restore(saved)


class _Objects(NamedTuple):
    """The objects that were encoded as `data`, or restored from it."""

    data: bytes
    world: World
    numbering: Numbering


class _GraphCopy:
    """Keeps the objects from one call to the next, because restoring them costs more than encoding them.

    A call takes the objects out of `_ready`, and puts them back only once their encoding has passed every check.
    After a failure, the next call thus restores the last good bytes, just as a new host would.
    """

    def __init__(self, codec: GraphCodec, observer: Observer) -> None:
        self._codec = codec
        self._observer = observer
        self._ready: _Objects | None = None
        self._discarded: _Objects | None = None
        """The objects of a call that has failed. Only the static ones can still be of use."""
        self._trials = Trials(codec)
        self._has_checked_times = False

    def create(self, setup: Callable[[], object]) -> bytes:
        codec = self._codec
        with codec.constants.watching(), self._observer.watching_call("setup"):
            world = World(None, codec.initial_variables())
            with self._observer.watching_rules(), codec.installed(world):
                world.state = setup()
            written = codec.write(world, Numbering())
        codec.check_static(world, written)
        codec.global_objects.check(written.all_objects)
        self._continue_with_copy(written.data, written)  # `setup` may have put global lists in the state
        return written.data

    def edit[T](self, saved: SavedWorld, change: Callable[[Any], T], name: str = "") -> tuple[bytes, T]:
        codec = self._codec
        before = self._take(saved)
        world = before.world
        try:
            with codec.constants.watching(), self._observer.watching_call(name):
                with self._observer.watching_rules(), codec.installed(world):
                    result = change(world.state)
                written = codec.write(world, before.numbering)
        except Exception:
            if before.numbering.static is not None:
                self._discarded = before
            raise
        data = saved.data if written.data == saved.data else written.data  # the caller may keep the old bytes
        objects = written.all_objects
        holds_globals = codec.global_objects.check(objects)
        if codec.is_test or holds_globals:
            # A restored copy imitates a host migration, and keeps later calls from changing the globals.
            has_new_static = self._has_new_static(written, before.data)
            if codec.is_test and has_new_static:
                codec.check_static(world, written)
            static = None if has_new_static else self._reusable_static(written.numbering)
            self._continue_with_copy(data, written, static)
            return data, result
        if data is not saved.data:
            self._trials.check(written)
        self._observer.on_call(written, partial(self._trials.load, data))
        self._ready = _Objects(data, world, written.numbering)
        return data, result

    def prepare(self, saved: SavedWorld) -> None:
        with suppress(Mismatch):  # the call that needs the state reports this
            self._ready = self._take(saved)

    def _take(self, saved: SavedWorld) -> _Objects:
        ready, self._ready = self._ready, None
        if ready is not None and ready.data is saved.data:
            return ready
        return self._reload(saved)

    def _reload(self, saved: SavedWorld) -> _Objects:
        codec = self._codec
        discarded, self._discarded = self._discarded, None
        static = None
        if discarded is not None and discarded.data is saved.data:
            static = self._reusable_static(discarded.numbering)
        loaded = codec.read(saved.data, resolver=codec.resolver_for(saved), static=static)
        self._trials.record(loaded)
        for section in loaded.sections:
            if section is not static:
                codec.constants.mark_used(section.objects)
        if codec.clocked and not self._has_checked_times:
            self._has_checked_times = True
            warn_of_saved_times(values_in_untrusted(saved.data), codec.notices)
        return _Objects(saved.data, codec.world_of(loaded), loaded.numbering)

    def _continue_with_copy(self, data: bytes, written: Written, static: Loaded | None = None) -> None:
        loaded = self._codec.read_trial(data, static=static)
        self._trials.record(loaded)
        self._observer.on_call(written, lambda: loaded)
        self._ready = _Objects(data, self._codec.world_of(loaded), loaded.numbering)

    def _has_new_static(self, written: Written, previous: bytes) -> bool:
        """Return whether the static objects have changed since the `previous` state, or now include a global."""
        if written.static is None:
            return False
        static_data, _ = split_sections_untrusted(previous)
        return written.static.data != static_data or self._codec.global_objects.check(written.static.objects)

    def _reusable_static(self, numbering: Numbering) -> Loaded | None:
        static = numbering.static.reset() if isinstance(numbering.static, StaticSection) else None
        if static is not None:
            self._codec.finish(static)
        return static
