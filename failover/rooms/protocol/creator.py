"""Identifies the creator of a room with guests by its public id, which every released host preserves."""

from __future__ import annotations

from hashlib import blake2s

from failover.rooms.protocol.state import RoomState

_PREFIX = "by"


def public_id_for(creator: bytes) -> str:
    """Return `RoomState.public_id` for a new room. It is unique, because each room has new member keys."""
    return _PREFIX + blake2s(b"failover room" + creator, digest_size=8).hexdigest()


def is_creator(room: RoomState, person: bytes, earliest_member: bytes) -> bool:
    """Return whether a person created the room. If an older library chose the id, assume its earliest member."""
    if room.public_id.startswith(_PREFIX):
        return room.public_id == public_id_for(person)
    return person == earliest_member
