"""How protocol 3 encodes a room. Failover 0.3.0 and 0.4.0 read these bytes, so they must never change.

A room is a CBOR map of its fields. Both releases reject a map with an unknown key, so everything that was added
after 0.3.0 travels inside a field that they know. `FIELDS` lists each such value, and what their hosts do with it.

A member ignores an extra that it does not know, and drops it when it becomes the host, because it could not keep
the value up to date. An optional field therefore needs only a default in `RoomState`, and a row in `FIELDS`.
"""

import enum
from contextlib import suppress
from hashlib import blake2s
from typing import Any, NamedTuple

from failover import MalformedBytes
from failover.rooms.protocol.state import DEFAULTS, RoomState
from failover.worlds.annotated.conversion import decode_untrusted, encode


class Carrier(enum.Enum):
    """Where a value travels."""

    TYPES = enum.auto()
    """A banned name that consists of `_TYPES_PREFIX` and the value."""
    EXTRAS = enum.auto()
    """A banned name that consists of `_EXTRAS_PREFIX` and a CBOR map in hexadecimal. Defaults are left out."""
    PUBLIC_ID = enum.auto()
    """`RoomState.public_id`, which the releases treat as a random string."""


class OlderHost(enum.Enum):
    """What a host with an older library does with a value."""

    MAINTAINS = enum.auto()
    KEEPS = enum.auto()
    """It copies the value without acting on it, so the value can become stale."""
    DROPS = enum.auto()
    REFUSES = enum.auto()
    """It changes nothing, closes the room, and asks its player to update the game."""


class Field(NamedTuple):
    """A value that failover 0.3.0 lacks."""

    name: str
    release: str
    carrier: Carrier
    under_0_3: OlderHost
    under_0_4: OlderHost


FIELDS = (
    # `saved_types` recognizes a stale record by its version and digest.
    Field("types", "0.4.0", Carrier.TYPES, OlderHost.KEEPS, OlderHost.MAINTAINS),
    # 0.3.0 runs the rules on the cluster's time, which `HostClock` therefore keeps equal to this clock.
    Field("clock", "0.4.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.MAINTAINS),
    # Under 0.3.0, the rules cannot read live values, so the checksums remain correct.
    Field("inputs", "0.4.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.MAINTAINS),
    # 0.3.0 waits for no guest. The next host starts the wait for a disconnected guest who is in neither list.
    Field("away", "0.4.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.MAINTAINS),
    Field("expired", "0.4.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.MAINTAINS),
    # 0.3.0 cannot answer a claim, and gives a disconnected guest's seat to a namesake without approval.
    Field("claims", "0.4.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.MAINTAINS),
    Field("former_phones", "0.4.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.MAINTAINS),
    # This never changes, but neither release protects the creator from a kick.
    Field("creator", "0.5.0", Carrier.PUBLIC_ID, OlderHost.KEEPS, OlderHost.KEEPS),
    # A stale record would give names a wrong meaning. 0.3.0 cannot read or write a state that has such names.
    Field("constants", "0.5.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.DROPS),
    # The revision at which `clock` was written. It is stale exactly if a 0.3.0 host has changed the room since.
    Field("clock_revision", "0.5.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.DROPS),
    # `Game.version`, while the room's `version` locks older libraries out; see `changes.encode_room`.
    Field("game_version", "0.5.0", Carrier.EXTRAS, OlderHost.REFUSES, OlderHost.REFUSES),
    # A host that streams locks older libraries out, and any other clears the branch before they can host again.
    Field("branch", "0.5.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.DROPS),
    Field("input_revision", "0.5.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.DROPS),
    # Only a game with a server script sets these, and no older library can read its world.
    Field("server_id", "0.6.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.DROPS),
    Field("server_failure", "0.6.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.DROPS),
    # A room that has this is encoded with `ENDED_VERSION`, so 0.6.0 refuses it too.
    Field("ending", "0.7.0", Carrier.EXTRAS, OlderHost.REFUSES, OlderHost.REFUSES),
    # Under an older host, every screen becomes an owner, and stays one.
    Field("unapproved", "0.8.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.DROPS),
    # A room that has this is encoded with `EXTENDED_VERSION`, so 0.7.0 refuses it too.
    Field("is_extended", "0.8.0", Carrier.EXTRAS, OlderHost.REFUSES, OlderHost.REFUSES),
    # Under an older host, such a player has a new `player_id` from then on.
    Field("first_ids", "0.8.0", Carrier.EXTRAS, OlderHost.KEEPS, OlderHost.DROPS),
)
"""The extras are encoded in this order, so add new rows at the end."""

# Both prefixes are longer than any player's name.
_TYPES_PREFIX = "This is not a player's name, but the types of the values in this room: "
_EXTRAS_PREFIX = "This is not a player's name, but fields that older libraries do not know: "
_CREATOR_PREFIX = "by"
_EXTRAS = tuple(each.name for each in FIELDS if each.carrier is Carrier.EXTRAS)
_OPTIONAL = (
    "watchers",
    "absent_members",
    "lobby",
    "lobby_shape",
    "start_refusal",
    "event_count",
    "events",
    "guests",
    "gateways",
    "public_id",
    "guest_code",
)
"""The keys that protocol 2 lacks. Each is left out while it is empty."""
_IMPLIED = {name: value for name, value in DEFAULTS.items() if name in (*_OPTIONAL, *_EXTRAS, "types")}


def pack(fields: dict[str, Any]) -> dict[str, Any]:
    """Return the map that the releases read, given all of a room's fields as plain data."""
    packed = {name: value for name, value in fields.items() if value or name not in _OPTIONAL}
    if fields["clock"] != DEFAULTS["clock"]:
        packed["clock_revision"] = fields["revision"]
    extras = {}
    for name in _EXTRAS:
        if name in packed and (value := packed.pop(name)) != DEFAULTS.get(name):
            extras[name] = value
    banned = list(fields["banned"])
    if types := packed.pop("types"):
        banned.append(_TYPES_PREFIX + types)
    if extras:
        banned.append(_EXTRAS_PREFIX + encode(extras).hex())
    packed["banned"] = banned
    return packed


def unpack_untrusted(packed: dict[str, Any]) -> dict[str, Any]:
    """Reverse `pack`, or raise MalformedBytes. The caller checks the values."""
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
        # The rules have since run on the cluster's time. The stored clock would set `ctx.time` back.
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
