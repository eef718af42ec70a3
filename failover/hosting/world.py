"""Describes a game with its own server to the room, and converts its world to and from bytes."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeVar

from failover import UsageError
from failover.rooms.game import Game, GameContext
from failover.rooms.objects.encoding import Numbering
from failover.rooms.objects.outside import label_of, variables
from failover.rooms.objects.variables import WholeState
from failover.rooms.objects.writer import Written
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.object_store import TRIAL_OBJECTS_MIN, TRIAL_TIME_SHARE, ObjectStore
from failover.rooms.values.conversion import Mismatch
from failover.state.application import APPLICATION_ID_SIZE_MAX, checked_application_id

T = TypeVar("T")

TRIAL_GROWTH = 1.25
"""A large world gets another trial load only after it has grown by this factor, instead of in every frame."""
ID_SUFFIX = "+hosting"
"""Keeps the players and saves of an ordinary room with the same id apart, because its rules would run on them."""


class _HostedGame(Game[Any]):
    min_players = 1
    join_in_progress = True

    def setup(self, ctx: GameContext) -> None:
        """The first save starts the match, so this is never called."""


def game_class(game_id: str, **attributes: object) -> type[Game[Any]]:
    """Return a `Game` whose name and module make the room's error messages point to the program's call."""
    size_max = APPLICATION_ID_SIZE_MAX - len(ID_SUFFIX)
    if not isinstance(game_id, str) or not 0 < len(game_id) <= size_max:
        raise UsageError(
            f'game_id must have 1 to {size_max} characters, as in "org.example.arena", got {game_id!r:.120}'
        )
    attributes |= {"id": checked_application_id(game_id) + ID_SUFFIX, "__module__": "__main__"}
    return type("share_hosting", (_HostedGame,), attributes)


class WorldStore(ObjectStore):
    """The program owns the objects and the stored variables, so the room's thread must leave them alone.

    Only one thread at a time may call `capture` or `restore`.
    """

    def __init__(self, game: type[Game[Any]], annotation: Any, entries: list[object], *, is_strict: bool) -> None:
        super().__init__(game, annotation, entries, is_strict=is_strict)
        self._numbering = Numbering()
        self._unused_variables: dict[str, Any] = {}
        self._loadable_forms: set[bytes] = set()
        self._trial_size: float = TRIAL_OBJECTS_MIN
        self._owner_sizes: list[int] = []
        self._latest = b""
        """The encoding of the world that was last captured or restored."""
        self._latest_stored = b""
        """The bytes that stand for that world in the room. Loading can reorder a set, which is not a change."""

    def capture(self, world: object) -> bytes:
        """Encode the program's world. Raises Mismatch if the next host could not load it."""
        written = self._write_world(world)
        self._warn_of_unsaved_variables()
        if written.data != self._latest:
            try:
                if not self._latest:
                    self._check_static(self._whole_world(world), written)
                self._check_loadable(written)
            except Mismatch:
                self._numbering.static = None  # so that the next save checks the static parts again
                raise
            self._warn_of_globals(world, written)
            self._latest = self._latest_stored = written.data
        return self._latest_stored

    def restore(self, data: bytes) -> Any:
        """Return a new world, and assign the stored variables. The room has already migrated `data`."""
        loaded = self._read(data)
        whole = self._whole(loaded)
        self._unused_variables = self.variables.adopt(whole.variables)
        self._numbering = loaded.numbering
        self._constants.accept_changes()  # the client made these, or a server whose saves were refused
        self._latest = data
        with suppress(Mismatch):  # the next save reports this
            self._latest = self._write_world(whole.state).data
        self._latest_stored = data
        return whole.state

    def edit(self, room: RoomState, change: Callable[[Any], T]) -> tuple[bytes, T]:
        """Run one of the default hooks, such as `on_join`, which need no state."""
        return room.game, change(None)

    def prepare(self, room: RoomState) -> None:
        """Do nothing, because the room keeps no objects."""

    def dump(self, state: object) -> bytes:
        """Encode a migrated world. Unlike a room, this cannot tell which attributes belong to drawing code."""
        assert isinstance(state, WholeState)
        self._constants.accept_changes()
        data = self._write(state, Numbering()).data
        self._read(data, TRIAL_TIME_SHARE)
        return data

    def largest_part_of(self, world: object) -> str:
        """Like `largest_part`, for the program's world."""
        return self._advice.largest_part(self._whole_world(world), self._constants.largest())

    def _whole_world(self, world: object) -> WholeState:
        return WholeState(world, self.variables.current() | self._unused_variables)

    def _write_world(self, world: object) -> Written:
        written = self._write(self._whole_world(world), self._numbering)
        self._numbering = written.numbering
        return written

    def _check_loadable(self, written: Written) -> None:
        forms = {form for each in (written, written.static) if each for form in each.numbering.codes}
        size = len(written.all_objects)
        if written.is_delicate or size >= self._trial_size or not forms <= self._loadable_forms:
            self._try_loading(written.data)
            self._loadable_forms.update(forms)
            self._trial_size = max(self._trial_size, TRIAL_GROWTH * size)

    def _warn_of_unsaved_variables(self) -> None:
        """A room's tests find these, but no test runs a game's own server."""
        sizes = [len(vars(each.owner)) for each in self._catalog.stored]
        if sizes == self._owner_sizes:
            return
        self._owner_sizes = sizes
        for entry in self._catalog.stored:
            for name in sorted(set(entry.names) - vars(entry.owner).keys()):
                self._notices.warn(
                    f"stored(...) names {label_of(entry.owner, name)}, which does not exist; correct the name, or "
                    "give the variable an initial value"
                )
            if entry.names:
                continue
            for name in variables(self._catalog, entry.owner):
                if not name.isupper() and not self.variables.includes(entry.owner, name):
                    self._notices.warn(
                        f"{label_of(entry.owner, name)} is not saved, because it did not exist when the game was "
                        "opened; give it an initial value, or name it in stored(...)"
                    )

    def _warn_of_globals(self, world: object, written: Written) -> None:
        """A server often keeps its world in globals, which it assigns after loading. Those need no warning."""
        parts = [world, *self.variables.current().values()]
        if type(world) is dict:
            parts += world.values()
        elif type(world) is tuple or type(world) is list:
            parts += world
        self._globals.check(written.all_objects, reassigned=parts)
