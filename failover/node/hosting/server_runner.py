"""Runs the server function while this member is the host.

If the function fails or hangs, this member hands the host role to another member.

Two calls of the server function never overlap on one member. The Raft core does not make the member the host again
until the previous call has finished.
"""

import logging
import os
from collections import deque
from collections.abc import Awaitable, Callable

import trio

from failover.errors import FailoverError, NotHost, OutcomeUnknown, UsageError
from failover.events import BecomeHost, StopHost, mark_for_fitness
from failover.ids import Epoch, MemberId, Term
from failover.messages import Ask, KeyedAsk
from failover.node.hosting.host import Host
from failover.node.membership.changes import MembershipChanges
from failover.node.membership.join_approval import JoinApproval
from failover.node.membership.presence import POLL_INTERVAL_S, Presence
from failover.node.requests.host_session import PENDING_MAX, HostSession
from failover.node.requests.unreliable import UnreliableMessages
from failover.node.runtime.context import NodeContext
from failover.node.runtime.lease_clock import LeaseClock
from failover.raft.core import Core
from failover.raft.effects import StopReason
from failover.raft.status import Role
from failover.util.trio_tools import ki_protected

log = logging.getLogger("failover")

Serve = Callable[[Host], Awaitable[None]]
BACKOFF_MAX_S = 300.0


class ServeHung(FailoverError):
    """The server function appears to be hung.

    Either it left waiting requests in the queue for too long, or it stopped calling `host.alive()`.
    """


class ServeReturned(FailoverError):
    """The server function returned while this member was still the host."""


async def propose_all(host: Host) -> None:
    """Propose every request unchanged. This is the default server function."""
    async for request in host.requests():
        await request.propose()


def _is_expected_when_stopping(error: Exception) -> bool:
    """Return whether the error is a normal consequence of losing the host role."""
    return ExceptionGroup("", [error]).split((NotHost, OutcomeUnknown, ServeReturned))[1] is None


@ki_protected
class ServerRunner:
    """Runs the server function and its `HostSession` for as long as this member is the host."""

    def __init__(
        self,
        context: NodeContext,
        approval: JoinApproval,
        presence: Presence,
        unreliable: UnreliableMessages,
        serve: Serve | None,
        has_open_code: Callable[[bytes], bool],
    ) -> None:
        self._context = context
        self._loop = context.loop
        self._pid = os.getpid()
        self._approval = approval
        self._has_open_code = has_open_code
        self._presence = presence
        self._unreliable = unreliable
        self._serve = serve or propose_all
        self.session: HostSession | None = None
        self.changes: MembershipChanges | None = None
        self._scope = trio.CancelScope(shield=True)
        self._early: deque[tuple[MemberId, Ask | KeyedAsk]] = deque(maxlen=PENDING_MAX)
        """Requests that arrived after this member won the election, but before it started acting as the host."""
        self._failure: BaseException | None = None
        """The exception with which the server function failed. It is set while this member is giving up the host
        role because of that failure.
        """
        self._backoff_s = 0.0
        """How long this member avoids the host role after the server function's latest failure, in seconds. It is
        reset to 0 when a period as host ends without a failure.
        """
        self._has_warned_of_held = False

    def begin(self, term: Term) -> None:
        """Emit `BecomeHost`, and start the server function."""
        context, cluster_info = self._context, self._context.replica.cluster_info
        assert cluster_info is not None and not context.replica.is_witness and self.session is None
        epoch = self._unreliable.hosting = Epoch(cluster_info.generation, term)
        context.events.put(BecomeHost(epoch))
        clock = LeaseClock(self._loop.clock, context.surroundings.unix_time, self._pid)
        self.session = HostSession(context, epoch, clock, self._unreliable)
        self.changes = MembershipChanges(context, self.session, self._approval, self._has_open_code)
        self._scope = trio.CancelScope(shield=True)
        context.nursery.start_soon(self._run, self.session, self._scope)
        context.lifecycle.notify_status()
        while self._early:
            self.on_request(*self._early.popleft())

    def stop(self, reason: StopReason = StopReason.CLOSED) -> None:
        """End the current period as host, if any: emit `StopHost`, and cancel the server function."""
        session, self.session, self.changes, self._unreliable.hosting = self.session, None, None, None
        if session is None:
            return
        session.end()
        failure, self._failure = self._failure, None
        if failure is None:
            self._backoff_s = 0.0
        handover = self._loop.engine.view.fitness_handover
        is_for_fitness = handover is not None and handover.term == session.epoch.term
        self._context.events.put(mark_for_fitness(StopHost(session.epoch, reason.value, failure), is_for_fitness))
        self._scope.cancel()
        self._approval.clear()
        self._context.lifecycle.notify_status()

    def on_request(self, sender: MemberId, ask: Ask | KeyedAsk) -> None:
        """Handle a member's request to the host.

        Each request carries the Raft term of the host that it was sent to. A request for any other term is
        dropped, so that a delayed duplicate from an earlier term is never applied.
        """
        view, session = self._loop.engine.view, self.session
        if ask.term != view.term or view.role is not Role.LEADER or self._context.replica.is_witness:
            return
        if session is None or session.epoch.term != ask.term or self.changes is None:
            self._early.append((sender, ask))
        elif (request := session.accept(sender, ask)) is not None:
            if isinstance(ask, Ask) and ask.is_system:
                self.changes.on_request(request.caller, request.body)
            else:
                self._presence.on_request(sender)
                session.enqueue(request)

    async def _run(self, session: HostSession, scope: trio.CancelScope) -> None:
        error: Exception | None = None
        try:
            with scope:
                # A pause since the election may have used up the lease. The scope is then about to be cancelled.
                while not session.is_running():  # noqa: ASYNC110
                    await trio.sleep(POLL_INTERVAL_S)
                running = self._serve(Host(session, self._context.me, self._presence))
                if not isinstance(running, Awaitable):
                    raise UsageError("the server function must be async; write `async def serve(host)`")
                await running
                await trio.lowlevel.checkpoint()
                error = ServeReturned("the server function returned; it must run until it is cancelled")
        # Catch every exception, because this member must not remain the host without a running server function.
        except Exception as raised:
            error = raised
        except KeyboardInterrupt, SystemExit, BaseExceptionGroup:
            # Ctrl+C or sys.exit() occurred in the server function or one of its tasks. Cancel the application's
            # `async with` block, so that the member closes normally and hands over the host role.
            self._context.nursery.cancel_scope.cancel()
            with trio.CancelScope(shield=True):
                await session.ended.wait()
            self._loop.command(Core.on_host_stopped)
            raise
        if error is not None:
            if session.is_running() and self._failure is None:
                self._on_failure(error)
            elif not _is_expected_when_stopping(error):
                log.error("the server function raised an exception while it was being stopped", exc_info=error)
            if self.session is session:
                await session.ended.wait()
        self._loop.command(Core.on_host_stopped)

    def _on_failure(self, error: Exception) -> None:
        self._failure = error
        log.error(
            "the server function failed; giving up the host role so that another member can take over",
            exc_info=error,
        )
        self._backoff_s = min(2 * self._backoff_s or self._context.settings.serve_back_off_s, BACKOFF_MAX_S)
        self._abdicate()

    def _abdicate(self) -> None:
        self._loop.command(lambda core, now: core.abdicate(self._backoff_s, now))

    async def watch(self) -> None:
        """Check periodically that the server function is not hung, and that the computer has not been paused."""
        checked_at = self._loop.clock()
        while True:
            while self.session is None:
                await self._context.lifecycle.status_changed.wait()
                checked_at = self._loop.clock()
            await self._presence.polled.wait()
            session, now = self.session, self._loop.clock()
            overslept_s, checked_at = now - checked_at - POLL_INTERVAL_S, now
            if session is None:
                continue
            session.clock.calibrate()
            if session.clock.was_paused:  # another member may have become the host during the pause
                self._loop.command(Core.resign)
            elif session.is_running():
                self._check_liveness(session, overslept_s, now)

    def _check_liveness(self, session: HostSession, overslept_s: float, now: float) -> None:
        settings = self._context.settings
        # The computer was asleep and the server function could not run, so that time does not count toward its
        # timeouts.
        if overslept_s > POLL_INTERVAL_S:
            session.taken_at += overslept_s
            session.alive_at = None if session.alive_at is None else session.alive_at + overslept_s
        if not session.queue:
            session.taken_at = now
        if self._failure is not None:
            # Try again to give up the host role. The previous attempt might have failed, because the Raft core
            # abandons a leadership transfer if the chosen successor does not respond.
            self._abdicate()
        elif now - session.taken_at > settings.serve_hang_s:
            problem = (
                "requests are waiting, but the server function has not taken any from host.requests() for "
                f"{settings.serve_hang_s:g} s"
            )
            self._on_failure(ServeHung(problem))
        elif session.alive_at is not None and now - session.alive_at > settings.alive_s:
            self._on_failure(
                ServeHung(f"the server function did not call host.alive() for {settings.alive_s:g} s")
            )
        elif session.held and now - session.held[1] > settings.serve_hang_s and not session.held[0].is_answered:
            if not self._has_warned_of_held:  # warn only once, since some requests are meant to take a long time
                log.warning(
                    "the server function took a request %g s ago and has neither proposed nor refused it; "
                    "call `await request.propose()` or `request.refuse()`",
                    settings.serve_hang_s,
                )
            self._has_warned_of_held = True
