"""A small process that runs one command, and ends it with all its children when the lease of its member ends.

It outlives the program that starts it, which may be killed or stopped: nobody else would end the command then, and
another machine starts it again as soon as the lease is over. It is started by its path, without the rest of the
library, and knows only what it is told.

    heard   until 1234.5    the lease ends then, on the clock that counts suspended time, too
            stop 5          end the command within so many seconds
            nothing more    whoever started this is gone: end the command
    said    started 4711    the command's process
            ended 0         its status; nothing of it is left
"""

from __future__ import annotations

import ctypes
import math
import os
import select
import signal
import socket
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

LOOK_S = 0.02
"""Between two looks at the clock: a machine that slept wakes whoever waits only after the rest of its time."""
KILL_BEFORE_S = 0.04
"""Before the lease ends."""
ASK_BEFORE_S = 0.1
"""SIGTERM comes so long before the end of the lease at the latest."""
GRACE_S = 5.0
"""For a command whose starter is gone, if the lease lasts so long."""
ENDING = [getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name)]
MARK = "FAILOVER_MARK"
"""A variable that a command gives to all its children."""
_PR_SET_PDEATHSIG, _PR_SET_CHILD_SUBREAPER = 1, 36


def now() -> float:
    """Read a clock that keeps running while the computer sleeps, as `surroundings.system_clock` does."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    if sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)
    return time.monotonic()


def prctl(option: int, value: int) -> None:
    """Linux has it; elsewhere a command's own children may outlive it."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(option, value, 0, 0, 0)


def descendants() -> list[int]:
    """The processes that come from this one, whatever sessions and groups they have made."""
    parents: dict[int, list[int]] = {}
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError, ValueError, IndexError):
            fields = (folder / "stat").read_bytes().rpartition(b")")[2].split()
            parents.setdefault(int(fields[1]), []).append(int(folder.name))
    found, new = [], [os.getpid()]
    while new:
        new = [child for parent in new for child in parents.get(parent, ())]
        found += new
    return found


def marked(mark: str) -> list[int]:
    """The processes whose environment says that a command left them: their guard may have been killed."""
    found, line = [], f"{MARK}={mark}".encode()
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if line in (folder / "environ").read_bytes().split(b"\0") and int(folder.name) != os.getpid():
                found.append(int(folder.name))
    return found


def kill(processes: list[int]) -> None:
    """At once. What has changed its user stays, unless this is root."""
    for process in processes:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(process, signal.SIGKILL)


class Guard:
    """Of one command."""

    def __init__(self, line: socket.socket, until: float, command: list[str]) -> None:
        self._line, self._heard = line, b""
        self._until = until
        self._kill_at = math.inf
        self._was_asked = False
        self._status: int | None = None
        prctl(_PR_SET_CHILD_SUBREAPER, 1)  # whoever loses its parent becomes a child of this process
        self._process = subprocess.Popen(command, start_new_session=True, preexec_fn=_begin)  # noqa: PLW1509, S603
        self._pid = self._process.pid
        self._say(f"started {self._pid}")

    def run(self) -> None:
        """Until the command has ended, by itself or not, and all that it left."""
        try:
            self._wait()
        finally:
            while self._reap():
                with suppress(ProcessLookupError, PermissionError):  # all that is known without /proc (macOS)
                    os.killpg(self._pid, signal.SIGKILL)
                kill(descendants())
                time.sleep(0.002)
            self._say(f"ended {self._status}")

    def _wait(self) -> None:
        while self._reap() and self._status is None and now() < min(self._kill_at, self._until - KILL_BEFORE_S):
            if now() >= self._until - ASK_BEFORE_S:
                self._ask_to_end()
            if select.select([self._line] if self._line.fileno() >= 0 else [], [], [], LOOK_S)[0]:
                self._listen()

    def _listen(self) -> None:
        data = b""
        with suppress(OSError):  # it was killed before it had read all that was said
            data = self._line.recv(4096)
        if not data:
            self._line.close()
            self._end_within(GRACE_S)
        *lines, self._heard = (self._heard + data).split(b"\n")
        for line in lines:
            word, _, number = line.partition(b" ")
            if word == b"until":
                self._until = float(number)
            elif word == b"stop":
                self._end_within(float(number))

    def _end_within(self, seconds: float) -> None:
        self._kill_at = min(self._kill_at, now() + seconds)
        self._ask_to_end()

    def _ask_to_end(self) -> None:
        if not self._was_asked:
            self._was_asked = True
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(self._pid, signal.SIGTERM)

    def _reap(self) -> bool:
        """Take what has ended; whether anything is left."""
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return False
            if pid == 0:
                return True
            if pid == self._pid:
                self._status = os.waitstatus_to_exitcode(status)

    def _say(self, words: str) -> None:
        with suppress(OSError):  # nobody listens any more
            self._line.sendall(words.encode() + b"\n")


def _begin() -> None:
    """In the command's process, before its program: it hears signals again, and does not outlive its guard."""
    for number in ENDING:
        signal.signal(number, signal.SIG_DFL)
    prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


if __name__ == "__main__":
    for each in ENDING:
        signal.signal(each, signal.SIG_IGN)  # a service manager asks all processes; this one ends last
    line = socket.socket(fileno=int(sys.argv[1]))
    try:
        guard = Guard(line, float(sys.argv[2]), sys.argv[3:])
    except OSError as error:
        sys.stderr.write(f"{sys.argv[3]}: {error.strerror}\n")
        line.sendall(b"ended 127\n")  # as a shell says it
    else:
        guard.run()
