"""The claims on guests' seats and the screens that await approval, as an owner at a computer sees them."""

from failover.rooms.events import SeatRequested
from failover.rooms.protocol.state import RoomState


def screen_number(screen_id: bytes) -> int:
    """Return the number of a screen's request. It has four digits, unlike that of a phone."""
    return 1000 + int.from_bytes(screen_id) % 9000


class SeatRequests:
    """Any thread may use this."""

    def __init__(self) -> None:
        self.url = ""
        """The address of the page that answers the requests, once it is open."""
        self.is_shown = False
        """Whether the program has asked for the requests, so that the library need not print them."""

    def pending(self, room: RoomState, me: bytes) -> tuple[SeatRequested, ...]:
        """Return the requests that the person `me` may answer, oldest first."""
        owner = room.find(me) if room.claims or room.unapproved else None
        if owner is None or not owner.is_owner:
            return ()
        requests = []
        for claim in room.claims:
            if (guest := room.find(claim.guest_id)) is not None:
                request = SeatRequested(guest.name, claim.number, guest.is_connected, self.url, claim.token_hash)
                requests.append(request)
        if not (me in room.unapproved and me in room.watchers):
            for screen in room.waiting_screens():
                number = screen_number(screen.id)
                requests.append(SeatRequested(screen.name, number, False, self.url, screen.id, is_screen=True))
        return tuple(requests)

    def show(self, room: RoomState, me: bytes) -> tuple[SeatRequested, ...]:
        """Return the `pending` requests, and record that the program shows them."""
        self.is_shown = True
        return self.pending(room, me)
