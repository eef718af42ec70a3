"""Checks that this program's rules can continue a saved room, before its member starts and changes the file."""

import shutil
from pathlib import Path
from typing import NamedTuple

from failover import Storage, StorageFailed, WrongVersion
from failover.logs import player_logger
from failover.node.recovery.replay import replay_storage
from failover.rooms import saved
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.versions import CHANGES_VERSION
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.migration import find_loss
from failover.rooms.rules.model import saved_world
from failover.rooms.rules.schema import Schema
from failover.worlds import Loss, SavedWorld

log = player_logger()


class Checked(NamedTuple):
    """A saved room's state."""

    view: RoomView
    world: SavedWorld | None
    """None before the first match."""
    loss: Loss


def check_saved(
    schema: Schema, path: Path, ticket: str | None = None, storage: Storage | Path | None = None
) -> Checked | None:
    """Raise WrongVersion if the rules cannot continue a saved room, and otherwise return its state.

    Returns None if the room is empty, or if the ticket is not for it.
    """
    machine = RoomMachine(schema, on_bug=lambda name, error: None)
    machine.oldest_version = 1
    version = replay_storage(machine, storage or path, ticket) if path.exists() else None
    if version is None:
        return None
    is_replayed = machine.room.is_legacy and (version < CHANGES_VERSION or machine.room.match > 0)
    if is_replayed:
        if version >= CHANGES_VERSION:  # the members have agreed on protocol 2, but not yet converted the room
            summary = saved.read_summary(path)
            version = summary.version if summary else schema.game.version
        if version != schema.game.version:
            raise _unplayable(
                f"it is from version {version} of the game, but this is version {schema.game.version}"
            )
        if machine.legacy.missing:
            raise _unplayable(f"the rules no longer have {machine.legacy.missing}")
    is_from_peer = saved.was_played_with(path, schema.codec.constants_digest, machine.room.version)
    loss = find_loss(schema, machine.room, is_from_peer=is_from_peer)
    if is_replayed:
        _back_up(path, machine.legacy.rejections)
    world = saved_world(machine.room, is_from_peer=is_from_peer) if machine.room.match else None
    return Checked(machine.view(), world, loss)


def _unplayable(problem: str) -> WrongVersion:
    return WrongVersion(
        f"The saved room holds moves instead of their results, because failover 0.2.0 created it, and {problem}. "
        "Open it once with the rules that it was played with. It is unchanged."
    )


def _back_up(path: Path, rejections: int) -> None:
    """Keep a copy of the moves, which the next snapshot or the conversion replaces with their result.

    The log does not record which moves were accepted, so a replay with edited rules can go wrong unnoticed.
    """
    backup = path.with_suffix(".backup")
    temporary = path.with_suffix(".tmp")
    if backup.exists():
        return
    try:
        Path(shutil.copy(path, temporary)).replace(backup)
    except OSError as error:
        raise StorageFailed(f"cannot back up the saved room before converting it: {error}") from None
    if rejections:
        log.warning(
            "the rules rejected %d of the saved room's moves; that is normal if they were rejected when they were "
            "made, but if the game has lost moves because its rules were edited, restore the rules, and copy the "
            "contents of %s to %s on every computer",
            rejections,
            backup,
            path.name,
        )
