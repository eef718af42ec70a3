"""Keeps a room's short code open and its LAN listing up to date."""

from __future__ import annotations

import logging
import math
from contextlib import suppress
from typing import Any, NoReturn

import trio

from failover import FailoverError, Member, PortInUse, Unreachable
from failover.rooms.game import Game
from failover.rooms.link import Link
from failover.rooms.machine import RoomView
from failover.rooms.state import RoomState

log = logging.getLogger("failover")

POLL_S, FIRST_POLL_S = 0.25, 0.02
USES, VALID_S = 64, 86_400.0
TITLE_NAME_MAX = 16


async def keep_invitation(game: Game[Any], member: Member[RoomView], link: Link, listed: bool) -> NoReturn:
    """Publish the room's code and ticket in `link`. On the host, also renew them and update the listing.

    `listed` is true on the creator of a listed room, which opens the code before the state records that choice.
    """
    retry_at = -math.inf
    while True:
        room, invitation = member.state.room, member.invitation
        title = _title(game, room) if listed or room.is_listed else ""
        with suppress(FailoverError):  # the host has changed or the member has stopped; the next round tries again
            if invitation is not None:
                _publish(link, invitation.code, invitation.ticket)
                shown = title if len(room.people) < room.capacity(game) else ""
                if member.is_host and shown != invitation.title:
                    member.relist(shown or None)
            elif member.is_host and trio.current_time() >= retry_at:
                try:
                    await member.short_code(uses=USES, valid_s=VALID_S, listed=title)
                except (PortInUse, Unreachable) as error:
                    log.warning("cannot open a short code, so players must join with the ticket: %s", error)
                    _publish(link, "", await member.invite(uses=USES, expires_s=VALID_S))
                    retry_at = trio.current_time() + VALID_S / 2
        await trio.sleep(POLL_S if link.ticket else FIRST_POLL_S)


def _publish(link: Link, code: str, ticket: str) -> None:
    if (code, ticket) != (link.code, link.ticket):
        link.code, link.ticket = code, ticket
        link.notify()


def _title(game: Game[Any], room: RoomState) -> str:
    owner = next((each.name[:TITLE_NAME_MAX].strip() for each in room.people if each.is_owner), None)
    seated = sum(not each.has_left for each in room.players)
    return f"{owner}'s room ({seated}/{game.max_players})" if owner else "New room"
