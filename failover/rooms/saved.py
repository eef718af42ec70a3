"""Manages the saved rooms in the user's data directory.

Each room has a storage file, `NAME.db`, and a summary, `NAME.json`, so that menus can list rooms without opening
them. A summary that is lost is rebuilt from the storage file.

Only a room that has ended, or that the player has left, ever expires. Other players may be unable to resume
without this copy, which can hold the only vote and the latest moves. So a room that the player left without their
confirmation is only hidden at first, by the file `NAME.hidden`. Releases up to 0.7.0 wrote an empty one, and also
did so for a room that was merely unused, so an empty one means nothing.

A game that the player gave up is an archive, `NAME.db.*.archive`. It outlasts the room, together with the
summary, and becomes a room of its own when it is resumed.
"""

import hashlib
import json
import os
import re
import secrets
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Literal

import platformdirs

from failover import FailoverError, Storage, StorageFailed, StorageInUse
from failover.logs import player_logger
from failover.node.bootstrap.archives import Archive, archive_storage, archives_in, delete_archive
from failover.rooms import salvage
from failover.rooms.codes import TICKET_PREFIX, key_of
from failover.rooms.game import Game
from failover.rooms.rules.schema import schema_of
from failover.storage.file_lock import is_locked

log = player_logger()

RECENT_S = 86_400
LISTED_S = 30 * 86_400
"""How long a game that has ended is listed after its last use."""
HIDDEN_S = 365 * 86_400
"""How long a game that has ended, or that the player has left, is kept after its last use."""
UNKNOWN_NAME = "Unknown player"
ORPHANS_MAX = 16
"""How many archives are kept for each game after their rooms have been deleted."""
FOLDER_VARIABLE = "FAILOVER_ROOMS"
_ANY_NAME = "[!.]*"
"""On another file system, macOS keeps a file's attributes in `._NAME`, which other systems then copy along."""


@dataclass(frozen=True)
class SavedRoom:
    """A room on this computer that `resume_room` can reopen."""

    path: Path
    """The room's storage file."""
    name: str
    """The name under which this player joined."""
    players: tuple[str, ...]
    """The names of the players who have not left for good, in seat order."""
    code: str
    """The room's short code when it was last open."""
    saved_at: float
    """When the room was last open, as a Unix time."""
    has_ended: bool = False
    """Whether resuming only shows a result: a script has ended the game, or a match without a lobby is over."""
    played_at: float | None = None
    """When the room last had a host, if it has since been opened without finding one."""
    kind: Literal["saved", "given up", "left", "damaged", "newer"] = "saved"
    """The default list has only "saved" rooms. "newer" means that the room has a later `Game.version`."""
    may_be_needed: bool = False
    """Whether other computers were in the game. They may need this copy to resume with all of the moves."""

    def delete(self) -> None:
        """Delete this copy for good. The other players are not notified, so they may wait for this one.

        Raises:
            StorageInUse: The room is open on this computer.
            StorageFailed: The file cannot be deleted.
        """
        if is_locked(self.path):
            raise StorageInUse("This game is open on this computer. Close it before you delete it.")
        archive = _archive_at(self.path)
        try:
            self.path.unlink(missing_ok=True)
        except OSError as error:
            raise StorageFailed(f"cannot delete {self.path}: {error.strerror}") from None
        if self.path.suffix == ".db":
            delete(self.path)
        elif archive is not None:
            delete_archive(archive)
            if not archive.storage.exists():
                delete(archive.storage)

    def was_interrupted(self) -> bool:
        """Return whether the room was played in the last 24 hours, has not ended, and is not open now."""
        is_recent = time.time() - (self.played_at or self.saved_at) < RECENT_S
        return is_recent and not self.has_ended and not is_locked(self.path)


@dataclass(frozen=True)
class Summary:
    """The contents of `NAME.json`."""

    version: int
    """The `Game.version` with which the room last connected."""
    name: str
    players: tuple[str, ...] = ()
    code: str = ""
    keys: frozenset[str] = frozenset()
    """The `key_of` every code and ticket that is known to have led to the room."""
    constants: str = ""
    """The `WorldCodec.constants_digest` with which this computer last read the world as a peer's, or "".

    The storage file describes only the host's constants, which can differ from this computer's without any edit.
    """
    had_other_constants: bool = False
    """Whether `constants` has ever changed, so that it may not apply to the room's archives."""
    may_predate_constants: bool = False
    """Whether the world may be older than `constants`, which failover 0.6.0 replaced whenever the room opened."""
    ending: str = ""
    """`RoomState.ending`, once it is committed. Without a host, the storage file does not show that."""
    is_over: bool = False
    """Whether the match is over, and no lobby holds its result for the next one."""
    played_at: float | None = None
    """See `SavedRoom`. The files' times cannot show this, because opening the room changes them."""
    has_peers: bool | None = None
    """Whether other computers were in the room, or None if an older release wrote the summary."""
    private_key: str = field(default="", repr=False)
    """The member's key, in hex. If the storage file is damaged, this proves whose seat it was; see `salvage`."""
    former_key: str = field(default="", repr=False)
    """The `private_key` of the damaged room that this one replaces, until that member has left the cluster."""
    is_damaged: bool = False
    """Whether the storage file is known to be unusable, and is kept only in case it can be repaired."""
    is_copy_archived: bool = False
    """Whether the storage file is a copy that must never run, and has been archived as a separate game."""
    types: str = ""
    """Identifies the types with which this computer last opened the room, if they are known; see `edits`."""
    droppable: str = ""
    """The `state_digest` of a state that has been archived, and from which an edit may thus drop values."""
    reported_drop: int = 0
    """The index of the latest `Drop` that needs no further report."""

    @property
    def has_ended(self) -> bool:
        return bool(self.ending) or self.is_over

    @property
    def identifies_room(self) -> bool:
        """Whether `keys` shows which tickets lead to the room. Older summaries have only a code."""
        return any(key.startswith(TICKET_PREFIX) for key in self.keys)

    def describe(self, noun: str) -> str:
        """Name the room in a message."""
        return f"{self.name}'s saved {noun} {self.code}".strip()

    def with_keys(self, *keys: str) -> Summary:
        """Return the summary with more keys. Empty ones are skipped."""
        return replace(self, keys=self.keys | {key for key in keys if key})

    def with_constants(self, constants: str) -> Summary:
        """Return the summary with the `constants` that apply to the room's current world."""
        had_others = self.had_other_constants or constants != self.constants
        return replace(self, constants=constants, had_other_constants=had_others, may_predate_constants=False)


def saved_rooms(game: type[Game[Any]], *, given_up: bool = False, everything: bool = False) -> list[SavedRoom]:
    """Return this game's rooms that can be resumed on this computer, newest first.

    The list includes rooms that an earlier `Game.version` saved, and rooms that another process has open. A room
    drops out only when the player leaves or deletes it, or 30 days after the last use of a game that has ended.

    The rooms are kept in the user's data directory, or in the folder that the environment variable
    `FAILOVER_ROOMS` names.

    Args:
        game: Your `Game` subclass.
        given_up: List the copies with moves that were given up for another copy instead, as with `Room.rejoin`,
            those from which the player was kicked, and those from before an edit that dropped a value. Resuming
            one turns it into an ordinary saved room, with a new code.
        everything: List every copy on this computer, for a screen that can delete them; see `SavedRoom.kind`.
    """
    schema_of(game)
    if given_up and not everything:
        return _given_up_rooms(game)
    rooms = [_saved_room(game, path, summary, used_at) for used_at, path, summary in all_rooms(game)]
    if everything:
        return sorted(rooms + _given_up_rooms(game), key=lambda room: room.saved_at, reverse=True)
    oldest = time.time() - LISTED_S
    return [each for each in rooms if each.kind == "saved" and (not each.has_ended or each.saved_at > oldest)]


def _saved_room(game: type[Game[Any]], path: Path, summary: Summary, used_at: float) -> SavedRoom:
    room = SavedRoom(
        path, summary.name, summary.players, summary.code, used_at, summary.has_ended, summary.played_at
    )
    if summary.is_damaged:
        return replace(room, kind="damaged")
    has_peers = len(summary.players) != 1 if summary.has_peers is None else summary.has_peers
    room = replace(room, may_be_needed=has_peers and not summary.has_ended)
    if summary.version > game.version:
        return replace(room, kind="newer")
    return replace(room, kind="left") if _was_left(path) else room


def _given_up_rooms(game: type[Game[Any]]) -> list[SavedRoom]:
    rooms = []
    for archive in _played_archives(_folder(game)):
        summary = read_summary(archive.storage)
        if summary is not None and summary.version <= game.version:
            with suppress(OSError):  # another process resumed the archive meanwhile
                saved_at = archive.path.stat().st_mtime
                room = SavedRoom(archive.path, summary.name, summary.players, "", saved_at, kind="given up")
                rooms.append(replace(room, may_be_needed=len(summary.players) > 1))
    return sorted(rooms, key=lambda room: room.saved_at, reverse=True)


def _played_archives(folder: Path) -> list[Archive]:
    return [each for each in archives_in(folder) if each.has_play]


def archive_of(room: SavedRoom) -> Archive | None:
    """Return the archive if a room is one that was given up."""
    return _archive_at(room.path)


def _archive_at(path: Path) -> Archive | None:
    return next((each for each in archives_in(path.parent) if each.path == path), None)


def unarchived(game: type[Game[Any]], room: SavedRoom) -> Path:
    """Return the storage file of a saved room. If the room is an archive, turn it into an ordinary room first."""
    archive = archive_of(room)
    if archive is None:
        return room.path
    path = _unused_path(room.path.parent)
    earlier = _summary_of_archive(archive) or Summary(game.version, room.name)
    write_summary(path, Summary(earlier.version, room.name, room.players, constants=earlier.constants))
    try:
        archive.path.rename(path)
    except OSError as error:
        raise StorageFailed(f"cannot resume {archive.path}: {error.strerror}") from None
    if not archive.storage.exists():
        delete(archive.storage)
    return path


def keep_earlier(
    source: Storage | Path,
    path: Path,
    summary: Summary,
    entropy: Callable[[int], bytes],
    last_index: int | None = None,
) -> Archive | None:
    """Archive a room as it was before it lost values, which is up to `last_index`. Raises StorageFailed.

    The archive gets a summary of its own, so that the game's earlier version can still list it. There is
    no archive of a room without any history.
    """
    kept = _unused_path(path.parent)
    if not write_summary(
        kept, Summary(summary.version, summary.name, summary.players, constants=summary.constants)
    ):
        raise StorageFailed(f"cannot keep a copy of {path} before converting it; is the disk full?")
    archive_storage(source, kept, entropy, last_index)
    return next((each for each in archives_in(path.parent) if each.storage == kept), None)


def all_rooms(game: type[Game[Any]], root: Path | None = None) -> list[tuple[float, Path, Summary]]:
    """Return the last use, path and summary of each room, newest first, including hidden and newer ones."""
    rooms = []
    for path in _folder(game, root).glob(f"{_ANY_NAME}.db"):
        with suppress(OSError, ValueError):  # another process deleted the room meanwhile
            if (summary := read_summary(path) or _rebuild_summary(game, path)) is not None:
                rooms.append((last_use(path), path, summary))
    return sorted(rooms, key=lambda room: room[:2], reverse=True)


def find_unusable(game: type[Game[Any]], key: str, root: Path | None = None) -> Path | None:
    """Return a storage file that cannot prove its seat, and that may be of the room with this `key_of`."""
    archived = {each.storage for each in archives_in(_folder(game, root))}
    for path in (each.with_suffix(".db") for each in sorted(_folder(game, root).glob(f"{_ANY_NAME}.json"))):
        summary = read_summary(path)
        was_deleted = path in archived and not (summary and summary.private_key)
        if not was_deleted and (summary is None or (key in summary.keys and not path.exists())):
            return path
    return None


def _rebuild_summary(game: type[Game[Any]], path: Path) -> Summary | None:
    """Replace a lost summary. Return None if the file is in use, or is only what a failed join has left behind."""
    had_summary = path.with_suffix(".json").exists()
    if is_locked(path) or not (had_summary or path.stat().st_size):
        return None
    try:
        found = salvage.read_seat(schema_of(game), path)
    except StorageInUse:
        return None
    except FailoverError:
        return Summary(game.version, UNKNOWN_NAME)  # resuming it reports the problem, and names the file
    if found is None:
        return Summary(game.version, UNKNOWN_NAME) if had_summary else None
    summary = Summary(found.version, found.name, found.players, has_peers=found.has_peers)
    write_summary(path, summary)
    return summary


def read_summary(path: Path) -> Summary | None:
    """Return a room's summary, or None if it is missing or damaged."""
    with suppress(OSError, ValueError, KeyError, TypeError):
        values = json.loads(path.with_suffix(".json").read_bytes())
        code = str(values["code"])
        keys = frozenset(map(str, (key_of(code), *values.get("keys", ())))) - {""}  # older summaries have none
        return Summary(
            int(values["version"]),
            values["name"],
            tuple(values["players"]),
            code,
            keys,
            constants=str(values.get("constants", "")),
            had_other_constants=bool(values.get("had_other_constants")),
            may_predate_constants=bool(values.get("may_predate_constants", values.get("had_other_constants"))),
            ending=str(values.get("ending", "")),
            is_over=bool(values.get("is_over")),
            played_at=float(values.get("played_at") or 0) or None,
            has_peers=values.get("has_peers"),
            private_key=bytes.fromhex(values.get("private_key", "")).hex(),
            former_key=bytes.fromhex(values.get("former_key", "")).hex(),
            is_damaged=bool(values.get("is_damaged")),
            is_copy_archived=bool(values.get("is_copy_archived")),
            types=str(values.get("types", "")),
            droppable=str(values.get("droppable", "")),
            reported_drop=int(values.get("reported_drop", 0)),
        )
    return None


def was_played_with(path: Path, constants: str, version: int) -> bool:
    """Return whether this computer had these constants when it played that version of a room or an archive."""
    archive = _archive_at(path)
    summary = read_summary(path) if archive is None else _summary_of_archive(archive)
    return summary is not None and bool(constants) and (summary.constants, summary.version) == (constants, version)


def _summary_of_archive(archive: Archive) -> Summary | None:
    """Return the summary of an archive's room, unless its constants may be newer than the archive."""
    summary = read_summary(archive.storage)
    if summary is None or summary.had_other_constants:
        return None
    return summary


def new_path(game: type[Game[Any]], root: Path | None = None) -> Path:
    """Return the path for a new room's storage file, and delete the game's expired rooms."""
    folder = _folder(game, root)
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise StorageFailed(f"cannot save games: {error}; set {FOLDER_VARIABLE} to a writable folder") from None
    for path in folder.glob(f"{_ANY_NAME}.db"):
        with suppress(OSError, ValueError):  # another process deleted the room meanwhile
            if time.time() - last_use(path) > HIDDEN_S and _can_expire(path) and not is_locked(path):
                delete(path)
    return _unused_path(folder)


def _can_expire(path: Path) -> bool:
    summary = read_summary(path)
    return _was_left(path) or (summary is not None and summary.has_ended)


def _unused_path(folder: Path) -> Path:
    return folder / f"{secrets.token_hex(8)}.db"


def write_summary(path: Path, summary: Summary) -> bool:
    """Replace a room's summary. On failure, log it and return False, because the game can continue anyway."""
    temporary = path.with_suffix(".tmp")
    try:
        temporary.touch(0o600)  # anyone who can read the code can join
        with temporary.open("w", encoding="utf-8") as file:
            json.dump(vars(summary) | {"keys": sorted(summary.keys)}, file)
            file.flush()
            os.fsync(file.fileno())  # or a power failure could leave an empty summary, and the room would be lost
        temporary.replace(path.with_suffix(".json"))
    except OSError as error:
        log.warning("cannot update the list of saved games: %s", error)
        return False
    return True


def set_left(path: Path, has_left: bool) -> None:
    """Remove a room from `saved_rooms` and let it expire, or undo that."""
    try:
        if has_left:
            _marker(path).write_bytes(b"left\n")
        else:
            _marker(path).unlink(missing_ok=True)
    except OSError as error:
        log.warning("cannot update the list of saved games: %s", error)


def delete(path: Path) -> None:
    """Delete a room, but not the games that were given up in it."""
    _delete_files(path)
    if path.exists():  # another program has it open, so let it expire
        set_left(path, True)
    orphans = [each for each in _played_archives(path.parent) if not each.storage.exists()]
    with suppress(OSError):  # another process is deleting them too
        orphans.sort(key=lambda each: each.path.stat().st_mtime)
        for archive in orphans[:-ORPHANS_MAX]:
            archive.path.unlink()
            _delete_files(archive.storage)


def _delete_files(path: Path) -> None:
    kept = {each.path for each in _played_archives(path.parent) if each.storage == path}
    if kept:
        kept |= {each.with_suffix(".keep") for each in kept}
        kept.add(path.with_suffix(".json"))
        if (summary := read_summary(path)) is not None:  # with a key, the room would seem to have lost its file
            write_summary(path, replace(summary, private_key=""))
    for file in set(_files(path)) - kept:
        with suppress(OSError):
            file.unlink()


def _marker(path: Path) -> Path:
    return path.with_suffix(".hidden")


def _was_left(path: Path) -> bool:
    try:
        return _marker(path).stat().st_size > 0
    except OSError:
        return False


def _files(path: Path) -> list[Path]:
    return list(path.parent.glob(f"{path.stem}.*"))


def last_use(path: Path) -> float:
    """Return when a room was last open. Raises OSError or ValueError if it has been deleted."""
    return max(file.stat().st_mtime for file in _files(path) if file != _marker(path))


def rooms_folder() -> Path:
    """Return the folder that holds every game's saved rooms."""
    return Path(os.environ.get(FOLDER_VARIABLE) or platformdirs.user_data_path("failover-rooms", appauthor=False))


def _folder(game: type[Game[Any]], root: str | Path | None = None) -> Path:
    if root is None:
        root = rooms_folder()
    return Path(root) / file_name_of(game.id)


def file_name_of(game_id: str) -> str:
    """Return a name for one game's folder or files."""
    # The hash separates ids that differ only in case or in characters that file names cannot contain.
    readable = re.sub(r"[^a-z0-9]+", "-", game_id.lower())[:48]
    return f"{readable}-{hashlib.sha256(game_id.encode()).hexdigest()[:8]}"
