"""Traffic and packet loss statistics for one peer.

Each channel keeps cheap counters as it encrypts and decrypts. They are summed only when the status is requested.
"""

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
    """The number of bytes received in authenticated datagrams, excluding duplicates.

    Duplicate datagrams are counted separately, by the drop counter `data: replayed or too old`.
    """
    handshakes: int = 0
    """The number of completed handshakes, whether this member or the peer started them."""

    def add(self, channel: Channel) -> None:
        """Add a channel's counters to the totals."""
        self.datagrams_out += channel.counter
        self.bytes_out += channel.bytes_sealed + channel.counter * SEALED_EXTRA_SIZE
        self.datagrams_in += channel.datagrams_opened
        self.bytes_in += channel.bytes_opened + channel.datagrams_opened * SEALED_EXTRA_SIZE


def loss(channels: Iterable[Channel]) -> float | None:
    """Return the fraction of the peer's recent datagrams that were lost, or None without enough data.

    The result covers roughly the last thousand datagrams, and needs no extra traffic. The peer numbers its
    datagrams consecutively, and each channel records which numbers have arrived in order to detect replays. Each
    missing number is a lost datagram.
    """
    seen = expected = 0
    for channel in channels:
        seen_here, expected_here = channel.delivery_counts()
        seen, expected = seen + seen_here, expected + expected_here
    return 1 - seen / expected if expected >= LOSS_SAMPLE_MIN else None
