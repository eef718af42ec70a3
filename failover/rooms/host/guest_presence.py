"""Decides on the host which guests are connected, and when the room stops waiting for the others.

Each member reports the guests whose requests it receives, in unreliable messages, so idle guests add nothing to
the log. A guest is connected while any member reports them. Which member that is does not matter, so losing one
disconnects none of its guests.

A guest without reports is first away, and after `Game.guest_away_s` absent. Only an owner frees the seat.
"""

from collections.abc import Iterable

from failover import Host
from failover.rooms.protocol.commands import Expire, Presence
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView

REPORT_S = 0.5
ABSENT_S = 5.0
"""How long a guest stays connected without a report. This outlasts a phone's switch away from a frozen member."""
STALL_S = 2.0
"""If the host has not checked for this long, it was stalled itself, and the guests could not reach it either."""
CLAIM_S = 300.0
"""How long a claim on a seat waits for an answer."""


def encode_report(guest_ids: Iterable[bytes]) -> bytes:
    return b",".join(guest_ids)


class GuestPresence:
    """Tracks the guests for one period as host. A guest who is connected at first sight gets `ABSENT_S`."""

    def __init__(self, host: Host[RoomView]) -> None:
        self._host = host
        self._reported_at: dict[bytes, float] = {}
        self._checked_at = 0.0
        self._deadlines: dict[bytes, float] = {}
        """When each wait ends, by `Expire.key`. A new host starts all of them again."""

    def update(self, room: RoomState) -> list[Presence]:
        """Read the new reports, and return each guest's id, name and whether they are connected."""
        if not room.guests:
            return []
        now = self._host.time
        guests = [each for each in room.people if each.is_guest]
        times = {each.id: now for each in guests if each.is_connected}
        if now - self._checked_at < STALL_S:
            times |= self._reported_at
        for message in self._host.poll_unreliable():
            times |= dict.fromkeys(message.body.split(b","), now)
        self._checked_at = now
        self._reported_at = {key: at for key, at in times.items() if key in room.guests and now - at < ABSENT_S}
        return [Presence(each.id, each.name, each.id in self._reported_at) for each in guests]

    def expired(self, room: RoomState, away_s: float) -> list[Expire]:
        """Return a command for each guest who has been away for `away_s`, and for each claim that is too old."""
        now = self._host.time
        waits = {each.token_hash: CLAIM_S for each in room.claims}
        if room.away:
            waits |= {each.id: away_s for each in room.people if room.is_away(each)}
        self._deadlines = {key: self._deadlines.get(key, now + seconds) for key, seconds in waits.items()}
        return [Expire(key) for key, deadline in self._deadlines.items() if deadline <= now]
