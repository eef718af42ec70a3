"""Locates the game's data folders.

This module does not import `failover`, so that the main menu can open before the library has loaded.
"""

import secrets
from contextlib import suppress
from pathlib import Path
from typing import Final

import platformdirs

STORAGE: Final = "game.db"
"""Name of the member's storage file inside a saved game's folder. Each saved game has its own folder."""
_SQLITE_SUFFIXES = ("", "-wal", "-shm", "-journal")
"""File name suffixes of the SQLite database and its auxiliary files."""


def home() -> Path:
    """Return the root folder for all of the game's data. Raises OSError if the user has no home folder."""
    try:
        # On Windows, earlier versions of the game stored their data in AppData\Local\hexhold\hexhold. Keep using
        # that folder if it exists. The folder cannot simply be moved, because the list of saved games holds
        # absolute paths.
        earlier = platformdirs.user_data_path("hexhold")
        return earlier if earlier.is_dir() else platformdirs.user_data_path("hexhold", appauthor=False)
    except RuntimeError:  # HOME is not set, and the system has no account entry for the user
        raise OSError("cannot find your home folder: set HOME, or choose a folder with --data") from None


def new_data_folder(within: Path | None = None) -> Path:
    """Return a unique path for a new game's data folder. The folder is created on first use.

    Args:
        within: The parent folder. Defaults to the user's saved games folder.
    """
    return (within or home() / "games") / secrets.token_hex(4)


def has_game(folder: Path) -> bool:
    """Return True if the folder contains a saved game."""
    return (folder / STORAGE).exists()


def latest_game(folder: Path) -> Path:
    """Return the folder of the most recently played game, searching `folder` and its direct subfolders.

    Returns `folder` itself if no game is found.
    """
    found = [each for each in (folder / STORAGE, *folder.glob(f"*/{STORAGE}")) if each.is_file()]
    return max(found, key=_modified_ns).parent if found else folder


def _modified_ns(storage: Path) -> int:
    """Return the time at which a SQLite database was last modified, in nanoseconds.

    The auxiliary files count too, because writes to an open database go to its write-ahead log.
    """
    times = [0]
    for name in _SQLITE_SUFFIXES:
        with suppress(OSError):
            times.append(storage.with_name(storage.name + name).stat().st_mtime_ns)
    return max(times)


def remove_game(folder: Path, *, keeps_folder: bool = False) -> None:
    """Delete the storage files of a game that cannot be resumed. By default, also delete the empty folder."""
    with suppress(OSError):  # another program may have the files open; leave them in that case
        for name in _SQLITE_SUFFIXES:
            (folder / f"{STORAGE}{name}").unlink(missing_ok=True)
        if not keeps_folder:
            folder.rmdir()
