"""Reads a room of protocol 3, which saved rooms contain, and which a host with failover 0.7.0 writes.

Such a room is a CBOR map of the fields of release 0.3.0. That release rejected a map with an unknown key, so all
later fields are hidden in two entries of the list of banned names.
"""

from contextlib import suppress
from hashlib import blake2s
from typing import Any

from failover import MalformedBytes
from failover.rooms.protocol.state import DEFAULTS, RoomState
from failover.worlds.annotated.conversion import decode_untrusted

# Both prefixes are longer than any player's name.
_TYPES_PREFIX = "This is not a player's name, but the types of the values in this room: "
_EXTRAS_PREFIX = "This is not a player's name, but fields that older libraries do not know: "
_CREATOR_PREFIX = "by"
_NAMES = list(DEFAULTS)
_IMPLIED = {name: DEFAULTS[name] for name in _NAMES[_NAMES.index("watchers") :]}
"""The fields that protocol 2 lacks. Each is left out while it has its default."""
_EXTRAS = (*_NAMES[_NAMES.index("clock") :], "clock_revision", "game_version")


def unpack_untrusted(packed: dict[str, Any]) -> dict[str, Any]:
    """Return all of a room's fields as plain data, or raise MalformedBytes. The caller checks the values."""
    # Every member must reject the same changes, whichever release it has.
    if type(packed.get("banned")) is not list or not packed.keys() <= DEFAULTS.keys():
        raise MalformedBytes("the fields of a room are malformed")
    names: list[object] = []
    fields = _IMPLIED | packed | {"banned": names}
    for entry in packed["banned"]:
        if isinstance(entry, str) and entry.startswith(_TYPES_PREFIX):
            fields["types"] = entry.removeprefix(_TYPES_PREFIX)
        elif isinstance(entry, str) and entry.startswith(_EXTRAS_PREFIX):
            fields |= _parse_extras(entry.removeprefix(_EXTRAS_PREFIX))
        else:
            names.append(entry)
    if fields.pop("clock_revision", None) not in (None, fields.get("revision")):
        # A 0.3.0 host has since run the rules on the cluster's time. The stored clock would set `ctx.time` back.
        fields["clock"] = DEFAULTS["clock"]
    return fields


def _parse_extras(digits: str) -> dict[str, object]:
    with suppress(ValueError):
        extras = decode_untrusted(bytes.fromhex(digits))
        if type(extras) is dict:
            return {name: value for name, value in extras.items() if name in _EXTRAS}
    raise MalformedBytes("the extra fields of a room are malformed")


def public_id_for(creator: bytes) -> str:
    """Return `RoomState.public_id` for a new room. It is unique, because each room has new member keys."""
    return _CREATOR_PREFIX + blake2s(b"failover room" + creator, digest_size=8).hexdigest()


def is_creator(room: RoomState, person: bytes, earliest_member: bytes) -> bool:
    """Return whether a person created the room. If an older library chose the id, assume its earliest member."""
    if room.public_id.startswith(_CREATOR_PREFIX):
        return room.public_id == public_id_for(person)
    return person == earliest_member
