"""The folders of all that the game keeps. Imports no library of ours: the menu needs them before that is there."""

from __future__ import annotations

import secrets
from contextlib import suppress
from pathlib import Path
from typing import Final

import platformdirs

STORAGE: Final = "game.db"
"""What a member keeps of its game, in a folder of its own."""
_WITH_IT = ("", "-wal", "-shm", "-journal")
"""What SQLite puts beside a file."""


def home() -> Path:
    """Return the folder of everything that the game keeps. Raises OSError if this account has none."""
    try:
        # Earlier versions used AppData\Local\hexhold\hexhold on Windows. The list of saved games holds absolute
        # paths, so that folder stays in use where it exists.
        earlier = platformdirs.user_data_path("hexhold")
        return earlier if earlier.is_dir() else platformdirs.user_data_path("hexhold", appauthor=False)
    except RuntimeError:  # a user that the system does not know, and no HOME
        raise OSError("this account has no home folder: set HOME, or name a folder with --data") from None


def new_data_folder(within: Path | None = None) -> Path:
    """Return a folder that no other process uses; made when it is first written to.

    Args:
        within: where; None = with all others of this account.
    """
    return (within or home() / "games") / secrets.token_hex(4)


def has_game(folder: Path) -> bool:
    """Tell whether a member left a game here."""
    return (folder / STORAGE).exists()


def latest_game(folder: Path) -> Path:
    """Return where the game is that was played last in a folder named by `--data`: in it, or in one below it.

    The folder itself if there is none.
    """
    found = [each for each in (folder / STORAGE, *folder.glob(f"*/{STORAGE}")) if each.is_file()]
    return max(found, key=_written_ns).parent if found else folder


def _written_ns(storage: Path) -> int:
    """Return when a storage was written to last. While it is open that is seen at its log."""
    times = [0]
    for name in _WITH_IT:
        with suppress(OSError):
            times.append(storage.with_name(storage.name + name).stat().st_mtime_ns)
    return max(times)


def remove_game(folder: Path) -> None:
    """Delete a game that nobody can return to, and its folder if nothing else is in it."""
    with suppress(OSError):  # another program may look into it just now: then it stays
        for name in _WITH_IT:
            (folder / f"{STORAGE}{name}").unlink(missing_ok=True)
        folder.rmdir()
