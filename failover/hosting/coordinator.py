"""Coordinates the room with an in-process server, which the program starts and stops by itself."""

import trio

import failover
from failover import HostChanged, MemberId
from failover.hosting.availability import STEP_S, host_problem
from failover.hosting.ending import LAGGING_S
from failover.hosting.period import Period
from failover.hosting.role import SLOW_SAVES, HostRole, Notice
from failover.raft.effects import StopReason
from failover.rooms import Player
from failover.rooms.own_server import OwnServer, ServerLink, WorldLog
from failover.util.trio_tools import ki_protected
from failover.worlds import SavedWorld

SERVER_STOP_S = 0.25
"""How long a handover waits for the program to close its server. The next host may need the same port."""
SERVER_STOP_POLL_S = 0.005


@ki_protected
class Coordinator(OwnServer):
    """A computer counts as able to serve while its program polls."""

    def __init__(self, role: HostRole) -> None:
        self._role = role
        self._edited_shape: str | None = None
        """The shape of the world with which the game was opened, if this program has been edited since."""

    async def check_saved(self, saved: SavedWorld, *, may_predate_constants: bool) -> None:
        self._edited_shape = None if saved.is_from_peer else saved.shape

    def is_from_peer(self) -> bool:
        link = self._role.link
        return link.published.shape != self._edited_shape or link.is_saved_again

    def on_linked(self, link: ServerLink) -> None:
        self._role.on_linked(link)
        link.watch_restarts(self._on_restart_request)

    def on_event(self, event: failover.Event) -> None:
        self._role.on_event(event)
        self._publish()

    async def run(self) -> None:
        link = self._role.link
        polls = link.polls
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._role.locator.watch_networks)
            while True:
                await trio.sleep(STEP_S)
                earlier_polls, polls = polls, link.polls
                period = self._role.period
                awaits_save = period is not None and period.saves.is_awaited
                self._role.step(is_active=polls != earlier_polls, awaits_save=awaits_save)
                if self._cannot_save(link.member.id):
                    link.report_failing_saves()
                self._publish()

    async def run_as_host(self, log: WorldLog) -> None:
        if not self._role.link.ending:
            await self._role.hold(log, self._outlast_server)

    async def prepare_handover(self, successor: Player) -> None:
        await self._role.prepare_handover(successor)

    async def finish(self) -> None:
        role = self._role
        await role.finish()
        with trio.move_on_after(LAGGING_S):
            while role.has_lagging_players or (role.period is not None and role.period.is_ending):  # noqa: ASYNC110
                await trio.sleep(STEP_S)

    def _on_restart_request(self, requester: MemberId, term: int) -> None:
        if period := self._role.accept_restart(requester, term):
            self._role.resign(period, "")

    async def _outlast_server(self, period: Period) -> None:
        """Another thread sets `served`, so it is polled."""
        try:
            await period.commit_end()
            await trio.sleep_forever()
        finally:
            with trio.CancelScope(shield=True), trio.move_on_after(SERVER_STOP_S):
                while self._role.served is period and not self._role.is_closing:  # noqa: ASYNC110
                    await trio.sleep(SERVER_STOP_POLL_S)

    def _cannot_save(self, member: bytes) -> bool:
        period = self._role.period
        if member == self._role.link.member.id:
            return period is not None and period.cannot_save and not period.stop_reason
        return self._role.link.has_failing_saves(member)

    def _publish(self) -> None:
        locator = self._role.locator
        locator.update()
        self._role.advance_ending(has_tunnel=self._role.destination is not None)
        if self._role.link.ending:
            if self._role.ending.text and self._role.period is not None:
                self._role.period.saves.stop(StopReason.CLOSED.value)
            return
        problem = locator.problem
        if locator.destination is not None:
            problem = host_problem(locator.destination.event, self._role.link)
        notice = None
        if locator.host is not None and self._cannot_save(locator.host.host):
            notice = _failing_saves(locator.host)
        elif self._role.link.has_slow_saves:
            notice = Notice("server", SLOW_SAVES)
        self._role.publish(locator.destination, problem, notice)


def _failing_saves(host: HostChanged) -> Notice:
    text = f"The game cannot be saved because of an error. If {host.name} leaves, recent progress will be lost."
    return Notice("save", text, host)
