"""The server function of `failover run`: keeps a command running on the member that is the host."""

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
from failover.node.runtime.trio_tools import open_hidden_nursery
from failover.service import command_guard

log = logging.getLogger("failover")

TELL_S = 0.05
"""Seconds between lease updates to the supervisor."""
LEASE_MAX_S = 1.3
"""Longest lease reported to the supervisor, in seconds.

The lease of a single-member cluster never expires, so it is capped at less than the time that a restarted member
needs to become host.
"""
WELL_S = 10.0
"""A command that exits after running for at least this many seconds resets the count of consecutive failures."""
PAUSE_S = 0.1
"""Initial delay before restarting the command, in seconds. The delay doubles with each consecutive failure."""
STARTS_WITHIN_S = 60.0
"""Failed health checks are ignored for this many seconds after the command starts, or until a check passes."""
STARTS_WITH_S = 0.5
"""The command is started only if at least this many seconds of the lease remain."""
SHORT_LEASE_WARNING_S = 2.0
"""Seconds that the lease may stay below `START_LEASE_MIN_S` before a warning is logged."""
FAILURES_MAX = 5
"""After this many consecutive failures of the command, the runner gives up so that another member can try."""
STOPPED_WITHIN_S = 2.0
"""Seconds to wait for the supervisor beyond the stop deadline, before killing it together with the command."""

Check = Callable[[], Awaitable[str]]
"""A health check. Returns a description of the problem, or an empty string if the command is healthy."""


class CommandFails(failover.FailoverError):
    """The command failed `FAILURES_MAX` times in a row on this machine."""


@dataclass
class CommandRunner:
    """Keeps one command running while this member is the host. Pass its `serve` method to `open_member`."""

    command: list[str]
    environment: Mapping[str, str]
    """The command's environment variables. `FAILOVER_EPOCH` is added at each start."""
    stop_within_s: float = 3.0
    """Seconds that the command gets to exit after SIGTERM, if the lease lasts that long."""
    checks: tuple[Check, ...] = ()
    check_every_s: float = 5.0
    check_failures: int = 3
    """Number of consecutive failed health checks that restart the command."""
    _is_ending: bool = False
    _was_unwell: bool = False
    """Whether the last run was stopped because of failed health checks."""
    _line: socket.socket | None = None
    """The socket to the supervisor process, or None if no supervisor is running."""
    _idle: trio.Event = field(default_factory=trio.Event)

    @property
    def name(self) -> str:
        """The command line, shortened for log messages."""
        return shlex.join(self.command)[:80]

    async def serve(self, host: failover.Host) -> None:
        """Run the command and propose all requests while this member is the host.

        Raises CommandFails if the command keeps failing, so that another member takes over.
        """
        async with open_hidden_nursery() as nursery:
            nursery.start_soon(propose_all, host)
            await self._keep_running(host)

    async def _keep_running(self, host: failover.Host) -> None:
        failures = 0
        while not self._is_ending:
            began = trio.current_time()
            self._was_unwell = False
            await self._wait_for_lease(host)
            status = await self._run(host)
            if self._is_ending:
                break
            failures = failures + 1 if self._was_unwell or trio.current_time() - began < WELL_S else 0
            pause_s = PAUSE_S * 2 ** max(0, failures - 1)
            if failures >= FAILURES_MAX:
                raise CommandFails(f"{self.name} failed {failures} times in a row")
            log.warning("%s exited (%s); restarting it in %.1f s", self.name, _words(status), pause_s)
            await trio.sleep(pause_s)
        await trio.sleep_forever()

    async def _wait_for_lease(self, host: failover.Host) -> None:
        """Wait until enough of the lease remains to start the command. Losing the lease cancels this."""
        warn_at = trio.current_time() + SHORT_LEASE_WARNING_S
        while host.lease_s < STARTS_WITH_S:
            if trio.current_time() >= warn_at:
                warn_at = math.inf
                log.warning(
                    "%s has not started: it needs %g s of lease, and this host has %.2f s; raise promise_s",
                    self.name,
                    STARTS_WITH_S,
                    host.lease_s,
                )
            await trio.sleep(TELL_S)

    async def end(self) -> None:
        """Stop the command and do not restart it. Call this while still the host, so that the command gets its
        full grace period.
        """
        self._is_ending = True
        if self._line is not None:
            self._say(f"stop {self.stop_within_s}")
            with trio.move_on_after(self.stop_within_s + STOPPED_WITHIN_S):
                await self._idle.wait()

    async def _run(self, host: failover.Host) -> int | None:
        """Run the command once and return its exit status, or None if the status is unknown."""
        async with self._guarded(host) as line, trio.open_nursery() as nursery:
            nursery.start_soon(self._tell_lease, host)
            nursery.start_soon(self._keep_checking)
            try:
                status = await _ended(line)
            except trio.Cancelled:  # this member is losing the host role; the supervisor enforces the lease
                with trio.CancelScope(shield=True), trio.move_on_after(self.stop_within_s + STOPPED_WITHIN_S):
                    self._say(f"stop {self.stop_within_s}")
                    await _ended(line)
                raise
            nursery.cancel_scope.cancel()
        return status

    @asynccontextmanager
    async def _guarded(self, host: failover.Host) -> AsyncIterator[trio.socket.SocketType]:
        """Start the command under a supervisor and yield the socket to it. Both are gone when the block exits."""
        mark = self.environment.get(command_guard.MARK)
        while mark and (left := command_guard.marked(mark)):  # orphans of a killed supervisor
            command_guard.kill(left)
            await trio.sleep(0.01)
        ours, its = socket.socketpair()
        environment = {**self.environment, "FAILOVER_EPOCH": str(host.epoch.term)}
        guard = [sys.executable, "-I", "-S", str(Path(command_guard.__file__)), str(its.fileno())]
        command = [*guard, str(_until(host)), *self.command]
        with its:
            process = await trio.lowlevel.open_process(
                command, stdin=-3, env=environment, pass_fds=(its.fileno(),), start_new_session=True
            )
        self._idle, self._line = trio.Event(), ours
        try:
            with trio.socket.from_stdlib_socket(ours) as line:
                yield line
        finally:
            self._line = None
            process.kill()  # the supervisor has exited or hangs; the command dies with it
            with trio.CancelScope(shield=True):
                await process.wait()
            self._idle.set()

    async def _tell_lease(self, host: failover.Host) -> None:
        was_over = False
        while True:
            until, is_over = _until(host), host.lease_s == 0
            # Delay reporting an expired lease once: cancellation is imminent, and stops the command gracefully.
            if not is_over or was_over:
                self._say(f"until {until}")
            was_over = is_over
            await trio.sleep(TELL_S)

    def _say(self, words: str) -> None:
        if self._line is not None:
            with suppress(OSError):  # the supervisor has exited, or hangs with a full socket buffer
                self._line.send(words.encode() + b"\n")

    async def _keep_checking(self) -> None:
        """Run the health checks periodically, and stop the command for a restart if they keep failing."""
        failures, counts_at = 0, trio.current_time() + STARTS_WITHIN_S
        while self.checks:
            await trio.sleep(self.check_every_s)
            wrong = " and ".join([words for check in self.checks if (words := await check())])
            if not wrong:
                counts_at = 0.0
            failures = failures + 1 if wrong and trio.current_time() >= counts_at else 0
            if failures >= self.check_failures:
                log.warning("health check failed for %s (%s); restarting it", self.name, wrong)
                self._was_unwell = True
                self._say(f"stop {self.stop_within_s}")
                return


def check_lease(timing: failover.Timing) -> None:
    """Raise BadSettings if a host with other voters would never have enough lease to start a command."""
    if timing.lease_s <= STARTS_WITH_S:
        lease_fraction = (timing.lease_s + timing.margin_s) / timing.promise_s
        enough_s = (STARTS_WITH_S + timing.heartbeat_s + timing.margin_s) / lease_fraction
        raise failover.BadSettings(
            f"promise_s = {timing.promise_s:g} is too short to run a command: it gives a lease of "
            f"{timing.lease_s:.2f} s, and a command needs {STARTS_WITH_S:g} s to start; "
            f"set it to at least {math.ceil(enough_s * 100) / 100:g}"
        )


def _until(host: failover.Host) -> float:
    """Return a lower bound on the time at which the lease expires.

    The clock is read before the remaining lease, so that a stall between the two reads errs on the safe side.
    """
    now = command_guard.now()
    return now + min(host.lease_s, LEASE_MAX_S)


async def propose_all(host: failover.Host) -> None:
    """Propose every request unchecked. The state machine validates each write when it applies it."""
    async for request in host.requests():
        await request.propose()


async def _ended(line: trio.socket.SocketType) -> int | None:
    """Wait for the supervisor to report the command's exit status. Return None if it exits without reporting
    one.
    """
    heard = b""
    with suppress(OSError):
        while data := await line.recv(4096):
            heard += data
            for each in heard.split(b"\n")[:-1]:
                if each.startswith(b"ended ") and each != b"ended None":
                    return int(each.partition(b" ")[2])
    return None


def _words(status: int | None) -> str:
    if status is None:
        return "status unknown"
    return f"signal {-status}" if status < 0 else f"status {status}"
