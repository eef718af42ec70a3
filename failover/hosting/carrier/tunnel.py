"""One end of a tunnel: passes each frame to its connection, and sends the connections' frames to the other end."""

import itertools
import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import trio

from failover import MemberId
from failover.hosting.carrier.channel import Channel
from failover.hosting.carrier.outbox import Outbox, Reassembly
from failover.hosting.carrier.packets import End, Frame, Kind, Packet, Segment
from failover.hosting.carrier.pipe import Pipe
from failover.net.transfers.congestion import Drains
from failover.node.member_internals import RELAY_BYTES_PER_S

SILENCE_MAX_S = 15.0
"""Many servers delete a player whose connection closes, so a Wi-Fi stall must not close it."""
DIRECT_BYTES_PER_S = 4_000_000
"""Bounds the processor time that all tunnels together take from the member's thread."""
RELAYED_BYTES_PER_S = 0.7 * RELAY_BYTES_PER_S
"""The rest of the relay's quota is left for heartbeats and saves."""
SLOW_S = 2.0
"""A link is the limit if it delivers frames for this long, but never catches up with the waiting ones."""
QUEUES_MAX = 1_000
"""Only a peer that keeps opening connections, and acknowledges nothing, leaves this many in the outbox."""
PROBE = Frame(Kind.FIN, 0)
"""Asks whether the server is running, and is also the answer. No connection has this number."""

SendPackets = Callable[[MemberId, list[Packet]], None]


class Tunnel(ABC):
    """The part that does not depend on where the other end is.

    Args:
        peer: The member at the other end.
        is_open: Returns False while the tunnel must neither send nor deliver anything.
    """

    def __init__(self, peer: MemberId, is_open: Callable[[], bool]) -> None:
        self.peer = peer
        self.pipes: dict[int, Pipe] = {}
        self.on_open: Callable[[int], None] = lambda connection: None
        self.on_datagram: Callable[[int, bytes], None] = lambda flow, data: None
        self.on_probe: Callable[[], None] = lambda: None
        self.on_close: Callable[[], None] = lambda: None
        self.is_closed = False
        self.probe_count = 0
        """How many probes, or answers to them, have arrived."""
        self._is_open = is_open
        self._outbox = Outbox()
        self._reassembly = Reassembly()
        self._connections = itertools.count(1)

    @property
    def unacknowledged_since(self) -> float:
        return math.inf

    def add_pipe(self, connection: int | None = None) -> Pipe:
        """Create a connection's end, with a new number unless the other end has chosen one."""
        pipe = Pipe(next(self._connections) if connection is None else connection, self.send)
        self.pipes[pipe.connection] = pipe
        return pipe

    @contextmanager
    def using(self, pipe: Pipe) -> Iterator[None]:
        """Run a block in the pipe's scope, and then let the other end close too, after the data so far."""
        try:
            with pipe.scope:
                yield
        finally:
            del self.pipes[pipe.connection]
            pipe.on_end()
            if not pipe.is_reset and not pipe.has_ended_cleanly:
                self.send(Frame(Kind.RESET, pipe.connection))

    def send(self, frame: Frame) -> None:
        self._outbox.add(frame)
        self.flush()

    def send_datagram(self, flow: int, data: bytes) -> None:
        """Send a UDP datagram, unless the link has no room for it soon."""
        self._outbox.add_datagram(flow, data, trio.current_time())
        self.flush()

    @abstractmethod
    def flush(self) -> None:
        """Send whatever is due. Call this when `is_open` becomes true."""

    def close(self) -> None:
        if not self.is_closed:
            self.is_closed = True
            for pipe in self.pipes.values():
                pipe.scope.cancel()
            self.on_close()

    def _deliver(self, frame: Frame) -> None:
        if frame.kind is Kind.DATAGRAM:
            datagram = self._reassembly.add_untrusted(frame.data)
            if datagram is not None:
                self.on_datagram(frame.connection, datagram)
        elif frame == PROBE:
            self.probe_count += 1
            self.on_probe()
        elif frame.kind is Kind.OPEN:
            if frame.connection not in self.pipes:
                self.on_open(frame.connection)
        elif pipe := self.pipes.get(frame.connection):
            pipe.on_frame_untrusted(frame)


class LocalTunnel(Tunnel):
    """Joins the host's own client to its server. Without the lease, it holds their traffic like any other."""

    other_end: LocalTunnel

    @classmethod
    def pair(cls, me: MemberId, is_open: Callable[[], bool]) -> tuple[LocalTunnel, LocalTunnel]:
        """Return both ends."""
        first = cls(me, is_open)
        second = cls(me, is_open)
        first.other_end = second
        second.other_end = first
        return first, second

    def flush(self) -> None:
        """Deliver the frames of both ends."""
        if not self.is_closed and self._is_open():
            now = trio.current_time()
            for end in (self, self.other_end):
                while frame := end._outbox.take(now):
                    end.other_end._deliver(frame)

    def close(self) -> None:
        """Close both ends."""
        if not self.is_closed:
            super().close()
            self.other_end.close()


class RemoteTunnel(Tunnel):
    """Leads to another computer. `run` must be running, and `step` must be called regularly."""

    def __init__(
        self,
        number: int,
        peer: MemberId,
        send_packets: SendPackets,
        drains: Drains,
        is_open: Callable[[], bool] = lambda: True,
    ) -> None:
        super().__init__(peer, is_open)
        self.number = number
        self.silent_s = 0.0
        self.is_relayed = False
        self._send_packets = send_packets
        self._channel = Channel(number, self._outbox, RELAYED_BYTES_PER_S, trio.current_time(), drains)
        self._timer = trio.CancelScope()
        self._backlog_s = 0.0
        self._acknowledged_count = 0
        self._is_peer_slow = False

    @property
    def is_slow(self) -> bool:
        """Whether the game sends more than the link carries, in either direction."""
        return self._channel.is_slow or self._is_peer_slow

    @property
    def unacknowledged_since(self) -> float:
        return self._channel.unacknowledged_since

    async def run(self) -> None:
        """Retransmit and acknowledge, until the tunnel is closed."""
        while not self.is_closed:
            with trio.CancelScope() as self._timer:
                self.flush()
                await trio.sleep_forever()

    def on_packet_untrusted(self, packet: End | Segment) -> None:
        """Handle a packet from the other end."""
        if isinstance(packet, End):
            self.close()
        elif not self.is_closed and self._is_open():
            self.silent_s = 0.0
            self._is_peer_slow = packet.is_slow
            for frame in self._channel.receive_untrusted(packet, trio.current_time()):
                self._deliver(frame)
            self.flush()

    def flush(self) -> None:
        """See `Tunnel`. While the tunnel is not open, its timer is not renewed."""
        if not self.is_closed and self._is_open():
            if segments := self._channel.take_segments(trio.current_time()):
                self._send_packets(self.peer, [*segments])
            if not self._outbox and not self._channel.is_slow:
                self._backlog_s = 0.0
            if self._timer.deadline != self._channel.deadline:
                self._timer.deadline = self._channel.deadline

    def acknowledge(self) -> None:
        """Send a segment at once, to answer a repeated `Hello`."""
        self._channel.acknowledge_soon(trio.current_time())
        self.flush()

    def step(self, step_s: float, *, is_relayed: bool, sharers: int) -> None:
        """Follow the path, and close the tunnel after a long silence. Counting steps excludes a freeze.

        Args:
            sharers: How many of this member's tunnels have the same kind of path.
        """
        channel = self._channel
        if is_relayed != self.is_relayed:
            self.is_relayed = is_relayed
            channel.on_path_change()
        channel.bytes_per_s = (RELAYED_BYTES_PER_S if is_relayed else DIRECT_BYTES_PER_S) / sharers

        is_backlogged = bool(self._outbox) and channel.acknowledged_count > self._acknowledged_count
        self._acknowledged_count = channel.acknowledged_count
        self._backlog_s = min(max(self._backlog_s + (step_s if is_backlogged else -step_s), 0.0), SLOW_S)
        if self._backlog_s in (0.0, SLOW_S):
            channel.is_slow = self._backlog_s == SLOW_S

        self.silent_s += step_s
        if self.silent_s > SILENCE_MAX_S or len(self._outbox) > QUEUES_MAX:
            self.close()
        self.flush()

    def close(self) -> None:
        """Close all connections, and notify the other end."""
        if not self.is_closed:
            self._send_packets(self.peer, [End(self.number)])
            self._timer.cancel()
            super().close()
