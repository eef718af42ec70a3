"""Carries a room's state over to the rules that this program has, after they were edited or updated."""

from __future__ import annotations

import logging
from dataclasses import replace

from failover import WrongVersion
from failover.rooms.conversion import Mismatch, decode_untrusted, thaw
from failover.rooms.schema import Schema
from failover.rooms.state import RoomState

log = logging.getLogger("failover")


def migrated(schema: Schema, room: RoomState) -> RoomState:
    """Return the room with a state that fits these rules. Only the host calls this, because it runs `migrate`.

    Raises:
        WrongVersion: The state does not fit, or is from a newer version.
    """
    game = schema.game
    if (room.version, room.shape) == (game.version, schema.state.shape):
        return room
    check_readable(schema, room, allows_older=True)
    updated = replace(room, version=game.version, shape=schema.state.shape, revision=room.revision + 1)
    if not room.match:
        return updated
    dropped: list[str] = []
    try:
        if _needs_migrate(schema, room):
            data = thaw(decode_untrusted(room.game))
            returned = game.migrate(data, room.version)
            state = schema.state.adapt(data if returned is None else returned, dropped.append)
        else:
            state = schema.load(room, dropped.append)
        updated = schema.store(updated, state)
    except Mismatch as error:
        raise _misfit(schema, room, error) from None
    except Exception as error:
        problem = f"{schema.qualified('migrate')} raised {type(error).__name__}: {error}"
        log.exception("%s raised an exception", schema.qualified("migrate"))
        raise _misfit(schema, room, problem) from error
    for path in dropped:
        log.warning("dropped %s from the room, because the game no longer has that field", path)
    return updated


def check_readable(schema: Schema, room: RoomState, *, allows_older: bool = False) -> None:
    """Raise WrongVersion unless these rules can use the room's state, without running any of them.

    Args:
        allows_older: Whether the state may be from an older version, because it is about to be migrated.
    """
    version = schema.game.version
    versions = f"The room uses version {room.version} of the game, but this computer has version {version}."
    if room.version > version:
        raise WrongVersion(f"{versions} Update the game.")
    if 0 < room.version < version and not allows_older:
        raise WrongVersion(f"{versions} The other players must update the game.")
    if room.match and room.shape != schema.state.shape and not _needs_migrate(schema, room):
        try:
            schema.load(room)
        except Mismatch as error:
            raise _misfit(schema, room, error) from None


def _needs_migrate(schema: Schema, room: RoomState) -> bool:
    return schema.has_migrate and 0 < room.version < schema.game.version


def _misfit(schema: Schema, room: RoomState, problem: object) -> WrongVersion:
    version, name = schema.game.version, type(schema.game).__name__
    if _needs_migrate(schema, room):
        remedy = f"Correct {name}.migrate."
    elif room.is_legacy:
        remedy = "Open it once with the rules that it was played with."
    elif room.version < version:
        remedy = f"Define {name}.migrate to convert it."
    else:
        remedy = f"Set version = {version + 1} and define {name}.migrate to convert it."
    return WrongVersion(
        f"The room's state, from version {room.version or version} of the game, does not fit version {version}: "
        f"{problem}. {remedy} The saved game is unchanged."
    )
