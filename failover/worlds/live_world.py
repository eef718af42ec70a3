"""Stores the world of a server that owns its objects, and that changes them whenever it likes."""

from contextlib import suppress
from functools import partial
from typing import Any

from failover.worlds.annotated.conversion import Mismatch
from failover.worlds.codec import WorldCodec
from failover.worlds.environment.stale_references import StaleReferences
from failover.worlds.format import Numbering
from failover.worlds.graph.writer import Written
from failover.worlds.graph_codec import GraphCodec
from failover.worlds.model import World
from failover.worlds.observer import Observer
from failover.worlds.trials import Trials


class LiveWorld:
    """Encodes successive versions of the program's state, and reads its stored variables where they are.

    Unlike a `WorkingCopy`, it can undo nothing: after a failed `capture`, the program still has the objects that
    caused it. Only one thread at a time may use it.

    The model needs `entries` and `is_live`. Call `restore` on becoming the host, and `capture` only while no other
    thread is changing the state.
    """

    def __init__(self, codec: WorldCodec, observer: Observer) -> None:
        assert isinstance(codec, GraphCodec) and codec.model.is_live
        self._codec = codec
        self._observer = observer
        self._trials = Trials(codec)
        self._stale = StaleReferences(codec.catalog, codec.variables)
        self._numbering = Numbering()
        self._unused_variables: dict[str, Any] = {}
        """Those that an earlier host has stored, and that this program only passes on."""
        self._latest = b""
        """The encoding of the world that was last captured or restored."""
        self._latest_stored = b""
        """The bytes that stand for that world in storage. Loading can reorder a set, which is not a change."""

    def capture(self, state: object) -> bytes:
        """Encode the program's world. Raises Mismatch if the next host could not load it."""
        world = self._world_of(state)
        written = self._write(world)
        self._warn_of_missing_variables(world)
        for problem in self._stale.problems(written):
            self._codec.notices.warn(problem)
        if written.data != self._latest:
            try:
                if not self._latest:
                    self._codec.check_static(world, written)
                self._trials.check(written)
            except Mismatch:
                self._numbering.static = None  # so that the next save checks the static parts again
                raise
            self._warn_of_globals(state, written)
            self._latest = self._latest_stored = written.data
        self._observer.on_save(world, written, partial(self._trials.load, written.data))
        return self._latest_stored

    def restore(self, data: bytes) -> Any:
        """Return a new state, and assign the stored variables. `data` must have this program's shape."""
        loaded = self._codec.read(data)
        self._trials.record(loaded)
        world = self._codec.world_of(loaded)
        shared = {*loaded.numbering.numbers, *map(id, loaded.static.objects if loaded.static else ())}
        unshared = set(map(id, loaded.variables.values())) - shared
        with self._stale.loading():
            self._unused_variables = self._codec.variables.adopt(world.variables, unshared)
        self._numbering = loaded.numbering
        self._codec.constants.accept_changes()  # the client made these, or a server whose saves were refused
        self._latest = data
        if not self._codec.encodes_alike(loaded):
            with suppress(Mismatch):  # the next save reports this
                self._latest = self._write(self._world_of(world.state)).data
        self._latest_stored = data
        self._observer.on_restore()
        return world.state

    def largest_part(self, state: object) -> str:
        return self._codec.largest_part(self._world_of(state))

    def _world_of(self, state: object) -> World:
        return World(state, self._codec.variables.current() | self._unused_variables)

    def _write(self, world: World) -> Written:
        written = self._codec.write(world, self._numbering)
        self._numbering = written.numbering
        return written

    def _warn_of_missing_variables(self, world: World) -> None:
        """In a room, `setup` may create a variable. A server has created them all by its first save."""
        for name in self._codec.variables.names:
            if name not in world.variables:
                private = " (Python stores a private one as _Class__name)" if ".__" in name else ""
                self._codec.notices.warn(
                    f"stored(...) names {name}, which does not exist; correct the name{private}, or give the "
                    "variable an initial value"
                )

    def _warn_of_globals(self, state: object, written: Written) -> None:
        """A server often keeps its world in globals, which it assigns after loading. Those need no warning."""
        parts = [state, *self._codec.variables.current().values()]
        if type(state) is dict:
            parts += state.values()
        elif type(state) is tuple or type(state) is list:
            parts += state
        self._codec.global_objects.check(written.all_objects, reassigned=parts)
