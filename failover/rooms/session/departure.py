"""Decides whether a player who closes a room keeps the seat, and gives it up otherwise."""

import trio

import failover
from failover import Member
from failover.rooms.player.link import Link, LinkState
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.schema import Schema

LEAVE_TIMEOUT_S = 3.0
"""How long closing waits for the other players to confirm a departure."""
LEAVE_RETRY_S = 0.1


async def depart(schema: Schema, link: Link, member: Member[RoomView], *, wants_to_leave: bool) -> bool:
    """Give up the seat unless it is to be kept. Return whether the saved room can be deleted."""
    if not (_should_leave(schema, link, member, wants_to_leave) and await leave(member)):
        return False
    # If the others have left at the same moment, this has become the last copy.
    return bool(_other_players(member)) or _should_leave(schema, link, member, wants_to_leave)


def _should_leave(schema: Schema, link: Link, member: Member[RoomView], wants_to_leave: bool) -> bool:
    """Return whether to ask the others for a departure.

    Closing the room keeps a player's seat if there is a running match to resume, or a lobby with results or
    choices. A spectator also stays if the lobby has data under its id. A screen stays for its guests, because they
    store nothing.
    """
    if link.misfit is not None:
        return isinstance(link.misfit, failover.NotAdmitted)  # with other rules, the player could still return
    latest = link.publisher.latest
    if latest is None or link.connectivity.status.is_quorum_lost:
        return False  # there is no host to ask
    if wants_to_leave:
        return True
    room = latest.room
    if link.state is LinkState.ENTERED:
        room = member.state.room  # a first save can be confirmed before another task has published it
    if room.is_gathering and room.match == 1:
        return True
    if any(each in room.lobby for each in (bytes(link.id), link.id.hex().encode())):
        return False
    can_resume = room.phase == "playing" or (room.phase == "over" and schema.lobby is not None)
    is_alone = not (room.has_other_computers(link.id) and _other_players(member))
    is_last_copy = is_alone and schema.has_changed_lobby(room)
    is_needed = any(each.id == link.id or each.is_guest for each in room.seat_holders(schema.game))
    return not (is_last_copy or (can_resume and is_needed))


async def leave(member: Member[RoomView]) -> bool:
    """Try to leave the cluster. Return whether it is certain that no other player needs this member's storage."""
    with trio.move_on_after(LEAVE_TIMEOUT_S):
        while True:
            try:
                await member.leave()
            except failover.Refused:  # this member is the only voter, so the others cannot resume without it
                others = _other_players(member)
                if not any(each.is_connected for each in others):
                    return not others
                await trio.sleep(LEAVE_RETRY_S)  # they are about to get a vote, or to leave as well
            except failover.FailoverError:
                return False
            else:
                return True
    return False


def _other_players(member: Member[RoomView]) -> list[failover.MemberPresence]:
    return [each for each in member.members if each.id != member.id and not each.is_witness]
