"""Chooses and describes the mechanisms that stop the user's command if `failover`'s own processes fail.

`command_supervisor` explains how the kernel is made to kill the command.
"""

import math
import os
import socket
import struct
import subprocess
import sys
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import failover
from failover.service import command_supervisor

if sys.platform == "linux":
    import fcntl

WATCHDOG_TIMEOUT_S = 2
"""The timeout to request from a watchdog device. The device may round it up."""
PROBE_TIMEOUT_S = 60.0
_WDIOC_SETTIMEOUT = 0xC004_5706
_CAP_SYS_ADMIN = 1 << 21


@dataclass(frozen=True, slots=True)
class Watchdog:
    """A Linux watchdog device, which resets the machine unless it is written to every `timeout_s` seconds."""

    path: Path
    timeout_s: int

    @classmethod
    def configure(cls, path: Path) -> Watchdog:
        """Set the device's timeout, and leave it disarmed. Raises UsageError if the device is unusable."""
        if sys.platform != "linux":
            raise failover.UsageError("--watchdog requires Linux")
        try:
            device = os.open(path, os.O_WRONLY)
        except OSError as error:
            raise failover.UsageError(
                f"cannot open the watchdog {path}: {error.strerror}; load a driver (`modprobe softdog`) and give "
                "this user write access"
            ) from None
        try:
            granted = fcntl.ioctl(device, _WDIOC_SETTIMEOUT, struct.pack("i", WATCHDOG_TIMEOUT_S))
            os.write(device, b"V")
        except OSError as error:
            if path.is_char_device():  # opening a real watchdog has armed it
                with suppress(OSError):
                    os.write(device, b"V")
            raise failover.UsageError(
                f"{path} is not a watchdog device that accepts a timeout of {WATCHDOG_TIMEOUT_S} s: "
                f"{error.strerror}"
            ) from None
        finally:
            os.close(device)
        return cls(path, struct.unpack("i", granted)[0])

    def arm(self) -> int:
        """Open the device, which starts its countdown, and return the file descriptor."""
        return os.open(self.path, os.O_WRONLY)

    def disarm(self) -> None:
        """Stop a countdown that a killed supervisor has left running."""
        with suppress(OSError), open(self.arm(), "wb") as device:  # the next `arm` reports a broken device
            device.write(b"V")


class Orphans:
    """Makes this process adopt the command's processes if their supervisor dies, so that it can kill them.

    This changes the state of the whole process. Create it only in a process whose other children are health
    checks.
    """

    def __init__(self) -> None:
        command_supervisor.prctl(command_supervisor.PR_SET_CHILD_SUBREAPER, 1)
        self._inherited = set(command_supervisor.children().get(os.getpid(), ()))
        """Children of the shell script that this process replaced with `exec`."""

    def find(self) -> list[int]:
        """Return the running processes that have been adopted. Call this only while no supervisor is running."""
        found = []
        for child in command_supervisor.children().get(os.getpid(), ()):
            with suppress(OSError):
                if child not in self._inherited and os.getsid(child) != os.getsid(0):
                    found += [child, *command_supervisor.descendants(child)]
        return found

    def reap(self, keep: int = 0) -> None:
        """Reap the children that have exited, except `keep`. Call this only while no health check is running."""
        for child in command_supervisor.children(with_zombies=True).get(os.getpid(), ()):
            if child != keep:
                with suppress(ChildProcessError):
                    os.waitpid(child, os.WNOHANG)


@dataclass(frozen=True, slots=True)
class Protection:
    """The mechanisms that are in force on this machine."""

    has_namespace: bool = False
    watchdog: Watchdog | None = None
    orphans: Orphans | None = None

    @classmethod
    def choose(cls, *, wants_namespace: bool | None, watchdog: Path | None) -> Protection:
        """Set up the strongest protection that is requested and available.

        If `wants_namespace` is None, a PID namespace is used only where it needs no user namespace, because a user
        namespace would break commands that rely on `sudo` or on capabilities.

        Raises UsageError if a mechanism was requested but is unavailable.
        """
        has_namespace = False
        if wants_namespace or (wants_namespace is None and _is_privileged()):
            problem = _probe_namespace()
            if problem and wants_namespace:
                raise failover.UsageError(
                    f"cannot create a PID namespace ({problem}); run as root, or omit --pid-namespace"
                )
            has_namespace = not problem
        return cls(has_namespace, Watchdog.configure(watchdog) if watchdog else None, Orphans())

    @property
    def margin_s(self) -> float:
        """How long before the lease expires the command must stop, so that a watchdog would fire in time."""
        return self.watchdog.timeout_s if self.watchdog else 0.0

    @property
    def name(self) -> str:
        """A short name for the status."""
        base = "PID namespace" if self.has_namespace else "process group" if sys.platform == "linux" else "none"
        return base + (" and watchdog" if self.watchdog else "")

    def describe(self) -> str:
        """Explain what this protection covers, for the log."""
        if self.has_namespace:
            covered = "all of the command's processes"
        elif sys.platform == "linux":
            covered = "the command's process group, but not processes that have left it (see --pid-namespace)"
        else:
            covered = "nothing, because that requires Linux"
        return f"protection: {self.name}; if both failover and its supervisor die, the kernel kills {covered}"


def supervisor_command(connection: int, until: float, *, has_namespace: bool, watchdog: int = -1) -> list[str]:
    """Return the command line that starts a supervisor, without the user's command at its end."""
    arguments = (connection, until, "namespace" if has_namespace else "group", watchdog)
    return [sys.executable, "-I", "-S", command_supervisor.__file__, *map(str, arguments)]


def _is_privileged() -> bool:
    with suppress(OSError):
        for line in Path("/proc/self/status").read_bytes().splitlines():
            if line.startswith(b"CapEff:"):
                return bool(int(line.split()[1], 16) & _CAP_SYS_ADMIN)
    return False


def _probe_namespace() -> str:
    """Supervise a trivial command in a PID namespace. Return why that failed, or "" if it worked."""
    if sys.platform != "linux":
        return "it requires Linux"
    ours, theirs = socket.socketpair()
    with ours, ours.makefile() as messages:
        with theirs:
            until = math.ceil(command_supervisor.now() + PROBE_TIMEOUT_S)
            command = [*supervisor_command(theirs.fileno(), until, has_namespace=True), sys.executable, "-V"]
            # The command line consists of this interpreter and this package's script.
            subprocess.run(command, pass_fds=(theirs.fileno(),), capture_output=True, check=False)  # noqa: S603
        received = dict(line.rstrip().partition(" ")[::2] for line in messages)
    return "" if received.get("ended") == "0" else received.get("failed", "the supervisor failed")
