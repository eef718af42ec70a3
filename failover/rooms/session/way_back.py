"""Runs the search for the live game on behalf of a room, with the code or ticket that the player has typed."""

from contextlib import suppress
from dataclasses import replace

import trio

from failover import FailoverError, Member, Refused
from failover.node.recovery.forks.game_search import POLL_S, GameSearch, code_of, search_of
from failover.rooms import codes, saved
from failover.rooms.player.link import Link, LinkState
from failover.rooms.protocol.view import RoomView
from failover.rooms.session.opened import Opened
from failover.rooms.session.options import RoomOptions
from failover.state.application import member_with_key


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
        self._awaits_answer = self._ticket is not None and self._search.is_new(self._ticket)
        if self._code:
            is_new_code = self._ticket is not None and not codes.is_ticket(options.code or "")
            self._search.typed_game.begin(is_new=self._awaits_answer or is_new_code)

    @property
    def is_undecided(self) -> bool:
        """Whether the player may have no seat in the typed game, which has yet to answer."""
        return self._awaits_answer or self._search.typed_game.is_removal_likely

    @property
    def is_turned_away(self) -> bool:
        """Whether the game that the player has asked for has no seat for this saved room's key."""
        return self._search.answers.is_turned_away

    async def run(self, member: Member[RoomView]) -> None:
        """Search until canceled."""
        search = search_of(member)
        if search is not self._search and self._search.typed_game.is_pending:
            search.typed_game.begin(is_new=self._search.typed_game.is_new)
        self._search = search
        async with trio.open_nursery() as nursery:
            nursery.start_soon(search.run)
            nursery.start_soon(self._report_resolution, search)
            nursery.start_soon(self._retire_damaged_room, member)
            await self._follow_ticket(search)
            await search.keep_looking_up(self._code, lambda: self._slot.summary.code)

    async def _retire_damaged_room(self, member: Member[RoomView]) -> None:
        """Once this member has the seat of a damaged one, make sure that the latter never runs or votes again."""
        link = self._link
        key = link.former_key
        if not key:
            return
        await link.notifier.wait_until(lambda: link.state is LinkState.ENTERED)
        if link.state is not LinkState.ENTERED:
            return
        for path in self._slot.path.parent.glob("*.json"):
            summary = saved.read_summary(path)
            # A resumed archive has the same key, but is another room.
            if summary is not None and summary.private_key == key.hex() and summary.keys & self._slot.summary.keys:
                saved.write_summary(path, replace(summary, is_damaged=True))
        with suppress(FailoverError):  # the next opening tries again
            with suppress(Refused):  # it has already been removed
                await member.remove(member_with_key(key))
            link.former_key = b""
            self._slot.forget_former_key()

    async def _follow_ticket(self, search: GameSearch) -> None:
        if self._ticket is not None:
            await search.follow(self._ticket, is_typed=True)
        self._awaits_answer = False
        self._link.notifier.changed.notify()

    async def _report_resolution(self, search: GameSearch) -> None:
        typed = search.typed_game
        while typed.is_resolving or typed.is_removal_likely:  # noqa: ASYNC110  # these also end by timing out
            await trio.sleep(POLL_S)
        self._link.notifier.changed.notify()
