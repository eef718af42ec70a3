"""Hands the host role to a named player, or explains why that is impossible."""

from contextlib import suppress

import trio

from failover import Epoch, HostChanged, Member, MemberId, NotHost
from failover.node.member_internals import MemberInternals
from failover.rooms.codes import is_same_name
from failover.rooms.game import InvalidMove, Player
from failover.rooms.player.computers import Computer
from failover.rooms.player.link import Link
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView

PREPARE_S = 10.0
"""How long to wait for pending saves. A much later handover would surprise the players."""
ATTEMPTS_S = 3.0
"""How long to retry. A learner needs a vote first, which usually takes under a second."""
RETRY_S = 0.05
OUTCOME_S = 4.0
"""How long the last attempt may take: twice `Timing.hand_over_s`, and an election if the successor fails."""


async def hand_over(link: Link, target: str | Player | Computer, member: Member[RoomView]) -> None:
    epoch = member.epoch
    if epoch is None:
        raise InvalidMove("Only the host can choose another host.")
    successor = _find_successor(member.state.room, target, member.id)
    if successor.id == member.id:
        return
    if link.prepare_handover is not None:
        with trio.move_on_after(PREPARE_S) as preparing:
            await link.prepare_handover(successor)
        if preparing.cancelled_caught:
            raise InvalidMove("The latest save has not reached the other players yet. Try again later.")

    def new_host() -> HostChanged | None:
        host = link.connectivity.host
        return host if host is not None and host.epoch != epoch else None

    if await _transfer(member, epoch, successor):
        with trio.move_on_after(OUTCOME_S):
            await link.notifier.wait_until(new_host)
    host = new_host()
    if host is None or host.host == member.id:
        raise InvalidMove(f"{successor.name}'s computer did not take over. It may be busy or poorly connected.")
    if host.host != successor.id:
        raise InvalidMove(f"{host.name} became the host before {successor.name} could take over.")


async def _transfer(member: Member[RoomView], epoch: Epoch, successor: Player) -> bool:
    """Keep asking for a leadership transfer, and return whether a host migration may follow."""
    internals = MemberInternals(member)
    target = MemberId(successor.id)
    has_begun = False
    with trio.move_on_after(ATTEMPTS_S), internals.nominating(target):
        while member.epoch == epoch:
            _find_successor(member.state.room, successor, member.id)  # raises if the player has gone meanwhile
            last_contact = internals.last_contact(target)
            await trio.sleep(RETRY_S)
            # A host that has stopped cannot continue, so it must not stop for a computer that has just frozen.
            if member.epoch == epoch and internals.last_contact(target) > last_contact:
                with suppress(NotHost):  # the successor has no vote yet
                    await member.hand_over(target)
                    has_begun = True
    return has_begun or member.epoch != epoch


def _find_successor(room: RoomState, target: str | Player | Computer, me: bytes) -> Player:
    matches = _matching(room, target)
    if not matches:
        raise InvalidMove(f"There is no player named {getattr(target, 'name', target)!r:.80}.")
    # Of several players with one name, prefer another one who can host.
    person = min(matches, key=lambda each: (each.is_bot, each.is_guest, not each.is_connected, each.id == me))
    if person.is_bot:
        raise InvalidMove(f"{person.name} is a bot, and cannot host.")
    if person.is_guest:
        raise InvalidMove(f"{person.name} is playing in a browser, and cannot host.")
    if not person.is_connected:
        raise InvalidMove(f"{person.name} is disconnected, and cannot host.")
    return person


def _matching(room: RoomState, target: str | Player | Computer) -> list[Player]:
    players = [each for each in (*room.players, *room.spectators) if not each.has_left]
    if isinstance(target, Player):
        return [each for each in players if each.id == target.id]
    text = target.player_id if isinstance(target, Computer) else target
    by_id = [each for each in players if room.player_id_of(each.id) == text]
    by_name = [each for each in players if each.name == text]
    return by_id or by_name or [each for each in players if is_same_name(each.name, text)]
