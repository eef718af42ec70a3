"""The timeouts and intervals of the network layer, which are separate from those of Raft."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class NetTimings:
    """The timing parameters of peer connections, in seconds. The defaults were chosen for home networks."""

    handshake_retry_s: float = 0.1
    """The delay before the first handshake retry. It doubles with each retry, with jitter."""
    handshake_retry_max_s: float = 5.0
    """The cap on the handshake backoff while there is traffic for the peer."""
    handshake_retry_idle_s: float = 30.0
    """The cap on the handshake backoff once there has been no traffic for the peer for `wanted_s`."""
    wanted_s: float = 60.0
    probe_s: float = 1.0
    """A PING is sent if outgoing traffic gets no reply for this long."""
    silence_s: float = 2.0
    """A new handshake starts if outgoing traffic gets no reply for this long, since the peer may have
    restarted.
    """
    keepalive_s: float = 15.0
    """The interval between keepalive PINGs. A NAT may drop a mapping after 30 s without traffic."""
    rekey_s: float = 120.0
    """The channel age at which its initiator rekeys (WireGuard, 6.1). The responder waits 20 s longer."""
    retired_s: float = 30.0
    """How long a replaced channel continues to receive."""
    channel_age_max_s: float = 180.0
    """The age at which a channel expires for both sending and receiving."""
    provisional_s: float = 10.0
    """How long the responder keeps a channel that the initiator has not confirmed."""
    guest_idle_s: float = 15.0
    """A joiner is dropped if it sends no join request for this long, whatever else it sends."""
    prefer_apart_s: float = 5.0
    """Channels that are created within this time of each other count as simultaneous handshakes."""
    path_silence_s: float = 1.0
    """How long the active path must be silent before another validated path replaces it."""
