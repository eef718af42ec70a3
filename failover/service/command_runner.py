"""Keeps the user's command running and healthy while this member is the host, for `failover run`."""

import logging
import math
import shlex
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import NoReturn

import trio

import failover
from failover.service import command_supervisor, reports
from failover.service.command_process import CommandProcess, open_command
from failover.service.protection import Protection, Watchdog
from failover.service.reports import Report, shorten
from failover.util.trio_tools import open_unwrapping_nursery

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
"""After this many consecutive failures, the command is in the state `failed`, so that another machine can try."""
COOLDOWN_S, COOLDOWN_MAX_S = 10.0, 60.0
"""How long the state `failed` lasts. The period doubles each time, until the command has had a healthy run."""
SETTLE_S = 1.0
"""After a failure, a command without health checks must run for this many seconds to count as running."""
FIRST_CHECK_INTERVAL_S = 0.25
"""Seconds between health checks until the first one passes, so that a load balancer can switch over promptly."""

Check = Callable[[], Awaitable[str]]
"""A health check. Returns a description of the problem, or an empty string if the command is healthy."""


@dataclass
class CommandRunner:
    """Keeps one command running for as long as `keep_running` is called."""

    command: list[str]
    environment: Mapping[str, str]
    """The command's environment variables. `FAILOVER_EPOCH` is added at each start."""
    stop_within_s: float = 3.0
    """Seconds that the command gets to exit after SIGTERM. It is killed sooner if the host's lease expires."""
    checks: tuple[Check, ...] = ()
    check_every_s: float = 5.0
    check_failures: int = 3
    """The command is restarted after this many consecutive failed health checks."""
    protection: Protection = field(default_factory=Protection)
    is_paused: Callable[[], bool] = bool
    """Returns whether the service is paused. If so, the command is neither started nor restarted."""

    def __post_init__(self) -> None:
        """Start in standby."""
        self.state, self._state_since = reports.STANDBY, command_supervisor.now()
        self._restarts = 0
        self._last_error = ""
        self._checked_at: float | None = None
        self._check_error = ""
        self._failures = 0
        self._cooldown_s = 0.0
        self._failed_until = -math.inf
        self._holds = 0
        """The number of calls to `hold` that have not been released."""
        self._process: CommandProcess | None = None
        self._stop_reason = ""
        """Why the current run was asked to stop: a failed health check, or "requested". Empty if it was not."""

    @property
    def name(self) -> str:
        """The command line, shortened for log messages."""
        return shorten(shlex.join(self.command)[:80])

    def report(self) -> Report:
        if self.state == reports.FAILED and trio.current_time() >= self._failed_until:
            self._set_state(reports.STANDBY)
        now = command_supervisor.now()
        return Report(
            state=self.state,
            command=self.name,
            state_s=now - self._state_since,
            restarts=self._restarts,
            last_error=shorten(self._last_error),
            check_ago_s=None if self._checked_at is None else now - self._checked_at,
            check_error=shorten(self._check_error),
            protection=self.protection.name,
        )

    async def hold(self) -> None:
        """Stop the command, and keep it stopped until `release` is called.

        Call this method while the member is still the host. The command then has the full `stop_within_s` seconds
        to exit. If the member gives up the host role first, the supervisor kills the command when the host's lease
        expires, which may be sooner.
        """
        self._holds += 1
        self._stop("requested")
        while self._process is not None:  # noqa: ASYNC110 - rare and brief, and simpler than an event per run
            await trio.sleep(command_supervisor.POLL_INTERVAL_S)

    def release(self) -> None:
        """Undo one call to `hold`. The command starts at once, even if it has failed recently."""
        self._holds -= 1
        self._failed_until = -math.inf

    async def keep_running(self, host: failover.Host) -> NoReturn:
        """Run the command, and restart it whenever it exits. Stops the command when canceled."""
        try:
            while True:
                await self._wait_until_allowed(host)
                began = trio.current_time()
                problem = await self._run(host)
                was_healthy = not self._stop_reason and trio.current_time() - began >= HEALTHY_RUN_S
                if was_healthy:
                    self._failures, self._cooldown_s = 0, 0.0
                if self._stop_reason != "requested":
                    await self._back_off(
                        problem, is_failure=not was_healthy, has_lease=host.unreserved_lease_s > 0
                    )
        finally:
            self._failures = 0
            if self.state != reports.FAILED:
                self._set_state(reports.STANDBY)

    async def _back_off(self, problem: str, *, is_failure: bool, has_lease: bool) -> None:
        """Record that the command has exited unexpectedly, and wait before the next start."""
        if not has_lease:
            log.warning("%s was stopped because this machine's lease as the host expired", self.name)
            return
        self._restarts += 1
        self._failures += is_failure
        self._last_error = problem
        if self.is_paused():
            log.warning("%s %s; not restarting it, because the service is paused", self.name, problem)
        elif self._failures >= FAILURES_MAX:
            self._cooldown_s = min(2 * self._cooldown_s or COOLDOWN_S, COOLDOWN_MAX_S)
            self._failures, self._failed_until = 0, trio.current_time() + self._cooldown_s
            self._set_state(reports.FAILED)
            log.error(
                "%s failed %d times in a row: it %s; not starting it on this machine for %g s",
                self.name,
                FAILURES_MAX,
                problem,
                self._cooldown_s,
            )
        else:
            delay_s = RESTART_DELAY_S * 2 ** max(0, self._failures - 1)
            self._set_state(reports.RESTARTING)
            log.warning("%s %s; restarting it in %.1f s", self.name, problem, delay_s)
            await trio.sleep(delay_s)

    async def _wait_until_allowed(self, host: failover.Host) -> None:
        """Wait until the command may start, and the host's lease has enough time left to start it."""
        warn_at = trio.current_time() + SHORT_LEASE_WARNING_S
        while True:
            lease_s = host.unreserved_lease_s - self.protection.margin_s
            if self._holds or self.is_paused():
                self._set_state(reports.STOPPED)
            elif trio.current_time() < self._failed_until:
                self._set_state(reports.FAILED)
            elif lease_s >= START_LEASE_MIN_S:
                return
            elif trio.current_time() >= warn_at:
                warn_at = math.inf
                log.warning(
                    "%s has not started: it needs a lease of at least %g s, but the host's lease expires "
                    "in %.2f s; increase the promise_s setting",
                    self.name,
                    START_LEASE_MIN_S + self.protection.margin_s,
                    host.unreserved_lease_s,
                )
            await trio.sleep(LEASE_UPDATE_INTERVAL_S)

    async def _run(self, host: failover.Host) -> str:
        """Run the command once, and describe how it ended."""
        self._stop_reason, self._checked_at, self._check_error = "", None, ""
        self._set_state(reports.STARTING)
        environment = {**self.environment, "FAILOVER_EPOCH": str(host.epoch.term)}
        deadline = partial(self._deadline, host)
        try:
            async with open_command(self.command, environment, self.protection, deadline) as process:
                self._process = process
                if self._holds:  # `hold` was called while the supervisor was being started
                    self._stop("requested")
                await self._supervise(process, host)
        except OSError as error:
            return f"could not be started ({error})"
        finally:
            self._process = None
        return self._stop_reason or _describe_exit(process)

    async def _supervise(self, process: CommandProcess, host: failover.Host) -> None:
        async with open_unwrapping_nursery() as nursery:
            nursery.start_soon(self._report_lease, process, host)
            nursery.start_soon(self._keep_checking, process)
            try:
                await process.wait()
            # This member is losing the host role. Ask the command to stop; the supervisor kills it if the lease
            # expires first.
            except trio.Cancelled:
                self._stop("requested")
                with trio.CancelScope(shield=True):
                    await process.wait()
                raise
            nursery.cancel_scope.cancel()

    async def _report_lease(self, process: CommandProcess, host: failover.Host) -> NoReturn:
        was_over = False
        while True:
            until, is_over = self._deadline(host), host.unreserved_lease_s == 0
            # Do not report an expired lease right away, because the supervisor would kill the command at once.
            # This task is about to be canceled, which stops the command gracefully. If the task is still running
            # at the next iteration, report the expiry then.
            if not is_over or was_over:
                process.renew(until)
            was_over = is_over
            await trio.sleep(LEASE_UPDATE_INTERVAL_S)

    def _deadline(self, host: failover.Host) -> float:
        """Return the time by which the command must have stopped, unless the host's lease is renewed.

        The result is the current time plus the remaining lease, and the clock is read first. If the process stalls
        between the two reads, the result is too early rather than too late, which is safe.
        """
        now = command_supervisor.now()
        return now + min(host.unreserved_lease_s - self.protection.margin_s, LEASE_MAX_S)

    async def _keep_checking(self, process: CommandProcess) -> None:
        """Run the health checks periodically. If they keep failing, stop the command so that it is restarted."""
        await process.started.wait()
        log.info("started %s", self.name)
        if not self.checks:
            await trio.sleep(SETTLE_S if self._failures or self._cooldown_s else 0)
            if not self._stop_reason:
                self._set_state(reports.RUNNING)
            return
        failures, counts_at = 0, trio.current_time() + STARTUP_GRACE_S
        while True:
            is_starting = trio.current_time() < counts_at
            await trio.sleep(min(self.check_every_s, FIRST_CHECK_INTERVAL_S if is_starting else math.inf))
            problems = " and ".join([problem for check in self.checks if (problem := await check())])
            if self.protection.orphans is not None:
                self.protection.orphans.reap(keep=process.supervisor.pid)
            if self._stop_reason:
                return
            self._checked_at, self._check_error = command_supervisor.now(), problems
            if not problems:
                failures, counts_at = 0, -math.inf
                self._set_state(reports.RUNNING)
            elif not is_starting:
                failures = 0 if self.is_paused() else failures + 1
                self._set_state(reports.UNHEALTHY)
            if failures >= self.check_failures:
                log.warning("health check failed for %s (%s); stopping it", self.name, problems)
                self._stop(f"failed its health check ({problems})")
                return

    def _stop(self, reason: str) -> None:
        if self._process is not None and not self._stop_reason:
            self._stop_reason = reason
            self._set_state(reports.STOPPING)
            self._process.stop(self.stop_within_s)

    def _set_state(self, state: str) -> None:
        if state != self.state:
            self.state, self._state_since = state, command_supervisor.now()


def check_lease(timing: failover.Timing, watchdog: Watchdog | None = None) -> None:
    """Raise BadSettings if `timing` makes the host's lease too short for the command to start.

    A single-member cluster does not need this check, because its host's lease never expires.
    """
    # A watchdog must not reduce the stall that the command survives, so it needs its timeout on top of that.
    needed_s = watchdog.timeout_s + LEASE_MAX_S if watchdog else START_LEASE_MIN_S
    if timing.lease_s <= needed_s:
        lease_fraction = (timing.lease_s + timing.margin_s) / timing.promise_s
        enough_s = (needed_s + timing.heartbeat_s + timing.margin_s) / lease_fraction
        purpose = "for --watchdog" if watchdog else "to run a command"
        raise failover.BadSettings(
            f"promise_s = {timing.promise_s:g} is too short {purpose} (the host's lease would last "
            f"{timing.lease_s:.2f} s, but must exceed {needed_s:g} s); set promise_s to at least "
            f"{math.ceil(enough_s * 100) / 100:g}"
        )


def _describe_exit(process: CommandProcess) -> str:
    if process.start_error:
        return f"could not be started ({process.start_error})"
    if process.status is None:
        return "was killed because its supervisor died or was unresponsive"
    if process.status == 0 and process.has_left_processes:
        return (
            "went into the background and was killed, because a command must stay in the foreground "
            "(for nginx, add -g 'daemon off;')"
        )
    return f"exited (signal {-process.status})" if process.status < 0 else f"exited (status {process.status})"
