"""Runs a command on the member that hosts: the server function of `failover run`."""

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
"""How often the guard hears how long the lease lasts."""
LEASE_MAX_S = 1.3
"""A member that is alone has one without an end. Its guard hears of so much at a time, which is less than a member
that starts again takes to host."""
WELL_S = 10.0
"""A command that ran for so long did not fail at once."""
PAUSE_S = 0.1
"""Before a command is started again: doubled each time that it failed at once."""
STARTS_WITHIN_S = 60.0
"""A command may not be well for so long, before it was so once."""
STARTS_WITH_S = 0.5
"""Nothing begins in the last moments of a lease."""
SHORT_LEASE_WARNING_S = 2.0
"""How long the lease may stay below `STARTS_WITH_S` before a warning is logged."""
FAILURES_MAX = 5
"""At once, one after another; then another member may try."""
STOPPED_WITHIN_S = 2.0
"""A guard that says nothing for so long after it had to end the command is ended, and the command with it."""

Check = Callable[[], Awaitable[str]]
"""Looks whether the command is well; returns what is wrong."""


class CommandFails(failover.FailoverError):
    """The command ends again and again, at once, on this machine."""


@dataclass
class CommandRunner:
    """Keeps one command running while this member hosts; give `serve` to `open_member`."""

    command: list[str]
    environment: Mapping[str, str]
    """What the command gets besides the epoch."""
    stop_within_s: float = 3.0
    """It has so long to end after SIGTERM, if the lease lasts."""
    checks: tuple[Check, ...] = ()
    check_every_s: float = 5.0
    check_failures: int = 3
    """One after another; then the command is started again."""
    _is_ending: bool = False
    _was_unwell: bool = False
    """Whether the last one was ended since a check said so."""
    _line: socket.socket | None = None
    """To the guard, while there is one."""
    _idle: trio.Event = field(default_factory=trio.Event)

    @property
    def name(self) -> str:
        """For people."""
        return shlex.join(self.command)[:80]

    async def serve(self, host: failover.Host) -> None:
        """The server function: the command, and what the members ask. Raises CommandFails: another is to try."""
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
                raise CommandFails(f"{self.name} failed {failures} times, one after another")
            log.warning("%s ended (%s); it starts again in %.1f s", self.name, _words(status), pause_s)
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
        """End the command while this member still hosts, so that it has its time; it starts no more here."""
        self._is_ending = True
        if self._line is not None:
            self._say(f"stop {self.stop_within_s}")
            with trio.move_on_after(self.stop_within_s + STOPPED_WITHIN_S):
                await self._idle.wait()

    async def _run(self, host: failover.Host) -> int | None:
        """Run it once; returns its status, None if nobody knows it."""
        async with self._guarded(host) as line, trio.open_nursery() as nursery:
            nursery.start_soon(self._tell_lease, host)
            nursery.start_soon(self._keep_checking)
            try:
                status = await _ended(line)
            except trio.Cancelled:  # the tenure is over, or nearly: the guard knows until when it has time
                with trio.CancelScope(shield=True), trio.move_on_after(self.stop_within_s + STOPPED_WITHIN_S):
                    self._say(f"stop {self.stop_within_s}")
                    await _ended(line)
                raise
            nursery.cancel_scope.cancel()
        return status

    @asynccontextmanager
    async def _guarded(self, host: failover.Host) -> AsyncIterator[trio.socket.SocketType]:
        """Start the command in its guard; at the end neither is left."""
        mark = self.environment.get(command_guard.MARK)
        while mark and (left := command_guard.marked(mark)):  # by one whose guard was killed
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
            process.kill()  # it has ended, or hangs; its command does not outlive it
            with trio.CancelScope(shield=True):
                await process.wait()
            self._idle.set()

    async def _tell_lease(self, host: failover.Host) -> None:
        was_over = False
        while True:
            until, is_over = _until(host), host.lease_s == 0
            if not is_over or was_over:  # else this is about to be cancelled, and the command has its time
                self._say(f"until {until}")
            was_over = is_over
            await trio.sleep(TELL_S)

    def _say(self, words: str) -> None:
        if self._line is not None:
            with suppress(OSError):  # it is gone, or hangs and has not read a thousand lines
                self._line.send(words.encode() + b"\n")

    async def _keep_checking(self) -> None:
        """Have a command that does not answer started again."""
        failures, counts_at = 0, trio.current_time() + STARTS_WITHIN_S
        while self.checks:
            await trio.sleep(self.check_every_s)
            wrong = " and ".join([words for check in self.checks if (words := await check())])
            if not wrong:
                counts_at = 0.0
            failures = failures + 1 if wrong and trio.current_time() >= counts_at else 0
            if failures >= self.check_failures:
                log.warning("%s is not well (%s): it is started again", self.name, wrong)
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
    """When the lease ends, at least. The clock comes first: this process may stand still between the two."""
    now = command_guard.now()
    return now + min(host.lease_s, LEASE_MAX_S)


async def propose_all(host: failover.Host) -> None:
    """What members write to the shared state is judged when it is applied."""
    async for request in host.requests():
        await request.propose()


async def _ended(line: trio.socket.SocketType) -> int | None:
    """Wait until the guard says how the command has ended; None if it is gone itself."""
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
        return "nobody knows how"
    return f"signal {-status}" if status < 0 else f"status {status}"
