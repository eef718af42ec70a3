"""The result of opening a session's first member."""

from typing import NamedTuple

from failover import Member
from failover.rooms.protocol.view import RoomView
from failover.rooms.session.edits import Resumption
from failover.rooms.session.save_slot import SaveSlot


class Opened(NamedTuple):
    """An open member, and the saved room on which it runs."""

    member: Member[RoomView]
    slot: SaveSlot
    was_saved: bool
    ticket: str | None
    """The ticket that the player has typed, or that the code has been exchanged for."""
    resumption: Resumption | None = None
