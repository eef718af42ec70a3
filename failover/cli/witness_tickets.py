"""Reads tickets for `failover witness`, from text or from files in a watched folder.

Tickets are secret and are never printed, even in part. A ticket file is read after it has stayed unchanged for
`SETTLE_S` seconds. If the ticket works, the file is deleted. Otherwise, the file is renamed to `*.refused`.
"""

import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from failover.net.tickets import TEXT_SIZE_MAX
from failover.util.portability import decode_text

TICKETS_MAX = 64
"""Maximum number of tickets that are read from one list, or in one scan of the ticket folder."""
TEXT_MAX = TICKETS_MAX * 2 * TEXT_SIZE_MAX
"""Maximum length of a list of tickets, in characters."""
FILE_SIZE_MAX = 4 * TEXT_SIZE_MAX
"""Maximum number of bytes that are read from a ticket file.

The limit exceeds the size of a ticket, because an email client may have inserted line breaks into the ticket.
"""
SETTLE_S = 1.0
"""Seconds that a ticket file must stay unchanged before it is read.

The delay avoids reading a file that is still being written. Empty files are skipped for the same reason.
"""
REFUSED = ".refused"


def tickets_in(text: str) -> list[str]:
    """Return the tickets in `text`, one per line. A `#` starts a comment."""
    lines = (line.partition("#")[0].strip() for line in text.splitlines())
    return [line for line in lines if line][:TICKETS_MAX]


class TicketFolder:
    """Watches a folder in which each file contains one ticket.

    Args:
        folder: The folder to watch. Created if it does not exist.
        on_ticket: Called as `on_ticket(ticket, done)` for each new ticket. It must later call `done(True)` if the
            ticket worked, or `done(False)` if the ticket failed.
    """

    def __init__(self, folder: Path, on_ticket: Callable[[str, Callable[[bool], None]], None]) -> None:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._folder = folder
        self._on_ticket = on_ticket
        self._seen: dict[Path, int] = {}
        """The modification time that each ticket file had when it was last read.

        A file is read again only if its modification time changes.
        """

    def poll(self) -> None:
        """Process any new or modified ticket files. An unreadable folder is treated as empty."""
        with suppress(OSError):
            files = sorted(path for path in self._folder.iterdir() if _is_ticket(path))[:TICKETS_MAX]
            self._seen = {path: written for path, written in self._seen.items() if path in files}
            for path in files:
                self._read(path)

    def _read(self, path: Path) -> None:
        with suppress(OSError):
            status = path.stat()
            is_fresh = status.st_size == 0 or 0 <= time.time() - status.st_mtime < SETTLE_S
            if is_fresh or self._seen.get(path) == status.st_mtime_ns:
                return
            self._seen[path] = status.st_mtime_ns
            with path.open("rb") as file:
                text = decode_text(file.read(FILE_SIZE_MAX), "replace")
            self._on_ticket(text, lambda was_useful: _remove(path, succeeded=was_useful))


def _is_ticket(path: Path) -> bool:
    return not path.name.startswith(".") and not path.name.endswith((REFUSED, ".tmp")) and path.is_file()


def _remove(path: Path, *, succeeded: bool) -> None:
    with suppress(OSError):
        if succeeded:
            path.unlink()
        else:
            path.replace(path.with_name(path.name + REFUSED))
