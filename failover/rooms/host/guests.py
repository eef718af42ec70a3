"""Runs the commands that a gateway sends on behalf of its guests."""

from collections.abc import Callable
from dataclasses import replace

from failover.encoding.displayed_text import displayed_title
from failover.rooms.codes import is_same_name
from failover.rooms.game import GUEST_PREFIX, NO_SEAT, InvalidMove, Player
from failover.rooms.host import claims, seating
from failover.rooms.host.draft import Draft
from failover.rooms.protocol.answers import NAME_TAKEN, WRONG_CODE, GuestAnswer, LastCall, Outcome
from failover.rooms.protocol.commands import AnnounceGateway, Command, GuestCall, GuestJoin, Move
from failover.rooms.protocol.state import Guest, RoomState

GUESTS_MAX = 56
"""Guests never say goodbye, so at this count a newcomer replaces a disconnected spectator."""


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
    seating.reconnect(draft, player)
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
        draft.room = replace(draft.room, guests=draft.room.guests | {player.id: guest})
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


def join(draft: Draft, command: GuestJoin) -> Outcome:
    """Add a guest. A phone that gives the name of another guest may be asking for its own seat."""
    room = draft.room
    caller = command.caller
    if room.find_guest(caller.token_hash) is not None:
        return Outcome()  # a retry
    if is_taking_back(room, caller.token_hash, command.name):  # the token is enough, even after a kick
        claims.take_back(draft, caller.token_hash)
        return Outcome()
    if not command.guest_code or command.guest_code != room.guest_code:
        raise InvalidMove(WRONG_CODE)
    if (namesake := find_namesake(room, command.name)) is not None:
        claim = claims.add(draft, namesake, caller.token_hash)
        advice = f"If it is you, ask a player at a computer to approve request {claim.number}, and join again."
        return Outcome(error=f"{NAME_TAKEN} {advice}")
    if len(room.guests) >= GUESTS_MAX:
        _evict_spectator(draft)
    seating.check_place(draft)
    newcomer = Player(NO_SEAT, command.name, GUEST_PREFIX + b"%d" % room.revision)
    claims.bind(draft, newcomer.id, Guest(caller.token_hash, caller.address, caller.unix_time, room.event_count))
    seating.admit(draft, newcomer, plays=True)
    return Outcome()


def is_taking_back(room: RoomState, token_hash: bytes, name: str) -> bool:
    """Return whether a phone that joins with this name asks for a seat that its token can take back."""
    former = room.find_former_phone(token_hash)
    namesake = find_namesake(room, name)
    if former is None or namesake is None:
        return False
    return former.can_take_back and namesake.id == former.guest_id


def find_namesake(room: RoomState, name: str) -> Player | None:
    """Return the person or else the bot whose name looks like `name`. Of several, prefer exactly this name."""
    present = [each for each in (*room.players, *room.spectators) if not each.has_left]
    similar = [each for each in present if is_same_name(displayed_title(each.name), displayed_title(name))]
    return min(similar, key=lambda each: (each.is_bot, each.name != name), default=None)


def remove(draft: Draft, guest: Player) -> None:
    seating.remove(draft, guest)
    seating.fill_seats(draft)
    seating.try_to_start(draft)


def _evict_spectator(draft: Draft) -> None:
    holders = draft.room.seat_holders(draft.game)
    for spectator in draft.room.spectators:
        if spectator.is_guest and not spectator.is_connected and spectator not in holders:
            seating.remove(draft, spectator)
            return
    raise InvalidMove("The room is full.")
