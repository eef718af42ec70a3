"""The torture test's testbed: a network namespace and a small disk for each member. Requires Linux and root.

Partitions and full disks can be undone in any order. A link that several partitions block stays blocked until the
last of them is removed. Everything is cleaned up on exit, and the next run removes whatever a killed run left
behind.
"""

import math
import os
import re
import subprocess
import time
from collections.abc import Iterable
from pathlib import Path

from tests.system.network.support import namespaces
from tests.system.network.support.lan import Lan
from tests.system.network.support.namespaces import inside, run

DISK_SIZE = 24 * 1024 * 1024
PIECE_SIZE = 64 * 1024
_OWNED = re.compile(r"fo-torture-([0-9]+)")

Pair = tuple[int, int]
"""A blocked direction as (receiver, sender): the first member receives nothing from the second."""


def check_machine() -> None:
    """Raise `NoLab` if this computer lacks the required tools or privileges."""
    namespaces.check_machine("nft", "mount", "umount")


class Ground:
    """Namespaces and disks for `size` members. Use it as a context manager."""

    def __init__(self, size: int, folder: Path) -> None:
        self.size = size
        self.disks = [folder / f"disk-{number}" for number in range(size)]
        self._lan = Lan(size)
        self._cuts: list[frozenset[Pair]] = []
        self._unplugged: set[int] = set()
        self._mounted: list[Path] = []
        self._freed_at: dict[int, float] = {}

    def __enter__(self) -> Ground:
        check_machine()
        namespaces.remove_orphans()
        remove_orphaned_disks()
        try:
            self._lan.open()
            for disk in self.disks:
                disk.mkdir(parents=True)
                run("mount", "-t", "tmpfs", "-o", f"size={DISK_SIZE}", f"fo-torture-{os.getpid()}", str(disk))
                self._mounted.append(disk)
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Remove the disks and namespaces. Stop the members' processes first."""
        for disk in self._mounted:
            subprocess.run(["umount", "--lazy", str(disk)], capture_output=True, check=False)
        self._mounted.clear()
        self._lan.close()

    @property
    def namespaces(self) -> list[str]:
        """The names of the members' network namespaces."""
        return self._lan.namespaces

    def prefix(self, number: int) -> list[str]:
        """Return the command prefix that runs a program in a member's namespace, at normal priority."""
        return inside(self._lan.namespaces[number])

    def address(self, number: int) -> str:
        """Return the IP address that a member should bind to."""
        return self._lan.addresses[number]

    def cut(self, pairs: Iterable[Pair]) -> frozenset[Pair]:
        """Block the given directions, and return a handle to pass to `mend`."""
        cut = frozenset(pairs)
        self._cuts.append(cut)
        self._set_deaf()
        return cut

    def mend(self, cut: frozenset[Pair]) -> None:
        """Remove one partition."""
        self._cuts.remove(cut)
        self._set_deaf()

    def unplug(self, number: int) -> None:
        """Take a member's network interface down."""
        self._lan.cut(number)
        self._unplugged.add(number)

    def plug_in(self, number: int) -> None:
        """Bring a member's network interface back up."""
        self._lan.mend(number)
        self._unplugged.discard(number)

    def fill(self, number: int) -> None:
        """Fill a member's disk completely."""
        with self._ballast(number).open("ab", buffering=0) as file:
            piece = bytes(PIECE_SIZE)
            while piece:
                try:
                    written = file.write(piece)
                except OSError:  # no room for a chunk of this size; try a smaller one
                    piece = piece[: len(piece) // 2]
                else:
                    piece = piece[:written]

    def free(self, number: int) -> None:
        """Free the space that `fill` took."""
        if self._ballast(number).exists():
            self._ballast(number).unlink()
            self._freed_at[number] = time.monotonic()

    def was_full(self, number: int, since: float) -> bool:
        """Return whether the disk is full, or has been full at any time since `since`."""
        return self._ballast(number).exists() or self._freed_at.get(number, -math.inf) >= since

    def heal(self) -> None:
        """Undo all network and disk faults."""
        self._cuts.clear()
        self._set_deaf()
        for number in tuple(self._unplugged):
            self.plug_in(number)
        for number in range(self.size):
            self.free(number)

    def _ballast(self, number: int) -> Path:
        return self.disks[number] / "ballast"

    def _set_deaf(self) -> None:
        pairs = frozenset().union(*self._cuts)
        for number in range(self.size):
            self._lan.drop_incoming(number, {other for who, other in pairs if who == number})


def remove_orphaned_disks() -> None:
    """Unmount the disks left behind by processes that no longer exist."""
    for line in Path("/proc/self/mounts").read_text(encoding="utf-8").splitlines():
        source, point, *_ = line.split()
        owner = _OWNED.fullmatch(source)
        if owner is not None and not Path("/proc", owner[1]).exists():
            subprocess.run(["umount", "--lazy", point], capture_output=True, check=False)
