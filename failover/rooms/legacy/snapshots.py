"""The snapshots of protocol 1, which hold the game's state as plain data instead of bytes."""

from typing import Any

from failover.rooms.protocol.state import DEFAULTS, ROOM, RoomState
from failover.worlds.annotated.conversion import decode_untrusted, encode

SNAPSHOT_FORMAT = 1
_FIELDS = ("phase", "match", "players", "spectators", "game", "result", "timers", "is_listed", "time", "revision")


def dump_snapshot(room: RoomState) -> bytes:
    """Encode a room as a snapshot of protocol 1.

    A new room is in this form until its first change. The host compares its digest with each joiner's, so other
    bytes would lock out the previous release.
    """
    plain: Any = ROOM.dump(room)
    fields = {name: plain[name] for name in _FIELDS}
    fields["game"] = decode_untrusted(room.game)
    return encode([SNAPSHOT_FORMAT, fields])


def load_snapshot(fields: dict[str, Any]) -> RoomState:
    """Return the room for the decoded contents of a snapshot of protocol 1."""
    room: RoomState = ROOM.load(DEFAULTS | fields | {"game": encode(fields["game"])})
    return room
