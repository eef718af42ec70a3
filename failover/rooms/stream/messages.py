"""The messages of a stream. The host sends fragments, and each receiver answers some of them with a report."""

from struct import Struct
from typing import NamedTuple

from failover import MalformedBytes
from failover.node.member_internals import STREAM_BODY_MAX, STREAM_OVERHEAD
from failover.rooms.protocol.delta import Delta
from failover.worlds.annotated.conversion import decode_untrusted, encode

_FRAGMENT = Struct("<QQBIBB")
_REPORT = Struct("<QQI")
_KEY = Struct("<q")

DATA_SIZE_MAX = STREAM_BODY_MAX - _FRAGMENT.size
HEADERS_SIZE = STREAM_OVERHEAD + _FRAGMENT.size
"""What a fragment takes on the wire in addition to its data."""
FRAGMENTS_MAX = 64
"""A state is sent in one burst, and is lost with any of its fragments. A larger delta is left to the log."""
REPORTED_BASES_MAX = 8
REPORT_S = 0.1
"""The time between reports on a link that keeps up, and between the states that become bases."""
RATE_MIN = 4_000
RATE_MAX = 100_000_000

KEEP = 1
"""A flag: the receiver should keep this state as a base."""
REPORT_NOW = 2
"""A flag: the sender's window is filling up."""
UNSTREAMABLE = 4
"""A flag: states are being skipped for a reason other than the link's speed."""


class Fragment(NamedTuple):
    """A part of one state's delta. With a `total` of 0, it is a probe, which only measures the link."""

    sent_us: int
    """The microseconds since the stream to this receiver began."""
    sent_bytes: int
    """The `wire_size` of all fragments for this receiver so far, including this one."""
    flags: int
    number: int
    """Counts the states of this epoch from 1, including the skipped ones."""
    position: int
    total: int
    data: bytes

    @property
    def wire_size(self) -> int:
        """The size of the IP packet."""
        return HEADERS_SIZE + len(self.data)

    @property
    def is_last(self) -> bool:
        """Whether this ends a state, or is a probe."""
        return self.position >= self.total - 1

    def encode(self) -> bytes:
        return _FRAGMENT.pack(*self[:-1]) + self.data


class Report(NamedTuple):
    """Acknowledges a fragment by echoing its first two fields. Each report replaces all earlier ones."""

    sent_us: int
    sent_bytes: int
    rate: int
    """How many bytes a second the host may send."""
    bases: tuple[int, ...]
    """The keys of the newest states that the receiver holds, against which the host may encode its next delta."""

    def encode(self) -> bytes:
        """Return the message."""
        return _REPORT.pack(self.sent_us, self.sent_bytes, self.rate) + b"".join(map(_KEY.pack, self.bases))


def split_delta(base: int, delta: Delta) -> list[bytes]:
    """Return the data of a state's fragments."""
    data = _KEY.pack(base) + encode(delta)
    return [data[at : at + DATA_SIZE_MAX] for at in range(0, len(data), DATA_SIZE_MAX)]


def parse_delta_untrusted(data: bytes) -> tuple[int, list[object]]:
    """Return the base's key and the delta from the joined data of a state's fragments. Raises MalformedBytes."""
    delta = decode_untrusted(data[_KEY.size :])
    if not isinstance(delta, list):
        raise MalformedBytes("a streamed delta is not a list")
    return _KEY.unpack_from(data)[0], delta


def parse_fragment_untrusted(body: bytes) -> Fragment:
    """Parse a message from the host. Raises MalformedBytes."""
    if not _FRAGMENT.size <= len(body) <= STREAM_BODY_MAX:
        raise MalformedBytes("a fragment has an invalid size")
    fragment = Fragment._make((*_FRAGMENT.unpack_from(body), body[_FRAGMENT.size :]))
    if not fragment.position < max(fragment.total, 1) <= FRAGMENTS_MAX:
        raise MalformedBytes("a fragment has an invalid position")
    return fragment


def parse_report_untrusted(body: bytes) -> Report:
    """Parse a message to the host. Raises MalformedBytes."""
    count, rest = divmod(len(body) - _REPORT.size, _KEY.size)
    if rest or not 0 <= count <= REPORTED_BASES_MAX:
        raise MalformedBytes("a report has an invalid size")
    sent_us, sent_bytes, rate = _REPORT.unpack_from(body)
    if not RATE_MIN <= rate <= RATE_MAX:
        raise MalformedBytes("a report has an invalid rate")
    return Report(sent_us, sent_bytes, rate, tuple(key for (key,) in _KEY.iter_unpack(body[_REPORT.size :])))
