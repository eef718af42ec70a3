"""The watchdog: a small helper process that notifies the other members when its member's process ends.

This message, the exit notice, lets the other members elect a new host at once, without waiting for the lease to
expire. It must therefore never be sent while the member can still act as host. Only a handle to the member's
process proves that the process has ended. A closed pipe does not, because `exec` and `os.closerange` close pipes
too.

A notice is valid only if it contains a secret that the watchdog generates. The member learns only the hash of that
secret, called the commitment, and publishes it to the other members.

This file runs as a script under `python -I -S`, so it may import only the standard library. `watchdog_runner`
starts it, and the two exchange lines of ASCII:

    stdin, first line   PID HEADER SOCKET      the header in hex; a descriptor, or `socket.share` data in hex
    stdout, once        COMMITMENT             in hex, after the process handle has been opened
    stdin, afterwards   IP,PORT IP,PORT ...    the destinations; each line replaces the previous one
"""

from __future__ import annotations

import _thread
import hashlib
import os
import select
import socket
import sys
import time

if sys.platform == "win32":
    import _winapi

SECRET_SIZE = 32
SEND_DELAYS_S = (0.0, 0.02, 0.04, 0.09)
"""The pause before each transmission of the exit notice, in seconds. The notice, which reports that the member's
process has ended, is sent 0, 20, 60 and 150 ms after the exit.
"""
EXIT_GRACE_S = 0.25
"""How long to wait for the member's process to end after it has closed its pipe, in seconds. An exiting process
closes its pipes first. A process that is still alive after this long closed the pipe for another reason.
"""
_SYS_PIDFD_OPEN = 434


class ProcessHandle:
    """A reference to the member's process that stays valid even if its pid is reused.

    The pid cannot have been reused before the handle was opened. The watchdog's notice is accepted only if the
    member has published the hash of the watchdog's secret, and the member can do that only if it is still alive
    after the handle was opened.
    """

    def __init__(self, pid: int) -> None:
        if sys.platform == "win32":
            self._handle = _winapi.OpenProcess(_winapi.SYNCHRONIZE, False, pid)
        elif os.getppid() != pid:
            # If the watchdog ran in a different pid namespace than the member, this pid would identify an
            # unrelated process.
            raise ProcessLookupError(f"process {pid} is not the watchdog's parent")
        elif sys.platform == "linux":
            self._handle = _open_pidfd(pid)
        else:
            self._handle = select.kqueue()
            exit_event = select.kevent(pid, select.KQ_FILTER_PROC, select.KQ_EV_ADD, select.KQ_NOTE_EXIT)
            self._handle.control([exit_event], 0)

    def wait(self, timeout_s: float | None = None) -> bool:
        """Wait for the process to end, and return whether it has. Several threads may wait at once."""
        if sys.platform == "win32":
            timeout_ms = _winapi.INFINITE if timeout_s is None else int(timeout_s * 1000)
            return _winapi.WaitForSingleObject(self._handle, timeout_ms) == _winapi.WAIT_OBJECT_0
        else:
            return bool(select.select([self._handle], [], [], timeout_s)[0])


if sys.platform == "linux":

    def _open_pidfd(pid: int) -> int:
        if hasattr(os, "pidfd_open"):
            return os.pidfd_open(pid)
        # Python builds that target an old glibc lack `os.pidfd_open` even if the kernel supports it, so make the
        # system call directly.
        import ctypes  # noqa: PLC0415  # costs memory that other builds can save

        descriptor: int = ctypes.CDLL(None, use_errno=True).syscall(_SYS_PIDFD_OPEN, pid, 0)
        if descriptor < 0:
            raise OSError(ctypes.get_errno(), "pidfd_open failed")
        return descriptor


class Watchdog:
    """Waits for the member's process to end, then notifies the other members from the member's UDP socket.

    The socket is shared with the running member, so the watchdog never reads from it or changes its options.
    """

    def __init__(self) -> None:
        self._input = open(0, encoding="ascii")  # noqa: SIM115  # a windowed game has no sys.stdin
        pid, header, shared = self._input.readline().split()
        self._member = ProcessHandle(int(pid))
        self._header = bytes.fromhex(header)
        if sys.platform == "win32":
            self._socket = socket.fromshare(bytes.fromhex(shared))
        else:
            self._socket = socket.socket(fileno=int(shared))
        self._destinations: list[tuple[str, int]] = []

    def run(self) -> None:
        """Print the hash of a new secret, wait for the member to exit, and then send the secret to its peers."""
        secret = os.urandom(SECRET_SIZE)
        os.write(1, hashlib.sha256(secret).hexdigest().encode() + b"\n")
        _thread.start_new_thread(self._read_destinations, ())
        if not self._member.wait():
            return
        for delay_s in SEND_DELAYS_S:
            time.sleep(delay_s)
            for destination in self._destinations:
                try:
                    self._socket.sendto(self._header + secret, destination)
                except OSError:
                    # A failed send is harmless if any peer gets the notice, because peers forward it to each
                    # other.
                    continue

    def _read_destinations(self) -> None:
        try:
            for line in self._input:
                self._destinations = [self._parse_address(word) for word in line.split()]
        finally:
            if not self._member.wait(EXIT_GRACE_S):
                # The member closed the pipe but is still running. Exit to free the UDP port, which the program may
                # want to open again after an exec.
                os._exit(0)

    def _parse_address(self, word: str) -> tuple[str, int]:
        ip, port = word.split(",")
        if self._socket.family == socket.AF_INET6 and ":" not in ip:
            ip = f"::ffff:{ip}"
        return ip, int(port)


def main() -> None:
    """Run the watchdog, then end the process immediately.

    The watchdog may run inside a packaged game's executable, whose exit handlers and error dialogs must not run.
    """
    try:
        Watchdog().run()
    except BaseException as error:
        os.write(1, ascii(error).encode() + b"\n")  # the member reads this line from the pipe and logs it
    finally:
        os._exit(0)


if __name__ == "__main__":
    main()
