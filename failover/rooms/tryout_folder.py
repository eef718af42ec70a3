"""The folder through which `failover try` or `run_script` communicates with its players and their scripts.

The command and its players share a temporary folder. It holds the room's `ticket`, a subfolder with each player's
saved rooms, and these marker files for each player, which the command deletes when the player's process exits:

    Ada.expected    The command has started Ada, or is about to, and she has not entered the room yet.
    Ada.capacity    Her program has asked for a room. The file contains the number of people that the game holds.
    Ada.minimum     The number of players that a match needs. It is written before the capacity.
    Ada.seats       The number of seats, if her program takes one and a phone could take another. Written likewise.
    Ada.entering    She is creating the room, or joining it as a new player.
    Ada.host        She is the host.
    Ada.safe        The room would survive a crash.
    Ada.figures     She is hosting a match. The file contains her latest tick rate, state size and traffic.
    Ada.loop        The game runs in real time, so the command shows those figures without being asked.
    Ada.constants   The file contains a hash of each uppercase global of her rules or her server.
    Ada.cut         The command has cut her network, so her process drops all of the library's datagrams.
    Ada.status      Under `run_script`, the file contains her `Status`.

While the file `phone.expected` exists, such players wait for a phone. The first to see one deletes the file.
"""

import json
import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from failover.worlds import Observer

VARIABLE = "FAILOVER_TRY"


@dataclass(frozen=True)
class Tryout:
    """One player's access to the shared folder."""

    folder: Path
    name: str

    def marker(self, kind: str) -> Path:
        """Return the path of one of this player's marker files."""
        return self.folder / f"{self.name}.{kind}"

    def mark(self, **kinds: bool) -> None:
        """Create or delete marker files."""
        for kind, is_set in kinds.items():
            with suppress(FileNotFoundError, PermissionError):  # another process is deleting the same file
                if is_set != self.marker(kind).exists():
                    self.marker(kind).touch() if is_set else self.marker(kind).unlink()

    def clear(self) -> None:
        """Delete the markers of a player whose process has exited."""
        self.mark(expected=False, capacity=False, minimum=False, seats=False, constants=False, status=False)
        self.mark(entering=False, host=False, safe=False, figures=False, loop=False, cut=False)

    def read(self, kind: str) -> str:
        """Return the contents of a marker file, or "" if there is none or it is being replaced."""
        with suppress(OSError):
            return self.marker(kind).read_text()
        return ""

    def write(self, kind: str, text: str) -> None:
        """Replace a marker file atomically. On Windows, this has no effect while another process reads it."""
        with suppress(OSError):
            self.marker(f"{kind}.tmp").write_text(text)
            self.marker(f"{kind}.tmp").replace(self.marker(kind))

    def publish_hashes(self, hashes: dict[str, str]) -> None:
        """Write the `constants` marker."""
        self.marker("constants").write_text(json.dumps(hashes))

    def read_hashes(self) -> Iterator[dict[str, str]]:
        """Yield the contents of every player's `constants` marker."""
        for path in self.folder.glob("*.constants"):
            with suppress(OSError, ValueError):  # the player is writing it, or has exited
                yield json.loads(path.read_text())

    @property
    def is_cut_off(self) -> bool:
        """Whether the command has cut this player's network."""
        return self.marker("cut").exists()

    @property
    def has_saved_room(self) -> bool:
        """Whether this player has entered the room, and has not left it."""
        return any((self.folder / self.name).glob("*/*.json"))


def is_tryout() -> bool:
    """Return whether `failover try` has started this process. A menu should then open a room without asking."""
    return bool(os.environ.get(VARIABLE))


def own_tryout() -> Tryout:
    """Return the player to whom this process belongs."""
    folder, name, *_ = json.loads(os.environ[VARIABLE])
    return Tryout(Path(folder), name)


def compare_constants(observer: Observer) -> None:
    """Under `failover try`, let a game's checks report the uppercase globals that differ between the players."""
    if is_tryout():
        observer.compare_with(own_tryout())
