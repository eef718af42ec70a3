"""Runs the parts of `failover.hosting` in a room's session, and holds what the program's threads read of them."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from typing import NoReturn

import trio

import failover
from failover import Host, HostChanged, Member
from failover.hosting.availability import STEP_S, Availability, host_problem, is_polling
from failover.hosting.locator import Destination, HostUnavailable, Locator
from failover.hosting.period import Period
from failover.logs import player_logger
from failover.node.member_internals import MemberInternals
from failover.raft.effects import StopReason
from failover.rooms.game import InvalidMove, Player
from failover.rooms.host.proposer import CommandRunner
from failover.rooms.player.link import Link, LinkState
from failover.rooms.protocol.view import RoomView
from failover.rooms.session.options import RoomOptions
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected
from failover.worlds import SavedWorld

log = player_logger()

SLOW_SAVE_S = 2.0
LAST_SAVE_S = 60.0
"""How long closing waits for the pending saves. They fail much sooner if the other players are unreachable."""
SERVER_STOP_S = 0.25
"""How long a handover waits for the program to close its server. The next host may need the same port."""
SERVER_STOP_POLL_S = 0.005
FAILURE_NOTICE_VALID_S = 8 * STEP_S
"""A host repeats its notice of failing saves in each step, and several in a row may be lost."""


@ki_protected
class Coordinator:
    """The session's `OwnServer`. Any thread may read the public attributes."""

    def __init__(self, poll_timeout_s: float) -> None:
        self.availability = Availability(poll_timeout_s)
        self.link: Link
        self.locator: Locator
        self.clock: Callable[[], float]
        self.period: Period | None = None
        """The latest period as host, which may have ended."""
        self.served: Period | None = None
        """The period for which the program may still be running a server. `Hosting` sets this."""
        self.destination: Destination | None = None
        self.problem: HostUnavailable | None = None
        self.unsaved_host: HostChanged | None = None
        """The current host, while its saves are failing."""
        self._member: Member[RoomView]
        self._role_changed = Signal()
        self._is_closing = False

    def resign(self, period: Period, reason: str) -> None:
        """See `Hosting.resign`. Any thread may call this."""

        def report() -> None:
            self.availability.on_resigned(period, reason, self.link)
            self._role_changed.notify()
            self.link.notifier.notify()

        period.stop(StopReason.HANDED_OVER.value)
        self.link.notifier.run_soon(report)

    def opened(self, options: RoomOptions) -> AbstractAsyncContextManager[None]:
        """See `OwnServer`."""
        return nullcontext()

    async def check_saved(self, saved: SavedWorld) -> None:
        """See `OwnServer`. The room has the game's classes, and has already checked the world."""

    def attach(self, member: Member[RoomView], link: Link, options: RoomOptions) -> None:
        """See `OwnServer`."""
        self._member = member
        self._is_closing = False
        self.link = link
        link.prepare_handover = self._prepare_handover
        self.clock = options.surroundings.clock
        self.locator = Locator(member, self.clock, options.network.get("bind", "::"))

    def on_event(self, event: failover.Event) -> None:
        """See `OwnServer`."""
        if isinstance(event, failover.StopHost) and self.period is not None and self.period.epoch == event.epoch:
            self.period.has_ended_for_fitness = event.is_for_fitness
            self.period.end(event.reason)
            self.link.notifier.notify()
        self.locator.on_event(event)
        self._publish()

    async def run(self) -> None:
        """See `OwnServer`."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.locator.watch_networks)
            while True:
                await trio.sleep(STEP_S)
                self._step()

    async def serve(self, link: Link, host: Host[RoomView], proposer: CommandRunner) -> None:
        """See `OwnServer`."""
        await link.notifier.wait_until(lambda: link.state is LinkState.ENTERED)
        if self._is_closing or link.notifier.is_closed:
            return
        period = self.period = Period(host)
        link.notifier.notify()
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(period.commit_saves, proposer)
                nursery.start_soon(self._stop_if_stalled, period)
                self._start_period(nursery, period, proposer)
                await self._review_role(period)
        finally:
            with trio.CancelScope(shield=True), trio.move_on_after(SERVER_STOP_S):
                while self.served is period and not self._is_closing:  # noqa: ASYNC110  # set by another thread
                    await trio.sleep(SERVER_STOP_POLL_S)
            period.end(StopReason.CLOSED.value)  # unless `on_event` has had the exact reason
            link.notifier.notify()

    async def finish(self) -> None:
        """See `OwnServer`."""
        self._is_closing = True
        period = self.period
        if period is None or not period.host.is_running():
            return
        period.stop(StopReason.CLOSED.value)
        began = trio.current_time()
        with trio.move_on_after(SLOW_SAVE_S) as first_wait:
            await period.flush()
        if first_wait.cancelled_caught:
            log.warning("waiting for the last save to reach the other players")
            with trio.move_on_at(began + LAST_SAVE_S):
                await period.flush()
        period.end(StopReason.CLOSED.value)
        if period.has_failed_saves:
            log.warning("closed before the last save was confirmed; the game may continue from an earlier one")

    def _step(self) -> None:
        self.availability.step(self._member, self.link, self._count_activity())
        if self._cannot_save(self.link.id):
            self.link.live.report_failing_saves()
        self._publish()
        self._role_changed.notify()

    def _count_activity(self) -> int:
        """Return a number that keeps changing while this computer is able to serve."""
        return self.link.notifier.polls

    def _start_period(self, nursery: trio.Nursery, period: Period, proposer: CommandRunner) -> None:
        """Start any further tasks for a period as host. Here, the program starts its server by itself."""

    async def _prepare_handover(self, successor: Player) -> None:
        if not is_polling(successor.id, self.link):
            raise InvalidMove(f"{successor.name}'s game is not responding, and cannot host.")
        if self.period is not None:
            await self.period.flush_earlier()

    async def _review_role(self, period: Period) -> NoReturn:
        while True:
            await self._role_changed.wait()
            if not self._is_closing:
                with suppress(failover.Closed):
                    await self.availability.review_role(period, self._member, self.link)

    async def _stop_if_stalled(self, period: Period) -> None:
        """Stop a server whose play a failure would undo, and start another once the log commits again.

        The next server needs a new epoch. The election for it waits, because a full disk cannot store a vote.
        """
        await period.wait_until_stalled()
        period.stop(StopReason.HANDED_OVER.value)
        self.link.notifier.notify()
        stalled_index = period.host.state.index
        while period.host.state.index == stalled_index:
            await period.host.state.changed.wait()
        with trio.move_on_after(SLOW_SAVE_S):  # a longer wait would have no prompt, unlike one for the next host
            await period.flush()
        if not self._is_closing:
            MemberInternals(self._member).resign()

    def _cannot_save(self, member: bytes) -> bool:
        if member == self.link.id:
            return self.period is not None and self.period.cannot_save and not self.period.stop_reason
        reported_at = self.link.live.saves_failed_at.get(member, -math.inf)
        return trio.current_time() - reported_at < FAILURE_NOTICE_VALID_S

    def _publish(self) -> None:
        locator = self.locator
        locator.update()
        problem = locator.problem
        if locator.destination is not None:
            problem = host_problem(locator.destination.event, self.link)
        unsaved_host = None
        if locator.host is not None and self._cannot_save(locator.host.host):
            unsaved_host = locator.host
        if (locator.destination, problem, unsaved_host) != (self.destination, self.problem, self.unsaved_host):
            self.unsaved_host = unsaved_host
            self.destination = locator.destination
            self.problem = problem
            self.link.notifier.notify()
