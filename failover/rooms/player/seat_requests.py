"""The claims on guests' seats, as an owner at a computer sees them."""

from __future__ import annotations

from failover.rooms.events import SeatRequested
from failover.rooms.protocol.state import RoomState


class SeatRequests:
    """Any thread may use this."""

    def __init__(self) -> None:
        self.url = ""
        """The address of the page that answers the requests, once it is open."""
        self.is_shown = False
        """Whether the program has asked for the requests, so that the library need not print them."""

    def pending(self, room: RoomState, me: bytes) -> tuple[SeatRequested, ...]:
        """Return the requests that the person `me` may answer, oldest first."""
        owner = room.find(me) if room.claims else None
        if owner is None or not owner.is_owner:
            return ()
        requests = []
        for claim in room.claims:
            if (guest := room.find(claim.guest_id)) is not None:
                request = SeatRequested(guest.name, claim.number, guest.is_connected, self.url, claim.token_hash)
                requests.append(request)
        return tuple(requests)

    def show(self, room: RoomState, me: bytes) -> tuple[SeatRequested, ...]:
        """Return the `pending` requests, and record that the program shows them."""
        self.is_shown = True
        return self.pending(room, me)
