"""One run of the user's command, as the member's process sees it.

The member and the supervisor watch each other. The supervisor kills the command if the member stops renewing the
deadline, and the member kills the command if the supervisor stops confirming it.
"""

import logging
import os
import socket
import subprocess
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import ExitStack, asynccontextmanager, suppress

import trio

from failover.service import command_supervisor
from failover.service.command_supervisor import KILL_BEFORE_S, POLL_INTERVAL_S, kill, now
from failover.service.protection import Protection, supervisor_command

log = logging.getLogger("failover")

SUPERVISOR_START_S = 10.0
"""Seconds that a new supervisor gets to confirm its first deadline. It starts the command only after that."""


class CommandProcess:
    """The connection to one supervisor, and what the supervisor has reported about the command."""

    def __init__(self, connection: socket.socket, supervisor: trio.Process) -> None:
        self._socket = connection
        self.supervisor = supervisor
        self._buffer = b""
        self._deadline = now() + SUPERVISOR_START_S
        """The latest deadline that the supervisor has confirmed."""
        self._has_ended = False
        self.pid = 0
        """The command's process ID, or 0 until it has started."""
        self.started = trio.Event()
        self.status: int | None = None
        """The command's exit status, or None if it is still running or the status is unknown."""
        self.start_error = ""
        self.has_left_processes = False
        """Whether the command exited on its own while some of its descendants were still running."""

    def renew(self, until: float) -> None:
        """Allow the command to run until the given time."""
        self._send(f"until {until}")

    def stop(self, within_s: float) -> None:
        """Send SIGTERM to the command, and kill what remains of it after `within_s` seconds."""
        self._send(f"stop {within_s}")

    async def wait(self) -> None:
        """Wait until the supervisor has finished, has died, or has missed its deadline."""
        while self._receive() and not self._has_ended:
            # Poll, because the deadline is on a clock that keeps running while the computer sleeps.
            if now() >= self._deadline - KILL_BEFORE_S / 2:
                return
            with trio.move_on_after(POLL_INTERVAL_S):
                await trio.lowlevel.wait_readable(self._socket)

    def kill(self) -> None:
        """Kill the command and then the supervisor, unless the supervisor has already cleaned up."""
        if not self._has_ended and self.pid:
            kill([-self.pid])
            if self.supervisor.returncode is None:
                kill(command_supervisor.descendants(self.supervisor.pid))
        self.supervisor.kill()

    def _receive(self) -> bool:
        """Process the supervisor's pending messages, and return whether the connection is still open."""
        try:
            data = self._socket.recv(65_536)
        except BlockingIOError:
            return True
        except OSError:
            return False
        *lines, self._buffer = (self._buffer + data).split(b"\n")
        for line in lines:
            word, _, value = line.decode(errors="replace").partition(" ")
            if word == "armed":
                self._deadline = float(value)
            elif word == "started":
                self.pid = int(value)
                self.started.set()
            elif word == "failed":
                self.start_error = value
            elif word == "left":
                self.has_left_processes = True
            elif word == "ended":
                self._has_ended, self.status = True, None if value == "None" else int(value)
        return bool(data)

    def _send(self, message: str) -> None:
        with suppress(OSError):  # the supervisor has exited, or it is hung and its socket buffer is full
            self._socket.send(message.encode() + b"\n")


@asynccontextmanager
async def open_command(
    command: list[str], environment: Mapping[str, str], protection: Protection, deadline: Callable[[], float]
) -> AsyncIterator[CommandProcess]:
    """Start the command under a supervisor. When the block exits, none of their processes are running.

    Raises OSError if the supervisor cannot be started or the watchdog cannot be opened.
    """
    mark = environment.get(command_supervisor.MARK)
    await _kill_leftovers(mark, protection)  # from an earlier member process on this machine
    ours, theirs = socket.socketpair()
    with ExitStack() as cleanup:
        cleanup.enter_context(ours).setblocking(False)
        with ExitStack() as inherited:
            descriptors, watchdog = [inherited.enter_context(theirs).fileno()], -1
            if protection.watchdog is not None:
                watchdog = protection.watchdog.arm()
                descriptors.append(watchdog)
                inherited.callback(os.close, watchdog)
                cleanup.callback(protection.watchdog.disarm)
            prefix = supervisor_command(
                theirs.fileno(), deadline(), has_namespace=protection.has_namespace, watchdog=watchdog
            )
            supervisor = await trio.lowlevel.open_process(
                [*prefix, *command],
                stdin=subprocess.DEVNULL,
                env=environment,
                pass_fds=descriptors,
                start_new_session=True,
            )
        process = CommandProcess(ours, supervisor)
        try:
            yield process
        finally:
            process.kill()
            with trio.CancelScope(shield=True):
                await supervisor.wait()
                await _kill_leftovers(mark, protection)


async def _kill_leftovers(mark: str | None, protection: Protection) -> None:
    """Kill the processes that have outlived their supervisor, and wait until they are gone."""
    orphans, warn_at = protection.orphans, trio.current_time() + 2
    while True:
        left = command_supervisor.marked(mark) if mark else []
        if orphans is not None:
            left += orphans.find()
            orphans.reap()  # the init of a PID namespace cannot finish exiting until the command has been reaped
        if not left:
            return
        kill(left)
        if trio.current_time() >= warn_at:
            warn_at += 60
            log.error("cannot kill the command's processes %s; kill them as root", sorted(set(left)))
        await trio.sleep(0.01)
