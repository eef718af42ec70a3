"""Manages the saved rooms in the user's data directory.

Each room has a storage file, `NAME.db`, and a summary, `NAME.json`, so that menus can list rooms without opening
them.
"""

from __future__ import annotations

import hashlib
import json
import logging
import os
import re
import secrets
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import platformdirs

from failover import StorageFailed
from failover.rooms.game import Game
from failover.rooms.schema import schema_of

log = logging.getLogger("failover")

KEPT_S = 30 * 86_400
FOLDER_VARIABLE = "FAILOVER_ROOMS"


@dataclass(frozen=True)
class SavedRoom:
    """A room on this computer that `resume_room` can reopen."""

    path: Path
    """The room's storage file."""
    name: str
    """The name under which this player joined."""
    players: tuple[str, ...]
    """The names of all players, in seat order."""
    code: str
    """The room's short code when it was last open."""
    saved_at: float
    """When the room was last open, as a Unix time."""


def saved_rooms(game: type[Game[Any]]) -> list[SavedRoom]:
    """Return the rooms of this game and version that can be resumed on this computer, newest first.

    A room is saved while it is open, so the list includes rooms that another process is using. It is deleted when
    the player leaves it, or after 30 days without use. The rooms are kept in the user's data directory, or in the
    folder that the environment variable `FAILOVER_ROOMS` names.
    """
    schema_of(game)
    rooms = []
    for summary in _folder(game).glob("*.json"):
        with suppress(OSError, ValueError, KeyError, TypeError):  # deleted meanwhile, or not one of our files
            values, path = json.loads(summary.read_bytes()), summary.with_suffix(".db")
            if values["version"] == game.version and path.exists():
                rooms.append(
                    SavedRoom(path, values["name"], tuple(values["players"]), values["code"], _used_at(path))
                )
    return sorted(rooms, key=lambda room: room.saved_at, reverse=True)


def new_path(game: type[Game[Any]]) -> Path:
    """Return the path for a new room's storage file, and delete the game's expired rooms."""
    folder = _folder(game)
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise StorageFailed(f"cannot save rooms: {error}; set {FOLDER_VARIABLE} to a writable folder") from None
    for path in folder.glob("*.db"):
        with suppress(OSError, ValueError):  # another process deleted the room meanwhile
            if time.time() - _used_at(path) > KEPT_S:
                delete(path)
    return folder / f"{secrets.token_hex(8)}.db"


def write_summary(path: Path, game: Game[Any], name: str, players: list[str], code: str) -> None:
    """Replace a room's summary. A failure is only logged, because the game can continue without the summary."""
    temporary = path.with_suffix(".tmp")
    try:
        values = {"version": game.version, "name": name, "players": players, "code": code}
        temporary.write_text(json.dumps(values), encoding="utf-8")
        temporary.replace(path.with_suffix(".json"))
    except OSError as error:
        log.warning("cannot update the list of saved rooms: %s", error)


def delete(path: Path) -> None:
    """Delete all files of a room. A file that cannot be deleted now is deleted when it expires."""
    for file in _files(path):
        with suppress(OSError):
            file.unlink()


def _files(path: Path) -> list[Path]:
    return list(path.parent.glob(f"{path.stem}.*"))


def _used_at(path: Path) -> float:
    return max(file.stat().st_mtime for file in _files(path))


def _folder(game: type[Game[Any]]) -> Path:
    root = os.environ.get(FOLDER_VARIABLE) or platformdirs.user_data_path("failover-rooms", appauthor=False)
    # The hash separates ids that differ only in case or in characters that file names cannot contain.
    readable = re.sub(r"[^a-z0-9]+", "-", game.id.lower())[:48]
    return Path(root) / f"{readable}-{hashlib.sha256(game.id.encode()).hexdigest()[:8]}"
