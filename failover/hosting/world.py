"""Describes a game with its own server to the room, and converts its world to and from bytes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from failover import UsageError
from failover.rooms.game import Game, GameContext
from failover.rooms.objects.encoding import Numbering
from failover.rooms.objects.variables import WholeState
from failover.rooms.objects.writer import Written
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.object_store import TRIAL_OBJECTS_MIN, TRIAL_TIME_SHARE, ObjectStore
from failover.state.application import APPLICATION_ID_SIZE_MAX, checked_application_id

T = TypeVar("T")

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
        self._latest = b""
        """The encoding of the world that was last captured or restored."""
        self._latest_stored = b""
        """The bytes that stand for that world in the room. Loading can reorder a set, which is not a change."""

    def capture(self, world: object) -> bytes:
        """Encode the program's world. Raises Mismatch if the next host could not load it."""
        written = self._write_world(world)
        if written.data != self._latest:
            self._check_loadable(written)
            self._warn_of_globals(world, written)
            self._latest = self._latest_stored = written.data
        return self._latest_stored

    def restore(self, data: bytes) -> Any:
        """Return a new world, and assign the stored variables. The room has already migrated `data`."""
        loaded = self._read(data)
        whole = self._whole(loaded)
        self._unused_variables = self.variables.adopt(whole.variables)
        self._numbering = loaded.numbering
        self._latest = self._write_world(whole.state).data
        self._latest_stored = data
        return whole.state

    def edit(self, room: RoomState, change: Callable[[Any], T]) -> tuple[bytes, T]:
        """Run one of the default hooks, such as `on_join`, which need no state."""
        return room.game, change(None)

    def prepare(self, room: RoomState) -> None:
        """Do nothing, because the room keeps no objects."""

    def dump(self, state: object) -> bytes:
        """Encode a migrated world. A constant that has changed is not taken for the work of drawing code."""
        assert isinstance(state, WholeState)
        data = self._write(state, Numbering()).data
        self._read(data, TRIAL_TIME_SHARE)
        return data

    def _write_world(self, world: object) -> Written:
        whole = WholeState(world, self.variables.current() | self._unused_variables)
        written = self._write(whole, self._numbering)
        self._numbering = written.numbering
        return written

    def _check_loadable(self, written: Written) -> None:
        forms = written.numbering.codes.keys()
        if written.is_delicate or len(written.objects) >= TRIAL_OBJECTS_MIN or not forms <= self._loadable_forms:
            self._read(written.data, TRIAL_TIME_SHARE)
            self._loadable_forms.update(forms)

    def _warn_of_globals(self, world: object, written: Written) -> None:
        """A server often keeps its world in globals, which it assigns after loading. Those need no warning."""
        parts = [world]
        if type(world) is dict:
            parts += world.values()
        elif type(world) is tuple or type(world) is list:
            parts += world
        self._globals.check(written.objects, reassigned=parts)
