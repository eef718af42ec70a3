"""Keeps a room open to new players, keeps its LAN listing up to date, and reports where its code works."""

from __future__ import annotations

from typing import Any, NoReturn

import trio

from failover import Member
from failover.rooms.events import ReachChanged
from failover.rooms.game import Game
from failover.rooms.link import Link
from failover.rooms.machine import RoomView
from failover.rooms.state import RoomState

POLL_S, FIRST_POLL_S = 0.25, 0.02
TITLE_NAME_MAX = 16
RELAY_POLL_S, OUTAGE_POLLS = 1.0, 5
"""An outage is announced only after this many polls, because a relay's restart needs no attention."""


async def keep_invitation(game: Game[Any], member: Member[RoomView], link: Link, listed: bool) -> NoReturn:
    """Pass the room's title to the member, and publish the member's code and ticket in `link`.

    `listed` is true on the creator of a listed room, which opens the code before the state records that choice.
    """
    knows_title = listed
    while True:
        room, invitation = member.state.room, member.invitation
        # Until the log has been applied, a listed room looks unlisted, and an empty title would close its code.
        # A host has applied the log, and only a host acts on the title.
        knows_title |= member.is_host
        if knows_title:
            title = _title(game, room) if listed or room.is_listed else ""
            member.keep_invitation(listed=title, is_hidden=len(room.people) >= room.capacity(game))
        if invitation is not None and (invitation.code, invitation.ticket) != (link.code, link.ticket):
            link.code, link.ticket = invitation.code, invitation.ticket
            _update_reach(member, link)
            link.notify()
        await trio.sleep(POLL_S if link.ticket else FIRST_POLL_S)


async def report_reach(member: Member[RoomView], link: Link) -> NoReturn:
    """Keep `link.reach` up to date, and emit `ReachChanged` when the relay is lost and when it is back."""
    failed_polls = 0
    while True:
        await trio.sleep(RELAY_POLL_S)
        problem = _update_reach(member, link)
        if link.reach == "internet" and failed_polls >= OUTAGE_POLLS:
            link.notify(ReachChanged("internet", ""))
        failed_polls = failed_polls + 1 if problem else 0
        if failed_polls == OUTAGE_POLLS:
            link.notify(ReachChanged("lan", problem))


def _update_reach(member: Member[RoomView], link: Link) -> str:
    """Set `link.reach`, and return why the relay is unavailable, or ""."""
    if not link.ticket:
        return ""
    relay = member.status().relay
    link.reach = "internet" if relay is not None and relay.is_connected else "lan"
    return relay.problem if relay is not None else ""


def _title(game: Game[Any], room: RoomState) -> str:
    owner = next((each.name[:TITLE_NAME_MAX].strip() for each in room.people if each.is_owner), None)
    seated = sum(not each.has_left for each in room.players)
    return f"{owner}'s room ({seated}/{game.max_players})" if owner else "New room"
