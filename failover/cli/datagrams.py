"""Describes a captured datagram as JSON-compatible data: its contents, or why it cannot be decoded."""

import dataclasses
from enum import Enum
from typing import Any

from failover.errors import MalformedBytes
from failover.messages import WIRE
from failover.net import frames
from failover.net.addresses import Address
from failover.net.crypto import handshake
from failover.net.crypto.cookies import TYPE_COOKIE
from failover.net.datagram import DATAGRAM_SIZE_MAX, HEADER_SIZE, TAG_SIZE, TYPE_DATA, TYPE_EXIT_NOTICE, VERSION
from failover.net.diagnostics.keylog import KeyRing
from failover.net.diagnostics.tapped_transport import TYPE_OPENED
from failover.net.relay import protocol as relay
from failover.net.secrets import Secrets

Description = dict[str, Any]
_UNSEALED = {
    handshake.TYPE_INITIATION: ("INITIATION", {"sender_index": 4}),
    handshake.TYPE_RESPONSE: ("RESPONSE", {"sender_index": 4, "receiver_index": 8}),
    TYPE_COOKIE: ("COOKIE", {"receiver_index": 4}),
    TYPE_EXIT_NOTICE: ("EXIT", {}),
    relay.HELLO: ("RELAY_HELLO", {}),
    relay.CHALLENGE: ("RELAY_CHALLENGE", {}),
    relay.REGISTER: ("RELAY_REGISTER", {}),
    relay.WELCOME: ("RELAY_WELCOME", {}),
    relay.REFUSED: ("RELAY_REFUSED", {}),
    relay.SEALED: ("RELAY_SEALED", {"session": 4}),
    relay.RESET: ("RELAY_RESET", {"session": 4}),
}


def describe_untrusted(payload: bytes, keys: KeyRing, *, is_whole: bool = True) -> Description:
    """Return a JSON-compatible description of a datagram's type and contents.

    `payload` is encrypted if it was captured from the network. It is plaintext if it comes from a capture file
    that the library wrote itself.
    """
    description: Description = {"type": "foreign", "size": len(payload)}
    is_too_long = len(payload) > DATAGRAM_SIZE_MAX and not relay.is_sealed(payload)
    if len(payload) < HEADER_SIZE or payload[1:4] != bytes([VERSION, 0, 0]) or is_too_long:
        return description
    if payload[0] in _UNSEALED:
        name, indices = _UNSEALED[payload[0]]
        description["type"] = name
        return description | {field: payload[at : at + 4].hex() for field, at in indices.items()}
    if payload[0] not in (TYPE_DATA, TYPE_OPENED):
        return description
    description |= {
        "type": "DATA",
        "channel": payload[4:8].hex(),
        "counter": int.from_bytes(payload[8:16], "little"),
    }
    if not is_whole:
        return description | {"frames": None, "why": "truncated: only the beginning was captured"}
    content = payload[HEADER_SIZE:] if payload[0] == TYPE_OPENED else keys.open_untrusted(payload)
    if content is None:
        return description | {"frames": None, "why": "sealed: no matching decryption key"}
    description["size"] = HEADER_SIZE + len(content) + TAG_SIZE
    try:
        found, unknown = frames.parse_untrusted(content)
    except MalformedBytes as error:
        return description | {"frames": None, "why": f"malformed: {error}"}
    listed = [_frame(frame, keys) for frame in found]
    if unknown is not None:
        listed.append({"frame": f"unknown type {unknown}: remaining frames skipped"})
    return description | {"frames": listed}


def _frame(frame: frames.Frame, keys: KeyRing) -> Description:
    description: Description = {"frame": type(frame).__name__}
    fields: dict[str, Any] = frame._asdict()
    for name, value in fields.items():
        if isinstance(frame, frames.Message | frames.Join) and name == "body":
            description["message"] = _message(frame.body)
        elif isinstance(frame, frames.Open) and name == "header":
            description["message"] = _message(frame.header) if frame.header else None
        elif name == "datagram":  # a relayed datagram, which has its own layer of encryption
            description[name] = describe_untrusted(value, keys)
        else:
            description[name] = to_json_value(value)
    return description


def _message(body: bytes) -> Description:
    try:
        message = WIRE.decode_untrusted(body)
    except MalformedBytes as error:
        return {"kind": "unreadable", "why": str(error), "bytes": body.hex()}
    return {"kind": type(message).__name__, "fields": to_json_value(message)}


def to_json_value(value: Any) -> Any:
    """Convert a value for JSON output: bytes become hex, messages become objects and sets become sorted lists."""
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, Address):
        return str(value)
    if isinstance(value, Enum):
        return value.name
    # The JSON keys "epoch" and "gate" differ from the field names in `Secrets`. Do not rename the keys, because
    # scripts that parse this output rely on them.
    if isinstance(value, Secrets):
        return {"epoch": value.version, "psk": value.psk.hex(), "gate": value.entry_key.hex()}
    if dataclasses.is_dataclass(value):
        return {each.name: to_json_value(getattr(value, each.name)) for each in dataclasses.fields(value)}
    if isinstance(value, frozenset):
        return [to_json_value(each) for each in sorted(value)]
    if isinstance(value, tuple | list):
        return [to_json_value(each) for each in value]
    return value
