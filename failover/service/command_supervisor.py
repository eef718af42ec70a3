"""A supervisor process that runs one command, and kills it and its descendants before the member's lease expires.

The supervisor is a separate process because the member's process may be killed or suspended. The command must stop
even then, since another machine starts its own copy as soon as the lease expires. This file is run by path and
does not import the rest of the library.

The supervisor talks to its parent over a socket, one message per line:

    receives  until 1234.5    the lease expires at this time, on a clock that includes suspended time
              stop 5          stop the command within this many seconds
              (end of file)   the parent has exited; stop the command
    sends     started 4711    the command's process ID
              ended 0         the command's exit status; none of its processes remain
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

POLL_INTERVAL_S = 0.02
"""Seconds between checks of the lease deadline.

The supervisor polls because a single long timeout would fire late if the computer were suspended during it.
"""
KILL_BEFORE_S = 0.04
"""SIGKILL is sent this many seconds before the lease expires."""
TERMINATE_BEFORE_S = 0.1
"""SIGTERM is sent at least this many seconds before the lease expires."""
GRACE_S = 5.0
"""Seconds that the command gets to exit after the member's process has died.

The command is killed sooner if the lease expires first.
"""
SHUTDOWN_SIGNALS = [getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name)]
MARK = "FAILOVER_MARK"
"""Name of the environment variable that tags a command and its descendants, so that orphans can be found."""
_PR_SET_PDEATHSIG, _PR_SET_CHILD_SUBREAPER = 1, 36


def now() -> float:
    """Read a clock that keeps running while the computer sleeps, as `surroundings.system_clock` does."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    if sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)
    return time.monotonic()


def prctl(option: int, value: int) -> None:
    """Call prctl(2) on Linux, and do nothing on other systems.

    Without prctl, the supervisor cannot adopt orphaned processes, so a command's children may outlive the command.
    """
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(option, value, 0, 0, 0)


def descendants() -> list[int]:
    """Return the IDs of all descendants of this process, including those in other sessions or process groups."""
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
    """Return the IDs of all other processes whose environment has the `MARK` variable set to `mark`.

    This finds the processes of a command that were left behind when its supervisor was killed.
    """
    found, line = [], f"{MARK}={mark}".encode()
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if line in (folder / "environ").read_bytes().split(b"\0") and int(folder.name) != os.getpid():
                found.append(int(folder.name))
    return found


def kill(processes: list[int]) -> None:
    """Send SIGKILL to each of the given process IDs.

    Errors are ignored, so a process that runs as another user survives unless the caller is root.
    """
    for process in processes:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(process, signal.SIGKILL)


class Supervisor:
    """Runs one command and stops it on request, or when the lease is about to expire."""

    def __init__(self, connection: socket.socket, until: float, command: list[str]) -> None:
        self._socket, self._buffer = connection, b""
        self._until = until
        self._kill_at = math.inf
        self._has_sent_sigterm = False
        self._status: int | None = None
        prctl(_PR_SET_CHILD_SUBREAPER, 1)  # orphaned descendants become children of this process
        self._process = subprocess.Popen(command, start_new_session=True, preexec_fn=_prepare_child)  # noqa: PLW1509, S603
        self._pid = self._process.pid
        self._send(f"started {self._pid}")

    def run(self) -> None:
        """Supervise the command until it exits or must be killed, then kill all of its remaining processes."""
        try:
            self._wait()
        finally:
            while self._reap():
                # Kill the process group as well as the descendants, because macOS has no /proc in which to find
                # descendants.
                with suppress(ProcessLookupError, PermissionError):
                    os.killpg(self._pid, signal.SIGKILL)
                kill(descendants())
                time.sleep(0.002)
            self._send(f"ended {self._status}")

    def _wait(self) -> None:
        while self._reap() and self._status is None and now() < min(self._kill_at, self._until - KILL_BEFORE_S):
            if now() >= self._until - TERMINATE_BEFORE_S:
                self._terminate()
            if select.select([self._socket] if self._socket.fileno() >= 0 else [], [], [], POLL_INTERVAL_S)[0]:
                self._receive()

    def _receive(self) -> None:
        data = b""
        with suppress(OSError):  # the read fails if the parent was killed while it had unread data
            data = self._socket.recv(4096)
        if not data:
            self._socket.close()
            self._stop_within(GRACE_S)
        *lines, self._buffer = (self._buffer + data).split(b"\n")
        for line in lines:
            word, _, number = line.partition(b" ")
            if word == b"until":
                self._until = float(number)
            elif word == b"stop":
                self._stop_within(float(number))

    def _stop_within(self, seconds: float) -> None:
        self._kill_at = min(self._kill_at, now() + seconds)
        self._terminate()

    def _terminate(self) -> None:
        if not self._has_sent_sigterm:
            self._has_sent_sigterm = True
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(self._pid, signal.SIGTERM)

    def _reap(self) -> bool:
        """Reap the children that have exited, and return whether any children remain."""
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return False
            if pid == 0:
                return True
            if pid == self._pid:
                self._status = os.waitstatus_to_exitcode(status)

    def _send(self, message: str) -> None:
        with suppress(OSError):  # the parent may have exited
            self._socket.sendall(message.encode() + b"\n")


def _prepare_child() -> None:
    """Restore default signal handling, and have the kernel kill this process if the supervisor dies.

    Runs in the child process, between fork and exec.
    """
    for number in SHUTDOWN_SIGNALS:
        signal.signal(number, signal.SIG_DFL)
    prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


if __name__ == "__main__":
    for each in SHUTDOWN_SIGNALS:
        # Ignore shutdown signals. A service manager such as systemd sends them to every process of the service,
        # but the supervisor must outlive the command.
        signal.signal(each, signal.SIG_IGN)
    line = socket.socket(fileno=int(sys.argv[1]))
    try:
        guard = Supervisor(line, float(sys.argv[2]), sys.argv[3:])
    except OSError as error:
        sys.stderr.write(f"{sys.argv[3]}: {error.strerror}\n")
        line.sendall(b"ended 127\n")  # the shell's status for "command not found"
    else:
        guard.run()
