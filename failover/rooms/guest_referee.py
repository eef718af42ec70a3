"""Adds the commands for guests to the referee. A member sends them on behalf of the guests that it serves.

    ["gateway", addresses, public_id, code]     the sender's addresses, and values to use if the room has none
    ["join", token_hash, address, unix_time, code, name]
    ["guest", token_hash, address, unix_time, number, call_id, command]

In "guest", `command` is one of a player's commands, `["leave"]`, or `["outdated"]` in place of a call that was
chosen in another copy of the game. The value of the reply is the guest's last call afterwards, as
`[number, call_id, reply]`, or None if the token is unknown. A call and its record are one change, so a retry
through any member, under any host, finds the record and runs nothing.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import Any

from failover import MalformedBytes
from failover.rooms.codes import is_same_name
from failover.rooms.conversion import decode_untrusted, encode
from failover.rooms.game import GUEST_PREFIX, NO_SEAT, InvalidMove, Player, has_guests
from failover.rooms.referee import Referee
from failover.rooms.state import Guest

GUESTS_MAX = 56
"""Guests never say goodbye, so at this count a newcomer replaces a disconnected spectator."""
RECLAIM_S = 600.0
"""How long after a guest's last call the seat can be reclaimed by name from another IP address."""
WRONG_CODE = "This code is not valid. Scan the QR code again."
OUTDATED = "That was chosen in another copy of the game, so it had no effect."
_GUEST_CALL = encode(["guest", *[0] * 6])[:-6]


def is_guest_move(command: bytes) -> bool:
    """Return whether a command is a guest's move."""
    if command.startswith(_GUEST_CALL):
        with suppress(MalformedBytes):
            match decode_untrusted(command)[-1]:
                case ["move", *_]:
                    return True
    return False


class GuestReferee(Referee):
    """Runs the commands of a room that may have guests."""

    def _dispatch(self, command: Any, sender: bytes | None) -> object:
        match command:
            case ["gateway", list(addresses), str(public_id), str(code)] if all(type(a) is str for a in addresses):
                room = replace(
                    self._room,
                    gateways=self._room.gateways | {self._sender(sender).id: tuple(addresses)},
                    public_id=self._room.public_id or public_id,
                    guest_code=self._room.guest_code or code,
                )
                self._room = room.seated(room.players, room.spectators)  # a screen is an owner
                return None
            case ["join", bytes(token_hash), str(address), float(now), str(code), str(name)]:
                self._join(Guest(token_hash, address, now, self._room.event_count), code, name)
                return None
            case ["guest", bytes(token_hash), str(address), float(now), int(number), str(call_id), list(call)]:
                if (player := self._room.find_guest(token_hash)) is None:
                    return None
                guest = self._room.guests[player.id]
                if number > guest.number:
                    reply = self._run_call(player, call)
                    guest = Guest(token_hash, address, now, guest.events_before, number, call_id, reply)
                    if player.id in self._room.guests:
                        self._store(player.id, guest)
                return [guest.number, guest.call_id, guest.reply]
        return super()._dispatch(command, sender)

    def _lobby_command(self, command: Any, player: Player) -> int | None:
        match command:
            case ["leave"] if player.is_guest:
                self._remove_guest(player)
                return None
            case ["outdated"]:
                raise InvalidMove(OUTDATED)
            case ["ban", bytes(target)] if player.is_owner:
                person = self._room.find(target)
                if player.is_guest and person is not None and not person.is_guest:
                    raise InvalidMove("Only a player at a computer can remove another computer.")
                self._room = replace(self._room, guest_code="")
                if person is not None and person.is_guest:
                    self._remove_guest(person)
                    return None
        return super()._lobby_command(command, player)

    def _admit(self, newcomer: Player, plays: bool) -> None:
        # With guests, the cluster admits any computer, because it may be a screen.
        is_checked = plays and has_guests(self._game) and self._room.find(newcomer.id) is None
        if is_checked and (refusal := self._room.refuse_player(self._game)):
            raise InvalidMove(refusal)
        super()._admit(newcomer, plays)

    def _run_call(self, player: Player, call: list[Any]) -> bytes:
        if not player.is_connected:
            self._reconnect(player)
        error, value = self._attempt(self._dispatch, call, player.id)
        return encode([call[2] if len(call) == 4 and call[0] == "move" else None, error, value])

    def _join(self, guest: Guest, code: str, name: str) -> None:
        room = self._room
        if room.find_guest(guest.token_hash) is not None:
            return  # a retry
        if not code or code != room.guest_code:
            raise InvalidMove(WRONG_CODE)
        if namesake := next((each for each in room.people if is_same_name(each.name, name)), None):
            self._reclaim(namesake, guest)
            return
        if len(room.guests) >= GUESTS_MAX:
            gone = (each for each in room.spectators if each.is_guest and not each.is_connected)
            if (oldest := next(gone, None)) is None:
                raise InvalidMove("The room is full.")
            self._remove(oldest)
        newcomer = Player(NO_SEAT, name, GUEST_PREFIX + b"%d" % room.revision)
        self._store(newcomer.id, guest)
        self._admit(newcomer, plays=True)

    def _reclaim(self, player: Player, claim: Guest) -> None:
        """Give a disconnected guest's seat a new token, because the browser cannot reach the one that it stored.

        A name is no secret, so the claim must also come from the same IP address while the seat is in use.
        """
        guest = self._room.guests.get(player.id)
        if guest is None or (player.is_connected and claim.address != guest.address):
            raise InvalidMove("Another player has that name.")
        if player.is_connected:
            raise InvalidMove("That player is still connected. If it is you, wait a few seconds and try again.")
        if claim.address != guest.address and (wait_s := guest.called_at + RECLAIM_S - claim.called_at) > 0:
            raise InvalidMove(
                f"That name belongs to a player on another phone. Use that phone, choose another name, or try "
                f"again in {wait_s // 60 + 1:.0f} min."
            )
        self._store(player.id, claim)
        self._reconnect(player)

    def _reconnect(self, player: Player) -> None:
        self._set_presence(replace(player, is_connected=True))
        self._fill_seats()

    def _remove_guest(self, player: Player) -> None:
        self._remove(player)
        self._fill_seats()
        self._try_to_start()

    def _store(self, player_id: bytes, guest: Guest) -> None:
        self._room = replace(self._room, guests=self._room.guests | {player_id: guest})
