"""The watchdog: a small helper process that notifies a member's peers when the member's process ends.

The notification is called the exit notice. It lets the peers elect a new host at once, without waiting for the old
host's lease to expire. The notice must therefore never be sent while the member can still act as host. To be sure
that the member's process has ended, the watchdog waits on an operating system handle for that process. Waiting for
the member's pipe to close would not be enough, because `exec` and `os.closerange` also close pipes.

A notice is valid only if it contains a secret. The member generates a new secret for each watchdog, and publishes
only its hash, the commitment. It prepares a datagram with the notice for each peer, but never sends one itself.

This file runs as a script under `python -I -S`, so it may import only the standard library. `watchdog_runner`
starts the script and exchanges lines of ASCII with it:

    stdin, first line   PID SOCKET                the member's pid and the member's socket
    stdout, once        ready                     written once the process handle is open and the next line is read
    stdin, afterwards   IP,PORT,DATAGRAMS ...     what to send after the exit; each line replaces the previous one

DATAGRAMS are in hex, separated by commas, and are used in turn for the transmissions to that address.
SOCKET is either a file descriptor, or the result of `socket.share` in hex.
"""

import _thread
import os
import select
import socket
import sys
import time

if sys.platform == "win32":
    import _winapi

READY = b"ready\n"
SEND_DELAYS_S = (0.0, 0.02, 0.04, 0.09)
"""The pause before each transmission of the exit notice, in seconds. The notice, which reports that the member's
process has ended, is sent 0, 20, 60 and 150 ms after the exit.
"""
LATE_DELAYS_S = (0.25, 0.6, 1.0)
"""The pauses before further transmissions, which outlast a brief outage that would otherwise pause a game of two.

They use a new socket, so that a restarted member can bind its port, and therefore do not pass a peer's NAT. Under
Wine, they also cover for a shared socket that sometimes stays unwritable after the member was killed.
"""
EXIT_GRACE_S = 0.25
"""How long to keep the shared socket after the member has closed its pipe, in seconds.

An exiting process closes its pipes first. One that is still alive after this long may have closed the pipe for
another reason, such as an `exec`, and may want to bind its UDP port again.
"""
SLOW_EXIT_S = 5.0
"""How much longer to wait without the shared socket. On a busy computer, a large process takes seconds to exit."""
_SYS_PIDFD_OPEN = 434


class ProcessHandle:
    """A reference to the member's process that stays valid even if its pid is reused.

    If the member dies before the handle is opened, another process might already have its pid. The handle then
    refers to the wrong process, but no false crash report can result:

    1. Peers accept a crash report only if the member has published the hash of the secret.
    2. The member publishes that hash only after the watchdog has opened the handle.
    3. A member that was already dead by then cannot have published the hash.
    """

    def __init__(self, pid: int) -> None:
        if sys.platform == "win32":
            self._handle = _winapi.OpenProcess(_winapi.SYNCHRONIZE, False, pid)
        elif os.getppid() != pid:
            # `pid` must identify the watchdog's parent, which is the member. A mismatch can mean that the watchdog
            # runs in a different pid namespace, where `pid` might belong to an unrelated process.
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
        # Python lacks `os.pidfd_open` if it was built for an old glibc. The kernel might still support
        # `pidfd_open`, so make the system call through ctypes.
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
        pid, shared = self._input.readline().split()
        self._member = ProcessHandle(int(pid))
        if sys.platform == "win32":
            self._socket = socket.fromshare(bytes.fromhex(shared))
        else:
            self._socket = socket.socket(fileno=int(shared))
        self._family = self._socket.family
        self._datagrams: list[tuple[list[bytes], tuple[str, int]]] = []

    def run(self) -> None:
        """Wait for the member to exit, and then send the datagrams that it has prepared."""
        self._set_datagrams(self._input.readline())
        os.write(1, READY)
        _thread.start_new_thread(self._read_datagrams, ())
        if not self._member.wait():
            return
        with self._socket:
            self._send(self._socket, SEND_DELAYS_S)
        with socket.socket(self._family, socket.SOCK_DGRAM) as spare:
            if self._family == socket.AF_INET6:
                spare.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            self._send(spare, LATE_DELAYS_S)

    def _send(self, sender: socket.socket, delays_s: tuple[float, ...]) -> None:
        for number, delay_s in enumerate(delays_s):
            time.sleep(delay_s)
            for datagrams, destination in self._datagrams:
                try:
                    sender.sendto(datagrams[number % len(datagrams)], destination)
                except OSError:
                    continue  # another peer or a later transmission may still succeed

    def _read_datagrams(self) -> None:
        try:
            for line in self._input:
                self._set_datagrams(line)
        finally:
            if not self._member.wait(EXIT_GRACE_S):
                self._socket.close()  # only the late transmissions can succeed now
                if not self._member.wait(SLOW_EXIT_S):
                    os._exit(0)

    def _set_datagrams(self, line: str) -> None:
        if line.endswith("\n"):  # the member may have died in the middle of a line
            self._datagrams = [self._parse(word) for word in line.split()]

    def _parse(self, word: str) -> tuple[list[bytes], tuple[str, int]]:
        ip, port, *datagrams = word.split(",")
        if self._family == socket.AF_INET6 and ":" not in ip:
            ip = f"::ffff:{ip}"
        return [bytes.fromhex(each) for each in datagrams], (ip, int(port))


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
