"""Runs the commands that a gateway sends on behalf of its guests."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from failover.rooms.codes import is_same_name
from failover.rooms.game import GUEST_PREFIX, NO_SEAT, InvalidMove, Player
from failover.rooms.host import seating
from failover.rooms.host.draft import Draft
from failover.rooms.protocol.answers import WRONG_CODE, GuestAnswer, LastCall
from failover.rooms.protocol.commands import AnnounceGateway, Command, GuestCall, GuestJoin, Move
from failover.rooms.protocol.state import Guest

GUESTS_MAX = 56
"""Guests never say goodbye, so at this count a newcomer replaces a disconnected spectator."""
RECLAIM_S = 600.0
"""How long after a guest's last call the seat can be reclaimed by name from another IP address."""


def run_once(draft: Draft, call: GuestCall, dispatch: Callable[[Command, bytes], object]) -> LastCall | None:
    """Run a guest's call unless it is a retry. Return the guest's last call, or None if the token is unknown.

    The cluster cannot recognize a retry that comes through another member. A call and its record are therefore one
    change, so that a retry through any member, under any host, finds the record and runs nothing.
    """
    player = draft.room.find_guest(call.caller.token_hash)
    if player is None:
        return None
    guest = draft.room.guests[player.id]
    if call.number <= guest.number:
        return guest.last_call
    if not player.is_connected:
        _reconnect(draft, player)
    outcome = draft.attempt(lambda: dispatch(call.command, player.id))
    move = call.command.name if isinstance(call.command, Move) else None
    guest = replace(
        guest,
        address=call.caller.address,
        called_at=call.caller.unix_time,
        number=call.number,
        call_id=call.call_id,
        reply=GuestAnswer(move, outcome).encode(),
    )
    if player.id in draft.room.guests:  # the call may have removed the guest
        _store(draft, player.id, guest)
    return guest.last_call


def announce_gateway(draft: Draft, command: AnnounceGateway, member: Player) -> None:
    """Record where a member serves guests."""
    room = replace(
        draft.room,
        gateways=draft.room.gateways | {member.id: command.addresses},
        public_id=draft.room.public_id or command.public_id,
        guest_code=draft.room.guest_code or command.guest_code,
    )
    draft.room = room.seated(room.players, room.spectators)  # this makes a screen an owner


def join(draft: Draft, command: GuestJoin) -> None:
    """Add a guest. One whose name is taken may be reclaiming their own seat."""
    room = draft.room
    caller = command.caller
    if room.find_guest(caller.token_hash) is not None:
        return  # a retry
    if not command.guest_code or command.guest_code != room.guest_code:
        raise InvalidMove(WRONG_CODE)
    guest = Guest(caller.token_hash, caller.address, caller.unix_time, room.event_count)
    for person in room.people:
        if is_same_name(person.name, command.name):
            _reclaim(draft, person, guest)
            return
    if len(room.guests) >= GUESTS_MAX:
        _evict_spectator(draft)
    seating.check_place(draft)
    newcomer = Player(NO_SEAT, command.name, GUEST_PREFIX + b"%d" % room.revision)
    _store(draft, newcomer.id, guest)
    seating.admit(draft, newcomer, plays=True)


def remove(draft: Draft, guest: Player) -> None:
    """Remove a guest for good."""
    seating.remove(draft, guest)
    seating.fill_seats(draft)
    seating.try_to_start(draft)


def _evict_spectator(draft: Draft) -> None:
    for spectator in draft.room.spectators:
        if spectator.is_guest and not spectator.is_connected:
            seating.remove(draft, spectator)
            return
    raise InvalidMove("The room is full.")


def _reclaim(draft: Draft, player: Player, claim: Guest) -> None:
    """Give a disconnected guest's seat a new token, because the browser cannot reach the one that it stored.

    A name is no secret, so the claim must also come from the same IP address while the seat is in use.
    """
    guest = draft.room.guests.get(player.id)
    if guest is None or (player.is_connected and claim.address != guest.address):
        raise InvalidMove("Another player has that name.")
    if player.is_connected:
        raise InvalidMove("That player is still connected. If it is you, wait a few seconds and try again.")
    wait_s = guest.called_at + RECLAIM_S - claim.called_at
    if claim.address != guest.address and wait_s > 0:
        raise InvalidMove(
            f"That name belongs to a player on another phone. Use that phone, choose another name, or try "
            f"again in {wait_s // 60 + 1:.0f} min."
        )
    _store(draft, player.id, claim)
    _reconnect(draft, player)


def _reconnect(draft: Draft, player: Player) -> None:
    seating.set_connected(draft, player, True)
    seating.fill_seats(draft)


def _store(draft: Draft, player_id: bytes, guest: Guest) -> None:
    draft.room = replace(draft.room, guests=draft.room.guests | {player_id: guest})
