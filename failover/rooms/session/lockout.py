"""Finds a way back for a resumed member that the others ignore.

Each departure rotates the cluster's secrets, and the others ignore a member that has missed too many rotations. To
that member, the room looks paused. A current ticket lets it back in.
"""

from __future__ import annotations

import trio

import failover
from failover import Member
from failover.rooms import codes
from failover.rooms.player.link import Link
from failover.rooms.protocol.view import RoomView
from failover.rooms.session.options import RoomOptions
from failover.rooms.session.save_slot import SaveSlot

LOOKUP_S = 2.0
"""The first interval between lookups. It grows, because each is a wrong guess for every other game on the LAN."""
LOOKUP_MAX_S = 30.0


async def find_fresh_ticket(
    member: Member[RoomView], options: RoomOptions, link: Link, slot: SaveSlot
) -> str | None:
    """Return a ticket if the room answers to its code, but not to this member. Return None once it connects."""
    interval_s = LOOKUP_S
    while link.publisher.latest is None:
        await trio.sleep(interval_s)
        summary = slot.summary
        if not summary.code or not _is_isolated(member, link):
            continue
        interval_s = min(2 * interval_s, LOOKUP_MAX_S)
        try:
            ticket = await failover.ticket_by_code(summary.code, **options.for_lookup())
        except failover.FailoverError:
            continue
        may_be_same_room = codes.key_of(ticket) in summary.keys or not summary.identifies_room
        if may_be_same_room and _is_isolated(member, link):
            return ticket
    return None


def _is_isolated(member: Member[RoomView], link: Link) -> bool:
    if link.connectivity.paused is None or link.publisher.latest is not None:
        return False
    return not any(each.is_connected for each in member.members if each.id != member.id)
