"""Finds the target of `Room.kick`, and removes a computer from the room."""

import trio

from failover import Member, MemberId, MemberPresence, Refused
from failover.rooms.codes import is_same_name, name_distance
from failover.rooms.game import InvalidMove, Player
from failover.rooms.player.link import Link
from failover.rooms.player.requests import send_command
from failover.rooms.protocol.commands import Ban
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView

CODE_WAIT_S = 2.0
PROMOTION_WAIT_S = 10.0
"""How long kicking the only voter waits for another member to get a vote, which usually takes under a second."""
RETRY_S = 0.25


def find_player(room: RoomState, target: int | str | Player, me: bytes) -> Player | None:
    """Return the other player, bot or spectator that the argument of `Room.kick` names."""
    if isinstance(target, Player):
        candidates = [target]
    elif isinstance(target, str):
        candidates = _named([*room.players, *room.spectators], target)
    else:
        numbered = [*room.players, *(each for each in room.spectators if each.is_connected)]
        candidates = [each for number, each in enumerate(numbered) if number == target]
    for player in reversed(candidates):  # of several people with one name, take the latest arrival
        if player.id != me and room.find(player.id) is not None:
            return player
    return None


def _named(people: list[Player], typed: str) -> list[Player]:
    """Return the people with the closest spelling, or none if several spellings are equally close."""
    distances = {each.name: name_distance(typed, each.name) for each in people if is_same_name(typed, each.name)}
    closest = [name for name, distance in distances.items() if distance == min(distances.values())]
    return [each for each in people if [each.name] == closest]


def find_witness(member: Member[RoomView] | None, target: int | str | Player) -> MemberPresence | None:
    """Return the cluster's witness, if the argument of `Room.kick` names it."""
    if member is not None:
        for each in member.members:
            if each.is_witness and target in ("witness", each.name):
                return each
    return None


async def remove_member(link: Link, target: bytes, member: Member[RoomView]) -> None:
    """Kick a person at a computer or the witness, and wait for the room's new state and code."""
    revoked = link.invitation.code_or_ticket
    outcome = await send_command(member, Ban(target))
    if outcome.error:
        raise InvalidMove(outcome.error)
    await _remove(member, MemberId(target))
    if member.state.room.public_id:  # the person may have received the guest code that the ban created
        await send_command(member, Ban(target))

    def is_gone() -> bool:
        latest = link.publisher.latest
        return latest is not None and latest.room.find(target) is None

    await link.notifier.wait_until(is_gone)
    with trio.move_on_after(CODE_WAIT_S):
        await link.notifier.wait_until(lambda: link.invitation.code_or_ticket != revoked)


async def _remove(member: Member[RoomView], target: MemberId) -> None:
    """Retry a refusal, which means that the target is the only voter, or has just left or been removed."""
    deadline = trio.current_time() + PROMOTION_WAIT_S
    while True:
        try:
            await member.remove(target)
            return
        except Refused as error:
            if all(each.id != target for each in member.members):
                return
            if trio.current_time() >= deadline:
                raise Refused("No other computer can take over from the host yet. Try again later.") from error
        await trio.sleep(RETRY_S)
