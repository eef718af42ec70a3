"""Keeps a room open to new players, keeps its LAN listing up to date, and reports where its code works."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Literal, NoReturn

import trio

from failover import Closed, Member
from failover.node.member_internals import MemberInternals
from failover.rooms.events import ReachChanged
from failover.rooms.game import Game
from failover.rooms.player.notifier import Notifier
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView
from failover.util.signals import Poller

POLL_S = 0.25
TITLE_NAME_MAX = 16
RELAY_POLL_S = 1.0
OUTAGE_POLLS = 5
"""An outage is announced only after this many polls, because a relay's restart needs no attention."""


class RoomInvitation:
    """The room's latest code and ticket. They outlast the member, and any thread may read them."""

    def __init__(self, game: Game[Any], notifier: Notifier) -> None:
        self._game = game
        self._notifier = notifier
        self.code = ""
        self.ticket = ""
        self.saved_code = ""
        """The code of a saved room that has opened paused. It leads the other players to their own copies."""
        self.reach: Literal["internet", "lan", "nowhere"] = "nowhere"

    @property
    def code_or_ticket(self) -> str:
        """See `Room.code`."""
        return self.code or self.ticket or self.saved_code

    async def keep_open(self, member: Member[RoomView], listed: bool) -> NoReturn:
        """Pass the room's title to the member, and publish the member's code and ticket.

        `listed` is true on the creator of a listed room, which opens the code before the state records that.
        """
        changed = MemberInternals(member).changed
        poller = Poller(changed, POLL_S)
        knows_title = listed
        while True:
            room = member.state.room
            invitation = member.invitation
            # Until the log has been applied, a listed room looks unlisted, and an empty title would close its
            # code. A host has applied the log, and only a host acts on the title.
            knows_title |= member.is_host
            if knows_title:
                title = self._title(room) if listed or room.is_listed else ""
                is_full = len(room.people) >= room.capacity(self._game)
                with suppress(Closed):  # this task is about to be canceled
                    member.keep_invitation(listed=title, is_hidden=is_full or bool(room.ending))
            if invitation is not None and (invitation.code, invitation.ticket) != (self.code, self.ticket):
                self.code = invitation.code
                self.ticket = invitation.ticket
                self._update_reach(member)
                self._notifier.notify()
            if self.ticket:
                await poller.wait(is_idle=True)
            else:  # opening the room waits for the first ticket
                await changed.wait()

    async def report_reach(self, member: Member[RoomView]) -> None:
        """Keep `reach` up to date, and emit `ReachChanged` when the relay is lost and when it is back."""
        if MemberInternals(member).relay_status() is None:
            return
        failed_polls = 0
        while True:
            await trio.sleep(RELAY_POLL_S)
            problem = self._update_reach(member)
            if self.reach == "internet" and failed_polls >= OUTAGE_POLLS:
                self._notifier.notify(ReachChanged("internet", ""))
            failed_polls = failed_polls + 1 if problem else 0
            if failed_polls == OUTAGE_POLLS:
                self._notifier.notify(ReachChanged("lan", problem))

    def _update_reach(self, member: Member[RoomView]) -> str:
        """Set `reach`, and return why the relay is unavailable, or ""."""
        if not self.ticket:
            return ""
        relay = MemberInternals(member).relay_status()
        if relay is None:
            self.reach = "lan"
            return ""
        self.reach = "internet" if relay.is_connected else "lan"
        return relay.problem

    def _title(self, room: RoomState) -> str:
        owner = next((each.name[:TITLE_NAME_MAX].strip() for each in room.people if each.is_owner), None)
        if not owner:
            return self._notifier.reword("New room")
        seated = sum(not each.has_left for each in room.players)
        return owner + self._notifier.reword(f"'s room ({seated}/{self._game.max_players})")
