"""Hands the host role to a named player, or explains why that is impossible."""

from __future__ import annotations

from contextlib import suppress

import trio

from failover import Member, MemberId, NotHost, fingerprint
from failover.node.member_internals import MemberInternals
from failover.rooms.codes import is_same_name
from failover.rooms.game import InvalidMove, Player
from failover.rooms.player.computers import Computer
from failover.rooms.player.link import Link
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView

ATTEMPTS_S = 3.0
"""How long to retry. A learner needs a vote first, which usually takes under a second."""
RETRY_S = 0.1
OUTCOME_S = 4.0
"""How long the last attempt may take: twice `Timing.hand_over_s`, and an election if the successor fails."""


async def hand_over(link: Link, target: str | Player | Computer, member: Member[RoomView]) -> None:
    """See `Room.hand_over`."""
    epoch = member.epoch
    if epoch is None:
        raise InvalidMove("Only the host can choose another host.")
    person = _find_successor(member.state.room, target, member.id)
    successor = MemberId(person.id)
    if successor == member.id:
        return
    if link.prepare_handover is not None:
        await link.prepare_handover(person)
    with trio.move_on_after(ATTEMPTS_S), MemberInternals(member).nominating(successor):
        while member.epoch == epoch:
            with suppress(NotHost):  # it has no vote yet, or is unreachable
                await member.hand_over(successor)
            await trio.sleep(RETRY_S)

    def new_host() -> MemberId | None:
        host = link.connectivity.host
        return host.host if host is not None and host.epoch != epoch else None

    with trio.move_on_after(OUTCOME_S):
        await link.notifier.wait_until(new_host)
    if new_host() != successor:
        raise InvalidMove(f"{person.name}'s computer did not take over. It may be busy or poorly connected.")


def _find_successor(room: RoomState, target: str | Player | Computer, me: bytes) -> Player:
    matches = _matching([each for each in (*room.players, *room.spectators) if not each.has_left], target)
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


def _matching(players: list[Player], target: str | Player | Computer) -> list[Player]:
    if isinstance(target, Player):
        return [each for each in players if each.id == target.id]
    text = target.player_id if isinstance(target, Computer) else target
    by_id = [each for each in players if fingerprint(MemberId(each.id)) == text]
    by_name = [each for each in players if each.name == text]
    return by_id or by_name or [each for each in players if is_same_name(each.name, text)]
