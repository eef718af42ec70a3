"""Encodes and parses frames, the units that make up the payload of a DATA datagram.

A frame is a type byte followed by little-endian fields. The receiver parses all frames of a datagram before it
acts on any of them.

If a frame has an unknown type, the receiver cannot tell where that frame ends. It therefore ignores that frame and
the rest of the datagram.
"""

from enum import IntEnum
from struct import Struct, error
from typing import NamedTuple

from failover.errors import MalformedBytes
from failover.net import addresses
from failover.net.addresses import SHORT_ID_SIZE, Address
from failover.net.datagram import FRAMES_SIZE_MAX

PAD, PING, PONG, MESSAGE = 0, 1, 2, 3
OPEN, ACCEPT, CHUNK, ACK, END = 4, 5, 6, 7, 8
ADDRESSES, JOIN = 9, 10
RELAY, RELAY_REFUSED, SECRETS, UNRELIABLE, CLOSE = 11, 12, 13, 14, 15
"""Frame type numbers. SECRETS and CLOSE are reserved, and are currently treated as unknown types."""
PASS_ON, PASSED_ON = 0, 1
"""The two directions of a RELAY frame: from the sender to the relay, and from the relay to the final receiver."""

_U16, _U64 = Struct("<H"), Struct("<Q")
_OPEN = Struct("<BIBQB")
_CHUNK = Struct("<BIIH")
_ACK = Struct("<BIIH")
_END = Struct("<BIB")
_BODY = Struct("<BH")
_UNRELIABLE = Struct("<BB16sQH")

MESSAGE_SIZE_MAX = FRAMES_SIZE_MAX - _BODY.size
"""The largest encoded message that fits in one datagram, in bytes. A larger one is split into chunks."""
HEADER_SIZE_MAX = 1024
"""The maximum size of `Open.header`, the message that describes a snapshot being sent, in bytes."""
BITMAP_SIZE_MAX = 512
"""The maximum size of the bitmap in an ACK frame, in bytes.

Each bit stands for one chunk, so an ACK can describe up to 4,096 chunks beyond the first missing chunk.
"""
DIGEST_SIZE = 32
"""The size of a snapshot's SHA-256 digest, in bytes."""
CHUNK_SIZE = 1088
"""The size of the chunks into which snapshots and large messages are split, in bytes.

The last chunk can be shorter. The size leaves room in the datagram for an OPEN frame, which announces a transfer.
For a large message, the sender includes that frame with each chunk until the first acknowledgment arrives.
"""
UNRELIABLE_SIZE_MAX = 1024
"""The largest application payload of an UNRELIABLE frame, in bytes. It is never split across datagrams."""
STREAM_SIZE_MAX = FRAMES_SIZE_MAX - _UNRELIABLE.size
"""The same limit for the two stream directions, whose frames can fill a datagram."""
PING_PADDING = bytes(addresses.PACKED_SIZE_MAX)
"""Padding that makes a PING as large as the largest PONG reply.

An attacker therefore cannot use PINGs to amplify its traffic.
"""


class Ping(NamedTuple):
    """Tests a path. The receiver immediately sends a PONG with the same token to the source address."""

    token: int


class Pong(NamedTuple):
    """The reply to a PING. It reports the source address that the PING came from."""

    token: int
    observed: Address | None


class Message(NamedTuple):
    """Carries one encoded message between members."""

    body: bytes


class Join(NamedTuple):
    """Carries one encoded message to or from a joiner.

    Joiners need this frame type because only members are allowed to use MESSAGE frames.
    """

    body: bytes


class Open(NamedTuple):
    """Starts a transfer in chunks, of either a snapshot or a message that is too large for one datagram."""

    transfer: int
    is_snapshot: bool
    size: int
    """The size of the data to be transferred, in bytes.

    The sender could lie about the size, so the receiver does not allocate that much memory in advance.
    """
    digest: bytes
    """The SHA-256 digest of the snapshot being transferred. Empty if the transfer is a large message.

    If an earlier transfer with the same digest was interrupted, the receiver resumes that transfer.
    """
    header: bytes
    """The encoded message that describes the snapshot. Empty if the transfer is a large message."""


class Accept(NamedTuple):
    """The receiver's agreement to a snapshot transfer.

    `below` and `bitmap` list the chunks that the receiver already has, in the same format as in `Ack`.
    """

    transfer: int
    below: int
    bitmap: int


class Chunk(NamedTuple):
    """Carries one numbered chunk of a snapshot or a large message."""

    transfer: int
    number: int
    data: bytes


class Ack(NamedTuple):
    """Acknowledges all chunks numbered less than `below`, and the later chunks whose bits are set in `bitmap`.

    Bit 0 of `bitmap` stands for chunk `below` + 1.
    """

    transfer: int
    below: int
    bitmap: int


class End(NamedTuple):
    """Aborts the transfer of a snapshot or a large message. Either side may send this frame."""

    transfer: int
    by_sender: bool


class Addresses(NamedTuple):
    """Advertises the candidate addresses at which the sender may be reachable."""

    addresses: tuple[Address, ...]


class Direction(IntEnum):
    """The direction of an unreliable message: between two members, to the host, or from the host."""

    MEMBER = 0
    """From one member to another."""
    TO_HOST = 1
    """A message from a member to the server function, the application code that runs on the host.

    The frame's `generation` and `term` fields identify the intended host (see `Unreliable`).
    """
    FROM_HOST = 2
    """A message to a member from the server function, the application code that runs on the host.

    The frame's `generation` and `term` fields identify the sending host (see `Unreliable`).
    """
    STREAM_TO_HOST = 3
    """Like `TO_HOST`, for a room's streamed ticks. The application never sees it, and no rate limit applies."""
    STREAM_FROM_HOST = 4
    """Likewise for `FROM_HOST`."""


class Unreliable(NamedTuple):
    """Carries a best-effort application message, which is never retransmitted.

    Two fields identify the host that the sender believes to be current. `term` is the Raft term in which that host
    was elected. `generation` is the ID of the host's branch of the cluster's history.
    """

    direction: Direction
    generation: bytes
    term: int
    body: bytes


class Relay(NamedTuple):
    """Wraps a datagram that two members exchange through a third member, the relay."""

    direction: int
    """Which leg of the route this frame is on.

    `PASS_ON` asks the relay to forward the datagram to `member`. `PASSED_ON` means that the relay is delivering a
    datagram from `member`.
    """
    member: bytes
    """The abbreviated ID (see `addresses.short_id`) of the datagram's final receiver or original sender.

    With `PASS_ON`, this is the final receiver. With `PASSED_ON`, it is the original sender.
    """
    datagram: bytes


class RelayRefused(NamedTuple):
    """Reports that the relay cannot reach `member`."""

    member: bytes


Frame = (
    Ping
    | Pong
    | Message
    | Join
    | Open
    | Accept
    | Chunk
    | Ack
    | End
    | Addresses
    | Unreliable
    | Relay
    | RelayRefused
)


def ping(token: int) -> bytes:
    """Encode a PING frame, followed by its padding."""
    return bytes([PING]) + _U64.pack(token) + PING_PADDING


def pong(token: int, observed: Address | None) -> bytes:
    """Encode a PONG frame."""
    return bytes([PONG]) + _U64.pack(token) + addresses.pack(observed)


def message(body: bytes) -> bytes:
    """Encode a MESSAGE frame. `body` must be at most `MESSAGE_SIZE_MAX` bytes."""
    return _BODY.pack(MESSAGE, len(body)) + body


def join(body: bytes) -> bytes:
    """Encode a JOIN frame. `body` must be at most `MESSAGE_SIZE_MAX` bytes."""
    return _BODY.pack(JOIN, len(body)) + body


def open_batch(transfer: int, size: int) -> bytes:
    """Encode the OPEN frame that starts sending a batch (a message too large for one datagram)."""
    return _OPEN.pack(OPEN, transfer, False, size, 0) + _U16.pack(0)


def open_snapshot(transfer: int, size: int, digest: bytes, header: bytes) -> bytes:
    """Encode the OPEN frame of a snapshot."""
    return _OPEN.pack(OPEN, transfer, True, size, len(digest)) + digest + _U16.pack(len(header)) + header


def accept(transfer: int, below: int, bitmap: int) -> bytes:
    """Encode an ACCEPT frame. `below` and `bitmap` have the same meaning as in an ACK."""
    return _pack_ack_fields(ACCEPT, transfer, below, bitmap)


def chunk(transfer: int, number: int, data: bytes) -> bytes:
    """Encode a CHUNK frame."""
    return _CHUNK.pack(CHUNK, transfer, number, len(data)) + data


def ack(transfer: int, below: int, bitmap: int) -> bytes:
    """Encode an ACK frame, omitting the bitmap's trailing zero bytes."""
    return _pack_ack_fields(ACK, transfer, below, bitmap)


def _pack_ack_fields(kind: int, transfer: int, below: int, bitmap: int) -> bytes:
    raw = bitmap.to_bytes((bitmap.bit_length() + 7) // 8, "little")
    return _ACK.pack(kind, transfer, below, len(raw)) + raw


def end(transfer: int, by_sender: bool) -> bytes:
    """Encode an END frame."""
    return _END.pack(END, transfer, by_sender)


def candidate_addresses(candidates: tuple[Address, ...]) -> bytes:
    """Encode an ADDRESSES frame."""
    return bytes([ADDRESSES]) + addresses.pack_list(candidates)


def unreliable(direction: Direction, generation: bytes, term: int, body: bytes) -> bytes:
    """Encode an UNRELIABLE frame. `body` must be 1 to `UNRELIABLE_SIZE_MAX` (or `STREAM_SIZE_MAX`) bytes."""
    return _UNRELIABLE.pack(UNRELIABLE, direction, generation, term, len(body)) + body


def relay(direction: int, member: bytes, datagram: bytes) -> bytes:
    """Encode a RELAY frame, which adds 16 bytes to the datagram that it carries."""
    return bytes([RELAY, direction]) + member + _U16.pack(len(datagram)) + datagram


def relay_refused(member: bytes) -> bytes:
    """Encode a RELAY_REFUSED frame."""
    return bytes([RELAY_REFUSED]) + member


def sole_message(data: bytes) -> bytes | None:
    """Return the message body if `data` is exactly one MESSAGE frame, or else None.

    This is a fast path. If it returns None, the caller must use `parse_untrusted`.
    """
    size = len(data) - 3
    if size >= 0 and data[0] == MESSAGE and data[1] + (data[2] << 8) == size:
        return data[3:]
    return None


def parse_untrusted(data: bytes) -> tuple[list[Frame], int | None]:
    """Parse the frames of a decrypted datagram, and return `(frames, unknown_type)`.

    Parsing stops at the first frame of an unknown type, and `unknown_type` is that frame's type number. If all
    types are known, `unknown_type` is None.

    Raises MalformedBytes if a frame is truncated or has a field that is out of range. The caller must then drop
    the whole datagram.
    """
    found: list[Frame] = []
    offset, size = 0, len(data)
    try:
        while offset < size:
            kind = data[offset]
            if kind == PAD:
                offset += 1
                continue
            reader = _READERS.get(kind)
            if reader is None:
                return found, kind
            frame, offset = reader(data, offset)
            found.append(frame)
    except error:
        raise MalformedBytes("truncated frame") from None
    return found, None


def _take(data: bytes, offset: int, size: int) -> bytes:
    part = data[offset : offset + size]
    if len(part) != size:
        raise MalformedBytes("truncated frame")
    return part


def _read_ping(data: bytes, offset: int) -> tuple[Frame, int]:
    return Ping(_U64.unpack_from(data, offset + 1)[0]), offset + 9


def _read_pong(data: bytes, offset: int) -> tuple[Frame, int]:
    (token,) = _U64.unpack_from(data, offset + 1)
    observed, offset = addresses.unpack_untrusted(data, offset + 9)
    return Pong(token, observed), offset


def _read_message(data: bytes, offset: int) -> tuple[Frame, int]:
    _, size = _BODY.unpack_from(data, offset)
    return Message(_take(data, offset + 3, size)), offset + 3 + size


def _read_join(data: bytes, offset: int) -> tuple[Frame, int]:
    _, size = _BODY.unpack_from(data, offset)
    return Join(_take(data, offset + 3, size)), offset + 3 + size


def _read_open(data: bytes, offset: int) -> tuple[Frame, int]:
    _, transfer, kind, size, digest_size = _OPEN.unpack_from(data, offset)
    offset += _OPEN.size
    digest = _take(data, offset, digest_size)
    offset += digest_size
    (header_size,) = _U16.unpack_from(data, offset)
    if kind > 1 or digest_size != (DIGEST_SIZE if kind else 0):
        raise MalformedBytes("OPEN")
    if header_size > HEADER_SIZE_MAX or bool(header_size) != bool(kind):
        raise MalformedBytes("OPEN")
    offset += 2
    return Open(transfer, bool(kind), size, digest, _take(data, offset, header_size)), offset + header_size


def _read_accept(data: bytes, offset: int) -> tuple[Frame, int]:
    arrived, offset = _read_ack_fields(data, offset)
    return Accept(*arrived), offset


def _read_chunk(data: bytes, offset: int) -> tuple[Frame, int]:
    _, transfer, number, size = _CHUNK.unpack_from(data, offset)
    offset += _CHUNK.size
    return Chunk(transfer, number, _take(data, offset, size)), offset + size


def _read_ack(data: bytes, offset: int) -> tuple[Frame, int]:
    arrived, offset = _read_ack_fields(data, offset)
    return Ack(*arrived), offset


def _read_ack_fields(data: bytes, offset: int) -> tuple[tuple[int, int, int], int]:
    _, transfer, below, size = _ACK.unpack_from(data, offset)
    if size > BITMAP_SIZE_MAX:
        raise MalformedBytes("ACK")
    offset += _ACK.size
    return (transfer, below, int.from_bytes(_take(data, offset, size), "little")), offset + size


def _read_end(data: bytes, offset: int) -> tuple[Frame, int]:
    _, transfer, by_sender = _END.unpack_from(data, offset)
    if by_sender > 1:
        raise MalformedBytes("END")
    return End(transfer, bool(by_sender)), offset + _END.size


def _read_addresses(data: bytes, offset: int) -> tuple[Frame, int]:
    candidates, offset = addresses.unpack_list_untrusted(data, offset + 1)
    return Addresses(candidates), offset


def _read_unreliable(data: bytes, offset: int) -> tuple[Frame, int]:
    _, direction, generation, term, size = _UNRELIABLE.unpack_from(data, offset)
    size_max = STREAM_SIZE_MAX if direction >= Direction.STREAM_TO_HOST else UNRELIABLE_SIZE_MAX
    if direction not in _DIRECTIONS or not 1 <= size <= size_max:
        raise MalformedBytes("UNRELIABLE")
    offset += _UNRELIABLE.size
    return Unreliable(_DIRECTIONS[direction], generation, term, _take(data, offset, size)), offset + size


_DIRECTIONS = {way.value: way for way in Direction}


def _read_relay(data: bytes, offset: int) -> tuple[Frame, int]:
    size_at = offset + 2 + SHORT_ID_SIZE
    (size,) = _U16.unpack_from(data, size_at)
    direction = data[offset + 1]
    if direction > PASSED_ON:
        raise MalformedBytes("RELAY")
    member = data[offset + 2 : size_at]
    return Relay(direction, member, _take(data, size_at + 2, size)), size_at + 2 + size


def _read_relay_refused(data: bytes, offset: int) -> tuple[Frame, int]:
    return RelayRefused(_take(data, offset + 1, SHORT_ID_SIZE)), offset + 1 + SHORT_ID_SIZE


_READERS = {
    PING: _read_ping,
    PONG: _read_pong,
    MESSAGE: _read_message,
    OPEN: _read_open,
    ACCEPT: _read_accept,
    CHUNK: _read_chunk,
    ACK: _read_ack,
    END: _read_end,
    ADDRESSES: _read_addresses,
    JOIN: _read_join,
    UNRELIABLE: _read_unreliable,
    RELAY: _read_relay,
    RELAY_REFUSED: _read_relay_refused,
}
