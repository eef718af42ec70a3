"""Traffic and packet loss statistics for one peer.

Each channel keeps cheap counters as it encrypts and decrypts. They are summed only when the status is requested.
"""

from __future__ import annotations

from collections.abc import Iterable

from failover.ids import mutable
from failover.net.crypto.channel import Channel
from failover.net.datagram import HEADER_SIZE, TAG_SIZE

SEALED_EXTRA_SIZE = HEADER_SIZE + TAG_SIZE
LOSS_SAMPLE_MIN = 32
"""The fewest datagrams from which a loss rate is computed.

With fewer, one late datagram would look like heavy loss.
"""


@mutable
class Traffic:
    """Totals of the DATA datagrams exchanged with one peer. Byte counts exclude the UDP header."""

    datagrams_out: int = 0
    bytes_out: int = 0
    """The bytes sent. A datagram that is duplicated over two paths counts once."""
    datagrams_in: int = 0
    bytes_in: int = 0
    """The bytes received in authenticated datagrams.

    Duplicates are excluded, and appear in the drop counter `data: replayed or too old` instead.
    """
    handshakes: int = 0
    """The number of completed handshakes, initiated by either side."""

    def add(self, channel: Channel) -> None:
        """Add a channel's counters to the totals."""
        self.datagrams_out += channel.counter
        self.bytes_out += channel.bytes_sealed + channel.counter * SEALED_EXTRA_SIZE
        self.datagrams_in += channel.datagrams_opened
        self.bytes_in += channel.bytes_opened + channel.datagrams_opened * SEALED_EXTRA_SIZE


def loss(channels: Iterable[Channel]) -> float | None:
    """Return the fraction of the peer's last thousand or so datagrams that were lost.

    Return None if there are too few samples. The measurement needs no extra traffic. A channel's counter increases
    by one per datagram, so each gap in the replay window is a datagram that the peer sent and this member never
    received.
    """
    seen = expected = 0
    for channel in channels:
        seen_here, expected_here = channel.delivery_counts()
        seen, expected = seen + seen_here, expected + expected_here
    return 1 - seen / expected if expected >= LOSS_SAMPLE_MIN else None
