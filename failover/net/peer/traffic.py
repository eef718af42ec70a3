"""What passed between this member and one peer, and how much of it was lost.

The channels count as they seal and open, for next to nothing; it is added up only when somebody looks.
"""

from __future__ import annotations

from collections.abc import Iterable

from failover.ids import mutable
from failover.net.crypto.channel import Channel
from failover.net.datagram import HEADER_SIZE, TAG_SIZE

SEALED_EXTRA_SIZE = HEADER_SIZE + TAG_SIZE
LOSS_SAMPLE_MIN = 32
"""With fewer datagrams than this, one that is late would look like a bad network."""


@mutable
class Traffic:
    """DATA alone, without handshakes; sizes without the header of UDP."""

    datagrams_out: int = 0
    bytes_out: int = 0
    """Sealed; what left over two paths at once counts once."""
    datagrams_in: int = 0
    bytes_in: int = 0
    """Authentic and new; doubles are counted as `data: replayed or too old`."""
    handshakes: int = 0
    """Channels made, by either side."""

    def add(self, channel: Channel) -> None:
        """Add what a channel has counted so far."""
        self.datagrams_out += channel.counter
        self.bytes_out += channel.bytes_sealed + channel.counter * SEALED_EXTRA_SIZE
        self.datagrams_in += channel.datagrams_opened
        self.bytes_in += channel.bytes_opened + channel.datagrams_opened * SEALED_EXTRA_SIZE


def loss(channels: Iterable[Channel]) -> float | None:
    """Share of the last thousand or so datagrams of the peer that never arrived; None until there are enough.

    This needs no question to the peer: a channel's counters rise by one per datagram, so a counter that the replay
    window has not seen is a datagram that was sealed there and never arrived here.
    """
    seen = expected = 0
    for channel in channels:
        seen_here, expected_here = channel.arrived()
        seen, expected = seen + seen_here, expected + expected_here
    return 1 - seen / expected if expected >= LOSS_SAMPLE_MIN else None
