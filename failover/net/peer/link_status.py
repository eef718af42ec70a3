"""The per-member network statistics that `Member.status()` reports."""

from dataclasses import dataclass

from failover.net.addresses import RelayedAddress, kind_of
from failover.net.peer.peer import Peer


@dataclass(frozen=True, slots=True)
class LinkStatus:
    """Statistics for the connection between this member and one other member, since this member started.

    Byte counts are UDP payload sizes. The datagram and byte counts exclude handshakes.
    """

    address: str
    """The other member's current address, or "" if there is no path or the path is relayed."""
    path: str
    """The kind of network path: `lan`, `direct` (over the internet) or `relayed`.

    A third member or the relay server carries a relayed path. The value is "" if there is no path.
    """
    path_s: float | None
    """How long the current path has been in use, in seconds, or None without a path."""
    path_changes: int
    """How many times the connection has switched to another path."""
    round_trip_ms: float | None
    """The smoothed round-trip time (RTT) in milliseconds, or None until it has been measured."""
    round_trip_min_ms: float | None
    """The lowest RTT in milliseconds, which approximates the latency without queuing, or None until measured."""
    round_trip_deviation_ms: float
    """The jitter: the mean deviation of RTT samples from the smoothed RTT, in milliseconds."""
    loss: float | None
    """The packet loss from the other member to this one, as a fraction from 0 to 1.

    It is measured over up to a thousand datagrams on the current path, and is None until there are enough of them.
    """
    datagrams_out: int
    """The number of encrypted datagrams sent to the other member."""
    bytes_out: int
    """The total size of the datagrams sent, in bytes."""
    datagrams_in: int
    """The number of authenticated datagrams received from the other member, excluding duplicates."""
    bytes_in: int
    """The total size of the datagrams received, in bytes."""
    handshakes: int
    """The number of completed handshakes.

    The first handshake opens the connection. Another replaces the keys every two minutes. A handshake also starts
    whenever the other member has not replied for 2 seconds.
    """
    transfers_out: int
    """The number of large messages and snapshots that are currently being sent to the other member."""
    transfers_in: int
    """The number of large messages and snapshots that are currently being received from the other member."""


def link_status(peer: Peer, now: float) -> LinkStatus:
    """Return the current statistics of the connection to a peer."""
    round_trip, active, traffic = peer.round_trip, peer.paths.active, peer.channels.traffic()
    smoothed_s = round_trip.smoothed_s
    return LinkStatus(
        address="" if active is None or isinstance(active, RelayedAddress) else str(active),
        path=kind_of(active),
        path_s=None if active is None else now - peer.paths.active_since,
        path_changes=peer.paths.switches,
        round_trip_ms=None if smoothed_s is None else smoothed_s * 1_000,
        round_trip_min_ms=None if smoothed_s is None else round_trip.minimum_s * 1_000,
        round_trip_deviation_ms=round_trip.deviation_s * 1_000,
        loss=peer.channels.loss(),
        datagrams_out=traffic.datagrams_out,
        bytes_out=traffic.bytes_out,
        datagrams_in=traffic.datagrams_in,
        bytes_in=traffic.bytes_in,
        handshakes=traffic.handshakes,
        transfers_out=peer.sender.active,
        transfers_in=peer.receiver.active,
    )
