"""This computer's periods as host, for both kinds of server, and what the program's threads read about them."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Literal, NoReturn

import trio

import failover
from failover import HostChanged, MemberId
from failover.hosting.availability import STEP_S, Availability, connected_players
from failover.hosting.ending import EndFacts, Ending
from failover.hosting.locator import Destination, HostUnavailable, Locator
from failover.hosting.period import Period
from failover.hosting.restarts import Offer
from failover.logs import player_logger
from failover.node.member_internals import MemberInternals
from failover.raft.effects import StopReason
from failover.rooms import InvalidMove, Player
from failover.rooms.own_server import Ability, ServerLink, WorldLog
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected

log = player_logger()

SLOW_SAVE_S = 2.0
LAST_SAVE_S = 60.0
"""How long closing waits for the pending saves. They fail much sooner if the other players are unreachable."""
SLOW_SAVES = "The game lags, because saving it is slow. Check each computer's network and disk."


@dataclass(frozen=True)
class Notice:
    """A warning for the player that does not interrupt the game."""

    topic: Literal["save", "server"]
    text: str
    host: HostChanged | None = None
    """The host that it concerns, if the next host should cause the same notice again."""


@ki_protected
class HostRole:
    """Outlives a member that is reopened. Any thread may read the public attributes."""

    def __init__(self, poll_timeout_s: float, clock: Callable[[], float]) -> None:
        self.availability = Availability(poll_timeout_s)
        self.ending = Ending()
        self.clock = clock
        self.link: ServerLink
        self.locator: Locator
        self.period: Period | None = None
        """The latest period as host, which may have ended."""
        self.served: Period | None = None
        """The period for which the program itself may still be running a server. `Hosting` sets this."""
        self.destination: Destination | None = None
        self.problem: HostUnavailable | None = None
        self.notice: Notice | None = None
        self.offer: Offer | None = None
        """The choice that goes with the problem or the notice."""
        self.is_closing = False
        self._review_due = Signal()

    def resign(self, period: Period, reason: str) -> None:
        """See `Hosting.resign`. A restart has no reason. Any thread may call this."""

        def report() -> None:
            self.availability.on_resigned(period, reason, self.link)
            self._review_due.notify()
            self.link.notify()

        period.saves.stop(StopReason.HANDED_OVER.value)
        self.link.run_soon(report)

    def accept_restart(self, requester: MemberId, term: int) -> Period | None:
        """Return the period that a request must end, unless it is for another host or has been accepted before."""
        period = self.period
        name = next((each.name for each in self.link.people if each.id == requester), "")
        if period is None or period.epoch.term != term or not period.host.is_running():
            return None
        if not name or period.restarted_by or self.is_closing:
            return None
        period.restarted_by = name
        return period

    def on_linked(self, link: ServerLink) -> None:
        self.link = link
        self.locator = Locator(link.member, self.clock, link.bind)
        self.is_closing = False

    def on_event(self, event: failover.Event) -> None:
        if isinstance(event, failover.StopHost) and self.period is not None and self.period.epoch == event.epoch:
            self.period.has_ended_for_fitness = event.is_for_fitness
            self.period.saves.fail(event.reason)
            self.link.notify()
        self.locator.on_event(event)

    def step(self, *, is_active: bool, awaits_save: bool) -> None:
        """See `Availability.step`. If this computer is the host, it then reviews whether to keep the role.

        Args:
            awaits_save: Whether the server is waiting for a save. Otherwise, a slow one holds up no move.
        """
        if awaits_save and self.period is not None and self.period.is_save_late():
            self.link.report_slow_saves()
        link = self.link
        self.ending.step(STEP_S, has_ended=bool(link.ending))
        if link.ending:
            others = connected_players(link)
            self.ending.record_players(others, lambda each: link.status_of(each).ability is Ability.ENDED)
        self.availability.step(link, is_active=is_active)
        self._review_due.notify()

    def advance_ending(self, *, has_tunnel: bool, is_client_reading: bool = False) -> EndFacts:
        """Call `Ending.advance`, and return the facts."""
        link = self.link
        facts = EndFacts(
            text="" if link.is_rejoining else link.ending,
            has_tunnel=has_tunnel,
            is_client_reading=is_client_reading,
            is_rejoin_offered=link.is_rejoin_offered,
            is_resolving_code=link.is_resolving_code,
        )
        if self.ending.advance(facts):
            self.availability.has_ended = bool(self.ending.text)
            link.notify()
        return facts

    @property
    def has_lagging_players(self) -> bool:
        disconnected = {each.id for each in self.link.member.members if not each.is_connected}
        return bool(self.link.ending) and self.ending.has_lagging_players(disconnected)

    def publish(
        self,
        destination: Destination | None,
        problem: HostUnavailable | None,
        notice: Notice | None,
        offer: Offer | None = None,
    ) -> None:
        """Replace what the program sees, and wake it if that has changed."""
        if (destination, problem, notice, offer) != (self.destination, self.problem, self.notice, self.offer):
            self.offer = offer
            self.notice = notice
            self.destination = destination
            self.problem = problem
            self.link.notify()

    async def hold(self, world_log: WorldLog, run_server: Callable[[Period], Awaitable[None]]) -> None:
        """Start a period, and commit its saves beside its server, until the server function is canceled."""
        if self.is_closing:
            return
        period = self.period = Period(world_log, self.link)
        self.link.notify()
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(period.commit_saves)
                nursery.start_soon(self._stop_if_stalled, period)
                nursery.start_soon(self._review_role, period)
                await run_server(period)
        finally:
            period.saves.fail(StopReason.CLOSED.value)  # unless `on_event` has had the exact reason
            self.link.notify()

    async def prepare_handover(self, successor: Player) -> None:
        if self.link.status_of(successor.id).ability is Ability.UNRESPONSIVE:
            raise InvalidMove(f"{successor.name}'s game is not responding, and cannot host.")
        if period := self.period:
            await period.wait_for_frame()
            await period.flush_earlier()

    async def finish(self) -> None:
        self.is_closing = True
        period = self.period
        if period is None or not period.host.is_running():
            return
        await period.wait_for_frame()
        period.saves.stop(StopReason.CLOSED.value)
        began = trio.current_time()
        with trio.move_on_after(SLOW_SAVE_S) as first_wait:
            await period.flush()
        if first_wait.cancelled_caught:
            log.warning("waiting for the last save to reach the other players")
            with trio.move_on_at(began + LAST_SAVE_S):
                await period.flush()
        period.saves.fail(StopReason.CLOSED.value)
        if period.saves.has_failed:
            log.warning("closed before the last save was confirmed; the game may continue from an earlier one")

    async def _review_role(self, period: Period) -> NoReturn:
        while True:
            await self._review_due.wait()
            if not self.is_closing:
                with suppress(failover.Closed):
                    await self.availability.review_role(period, self.link)

    async def _stop_if_stalled(self, period: Period) -> None:
        """Stop a server whose play a failure would undo, and start another once the log commits again.

        The next server needs a new epoch. The election for it waits, because a full disk cannot store a vote.
        """
        await period.wait_until_stalled()
        period.saves.stop(StopReason.HANDED_OVER.value)
        self.link.notify()
        await period.log.wait_for(period.log.applied_index + 1)
        with trio.move_on_after(SLOW_SAVE_S):  # a longer wait would have no prompt, unlike one for the next host
            await period.flush()
        if not self.is_closing:
            MemberInternals(self.link.member).resign()
