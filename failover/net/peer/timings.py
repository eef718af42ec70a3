"""The timeouts and intervals of the network layer, which are separate from those of Raft."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class NetTimings:
    """The timing parameters of peer connections, in seconds. The defaults were chosen for home networks."""

    handshake_retry_s: float = 0.1
    """The delay before the first handshake retry. It doubles with each retry, with jitter."""
    handshake_retry_max_s: float = 5.0
    """The longest delay between handshake retries while there is something to send to the peer."""
    handshake_retry_idle_s: float = 30.0
    """The longest delay between handshake retries while the connection is idle.

    The connection is idle once there has been nothing to send to the peer for `wanted_s`.
    """
    wanted_s: float = 60.0
    probe_s: float = 1.0
    """How long to wait for a reply from a peer before sending it a PING."""
    silence_s: float = 2.0
    """A new handshake starts if the peer does not reply for this long, because it may have restarted."""
    keepalive_s: float = 15.0
    """The interval between keepalive PINGs. A NAT may drop a mapping after 30 s without traffic."""
    rekey_s: float = 120.0
    """The age at which a channel's keys are replaced by a new handshake (WireGuard paper, section 6.1).

    The side that initiated the channel rekeys at this age, and the other side waits 20 s longer.
    """
    retired_s: float = 30.0
    """How long a channel still accepts datagrams after a newer channel has replaced it."""
    channel_age_max_s: float = 180.0
    """The age at which a channel expires for both sending and receiving."""
    provisional_s: float = 10.0
    """How long a handshake's responder waits for the initiator to confirm the new channel."""
    guest_idle_s: float = 15.0
    """A joiner is dropped if it sends no join request for this long, even if it sends other datagrams."""
    prefer_apart_s: float = 5.0
    """Two handshakes that complete within this many seconds of each other count as simultaneous.

    Normally, both peers send on the channel from the newer handshake. After simultaneous handshakes, both use the
    channel that was started by the peer with the smaller public key.
    """
    path_silence_s: float = 1.0
    """If nothing arrives on the path in use for this long, another validated path may replace it."""
