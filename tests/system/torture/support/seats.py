"""Manages the member processes. A seat is one slot in the testbed, which members and their processes occupy in
turn.
"""

import signal
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from tests.support.waiting import TimedOut, wait_for
from tests.system.support.children import Child, ChildFailed
from tests.system.torture.support.records import newest_note
from tests.system.torture.support.testbed import Ground

WORKER = "tests.system.torture.programs.worker"
OPEN_S = 40.0
FRESH_NS = 500_000_000
SETTINGS = """
digest_every = 32
[timing]
snapshot_entries = 600
kept_entries = 150
"""
"""Small limits, so that a reconnecting member needs a snapshot and divergence is detected quickly."""


class Seat:
    """One namespace and disk, with the member and the process that currently use them."""

    def __init__(self, number: int, ground: Ground, folder: Path, options: dict[str, Any]) -> None:
        self.number = number
        self.name = ""
        """The name of the current process, which changes with every restart."""
        self.member = ""
        """The id of the current member, or "" until it is known."""
        self.child: Child | None = None
        self._abandoned: Child | None = None
        self.is_paused = False
        self.failures: list[str] = []
        """Descriptions of unexpected process exits."""
        self._ground, self._folder, self._options = ground, folder, options
        self._lives = self._members = 0
        self._is_open = False
        self._began = 0.0

    @property
    def storage(self) -> Path:
        """The current member's storage file."""
        return self._ground.disks[self.number] / f"member-{self._members}.db"

    def start(self, clock: dict[str, float], **options: Any) -> None:
        """Start a process. It resumes the current member, or becomes a new one if given `create` or `ticket`."""
        assert self.child is None
        self._kill_abandoned()
        if options:
            for file in self.storage.parent.glob(f"{self.storage.name}*"):
                file.unlink()
            self._members += 1
            self.member = ""
        self._lives += 1
        self.name = f"seat{self.number}-life{self._lives}"
        self._is_open, self._began = False, time.monotonic()
        given: dict[str, Any] = {
            "name": self.name,
            "storage": str(self.storage),
            "bind": self._ground.address(self.number),
            "settings": SETTINGS,
            "folder_": str(self._folder),
        }
        self.child = Child(WORKER, self._options | given | clock | options, self._ground.prefix(self.number))

    def is_open(self) -> bool:
        """Return whether the member is open, without blocking. Also reap the process if it has exited."""
        if self.child is None:
            return False
        if not self._is_open:
            try:
                self.member = self.child.wait(0, 0.0)["id"]
            except ChildFailed:
                pass  # still opening, or exited, which is handled below
            else:
                self._is_open = True
        if not self.child.is_running():
            self._bury()
            return False
        return self._is_open

    def wait_until_open(self) -> None:
        """Wait until the member is open. Raises ChildFailed if it exits or takes longer than `OPEN_S`."""
        with suppress(TimedOut):
            wait_for(lambda: self.is_open() or self.child is None, seconds=OPEN_S)
        if not self.is_open():
            raise ChildFailed(f"{self.name} did not open: {self.failures}")

    def ask(self, do: str, seconds: float = OPEN_S, **arguments: Any) -> dict[str, Any]:
        """Send the worker a command and wait for its reply. Raises ChildFailed if the command fails."""
        if self.child is None:
            raise ChildFailed(f"{self.name} is not running")
        answer = self.child.ask(do, seconds, **arguments)
        if "refused" in answer:
            raise ChildFailed(f"{self.name} refused the command {do}: {answer['refused']}: {answer['text']}")
        return answer

    def kill(self) -> bool:
        """Kill the process, and return whether one was running."""
        self._kill_abandoned()
        if self.child is None or not self.child.is_running():
            return False
        self.child.kill()
        self.child, self.is_paused = None, False
        return True

    def abandon(self, do: str) -> bool:
        """Make the worker end its member this way, if it is running. The next `start` or `kill` cleans up."""
        if self.child is None or not self.is_running or not self.is_open():
            return False
        self.child.send(do)
        self._abandoned, self.child = self.child, None
        return True

    def _kill_abandoned(self) -> None:
        if self._abandoned is not None:
            self._abandoned.__exit__(None, None, None)
            self._abandoned = None

    @property
    def is_running(self) -> bool:
        """Whether the process exists and is not paused."""
        return self.child is not None and not self.is_paused and self.child.is_running()

    def pause(self) -> bool:
        """Suspend the process with SIGSTOP, and return whether it was running."""
        if self.child is None or not self.is_running:
            return False
        self.child.signal(signal.SIGSTOP)
        self.is_paused = True
        return True

    def go_on(self) -> None:
        """Resume the process if it is paused."""
        if self.child is not None and self.is_paused:
            self.child.signal(signal.SIGCONT)
        self.is_paused = False

    def hosted_ns(self) -> int:
        """Return the last time at which the current process recorded being the host, or 0 if it never did."""
        note = newest_note(self._folder / f"{self.name}.tenures")
        return note["until"] if note is not None and self.child is not None else 0

    def _bury(self) -> None:
        """Reap a process that exited on its own. That is a failure, unless a full disk prevented it from
        opening.
        """
        assert self.child is not None
        status, errors = self.child.wait_for_end()
        self.child = None
        was_refused = not self._is_open and self._ground.was_full(self.number, self._began)
        if not (was_refused and any("StorageFailed" in line for line in errors)):
            self.failures.append(f"{self.name} exited unexpectedly with status {status}: {''.join(errors)}")


def host_among(seats: list[Seat], now_ns: int) -> int | None:
    """Return the number of the seat that last recorded being the host, or None if no record is recent."""
    newest = max(seats, key=Seat.hosted_ns)
    return newest.number if newest.hosted_ns() > now_ns - FRESH_NS else None
