"""The log entries of a room: the changes that the host has computed from commands.

A `Change` is a CBOR array of its fields. It can be larger than a log entry, so it is sent in parts:

    kind (1 byte)       P for every part but the last; then M for a player's move, or else C
    offset (4 bytes)    the part's position in the change; 0 discards the parts that an earlier host left
    data

The change takes effect with its last part. Any other entry only advances the clock. Saved rooms contain these
entries, so their meaning must never change.
"""

from typing import Any, NamedTuple

from failover import MalformedBytes
from failover.rooms.protocol import released
from failover.rooms.protocol.delta import diff
from failover.rooms.protocol.state import DEFAULTS, ROOM, WORLD_FIELDS, RoomState
from failover.rooms.protocol.versions import ENDED_VERSION, EXTENDED_VERSION, PROTOCOL_VERSION
from failover.worlds.annotated.conversion import Converter, decode_untrusted, encode

NOT_APPLIED = b"\x00"
"""The reply to a change that did not apply to the current revision. The sender must send its command again."""
CHUNK_SIZE = 60_000
_PART = b"P"
_CHANGE = b"C"
_MOVE = b"M"


class Change(NamedTuple):
    """The effect of one command on the room."""

    base: int | None
    """The revision to whose encoding the delta applies, or None if the delta holds the whole room."""
    delta: list[object]
    reply: bytes
    """The encoded `Answer`. It is committed together with the effect, so a retry gets the same one."""
    moves: object
    """A record of the moves that caused the change; see `play.record_of`. It is never run."""


class Part(NamedTuple):
    """One log entry of a change."""

    is_last: bool
    is_move: bool
    offset: int
    data: bytes


class RoomConverter:
    """Converts successive rooms as `ROOM` does, but reuses the previous result if only the world has changed."""

    def __init__(self) -> None:
        self._dumped: tuple[RoomState, Any] = RoomState(), DEFAULTS
        self._loaded = b"", RoomState()

    def dump(self, room: RoomState) -> Any:
        if not room.differs_only_in_world(self._dumped[0]):
            self._dumped = room, ROOM.dump(room)
        return self._dumped[1] | {name: getattr(room, name) for name in WORLD_FIELDS}

    def load(self, fields: dict[str, Any]) -> Any:
        """See `Converter.load`. It compares encodings, because `==` would take True for 1."""
        world = {name: fields.get(name) for name in WORLD_FIELDS}
        if {name: type(value) for name, value in world.items()} != WORLD_FIELDS:
            return ROOM.load(fields)
        others = encode(fields | dict.fromkeys(WORLD_FIELDS))
        if others != self._loaded[0]:
            self._loaded = others, ROOM.load(fields)
        return self._loaded[1].with_fields(**world)


def encode_room(room: RoomState, converter: RoomConverter | Converter = ROOM) -> bytes:
    """Encode everything about a room except its time, which every log entry carries anyway.

    A room is the array `[4, fields]`, whose map holds the fields that differ from their defaults.
    """
    dumped: Any = converter.dump(room)
    fields = dumped | {"time": 0.0}
    if room.is_extended or room.ending:
        fields |= {"version": EXTENDED_VERSION, "game_version": room.version}
    return encode([4, {name: value for name, value in fields.items() if value != DEFAULTS.get(name)}])


def decode_room_untrusted(encoded: bytes, converter: RoomConverter | Converter = ROOM) -> RoomState:
    """Reverse `encode_room`, ignoring the optional fields of later releases. Raises MalformedBytes or Mismatch."""
    match decode_untrusted(encoded):
        case dict(packed):
            fields = released.unpack_untrusted(packed)
        case [4, dict(stored)]:
            fields = DEFAULTS | stored
        case _:
            raise MalformedBytes("a room is malformed")
    # Each of these locks out an older library, which takes it for a newer version of the game.
    if fields.get("version") in (PROTOCOL_VERSION, EXTENDED_VERSION, ENDED_VERSION):
        fields["version"] = fields.get("game_version")
    room: RoomState = converter.load({name: value for name, value in fields.items() if name in DEFAULTS})
    return room


def encode_change(base: int | None, old: bytes, new: bytes, reply: bytes, moves: object = b"") -> list[bytes]:
    """Return the log entries that turn the encoded room `old`, of revision `base`, into `new`."""
    data = encode([base, diff(old, new), reply, moves])
    last_kind = _MOVE if moves else _CHANGE
    entries = []
    for offset in range(0, len(data), CHUNK_SIZE):
        end = offset + CHUNK_SIZE
        kind = _PART if end < len(data) else last_kind
        entries.append(kind + offset.to_bytes(4) + data[offset:end])
    return entries


def parse_part_untrusted(entry: bytes) -> Part | None:
    """Return the part of a change that a log entry holds, or None if it holds something else."""
    kind = entry[:1]
    if kind not in (_PART, _CHANGE, _MOVE):
        return None
    return Part(is_last=kind != _PART, is_move=kind == _MOVE, offset=int.from_bytes(entry[1:5]), data=entry[5:])


def parse_change_untrusted(data: bytes) -> Change:
    """Decode the joined data of a change's parts, or raise MalformedBytes."""
    match decode_untrusted(data):
        case [None | int() as base, list(delta), bytes(reply), moves] if len(reply) < 2**16:
            return Change(base, delta, reply, moves)
    raise MalformedBytes("a change is malformed")
