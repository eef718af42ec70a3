"""The log entries of a room: the changes that the host has computed from commands.

A `Change` is a CBOR array of its fields. It can be larger than a log entry, so it is sent in parts:

    kind (1 byte)       P for every part but the last; then M for a player's move, or else C
    offset (4 bytes)    the part's position in the change; 0 discards the parts that an earlier host left
    data

The change takes effect with its last part. Any other entry only advances the clock. Saved rooms contain these
entries, so their meaning must never change.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any, NamedTuple

from failover import MalformedBytes
from failover.rooms.protocol.delta import diff
from failover.rooms.protocol.state import ROOM, RoomState
from failover.rooms.values.conversion import decode_untrusted, encode

NOT_APPLIED = b"\x00"
"""The reply to a change that did not apply to the current revision. The sender must send its command again."""
CHUNK_SIZE = 60_000
TYPES_PREFIX = "This is not a player's name, but the types of the values in this room: "
"""Marks `RoomState.types` among the banned names; see `encode_room`. It is longer than any name."""
_EXTRAS_PREFIX = "This is not a player's name, but fields that older libraries do not know: "
_EXTRAS = {
    "clock": {"offset": 0.0, "stopped_at": None},
    "inputs": [],
    "away": [],
    "expired": [],
    "claims": [],
    "former_phones": [],
    "constants": b"",
}
"""The fields that failover 0.3.0 lacks, with their defaults. Other values travel among the banned names too."""
_PART = b"P"
_CHANGE = b"C"
_MOVE = b"M"
_OPTIONAL = {
    "watchers": [],
    "absent_members": 0,
    "lobby": b"",
    "lobby_shape": "",
    "start_refusal": "",
    "event_count": 0,
    "events": [],
    "guests": {},
    "gateways": {},
    "public_id": "",
    "guest_code": "",
    "types": "",
}
"""The fields that protocol 3 adds. Each is left out while it has its default, as under protocol 2."""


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


def encode_room(room: RoomState) -> bytes:
    """Encode everything about a room except its clock, which every log entry carries anyway."""
    dumped: Any = ROOM.dump(room)
    plain = dumped | {"time": 0.0, "types": ""}
    # Members with failover 0.3.0 reject a new field, but they keep a banned name, even as the host.
    banned = list(room.banned)
    if room.types:
        banned.append(room.types)
    extras = {name: value for name, default in _EXTRAS.items() if (value := plain.pop(name)) and value != default}
    if extras:
        banned.append(_EXTRAS_PREFIX + encode(extras).hex())
    plain["banned"] = banned
    return encode({name: value for name, value in plain.items() if value or name not in _OPTIONAL})


def decode_room_untrusted(encoded: bytes) -> RoomState:
    """Reverse `encode_room`. Raises MalformedBytes or Mismatch."""
    plain = decode_untrusted(encoded)
    if type(plain) is dict and type(plain.get("banned")) is list:
        plain = _OPTIONAL | _EXTRAS | plain | _split_banned(plain["banned"])
    room: RoomState = ROOM.load(plain)
    return room


def _split_banned(entries: list[object]) -> dict[str, object]:
    """Return the fields that are encoded as banned names, including the real names."""
    names: list[object] = []
    fields: dict[str, object] = {"banned": names}
    for entry in entries:
        if isinstance(entry, str) and entry.startswith(TYPES_PREFIX):
            fields["types"] = entry
        elif isinstance(entry, str) and entry.startswith(_EXTRAS_PREFIX):
            fields |= _parse_extras(entry.removeprefix(_EXTRAS_PREFIX))
        else:
            names.append(entry)
    return fields


def _parse_extras(digits: str) -> dict[str, object]:
    with suppress(ValueError):
        extras = decode_untrusted(bytes.fromhex(digits))
        if type(extras) is dict:
            return {name: value for name, value in extras.items() if name in _EXTRAS}
    raise MalformedBytes("the extra fields of a room are malformed")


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
