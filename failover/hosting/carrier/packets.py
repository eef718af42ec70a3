"""The packets of a tunnel. Each is the body of one stream message; see docs/internals/carrier.md."""

import enum
import struct
from typing import NamedTuple

from failover.errors import MalformedBytes
from failover.node.member_internals import STREAM_BODY_MAX

WINDOW = 256
"""A segment's number is less than this far ahead of the first one that its receiver lacks."""
SERVER_ID_SIZE = 8

_HELLO = struct.Struct(f"<BQ{SERVER_ID_SIZE}s16s")
_END = struct.Struct("<BQ")
_SEGMENT = struct.Struct("<BQBQHB")  # type, tunnel, flags, expected, delay, size of the bitmap
_FRAME = struct.Struct("<QBI")  # number, kind, connection
FRAGMENT = struct.Struct("<IBB")
"""Precedes the data of a `DATAGRAM` frame: the datagram's number, the fragment's position, and their count."""
CREDIT = struct.Struct("<I")
DATA_SIZE_MAX = STREAM_BODY_MAX - _SEGMENT.size - WINDOW // 8 - _FRAME.size
HEADERS_SIZE = _SEGMENT.size + _FRAME.size

_TYPE_HELLO, _TYPE_END, _TYPE_SEGMENT = 1, 2, 3
_ACK_NOW, _IS_SLOW = 1, 2
_DELAY_UNIT_S = 0.0001


class Kind(enum.IntEnum):
    """What a frame does. All but `DATAGRAM` are delivered once and in order."""

    OPEN = 0
    """The client has a new connection. It sends no data before `ACCEPT`, so it can still try another server."""
    ACCEPT = 1
    PART = 2
    """Part of one read, which the receiver holds back until the `DATA` frame that ends it."""
    DATA = 3
    FIN = 4
    RESET = 5
    CREDIT = 6
    """The receiver has written this much to its socket, so the sender may read as much again."""
    DATAGRAM = 7
    """A fragment of a UDP datagram. `connection` identifies the client's socket."""
    SKIP = 8
    """Replaces a lost `DATAGRAM`, whose number must not remain a gap."""


class Frame(NamedTuple):
    """The payload of a segment."""

    kind: Kind
    connection: int
    data: bytes = b""


class Hello(NamedTuple):
    """Asks for a tunnel to one server. Any segment is the answer."""

    tunnel: int
    server: bytes
    key: bytes
    """A `Member.new_key`, which keeps a delayed request from replacing the player's newer tunnel."""


class End(NamedTuple):
    """Reports that the sender has closed a tunnel, or does not know it."""

    tunnel: int


class Segment(NamedTuple):
    """An acknowledgment, and usually a numbered frame."""

    tunnel: int
    expected: int
    """The first number that the sender has not received."""
    received: int
    """Bit `n` is set if it has received the number `expected + n`."""
    delay_s: float
    """How long ago the highest of those numbers arrived."""
    wants_ack: bool
    is_slow: bool
    """Whether the sender's frames keep waiting for the link."""
    number: int = 0
    frame: Frame | None = None


Packet = Hello | End | Segment

_KINDS = tuple(Kind)
_DATA_SIZES = {
    Kind.PART: range(1, DATA_SIZE_MAX + 1),
    Kind.DATA: range(1, DATA_SIZE_MAX + 1),
    Kind.CREDIT: range(CREDIT.size, CREDIT.size + 1),
    Kind.DATAGRAM: range(FRAGMENT.size, DATA_SIZE_MAX + 1),
}


def encode(packet: Packet) -> bytes:
    """Return the body of a stream message."""
    if isinstance(packet, Hello):
        return _HELLO.pack(_TYPE_HELLO, *packet)
    if isinstance(packet, End):
        return _END.pack(_TYPE_END, packet.tunnel)
    flags = _ACK_NOW * packet.wants_ack | _IS_SLOW * packet.is_slow
    delay = min(round(packet.delay_s / _DELAY_UNIT_S), 0xFFFF)
    bitmap = packet.received.to_bytes((packet.received.bit_length() + 7) // 8, "little")
    header = _SEGMENT.pack(_TYPE_SEGMENT, packet.tunnel, flags, packet.expected, delay, len(bitmap)) + bitmap
    if packet.frame is None:
        return header
    return header + _FRAME.pack(packet.number, packet.frame.kind, packet.frame.connection) + packet.frame.data


def parse_untrusted(body: bytes) -> Packet:
    """Reverse `encode`, or raise MalformedBytes."""
    try:
        if body[0] == _TYPE_SEGMENT:
            return _parse_segment(body)
        if body[0] == _TYPE_HELLO:
            return Hello(*_HELLO.unpack(body)[1:])
        if body[0] == _TYPE_END:
            return End(_END.unpack(body)[1])
    except IndexError, struct.error:
        raise MalformedBytes("a tunnel's packet has the wrong size or an unknown frame") from None
    raise MalformedBytes(f"a tunnel's packet has the unknown type {body[0]}")


def _parse_segment(body: bytes) -> Segment:
    _, tunnel, flags, expected, delay, bitmap_size = _SEGMENT.unpack_from(body)
    frame_at = _SEGMENT.size + bitmap_size
    if bitmap_size > WINDOW // 8 or frame_at > len(body):
        raise MalformedBytes(f"a segment has a bitmap of {bitmap_size} bytes")
    received = int.from_bytes(body[_SEGMENT.size : frame_at], "little")
    number = 0
    frame = None
    if frame_at < len(body):
        number, kind, connection = _FRAME.unpack_from(body, frame_at)
        frame = Frame(_KINDS[kind], connection, body[frame_at + _FRAME.size :])
        if len(frame.data) not in _DATA_SIZES.get(frame.kind, (0,)):
            raise MalformedBytes(f"a {frame.kind.name} frame has {len(frame.data)} bytes")
    wants_ack = bool(flags & _ACK_NOW)
    is_slow = bool(flags & _IS_SLOW)
    return Segment(tunnel, expected, received, delay * _DELAY_UNIT_S, wants_ack, is_slow, number, frame)
