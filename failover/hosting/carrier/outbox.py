"""Queues a tunnel's frames, and splits and reassembles its datagrams.

The connections take turns, frame by frame, so a download does not delay the moves on another connection. All
datagrams together count as one more connection. Flow control bounds each connection's queue; see `Pipe`.
"""

from collections import deque
from typing import NamedTuple

from failover.hosting.carrier.packets import DATA_SIZE_MAX, FRAGMENT, Frame, Kind

FRAGMENT_SIZE = DATA_SIZE_MAX - FRAGMENT.size
DATAGRAM_AGE_MAX_S = 0.1
"""A datagram that has waited this long is dropped, because a real-time game has a newer one by then."""
DATAGRAMS_SIZE_MAX = 256_000
DATAGRAM_COST = 100
"""Counts toward `DATAGRAMS_SIZE_MAX` for each datagram, which thus bounds empty ones too."""
INCOMPLETE_MAX = 4
_DATAGRAMS = -1
"""The key of the queue that holds the remaining fragments of one datagram."""


class _Datagram(NamedTuple):
    flow: int
    data: bytes
    queued_at: float


class Outbox:
    """The frames that wait for room in the congestion window."""

    def __init__(self) -> None:
        self._control: deque[Frame] = deque()
        self._queues: dict[int, deque[Frame]] = {}
        """The frames of each connection that has any, in the order of their turns."""
        self._datagrams: deque[_Datagram] = deque()
        self._datagrams_size = 0
        self._datagram_number = 0

    def __bool__(self) -> bool:
        return bool(self._control or self._queues or self._datagrams)

    def __len__(self) -> int:
        """Return the number of connections that have waiting frames, plus that of the control frames."""
        return len(self._control) + len(self._queues)

    def add(self, frame: Frame) -> None:
        """Queue a frame. A read is split into `PART` frames and a final `DATA` frame."""
        if frame.kind in (Kind.OPEN, Kind.ACCEPT, Kind.CREDIT):
            self._control.append(frame)
            return
        queue = self._queues.setdefault(frame.connection, deque())
        *parts, last = _split(frame.data, DATA_SIZE_MAX)
        queue.extend(Frame(Kind.PART, frame.connection, each) for each in parts)
        queue.append(Frame(frame.kind, frame.connection, last))

    def add_datagram(self, flow: int, data: bytes, now: float) -> None:
        """Queue a datagram, and drop the oldest ones if there are too many."""
        self._datagrams.append(_Datagram(flow, data, now))
        self._datagrams_size += DATAGRAM_COST + len(data)
        while self._datagrams_size > DATAGRAMS_SIZE_MAX:
            self._pop_datagram()

    def take(self, now: float) -> Frame | None:
        """Remove and return the frame to send next, if there is one."""
        if self._control:
            return self._control.popleft()
        while self._datagrams and _DATAGRAMS not in self._queues:
            datagram = self._pop_datagram()
            if now - datagram.queued_at <= DATAGRAM_AGE_MAX_S:
                self._queues[_DATAGRAMS] = self._fragment(datagram)
        if not self._queues:
            return None
        key = next(iter(self._queues))
        queue = self._queues.pop(key)
        frame = queue.popleft()
        if queue:
            self._queues[key] = queue
        return frame

    def _pop_datagram(self) -> _Datagram:
        datagram = self._datagrams.popleft()
        self._datagrams_size -= DATAGRAM_COST + len(datagram.data)
        return datagram

    def _fragment(self, datagram: _Datagram) -> deque[Frame]:
        self._datagram_number = (self._datagram_number + 1) % 2**32
        parts = _split(datagram.data, FRAGMENT_SIZE)
        return deque(
            Frame(Kind.DATAGRAM, datagram.flow, FRAGMENT.pack(self._datagram_number, position, len(parts)) + part)
            for position, part in enumerate(parts)
        )


class Reassembly:
    """Collects the fragments of the latest few datagrams."""

    def __init__(self) -> None:
        self._incomplete: dict[tuple[int, int], dict[int, bytes]] = {}

    def add_untrusted(self, fragment: bytes) -> bytes | None:
        """Return the datagram that the data of a `DATAGRAM` frame completes, if any."""
        number, position, count = FRAGMENT.unpack_from(fragment)
        if position >= count:
            return None
        parts = self._incomplete.setdefault((number, count), {})
        parts[position] = fragment[FRAGMENT.size :]
        if len(parts) == count:
            del self._incomplete[number, count]
            return b"".join(parts[each] for each in range(count))
        if len(self._incomplete) > INCOMPLETE_MAX:
            del self._incomplete[next(iter(self._incomplete))]
        return None


def _split(data: bytes, size: int) -> list[bytes]:
    return [data[at : at + size] for at in range(0, len(data), size)] or [b""]
