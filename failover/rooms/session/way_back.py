"""Runs the search for the live game on behalf of a room, with the code or ticket that the player has typed."""

from __future__ import annotations

import trio

from failover import Member
from failover.node.recovery.game_search import GameSearch, code_of, search_of
from failover.rooms import codes
from failover.rooms.player.link import Link
from failover.rooms.protocol.view import RoomView
from failover.rooms.session.arrival import Opened
from failover.rooms.session.options import RoomOptions


class WayBack:
    """Outlives a member that is reopened, so that a failed rejoin leads to the same game again."""

    def __init__(self, options: RoomOptions, link: Link, opened: Opened) -> None:
        self._link = link
        self._slot = opened.slot
        self._search = search_of(opened.member)
        self._ticket = opened.ticket if opened.was_saved else None
        self._code = (options.code or "") if opened.was_saved else ""
        if self._ticket is not None and codes.is_ticket(self._code):
            self._code = code_of(self._ticket)
        was_refused = opened.slot.summary.was_refused
        self.is_undecided = self._ticket is not None and (was_refused or self._search.is_new(self._ticket))
        """Whether the player may have no seat in the ticket's game, which has yet to answer."""

    @property
    def is_turned_away(self) -> bool:
        """Whether the game that the player has asked for has no seat for this saved room's key."""
        return self._search.answers.is_turned_away

    def record_outcome(self) -> None:
        """Save what the next opening needs to know."""
        if self._search.answers.is_refused_by_older:
            self._slot.record_refusal()

    async def run(self, member: Member[RoomView]) -> None:
        """Search until canceled."""
        search = self._search = search_of(member)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(search.run)
            await self._follow_ticket(search)
            await search.keep_looking_up(self._code, lambda: self._slot.summary.code)

    async def _follow_ticket(self, search: GameSearch) -> None:
        if self._ticket is not None:
            await search.follow(self._ticket, is_typed=True)
        self.is_undecided = False
        self._link.notifier.changed.notify()
