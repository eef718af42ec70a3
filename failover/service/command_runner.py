"""Keeps the user's command running on whichever member is the host, for `failover run`."""

from __future__ import annotations

import logging
import math
import shlex
import socket
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

import trio

import failover
from failover.node.runtime.trio_tools import open_unwrapping_nursery
from failover.service import command_supervisor

log = logging.getLogger("failover")

LEASE_UPDATE_INTERVAL_S = 0.05
"""Seconds between the messages that report the lease's expiry time to the supervisor process."""
LEASE_MAX_S = 1.3
"""The supervisor process is never told that the host's lease has more than this many seconds left.

The supervisor stops the command when the reported lease runs out. In a single-member cluster, the real lease never
expires, so without this limit the command could keep running after the member had failed.

A restarted member takes longer than this limit to become the host. The old copy of the command therefore stops
before a new copy starts.
"""
HEALTHY_RUN_S = 10.0
"""A run of the command that lasts at least this many seconds resets the count of consecutive failures."""
RESTART_DELAY_S = 0.1
"""Initial delay before restarting the command, in seconds. The delay doubles with each consecutive failure."""
STARTUP_GRACE_S = 60.0
"""How many seconds a newly started command gets before failed health checks count against it.

The grace period ends early as soon as one check passes.
"""
START_LEASE_MIN_S = 0.5
"""The command is started only if the host's lease is valid for at least this many more seconds."""
SHORT_LEASE_WARNING_S = 2.0
"""Seconds to wait for the host's lease to reach `START_LEASE_MIN_S` before logging a warning."""
FAILURES_MAX = 5
"""After this many consecutive failures of the command, the runner gives up so that another member can try."""
SUPERVISOR_TIMEOUT_S = 2.0
"""Seconds that the supervisor process gets to exit, in addition to the command's `stop_within_s`.

If the supervisor is still running after that, both the supervisor and the command are killed.
"""

Check = Callable[[], Awaitable[str]]
"""A health check. Returns a description of the problem, or an empty string if the command is healthy."""


class CommandFails(failover.FailoverError):
    """The user's command failed `FAILURES_MAX` times in a row on this computer."""


@dataclass
class CommandRunner:
    """Keeps one command running while this member is the host. Pass its `serve` method to `open_member`."""

    command: list[str]
    environment: Mapping[str, str]
    """The command's environment variables. `FAILOVER_EPOCH` is added at each start."""
    stop_within_s: float = 3.0
    """Seconds that the command gets to exit after SIGTERM. It is killed sooner if the host's lease expires."""
    checks: tuple[Check, ...] = ()
    check_every_s: float = 5.0
    check_failures: int = 3
    """The command is restarted after this many consecutive failed health checks."""
    _is_ending: bool = False
    _was_unhealthy: bool = False
    """Whether the command was last stopped because it failed its health checks."""
    _socket: socket.socket | None = None
    """The socket to the supervisor process, or None if no supervisor is running."""
    _idle: trio.Event = field(default_factory=trio.Event)

    @property
    def name(self) -> str:
        """The command line, shortened for log messages."""
        return shlex.join(self.command)[:80]

    async def serve(self, host: failover.Host) -> None:
        """Run the user's command while this member is the host.

        Meanwhile, every request from a member is accepted and proposed to the Raft log.

        Raises CommandFails if the command keeps failing. Another member then takes over as the host.
        """
        async with open_unwrapping_nursery() as nursery:
            nursery.start_soon(propose_all, host)
            await self._keep_running(host)

    async def _keep_running(self, host: failover.Host) -> None:
        failures = 0
        while not self._is_ending:
            began = trio.current_time()
            self._was_unhealthy = False
            await self._wait_for_lease(host)
            status = await self._run(host)
            if self._is_ending:
                break
            failures = failures + 1 if self._was_unhealthy or trio.current_time() - began < HEALTHY_RUN_S else 0
            pause_s = RESTART_DELAY_S * 2 ** max(0, failures - 1)
            if failures >= FAILURES_MAX:
                raise CommandFails(f"{self.name} failed {failures} times in a row")
            log.warning("%s exited (%s); restarting it in %.1f s", self.name, _describe_status(status), pause_s)
            await trio.sleep(pause_s)
        await trio.sleep_forever()

    async def _wait_for_lease(self, host: failover.Host) -> None:
        """Wait until the host's lease has enough time left to start the command.

        The wait is canceled if this member stops being the host.
        """
        warn_at = trio.current_time() + SHORT_LEASE_WARNING_S
        while host.lease_s < START_LEASE_MIN_S:
            if trio.current_time() >= warn_at:
                warn_at = math.inf
                log.warning(
                    "%s has not started: it needs a lease of at least %g s, but the host's lease expires "
                    "in %.2f s; increase the promise_s setting",
                    self.name,
                    START_LEASE_MIN_S,
                    host.lease_s,
                )
            await trio.sleep(LEASE_UPDATE_INTERVAL_S)

    async def end(self) -> None:
        """Stop the command and do not restart it.

        Call this method while the member is still the host. The command then has the full `stop_within_s` seconds
        to exit. If the member gives up the host role first, the supervisor kills the command when the host's lease
        expires, which may be sooner.
        """
        self._is_ending = True
        if self._socket is not None:
            self._send(f"stop {self.stop_within_s}")
            with trio.move_on_after(self.stop_within_s + SUPERVISOR_TIMEOUT_S):
                await self._idle.wait()

    async def _run(self, host: failover.Host) -> int | None:
        """Run the command once and return its exit status, or None if the status is unknown."""
        async with self._supervised(host) as connection, trio.open_nursery() as nursery:
            nursery.start_soon(self._report_lease, host)
            nursery.start_soon(self._keep_checking)
            try:
                status = await _wait_for_exit(connection)
            # This member is losing the host role. Ask the command to stop; the supervisor kills it if the lease
            # expires first.
            except trio.Cancelled:
                with trio.CancelScope(shield=True), trio.move_on_after(self.stop_within_s + SUPERVISOR_TIMEOUT_S):
                    self._send(f"stop {self.stop_within_s}")
                    await _wait_for_exit(connection)
                raise
            nursery.cancel_scope.cancel()
        return status

    @asynccontextmanager
    async def _supervised(self, host: failover.Host) -> AsyncIterator[trio.socket.SocketType]:
        """Start the command under a supervisor process, and yield a socket that is connected to the supervisor.

        When the block exits, both processes have been stopped.
        """
        mark = self.environment.get(command_supervisor.MARK)
        # If an earlier supervisor was killed, some of the command's processes may still be running. Kill them
        # first.
        while mark and (left := command_supervisor.marked(mark)):
            command_supervisor.kill(left)
            await trio.sleep(0.01)
        ours, its = socket.socketpair()
        environment = {**self.environment, "FAILOVER_EPOCH": str(host.epoch.term)}
        supervisor = [sys.executable, "-I", "-S", str(Path(command_supervisor.__file__)), str(its.fileno())]
        command = [*supervisor, str(_lease_deadline(host)), *self.command]
        with its:
            process = await trio.lowlevel.open_process(
                command, stdin=-3, env=environment, pass_fds=(its.fileno(),), start_new_session=True
            )
        self._idle, self._socket = trio.Event(), ours
        try:
            with trio.socket.from_stdlib_socket(ours) as connection:
                yield connection
        finally:
            self._socket = None
            # If the supervisor is still running at this point, it is hung. Killing the supervisor also kills the
            # command.
            process.kill()
            with trio.CancelScope(shield=True):
                await process.wait()
            self._idle.set()

    async def _report_lease(self, host: failover.Host) -> None:
        was_over = False
        while True:
            until, is_over = _lease_deadline(host), host.lease_s == 0
            # Do not report an expired lease right away, because the supervisor would kill the command at once.
            # This task is about to be canceled, which stops the command gracefully. If the task is still running
            # at the next iteration, report the expiry then.
            if not is_over or was_over:
                self._send(f"until {until}")
            was_over = is_over
            await trio.sleep(LEASE_UPDATE_INTERVAL_S)

    def _send(self, message: str) -> None:
        if self._socket is not None:
            with suppress(OSError):  # the supervisor has exited, or it is hung and its socket buffer is full
                self._socket.send(message.encode() + b"\n")

    async def _keep_checking(self) -> None:
        """Run the health checks periodically. If they keep failing, stop the command so that it is restarted."""
        failures, counts_at = 0, trio.current_time() + STARTUP_GRACE_S
        while self.checks:
            await trio.sleep(self.check_every_s)
            problems = " and ".join([problem for check in self.checks if (problem := await check())])
            if not problems:
                counts_at = 0.0
            failures = failures + 1 if problems and trio.current_time() >= counts_at else 0
            if failures >= self.check_failures:
                log.warning("health check failed for %s (%s); restarting it", self.name, problems)
                self._was_unhealthy = True
                self._send(f"stop {self.stop_within_s}")
                return


def check_lease(timing: failover.Timing) -> None:
    """Raise BadSettings if `timing` makes the host's lease too short for the command to start.

    A single-member cluster does not need this check, because its host's lease never expires.
    """
    if timing.lease_s <= START_LEASE_MIN_S:
        lease_fraction = (timing.lease_s + timing.margin_s) / timing.promise_s
        enough_s = (START_LEASE_MIN_S + timing.heartbeat_s + timing.margin_s) / lease_fraction
        raise failover.BadSettings(
            f"promise_s = {timing.promise_s:g} is too short to run a command (the host's lease would last "
            f"{timing.lease_s:.2f} s, but must exceed {START_LEASE_MIN_S:g} s); set promise_s to at least "
            f"{math.ceil(enough_s * 100) / 100:g}"
        )


def _lease_deadline(host: failover.Host) -> float:
    """Return the time at which the host's lease expires, or an earlier time.

    The result is the current time plus the remaining lease, and the clock is read first. If the process stalls
    between the two reads, the result is too early rather than too late, which is safe.
    """
    now = command_supervisor.now()
    return now + min(host.lease_s, LEASE_MAX_S)


async def propose_all(host: failover.Host) -> None:
    """Propose every incoming request to the Raft log. Validation is left to the state machine."""
    async for request in host.requests():
        await request.propose()


async def _wait_for_exit(connection: trio.socket.SocketType) -> int | None:
    """Wait for the supervisor to report the command's exit status, and return that status.

    Returns None if the supervisor exits without reporting a status.
    """
    received = b""
    with suppress(OSError):
        while data := await connection.recv(4096):
            received += data
            for each in received.split(b"\n")[:-1]:
                if each.startswith(b"ended ") and each != b"ended None":
                    return int(each.partition(b" ")[2])
    return None


def _describe_status(status: int | None) -> str:
    if status is None:
        return "status unknown"
    return f"signal {-status}" if status < 0 else f"status {status}"
