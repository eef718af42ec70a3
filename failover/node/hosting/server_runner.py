"""Runs the server function while this member is the host, and replaces the host if that function fails or hangs.

At most one server function of a member runs at a time, because the core does not make the member host again until
the previous one has unwound.
"""

from __future__ import annotations

import logging
import os
from collections import deque
from collections.abc import Awaitable, Callable

import trio

from failover.errors import FailoverError, NotHost, OutcomeUnknown, UsageError
from failover.events import BecomeHost, StopHost
from failover.ids import Epoch, MemberId, Term
from failover.messages import Ask, KeyedAsk
from failover.node.hosting.host import Host
from failover.node.membership.changes import MembershipChanges
from failover.node.membership.join_approval import JoinApproval
from failover.node.requests.host_session import PENDING_MAX, HostSession
from failover.node.requests.unreliable import UnreliableMessages
from failover.node.runtime.context import NodeContext
from failover.node.runtime.lease_clock import LeaseClock
from failover.node.runtime.trio_tools import ki_protected
from failover.raft.core import Core
from failover.raft.effects import StopReason
from failover.raft.status import Role

log = logging.getLogger("failover")

Serve = Callable[[Host], Awaitable[None]]
BACKOFF_MAX_S = 300.0
POLL_INTERVAL_S = 0.25


class ServeHung(FailoverError):
    """The server function took no request, or did not call `host.alive()`, for too long."""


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
    """Starts and stops one `HostSession` and one server function for each period as host."""

    def __init__(
        self, context: NodeContext, approval: JoinApproval, unreliable: UnreliableMessages, serve: Serve | None
    ) -> None:
        self._context = context
        self._loop = context.loop
        self._pid = os.getpid()
        self._approval = approval
        self._unreliable = unreliable
        self._serve = serve or propose_all
        self.session: HostSession | None = None
        self.changes: MembershipChanges | None = None
        self._scope = trio.CancelScope(shield=True)
        self._early: deque[tuple[MemberId, Ask | KeyedAsk]] = deque(maxlen=PENDING_MAX)
        """Requests for a term in which this member is the leader but not yet the host."""
        self._failure: BaseException | None = None
        """The exception of the server function for which this member is giving up the host role."""
        self._backoff_s = 0.0
        """The backoff after the latest failure; 0 once a period as host has ended without one."""
        self._has_warned_of_held = False

    def begin(self, term: Term) -> None:
        """Emit `BecomeHost`, and start the server function."""
        context, cluster_info = self._context, self._context.replica.cluster_info
        assert cluster_info is not None and not context.replica.is_witness and self.session is None
        epoch = self._unreliable.hosting = Epoch(cluster_info.generation, term)
        context.events.put(BecomeHost(epoch))
        clock = LeaseClock(self._loop.clock, context.surroundings.unix_time, self._pid)
        self.session = HostSession(context, epoch, clock, self._unreliable)
        self.changes = MembershipChanges(context, self.session, self._approval)
        self._scope = trio.CancelScope(shield=True)
        context.nursery.start_soon(self._run, self.session, self._scope)
        while self._early:
            self.on_request(*self._early.popleft())

    def stop(self, reason: StopReason = StopReason.CLOSED) -> None:
        """End the session if there is one, emit `StopHost`, and cancel the server function."""
        session, self.session, self.changes, self._unreliable.hosting = self.session, None, None, None
        if session is None:
            return
        session.end()
        failure, self._failure = self._failure, None
        if failure is None:
            self._backoff_s = 0.0
        self._context.events.put(StopHost(session.epoch, reason.value, failure))
        self._scope.cancel()
        self._approval.clear()

    def on_request(self, sender: MemberId, ask: Ask | KeyedAsk) -> None:
        """Handle a request. Those for other terms are dropped, so that a delayed duplicate is never applied."""
        view, session = self._loop.engine.view, self.session
        if ask.term != view.term or view.role is not Role.LEADER or self._context.replica.is_witness:
            return
        if session is None or session.epoch.term != ask.term or self.changes is None:
            self._early.append((sender, ask))
        elif (request := session.accept(sender, ask)) is not None:
            if isinstance(ask, Ask) and ask.is_system:
                self.changes.on_request(request.caller, request.body)
            else:
                session.enqueue(request)

    async def _run(self, session: HostSession, scope: trio.CancelScope) -> None:
        error: Exception | None = None
        try:
            with scope:
                running = self._serve(Host(session, self._context.me))
                if not isinstance(running, Awaitable):
                    raise UsageError("the server function must be async; write `async def serve(host)`")
                await running
                await trio.lowlevel.checkpoint()
                error = ServeReturned("the server function returned; it must run until it is cancelled")
        except Exception as raised:  # in any case, this member must not remain the host without serving
            error = raised
        except (KeyboardInterrupt, SystemExit, BaseExceptionGroup):
            # Ctrl+C or an exit in one of its tasks ends the member's block, which hands over.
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
        log.error("the server function failed; giving up the host role until the backoff ends", exc_info=error)
        self._backoff_s = min(2 * self._backoff_s or self._context.settings.serve_back_off_s, BACKOFF_MAX_S)
        self._abdicate()

    def _abdicate(self) -> None:
        self._loop.command(lambda core, now: core.abdicate(self._backoff_s, now))

    async def watch(self) -> None:
        """Check periodically that the server function is alive, and that the computer has not been paused."""
        checked_at = self._loop.clock()
        while True:
            await trio.sleep(POLL_INTERVAL_S)
            session, now = self.session, self._loop.clock()
            overslept_s, checked_at = now - checked_at - POLL_INTERVAL_S, now
            if session is None:
                continue
            session.clock.calibrate()
            if session.clock.was_paused:  # another member may be the host by now
                self._loop.command(Core.resign)
            elif session.is_running():
                self._check_liveness(session, overslept_s, now)

    def _check_liveness(self, session: HostSession, overslept_s: float, now: float) -> None:
        settings = self._context.settings
        if overslept_s > POLL_INTERVAL_S:  # the computer slept, so the server function could not run either
            session.taken_at += overslept_s
            session.alive_at = None if session.alive_at is None else session.alive_at + overslept_s
        if not session.queue:
            session.taken_at = now
        if self._failure is not None:
            self._abdicate()  # retry, because a leadership transfer to an unresponsive target is abandoned
        elif now - session.taken_at > settings.serve_hang_s:
            problem = (
                f"the server function took no waiting request from host.requests() for {settings.serve_hang_s:g} s"
            )
            self._on_failure(ServeHung(problem))
        elif session.alive_at is not None and now - session.alive_at > settings.alive_s:
            self._on_failure(
                ServeHung(f"the server function did not call host.alive() for {settings.alive_s:g} s")
            )
        elif session.held and now - session.held[1] > settings.serve_hang_s and not session.held[0].is_answered:
            if not self._has_warned_of_held:  # only once, since some requests are meant to take long
                log.warning(
                    "the server function took a request %g s ago and has neither proposed nor refused it, "
                    "so its sender is still waiting; call `await request.propose()` or `request.refuse()`",
                    settings.serve_hang_s,
                )
            self._has_warned_of_held = True
