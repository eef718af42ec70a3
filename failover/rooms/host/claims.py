"""Moves a guest's seat from one phone to another.

The token is a guest's only credential. A phone that lacks it can only claim the seat, and an owner at a computer
decides. That owner may be wrong, so the phone that had the seat can always take it back. A token that has a seat
has no claim and no former seat.
"""

from __future__ import annotations

from dataclasses import replace

from failover.rooms.game import InvalidMove, Player
from failover.rooms.host import seating
from failover.rooms.host.draft import Draft
from failover.rooms.protocol.answers import NAME_TAKEN, GuestAnswer, Outcome, parse_guest_answer_untrusted
from failover.rooms.protocol.commands import AnswerClaim
from failover.rooms.protocol.state import SEAT_MOVED, Claim, FormerPhone, Guest

CLAIMS_MAX = 16
FORMER_PHONES_MAX = 4
"""How many phones can take one seat back. The seat's first phone is always among them."""
NUMBERS = range(100, 1000)


def add(draft: Draft, namesake: Player, token_hash: bytes) -> Claim:
    """Record a phone's claim on a seat, in place of any other claim of that phone."""
    if not namesake.is_guest:
        raise InvalidMove(NAME_TAKEN)
    claim = draft.room.find_claim(token_hash)
    if claim is not None and claim.guest_id == namesake.id:
        return claim
    withdraw(draft, token_hash)
    room = draft.room
    if len(room.claims) >= CLAIMS_MAX:
        raise InvalidMove(f"{NAME_TAKEN} Too many phones are waiting for approval, so try again later.")
    taken = {each.number for each in room.claims}
    free = [each for each in NUMBERS if each not in taken]
    claim = Claim(namesake.id, token_hash, free[room.revision % len(free)])
    draft.room = replace(room, claims=(*room.claims, claim))
    return claim


def withdraw(draft: Draft, token_hash: bytes) -> None:
    """Forget a phone's claim, if it has one."""
    if (claim := draft.room.find_claim(token_hash)) is not None:
        draft.room = replace(draft.room, claims=tuple(each for each in draft.room.claims if each != claim))


def answer(draft: Draft, command: AnswerClaim, owner: Player) -> None:
    """Approve or decline a claim."""
    if owner.is_guest:  # a guest could approve her own second tab
        raise InvalidMove("Only a player at a computer can do that.")
    claim = draft.room.find_claim(command.token_hash)
    if claim is None:
        raise InvalidMove("That phone is no longer asking for the seat.")
    withdraw(draft, claim.token_hash)
    if not command.is_approved:
        return
    if draft.room.find_guest(claim.token_hash) is not None:  # an older host has admitted it under another name
        raise InvalidMove("That phone has joined under another name. Decline its request.")
    _remember_phone(draft, claim.guest_id)
    _hand_over(draft, claim.guest_id, Guest(claim.token_hash, "", 0.0, draft.room.event_count))


def take_back(draft: Draft, token_hash: bytes) -> None:
    """Return a seat to a phone that had it. The phones that have had it since then lose any right to it."""
    phone = draft.room.find_former_phone(token_hash)
    assert phone is not None
    phones = draft.room.former_phones
    position = phones.index(phone)
    later = [each for each in phones[position:] if each.guest_id != phone.guest_id]
    draft.room = replace(draft.room, former_phones=(*phones[:position], *later))
    _hand_over(draft, phone.guest_id, phone.guest)


def bind(draft: Draft, guest_id: bytes, guest: Guest) -> None:
    """Make `guest.token_hash` the credential of one guest, and of nothing else."""
    withdraw(draft, guest.token_hash)
    room = draft.room
    if (former := room.find_former_phone(guest.token_hash)) is not None:
        last = former.guest  # its calls for the former seat must not run for this one
        guest = replace(guest, number=last.number, call_id=last.call_id, reply=last.reply)
    others = tuple(each for each in room.former_phones if each != former)
    draft.room = replace(room, guests=room.guests | {guest_id: guest}, former_phones=others)


def _remember_phone(draft: Draft, guest_id: bytes) -> None:
    guest = draft.room.guests[guest_id]
    if guest.reply:  # drop the move's return value, which may be large, and whose type may change
        error = parse_guest_answer_untrusted(guest.reply).outcome.error
        guest = replace(guest, reply=GuestAnswer(None, Outcome(error)).encode())
    phones = [*draft.room.former_phones, FormerPhone(guest_id, guest)]
    own = [each for each in phones if each.guest_id == guest_id]
    if len(own) > FORMER_PHONES_MAX:
        phones.remove(own[1])
    draft.room = replace(draft.room, former_phones=tuple(phones))


def _hand_over(draft: Draft, guest_id: bytes, guest: Guest) -> None:
    player = draft.player(guest_id)
    bind(draft, guest_id, guest)
    draft.announce(SEAT_MOVED, player.name)
    seating.reconnect(draft, player)
