"""Carries a room's state and lobby over to the rules that this program has, after they were edited or updated.

Only the host rewrites the state, and it always starts with `migrated`. So that is the one place that must keep an
outdated copy of the game from dropping values. The other checks tell its player sooner.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from hashlib import blake2b
from typing import Any, NamedTuple

from failover import WrongVersion
from failover.logs import player_logger
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.model import saved_world
from failover.rooms.rules.saved_calls import SavedCalls
from failover.rooms.rules.saved_types import recorded_layout, saved_lobby_layout
from failover.rooms.rules.schema import Schema
from failover.worlds import (
    Loss,
    OnDrop,
    OpaqueCodec,
    StaticCache,
    Unreadable,
    World,
    using_clock,
)
from failover.worlds.annotated.conversion import Converter, Mismatch, decode_untrusted, encode
from failover.worlds.annotated.layouts import added_fields, describe_rename
from failover.worlds.failures import describe, is_interruption

log = player_logger()

DROPS_SHOWN_MAX = 3


class _Part(NamedTuple):
    """The match's state or the lobby, as a room has stored it."""

    name: str
    migrate: str
    """The name of the game's method that converts this part."""
    data: bytes
    is_current: bool
    """Whether it was stored under the types that the game has now."""
    load: Callable[..., Any]
    convert: Callable[[RoomState, Callable[[Any], Any], OnDrop], Any]
    store: Callable[[RoomState, Any], RoomState]


def _parts(schema: Schema, room: RoomState, *, is_from_peer: bool = False) -> Iterator[_Part]:
    def convert_state(room: RoomState, convert: Callable[[Any], Any], on_drop: OnDrop) -> World:
        return schema.codec.migrate(saved_world(room, is_from_peer=is_from_peer), convert, on_drop)

    if room.match:
        yield _Part(
            "state",
            "migrate",
            room.game,
            schema.codec.is_native(saved_world(room)),
            partial(schema.load_world, is_from_peer=is_from_peer),
            convert_state,
            schema.store,
        )
    if schema.lobby is not None:
        yield _Part(
            "lobby",
            "migrate_lobby",
            room.lobby,
            room.lobby_shape == schema.lobby.shape,
            schema.load_lobby,
            partial(_convert_lobby, schema.lobby),
            schema.store_lobby,
        )


def _convert_lobby(converter: Converter, room: RoomState, convert: Callable[[Any], Any], on_drop: OnDrop) -> Any:
    layout = saved_lobby_layout(room, converter)
    return converter.adapt(convert(converter.thaw(decode_untrusted(room.lobby), layout)), on_drop)


def _run_migrate(method: Callable[[Any, int], Any], version: int, data: Any) -> Any:
    returned = method(data, version)
    return data if returned is None else returned


def migrated(
    schema: Schema,
    room: RoomState,
    *,
    is_from_peer: bool = False,
    droppable: str = "",
    follows_older_library: bool = False,
) -> RoomState:
    """Return the room with a state that fits these rules. Only the host calls this, because it runs `migrate`.

    Args:
        is_from_peer: See `SavedWorld.is_from_peer`.
        droppable: The `state_digest` of a state from which values may be dropped without a higher version.
        follows_older_library: Whether the previous host has failover 0.7.0, and was running until now.

    Raises:
        WrongVersion: The state does not fit, or is from a newer version.
    """
    game = schema.game
    parts = list(_parts(schema, room, is_from_peer=is_from_peer))
    calls = _calls(schema, room)
    is_current = (room.version, room.shape, room.types) == (game.version, schema.codec.shape, calls.new_types())
    if is_current and all(part.is_current for part in parts) and not calls.dropped():
        if saved_world(room).has_adapters() or saved_world(room).needs_python_315():
            # The shape does not cover an adapter's code, and a host that cannot load would reject every move.
            load_for_player(schema, room)
        return room
    is_older = room.version < game.version
    lost = check_readable(schema, room, allows_older=is_older, is_from_peer=is_from_peer) + calls.dropped()
    if lost and not is_older and state_digest(room) != droppable:
        raise WrongVersion(describe_drops(lost))
    added = added_fields(recorded_layout(room, "state"), schema.codec.layout) + _added_to_lobby(schema, room)
    is_extended = not is_older and (room.is_extended or (follows_older_library and bool(added)))
    updated = calls.converted()
    updated = replace(updated, version=game.version, shape=schema.codec.shape, revision=room.revision + 1)
    additions = {} if is_older else dict(Counter(room.additions) + Counter(added))
    updated = replace(updated, is_extended=is_extended, additions=additions)
    dropped: list[str] = []
    for part in parts:
        try:
            if _needs_migrate(schema, room, part):
                convert = partial(_run_migrate, getattr(game, part.migrate), room.version)
                with using_clock(lambda: room.clock.read(room.time)):
                    value = part.convert(room, convert, dropped.append)
            else:
                value = part.load(room, dropped.append)
            updated = part.store(updated, value)
        except Mismatch as error:
            raise _misfit(schema, room, part, error) from None
        except BaseException as error:
            if is_interruption(error):
                raise
            problem = f"{schema.qualified(part.migrate)} raised {describe(error)}"
            log.exception("%s raised an exception", schema.qualified(part.migrate))
            raise _misfit(schema, room, part, problem) from error
    for path in dropped:
        log.warning("dropped %s from the room, because the game no longer has that field", path)
    return updated


def find_loss(schema: Schema, room: RoomState, *, is_from_peer: bool) -> Loss:
    """Return what `migrated` would lose of a saved room. Raises WrongVersion if the room does not fit."""
    dropped = check_readable(schema, room, allows_older=True, is_from_peer=is_from_peer)
    if room.is_legacy:  # its moves have just been replayed with these types
        return Loss()
    parts = list(_parts(schema, room))
    rename = ""
    for part in parts:
        if room.version == schema.game.version and not part.is_current and not rename:
            gone = [each for each in dropped if each.startswith("lobby") == (part.name == "lobby")]
            if part.name == "state":
                problem = schema.codec.find_rename(saved_world(room), gone)
            else:
                problem = describe_rename(gone, _added_to_lobby(schema, room))
            rename = problem and str(_misfit(schema, room, part, problem))
    is_migrating = any(_needs_migrate(schema, room, part) for part in parts)
    return Loss(dropped + _calls(schema, room).dropped(), rename, is_migrating)


def _added_to_lobby(schema: Schema, room: RoomState) -> list[str]:
    if schema.lobby is None:
        return []
    return added_fields(recorded_layout(room, "lobby"), schema.lobby.layout)


def dropped_by_host(schema: Schema, before: RoomState, after: RoomState) -> list[str]:
    """Return the fields that a change has dropped, although this program has them and the version is the same.

    The host then has failover 0.7.0, or has taken an older copy of the game for an edit. If `after` is from a
    snapshot, a later host may have added the field again.
    """
    if (before.types, before.additions) == (after.types, after.additions) or before.version != after.version:
        return []
    parts = []
    if before.match == after.match:
        parts.append(("state", schema.codec.layout, before.game, after.game))
    if schema.lobby is not None:  # it outlasts a match
        parts.append(("lobby", schema.lobby.layout, before.lobby, after.lobby))
    dropped = []
    for name, layout, old, new in parts:
        for path in added_fields(recorded_layout(after, name), layout):
            key = encode(path.rpartition(".")[2])
            if key in old and key not in new:
                dropped.append(path)
        unknown = added_fields(recorded_layout(before, name), layout)
        for path in Counter(after.additions) - Counter(before.additions):
            if path not in unknown and encode(path.rpartition(".")[2]) in old:
                dropped.append(path)
    return list(dict.fromkeys(dropped))


def state_digest(room: RoomState) -> str:
    """Identify the values that the game's types describe."""
    timers = [(each.name, each.arguments) for each in room.timers]
    return blake2b(encode([room.game, room.lobby, timers]), digest_size=16).hexdigest()


def describe_drops(paths: Sequence[str]) -> str:
    """Return the error for a player whose copy of the game cannot hold these values."""
    shown = ", ".join(paths[:DROPS_SHOWN_MAX])
    if len(paths) > DROPS_SHOWN_MAX:
        shown += f" and {len(paths) - DROPS_SHOWN_MAX} more"
    return (
        f"The players' copies of the game differ: this computer's has no place for {shown}. Install the same "
        "release of the game as the other players, and join again."
    )


def check_readable(
    schema: Schema, room: RoomState, *, allows_older: bool = False, is_from_peer: bool = False
) -> list[str]:
    """Raise WrongVersion unless these rules can use the room's state, without running any of them.

    Returns the paths of the values in the state and the lobby that loading drops.

    Args:
        allows_older: Whether the state may be from an older version, because it is about to be migrated.
            The error then advises the game's author. Otherwise, it advises a player in a running room.
        is_from_peer: See `SavedWorld.is_from_peer`.
    """
    version = schema.game.version
    versions = f"{schema.describe_version(room.version)}, but this computer has version {version}."
    if room.version > version:
        raise WrongVersion(f"{versions} Update the game.")
    if 0 < room.version < version and not allows_older:
        raise WrongVersion(f"{versions} The other players must update the game.")
    _check_server_kind(schema, room)
    dropped = check_contents(schema, room, allows_older=allows_older, is_from_peer=is_from_peer)
    try:
        _calls(schema, room).check()
    except Mismatch as error:
        if not allows_older:
            raise _differs_from_host(schema, error) from None
        raise WrongVersion(
            f"A running timer does not fit version {version} of the game: {error}. Keep the earlier type of that "
            "parameter, or open the room once with the rules that it was played with. The saved game is unchanged."
        ) from None
    return dropped


def check_contents(
    schema: Schema, room: RoomState, *, allows_older: bool = False, is_from_peer: bool = False
) -> list[str]:
    """Check only the state and the lobby, which are what a player reads. See `check_readable`."""
    dropped: list[str] = []
    for part in _parts(schema, room, is_from_peer=is_from_peer):
        if not part.is_current and not _needs_migrate(schema, room, part):
            if part.name == "state":
                _check_pygame(schema, room)
            try:
                part.load(room, on_drop=dropped.append)
            except Mismatch as error:
                if not allows_older:
                    raise _differs_from_host(schema, error) from None
                raise _misfit(schema, room, part, error) from None
    return dropped


def load_for_player(schema: Schema, room: RoomState, cache: StaticCache | None = None) -> World:
    """Return a copy of a running room's state. Raises WrongVersion if this computer cannot load it."""
    try:
        return schema.load_world(room, cache=cache)
    except Mismatch as error:
        raise _differs_from_host(schema, error) from error


def _check_server_kind(schema: Schema, room: RoomState) -> None:
    """A game with a server script and one without it share their id, so that a new version keeps its saves."""
    had_script = room.shape == OpaqueCodec.shape
    has_script = isinstance(schema.codec, OpaqueCodec)
    if had_script and not has_script:
        raise WrongVersion(
            "This game was played with a release that passes `server` to share_hosting, which this one does not. "
            "Install that release. The saved game is unchanged."
        )
    if has_script and not had_script and room.version == schema.game.version:
        raise WrongVersion(
            "This game was played with a release that does not pass `server` to share_hosting. Install the same "
            f"release as the other players, or if you have just added `server`, set version={room.version + 1}. "
            "The saved game is unchanged."
        )


def _check_pygame(schema: Schema, room: RoomState) -> None:
    if saved_world(room).needs_pygame_ce():
        raise WrongVersion(
            f"The {schema.noun} uses pygame-ce, but this computer has pygame, whose objects differ. Run "
            "`pip uninstall pygame`, and then `pip install pygame-ce`."
        )


def _differs_from_host(schema: Schema, error: Mismatch) -> WrongVersion:
    problem = str(error).partition("; ")[0]  # the rest explains to the author how to convert a saved room
    return WrongVersion(
        f"This computer's copy of the game does not fit the {schema.noun}: {problem}. Install the same release of "
        "the game and its libraries as the other players, and join again."
    )


def _calls(schema: Schema, room: RoomState) -> SavedCalls:
    is_migrating = any(_needs_migrate(schema, room, part) for part in _parts(schema, room))
    return SavedCalls(schema, room, trusts_positions=is_migrating)


def _needs_migrate(schema: Schema, room: RoomState, part: _Part) -> bool:
    return bool(part.data) and schema.overrides(part.migrate) and 0 < room.version < schema.game.version


def _misfit(schema: Schema, room: RoomState, part: _Part, problem: object) -> WrongVersion:
    version = schema.game.version
    if schema.explain_misfit is not None:
        return schema.explain_misfit(room.version or version, problem)
    method = schema.qualified(part.migrate)
    ending = "The saved game is unchanged."
    if room.version == version:  # joining again also opens a saved room
        ending = f"If you have not edited the game, install the release that the other players have. {ending}"
    if isinstance(problem, Unreadable):
        return WrongVersion(f"The room does not fit the game's classes: {problem}. {ending}")
    if _needs_migrate(schema, room, part):
        remedy = f"Correct {method}."
    elif room.is_legacy:
        remedy = "Open it once with the rules that it was played with, and with annotations that fit its values."
    elif room.version < version:
        remedy = f"Define {method} to convert it."
    else:
        remedy = f"Set version = {version + 1} and define {method} to convert it."
    return WrongVersion(
        f"The room's {part.name}, from version {room.version or version} of the game, does not fit version "
        f"{version}: {problem}. {remedy} {ending}"
    )
