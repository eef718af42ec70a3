"""Moves a guest's seat from one phone to another.

The token is a guest's only credential. A phone that lacks it can only claim the seat, and an owner at a computer
decides. That owner may be wrong, so a phone that has lost the seat can take it back. The seat's first phone can
always do that. Any other can do it once for each approval, so that the owner can also shut out an impostor.
"""

from dataclasses import replace

from failover.rooms.game import InvalidMove, Player
from failover.rooms.host import seating
from failover.rooms.host.draft import Draft
from failover.rooms.protocol.answers import NAME_TAKEN, GuestAnswer, Outcome, parse_guest_answer_untrusted
from failover.rooms.protocol.commands import KEY_SIZE, AnswerClaim
from failover.rooms.protocol.state import SEAT_MOVED, Claim, FormerPhone, Guest

CLAIMS_MAX = 4
"""How many phones can be asking for one seat."""
FORMER_PHONES_MAX = 4
"""How many former phones of one seat are remembered. The seat's first phone is always among them."""
SCREEN_GONE = "That screen is no longer waiting for approval."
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
    if sum(each.guest_id == namesake.id for each in room.claims) >= CLAIMS_MAX:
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
    """Approve or decline a claim, or a screen."""
    if owner.is_guest:  # a guest could approve her own second tab
        raise InvalidMove("Only a player at a computer can do that.")
    if command.token_hash in draft.room.unapproved:
        _answer_screen(draft, command, owner)
        return
    claim = draft.room.find_claim(command.token_hash)
    if claim is None:
        raise InvalidMove(
            "That phone is no longer asking for the seat." if len(command.token_hash) < KEY_SIZE else SCREEN_GONE
        )
    withdraw(draft, claim.token_hash)
    if not command.is_approved:
        return
    _set_rights(draft, {claim.token_hash}, can_take_back=True)
    _hand_over(draft, claim.guest_id, claim.token_hash)


def _answer_screen(draft: Draft, command: AnswerClaim, owner: Player) -> None:
    if owner.id in draft.room.unapproved and owner.id in draft.room.watchers:  # it only stands in for an owner
        raise InvalidMove("This screen has not been approved itself, so it cannot answer for a screen.")
    unapproved = draft.room.unapproved | {command.token_hash: False}
    if command.is_approved:
        del unapproved[command.token_hash]
    draft.room = replace(draft.room, unapproved=unapproved).seated(draft.room.players, draft.room.spectators)


def take_back(draft: Draft, token_hash: bytes) -> None:
    """Return a seat to a phone that had it. The phones that have had it since then lose their right to it."""
    phone = draft.room.find_former_phone(token_hash)
    assert phone is not None
    _hand_over(draft, phone.guest_id, token_hash)
    tokens = [each.guest.token_hash for each in draft.room.former_phones if each.guest_id == phone.guest_id]
    start = max(1, tokens.index(token_hash))
    _set_rights(draft, set(tokens[start:]), can_take_back=False)


def bind(draft: Draft, guest_id: bytes, guest: Guest) -> None:
    """Make `guest.token_hash` the credential of one guest, and of no other."""
    withdraw(draft, guest.token_hash)
    phones = draft.room.former_phones
    if (former := draft.room.find_former_phone(guest.token_hash)) is not None:
        last = former.guest  # none of its earlier calls may run again
        guest = replace(guest, number=last.number, call_id=last.call_id, reply=last.reply)
        if former.guest_id != guest_id:
            phones = tuple(each for each in phones if each != former)
    draft.room = replace(draft.room, guests=draft.room.guests | {guest_id: guest}, former_phones=phones)


def _hand_over(draft: Draft, guest_id: bytes, token_hash: bytes) -> None:
    player = draft.player(guest_id)
    previous = draft.room.guests[guest_id]
    bind(draft, guest_id, Guest(token_hash, "", 0.0, draft.room.event_count))
    _remember(draft, FormerPhone(guest_id, _without_value(previous)))
    draft.announce(SEAT_MOVED, player.name)
    seating.reconnect(draft, player)


def _remember(draft: Draft, phone: FormerPhone) -> None:
    phones = list(draft.room.former_phones)
    if (known := draft.room.find_former_phone(phone.guest.token_hash)) is not None:
        phones[phones.index(known)] = replace(known, guest=phone.guest)
    else:
        phones.append(phone)
    holder = draft.room.guests[phone.guest_id].token_hash
    _, *later = (each for each in phones if each.guest_id == phone.guest_id)
    if len(later) >= FORMER_PHONES_MAX:
        phones.remove(next(each for each in later if each.guest.token_hash != holder))
    draft.room = replace(draft.room, former_phones=tuple(phones))


def _without_value(guest: Guest) -> Guest:
    """Drop the last move's return value, which may be large, and whose type may change with the rules."""
    if not guest.reply:
        return guest
    error = parse_guest_answer_untrusted(guest.reply).outcome.error
    return replace(guest, reply=GuestAnswer(None, Outcome(error)).encode())


def _set_rights(draft: Draft, token_hashes: set[bytes], *, can_take_back: bool) -> None:
    phones = list(draft.room.former_phones)
    for index, phone in enumerate(phones):
        if phone.guest.token_hash in token_hashes:
            phones[index] = replace(phone, can_take_back=can_take_back)
    draft.room = replace(draft.room, former_phones=tuple(phones))
