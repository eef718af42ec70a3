"""One network path to a peer: its validation state, round-trip time and anti-amplification limit."""

from failover.net.addresses import AnyAddress, RelayedAddress
from failover.net.transfers.congestion import RoundTripTime

AMPLIFICATION_FACTOR = 3
"""How many bytes may be sent to an unvalidated address for each byte received from it.

This is QUIC's anti-amplification limit (RFC 9000, section 8.1).
"""
VALID_S = 60.0
"""How long a path stays validated, in seconds. Within this time, it can be used without another PING."""
INFINITE = float("inf")


class Path:
    """The state of one network path to a peer. A path is either direct or goes through a relay."""

    __slots__ = ("address", "received", "received_at", "round_trip", "sent", "validated_at")

    def __init__(self, address: AnyAddress) -> None:
        self.address = address
        self.received_at = -INFINITE
        self.validated_at = -INFINITE
        """When the path was last validated, by a PONG or a handshake reply from its address."""
        self.round_trip = RoundTripTime()
        self.received = self.sent = 0
        """The number of bytes received and sent on this path.

        Until the path is validated, `sent` may be at most `AMPLIFICATION_FACTOR` times `received`.
        """

    @property
    def is_relayed(self) -> bool:
        """Whether the path goes through a relay."""
        return isinstance(self.address, RelayedAddress)

    def is_valid(self, now: float) -> bool:
        """Return whether the path was validated within the last `VALID_S` seconds."""
        return now - self.validated_at < VALID_S

    @property
    def was_validated(self) -> bool:
        """Whether the path has ever been validated."""
        return self.validated_at != -INFINITE

    def try_charge(self, size: int, now: float) -> bool:
        """Return whether `size` more bytes can be sent on this path. If so, count them toward its limit.

        The anti-amplification limit caps the bytes sent to an unvalidated address at a multiple of the bytes
        received from it. Validated paths have no limit. Relayed paths have none either, because a relay forwards
        datagrams only to members.
        """
        if self.is_relayed or self.is_valid(now):
            return True
        if self.sent + size > AMPLIFICATION_FACTOR * self.received:
            return False
        self.sent += size
        return True
