"""A supervisor process that runs the user's command, and kills it before the host's lease expires.

The lease is the period during which no other member can become the host. Once the lease has expired, a new host
may start its own copy of the command. By then, this copy and all of its descendant processes must have stopped.

The supervisor is a separate process so that it can stop the command even if the member's process is killed or
suspended. This file is run as a script and does not import the rest of the library.

The supervisor exchanges one-line messages with its parent, the member's process, over a socket:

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
"""The command is sent SIGKILL this many seconds before the host's lease expires."""
TERMINATE_BEFORE_S = 0.1
"""The command is sent SIGTERM at least this many seconds before the host's lease expires."""
GRACE_S = 5.0
"""Seconds that the command gets to exit after the member's process has died.

The command is killed sooner if the lease expires first.
"""
SHUTDOWN_SIGNALS = [getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name)]
MARK = "FAILOVER_MARK"
"""Name of the environment variable that identifies the processes of a supervised command.

Child processes inherit the variable, so they can be found even after the supervisor has died.
"""
_PR_SET_PDEATHSIG, _PR_SET_CHILD_SUBREAPER = 1, 36


def now() -> float:
    """Return the time in seconds, on a clock that keeps running while the computer sleeps.

    The member uses the same clock, through `surroundings.system_clock`.
    """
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
    """Return the IDs of all other processes that have `FAILOVER_MARK` set to `mark` in their environment.

    Use this function to find the processes that kept running after their supervisor was killed.
    """
    found, line = [], f"{MARK}={mark}".encode()
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if line in (folder / "environ").read_bytes().split(b"\0") and int(folder.name) != os.getpid():
                found.append(int(folder.name))
    return found


def kill(processes: list[int]) -> None:
    """Send SIGKILL to each of the given processes, ignoring errors.

    A process that belongs to another user keeps running, unless the caller is root.
    """
    for process in processes:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(process, signal.SIGKILL)


class Supervisor:
    """Runs one command, and stops the command on request or just before the host's lease expires."""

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
                # `descendants()` reads /proc, so it finds nothing on macOS. Kill the command's process group as
                # well.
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
        # If the parent was killed before it read all of our messages, `recv` fails instead of returning b"".
        with suppress(OSError):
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
