"""How `failover witness` gets tickets: as text, or as files that are put into a folder while it runs.

No ticket, and no part of one, is ever printed. A file is read when it has not been written to for a moment. It is
deleted when its ticket has worked, and renamed to `*.refused` when it has not.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from failover.net.tickets import TEXT_SIZE_MAX
from failover.node.runtime.portability import decode_text

TICKETS_MAX = 64
"""At once: in one text, or in the folder."""
TEXT_MAX = TICKETS_MAX * 2 * TEXT_SIZE_MAX
"""Characters."""
FILE_SIZE_MAX = 4 * TEXT_SIZE_MAX
"""A ticket with all the line breaks that a mail program may have put into it."""
UNTOUCHED_S = 1.0
"""A file that was written to just now may not be whole yet; an empty one never is."""
REFUSED = ".refused"


def tickets_in(text: str) -> list[str]:
    """The tickets of a text, one a line; what follows a `#` is for people."""
    lines = (line.partition("#")[0].strip() for line in text.splitlines())
    return [line for line in lines if line][:TICKETS_MAX]


class TicketFolder:
    """A folder with a ticket in each file.

    Args:
        folder: is made if it is not there.
        take: called with each new ticket, and with what to call once it is known whether it was useful.
    """

    def __init__(self, folder: Path, take: Callable[[str, Callable[[bool], None]], None]) -> None:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._folder = folder
        self._take = take
        self._seen: dict[Path, int] = {}
        """Files that were taken, and when they were written: once each."""

    def look(self) -> None:
        """Take what is new. A folder that cannot be read has nothing new."""
        with suppress(OSError):
            files = sorted(path for path in self._folder.iterdir() if _is_ticket(path))[:TICKETS_MAX]
            self._seen = {path: written for path, written in self._seen.items() if path in files}
            for path in files:
                self._read(path)

    def _read(self, path: Path) -> None:
        with suppress(OSError):
            status = path.stat()
            is_fresh = status.st_size == 0 or 0 <= time.time() - status.st_mtime < UNTOUCHED_S
            if is_fresh or self._seen.get(path) == status.st_mtime_ns:
                return
            self._seen[path] = status.st_mtime_ns
            with path.open("rb") as file:
                text = decode_text(file.read(FILE_SIZE_MAX), "replace")
            self._take(text, lambda was_useful: _remove(path, was_useful=was_useful))


def _is_ticket(path: Path) -> bool:
    return not path.name.startswith(".") and not path.name.endswith((REFUSED, ".tmp")) and path.is_file()


def _remove(path: Path, *, was_useful: bool) -> None:
    with suppress(OSError):
        if was_useful:
            path.unlink()
        else:
            path.replace(path.with_name(path.name + REFUSED))
