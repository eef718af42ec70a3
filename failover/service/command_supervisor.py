"""A supervisor process that runs the user's command, and kills it before the host's lease expires.

The lease is the period during which no other member can become the host. Once the lease has expired, a new host
may start its own copy of the command. By then, this copy and all of its descendant processes must have stopped.

The supervisor is a separate process so that it can stop the command even if the member's process is killed or
suspended. On Linux, the kernel takes over if the supervisor fails as well:

- If the supervisor is suspended, a kernel timer resumes it shortly before the deadline. If it still does not act,
  a second timer kills it.
- If the supervisor dies, its end of a pipe (the lifeline) closes. The kernel then kills the command's process
  group and, if the command has a PID namespace, every process in that namespace.

This file is run as a script and does not import the rest of the library:

    command_supervisor.py SOCKET_FD DEADLINE namespace|group WATCHDOG_FD COMMAND...

It exchanges one-line messages with its parent, the member's process, over the socket:

    receives  until 1234.5    the lease expires at this time, on a clock that includes suspended time
              stop 5          stop the command within this many seconds
              (end of file)   the parent has exited; stop the command
    sends     armed 1234.5    the deadline that the supervisor now enforces
              started 4711    the command's process ID
              failed TEXT     why the command could not be started
              left 2          the command exited on its own, and left this many processes behind
              ended 0         the command's exit status; none of its processes remain
"""

import ctypes
import math
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

if sys.platform == "linux":
    import fcntl

POLL_INTERVAL_S = 0.02
"""Seconds between checks of the lease deadline.

The supervisor polls because a single long timeout would fire late if the computer were suspended during it.
"""
KILL_BEFORE_S = 0.04
"""The command is sent SIGKILL this many seconds before the host's lease expires."""
TERMINATE_BEFORE_S = 0.1
"""The command is sent SIGTERM at least this many seconds before the host's lease expires."""
RESUME_BEFORE_S = 0.3
"""A suspended supervisor is resumed this many seconds before the host's lease expires."""
HUNG_AFTER_S = 1.0
"""Without a PID namespace, the kernel kills the supervisor this many seconds after the host's lease has expired.

Killing it any earlier would do harm, because a supervisor that is merely late can still kill the processes that
have left the command's process group, and the kernel cannot.
"""
GRACE_S = 5.0
"""Seconds that the command gets to exit after the member's process has died.

The command is killed sooner if the lease expires first.
"""
HAS_PROC = sys.platform == "linux" and Path("/proc/self").exists()
SHUTDOWN_SIGNALS = [getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name)]
MARK = "FAILOVER_MARK"
"""Name of the environment variable that identifies the processes of a supervised command.

Child processes inherit the variable, so they can be found even after the supervisor has died.
"""
PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
_CLONE_NEWNS, _CLONE_NEWUSER, _CLONE_NEWPID = 0x0002_0000, 0x1000_0000, 0x2000_0000
_MS_NOSUID_NODEV_NOEXEC, _MS_REC, _MS_PRIVATE = 0xE, 0x4000, 0x4_0000


def now() -> float:
    """Return the time in seconds, on a clock that keeps running while the computer sleeps.

    The member uses the same clock, through `surroundings.system_clock`.
    """
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    if sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)
    return time.monotonic()


def _call_libc(name: str, *arguments: object) -> None:
    """Call a C function that returns 0 on success. Raises OSError if it fails."""
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments):
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def prctl(option: int, value: int) -> None:
    """Call prctl(2) on Linux, and do nothing on other systems.

    Without prctl, the supervisor cannot adopt orphaned processes, so a command's children may outlive the command.
    """
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(option, value, 0, 0, 0)


def children(*, with_zombies: bool = False) -> dict[int, list[int]]:
    """Map each process ID to the IDs of that process's children. The result is empty on a system without /proc."""
    parents: dict[int, list[int]] = {}
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError, ValueError, IndexError):
            fields = (folder / "stat").read_bytes().rpartition(b")")[2].split()
            # A process whose main thread has exited looks like a zombie, but its other threads still run.
            if with_zombies or fields[0] != b"Z" or int(fields[17]) > 1:
                parents.setdefault(int(fields[1]), []).append(int(folder.name))
    return parents


def descendants(ancestor: int) -> list[int]:
    """Return the IDs of all running descendants of a process, including those in other sessions."""
    parents, found, new = children(), [], [ancestor]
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


def kill(processes: list[int], number: int = 9) -> None:
    """Send a signal (SIGKILL by default) to each process, ignoring errors. A negative ID names a process group.

    A process that belongs to another user keeps running, unless the caller is root.
    """
    for process in processes:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(process, number)


class KernelTimer:
    """A Linux timer that sends a signal to this process, even while the process is suspended."""

    def __init__(self, number: int) -> None:
        self._id = ctypes.c_void_p()
        self._library = ctypes.CDLL(None if hasattr(ctypes.CDLL(None), "timer_create") else "librt.so.1")
        event = struct.pack("Pii", 0, number, 0).ljust(64, b"\0")  # struct sigevent, with SIGEV_SIGNAL
        if self._library.timer_create(time.CLOCK_BOOTTIME, event, ctypes.byref(self._id)):
            raise OSError(0, "cannot create a kernel timer")

    def set(self, at: float) -> None:
        """Send the signal at the time `at`, on the clock of `now`, instead of at any time that was set before."""
        times = struct.pack("4l", 0, 0, int(at), int(at % 1 * 1e9))  # struct itimerspec, without an interval
        self._library.timer_settime(self._id, 1, times, None)  # 1 is TIMER_ABSTIME


def start_namespace(lifeline: int) -> int:
    """Put all future children of this process in a new PID namespace, and return the ID of its init process.

    Init only reaps orphans and waits for this process to die. When init exits, the kernel kills every other
    process in the namespace.
    """
    try:
        _call_libc("unshare", _CLONE_NEWPID)
    except PermissionError:  # an ordinary user needs a user namespace, which maps only that user and group
        user, group = os.geteuid(), os.getegid()
        _call_libc("unshare", _CLONE_NEWUSER | _CLONE_NEWPID)
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"{user} {user} 1")
        Path("/proc/self/gid_map").write_text(f"{group} {group} 1")
    if init := os.fork():
        return init
    try:
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        prctl(PR_SET_PDEATHSIG, signal.SIGKILL)  # works even if init is suspended
        os.dup2(lifeline, 0)
        os.closerange(3, os.sysconf("SC_OPEN_MAX"))
        os.read(0, 1)  # works even if the supervisor died before the call to prctl
    finally:
        os._exit(0)


class Supervisor:
    """Runs one command, and stops the command on request or just before the host's lease expires."""

    def __init__(self, connection: socket.socket, until: float, *, has_namespace: bool, watchdog: int) -> None:
        """Prepare to supervise a command. `watchdog` is the file descriptor of a watchdog device, or -1."""
        self._socket, self._buffer = connection, b""
        self._until = until
        self._has_namespace = has_namespace
        self._watchdog = watchdog
        self._timers: list[tuple[KernelTimer, float]] = []
        """Each timer, with the number of seconds after the deadline at which it fires."""
        self._kill_at = math.inf
        self._has_sent_sigterm = False
        self._status: int | None = None
        self._pid = self._init = 0

    def run(self, command: list[str]) -> None:
        """Run the command until it exits or must be killed, then kill all of its remaining processes."""
        try:
            self._start(command)
            self._wait()
        except (OSError, subprocess.SubprocessError) as error:
            self._send(f"failed {getattr(error, 'strerror', error)}")
            self._status = 127  # the shell's status for "command not found"
        finally:
            # `descendants` reads /proc, so it finds nothing on macOS. Kill the command's process group as well.
            kill([-self._pid] if self._pid else [])
            while self._reap():
                kill(descendants(os.getpid()))
                time.sleep(0.002)
            if self._watchdog >= 0:
                os.write(self._watchdog, b"V")  # the "magic close", which disarms the watchdog
                os.close(self._watchdog)
            self._send(f"ended {self._status}")

    def _start(self, command: list[str]) -> None:
        lifeline, _ = os.pipe()  # the write end stays open until this process exits
        if sys.platform == "linux":
            prctl(PR_SET_CHILD_SUBREAPER, 1)  # orphaned descendants become children of this process
            self._timers = [
                (KernelTimer(signal.SIGCONT), -RESUME_BEFORE_S),
                (KernelTimer(signal.SIGKILL), 0.0 if self._has_namespace else HUNG_AFTER_S),
            ]
        if self._has_namespace:
            self._init = start_namespace(lifeline)
        self._receive(0)  # starting the interpreter may have taken longer than the first deadline allowed
        if now() >= self._until - TERMINATE_BEFORE_S or self._kill_at < math.inf:
            return
        self._arm()
        self._process = subprocess.Popen(  # noqa: S603 - running the user's command is the purpose
            command,
            start_new_session=True,
            pass_fds=(lifeline,),
            preexec_fn=lambda: self._prepare_child(lifeline),  # noqa: PLW1509 - this process has no threads
        )
        self._pid = self._process.pid
        self._send(f"started {self._pid}")

    def _prepare_child(self, lifeline: int) -> None:
        """Tie the command's life to the supervisor's. Runs in the child process, between fork and exec."""
        for number in SHUTDOWN_SIGNALS:
            signal.signal(number, signal.SIG_DFL)
        if sys.platform == "linux":
            prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
            # When the lifeline becomes readable, send SIGKILL instead of SIGIO to the whole process group.
            fcntl.fcntl(lifeline, fcntl.F_SETOWN, -os.getpid())
            fcntl.fcntl(lifeline, fcntl.F_SETSIG, signal.SIGKILL)
            fcntl.fcntl(lifeline, fcntl.F_SETFL, os.O_ASYNC)
        if self._has_namespace:  # mount a /proc that matches the namespace; all other mounts stay shared
            _call_libc("unshare", _CLONE_NEWNS)
            _call_libc("mount", None, b"/proc", None, ctypes.c_ulong(_MS_REC | _MS_PRIVATE), None)
            _call_libc("mount", b"proc", b"/proc", b"proc", ctypes.c_ulong(_MS_NOSUID_NODEV_NOEXEC), None)

    def _wait(self) -> None:
        """Return when the command has exited or must be killed."""
        while self._pid and self._reap() and self._status is None:
            if not self._tick():
                return
        if not self._has_sent_sigterm:
            if left := self._remaining():
                self._send(f"left {len(left)}")
            return
        # The command may be a shell script that exited at once and left the real server to shut down. Processes
        # outside the process group get SIGTERM only now, because a server such as PostgreSQL stops its own.
        for process in self._remaining():
            with suppress(OSError):
                if process > 0 and os.getpgid(process) != self._pid:
                    kill([process], signal.SIGTERM)
        while self._remaining() and self._tick():
            self._reap()

    def _tick(self) -> bool:
        """Wait for one poll interval, or for a message. Return whether the command may keep running."""
        self._receive(POLL_INTERVAL_S)
        if now() >= min(self._kill_at, self._until - KILL_BEFORE_S):
            return False
        if now() >= self._until - TERMINATE_BEFORE_S:
            self._terminate()
        if self._watchdog >= 0:
            os.write(self._watchdog, b".")
        return True

    def _remaining(self) -> list[int]:
        """Return the command's running processes. Without /proc, its process group stands for all of them."""
        if HAS_PROC:
            return [each for each in descendants(os.getpid()) if each != self._init]
        try:
            os.killpg(self._pid, 0)
        except OSError:
            return []
        return [-self._pid] if self._pid else []

    def _receive(self, timeout_s: float) -> None:
        if not select.select([self._socket] if self._socket.fileno() >= 0 else [], [], [], timeout_s)[0]:
            return
        data = b""
        # If the parent was killed before it read all of our messages, `recv` fails instead of returning b"".
        with suppress(OSError):
            data = self._socket.recv(65_536)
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
        if self._pid:
            self._arm()

    def _arm(self) -> None:
        for timer, offset_s in self._timers:
            # If the lease was given up early, the deadline is already past. Leave time to report the exit status.
            timer.set(max(self._until + offset_s, now() + KILL_BEFORE_S))
        self._send(f"armed {self._until}")

    def _stop_within(self, seconds: float) -> None:
        self._kill_at = min(self._kill_at, now() + seconds)
        self._terminate()

    def _terminate(self) -> None:
        if self._pid and not self._has_sent_sigterm:
            self._has_sent_sigterm = True
            kill([-self._pid], signal.SIGTERM)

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


if __name__ == "__main__":
    for each in SHUTDOWN_SIGNALS:
        # Ignore shutdown signals. A service manager such as systemd sends them to every process of the service,
        # but the supervisor must outlive the command.
        signal.signal(each, signal.SIG_IGN)
    descriptor, deadline, containment, device = sys.argv[1:5]
    parent = socket.socket(fileno=int(descriptor))
    Supervisor(parent, float(deadline), has_namespace=containment == "namespace", watchdog=int(device)).run(
        sys.argv[5:]
    )
