"""The state that all peers of a member share: its identity, the routing tables for datagrams, and the inboxes."""

from collections import Counter
from collections.abc import Callable
from dataclasses import field
from enum import Enum

from failover.encoding.codec import Codec
from failover.ids import NO_GENERATION, ClusterId, Generation, MemberId, mutable
from failover.net.addresses import ADDRESSES_MAX, Address, AnyAddress, RelayedAddress, ip_of
from failover.net.crypto.copy_detection import CopyDetector
from failover.net.crypto.handshake_limits import BURST_ALL, RATE_ALL
from failover.net.peer.rate_limited_log import RateLimitedLog
from failover.net.peer.relay import Relayer
from failover.net.peer.timings import NetTimings
from failover.net.peer.unreliable_rate import UnreliableRate
from failover.net.rate_limit import TokenBucket
from failover.net.secrets import Secrets
from failover.net.transfers.congestion import Drains
from failover.net.transfers.incoming import UnfinishedSnapshots
from failover.net.transfers.protocol import OpenSink
from failover.net.transfers.receiver import Budget

OBSERVED_ADVERTISED_MAX = 3
INBOX_MAX = 4096
"""The maximum number of received messages, from all peers together, that may be queued for the main loop."""

DatagramHandler = Callable[[bytes, AnyAddress, float], None]
"""Called with a datagram, its source and the current time."""


class PeerRole(Enum):
    """A peer's relationship to this member. The role determines which frames the peer may send."""

    MEMBER = "member"
    JOINER = "guest"
    """The peer is a joiner that holds one of the cluster's open invites. Only JOIN frames are accepted from it."""
    CONTACT = "contact"
    """The peer is the member through which this process is joining the cluster."""
    DEPARTED = "departed"
    """The peer has been removed from the cluster.

    The peer may still exchange MESSAGE frames, so that it can learn of its removal. Its other frames are dropped.
    """
    FORMER = "former"
    """The peer was a member, but was excluded when the cluster was forcibly recovered from quorum loss.

    Until the peer has rejoined, only its JOIN frames are accepted.
    """


@mutable
class NetContext:
    """The identity, callbacks, lookup tables and inboxes that a `Peers` object shares with its components."""

    private_key: bytes = field(repr=False)
    member: MemberId
    prologue: bytes
    name: str
    incarnation: int
    addresses: tuple[Address, ...]
    secrets: tuple[Secrets, ...]
    """The cluster's shared secrets: at most 4 versions, newest first."""
    codec: Codec
    join_kinds: frozenset[type]
    transmit: Callable[[bytes, Address], None]
    entropy: Callable[[int], bytes]
    timings: NetTimings
    open_sink: OpenSink
    cluster: ClusterId
    on_relayed: DatagramHandler
    """Handles a datagram that arrived through a relay as if it had come from the socket."""
    on_new_address: Callable[[float], None]
    """Called when a peer reports a public address for this member that was not known before."""
    generation: Generation = NO_GENERATION
    log_key: Callable[[int, bytes], None] | None = None
    """A callback that writes one key to the key log, which is used to decrypt packet captures.

    It is called twice for each new channel, once per direction, with the channel's receiver index and the key.
    """
    copy_detector: CopyDetector = field(init=False)
    relayer: Relayer = field(init=False)
    observed: dict[MemberId, Address] = field(default_factory=dict)
    """This member's address as observed by each peer and by the relay server.

    If this member is behind a NAT, that is its public address.
    """
    predicted: Address | None = None
    """A guess at this member's public address, from the public IP address of a peer on the same LAN.

    A member whose only direct paths are on its LAN has no peer that could observe its public address. Most NATs
    keep the local port if it is free, so the guess usually allows hole punching.
    """
    channels: dict[int, DatagramHandler] = field(default_factory=dict)
    """Maps each open channel's number to the function that handles the channel's DATA datagrams.

    Every DATA datagram carries this number, which is called the receiver index.
    """
    attempts: dict[int, DatagramHandler] = field(default_factory=dict)
    """Maps the number of each pending handshake attempt to the function that handles replies to it.

    The replies are RESPONSE and COOKIE datagrams. They carry this number as their receiver index.
    """
    provisional_count: int = 0
    attempt_number: int = 0
    deadline: float | None = None
    """The earliest deadline of all peers, cached, or None if the value must be recomputed.

    A `Peer` resets this field to None when its deadline changes and when it is closed.
    """
    counters: Counter[str] = field(default_factory=Counter)
    unreliable: UnreliableRate = field(init=False)
    unreadable_log: RateLimitedLog = field(default_factory=RateLimitedLog)
    drains: Drains = field(default_factory=Drains)
    budget: Budget = field(default_factory=Budget)
    unfinished: UnfinishedSnapshots = field(default_factory=UnfinishedSnapshots)
    inbox: list[tuple[MemberId, object]] = field(default_factory=list)
    join_inbox: list[tuple[MemberId, object]] = field(default_factory=list)
    snapshot_inbox: list[tuple[MemberId, object, object]] = field(default_factory=list)
    snapshots_done: list[tuple[MemberId, bool]] = field(default_factory=list)
    restarted: list[MemberId] = field(default_factory=list)
    claimed: TokenBucket | None = None
    """Limits the total rate of handshake initiations to addresses that peers claim but have not proved."""
    responses: TokenBucket = field(default_factory=lambda: TokenBucket(RATE_ALL, BURST_ALL, 0.0))
    """The rate limit on decrypting RESPONSE datagrams, each of which costs several Diffie-Hellman operations."""
    rolled_back: set[MemberId] = field(default_factory=set)
    """The peers that were started from a copy or an old backup of their storage.

    Such a peer must join the cluster again.
    """

    def __post_init__(self) -> None:
        self.unreliable = UnreliableRate(self.counters)
        self.relayer = Relayer(self.counters, self.on_relayed)

    def send(self, datagram: bytes, address: AnyAddress, now: float) -> None:
        """Send a datagram directly or through a relay, depending on the type of the address."""
        if isinstance(address, RelayedAddress):
            self.relayer.send(datagram, address, now)
        else:
            self.transmit(datagram, address)

    def candidates(self) -> tuple[Address, ...]:
        """Return the addresses that this member advertises to its peers.

        The observed or predicted public addresses come first, followed by the local addresses. A prediction never
        precedes a known public address, or two members on one LAN would keep predicting each other's stale one.
        """
        seen = dict.fromkeys(self.observed.values())
        public = [address for address in seen if address not in self.addresses]
        found = [*public[:OBSERVED_ADVERTISED_MAX], *self.addresses]
        if self.predicted is not None and all(each.ip != self.predicted.ip for each in found):
            is_measured = any(ip_of(each).version == 4 and ip_of(each).is_global for each in found)
            found.insert(len(found) if is_measured else 0, self.predicted)
        return tuple(found[:ADDRESSES_MAX])

    def log_keys(self, *, ours: int, receive: bytes, theirs: int, send: bytes) -> None:
        """Write the keys of a new channel to the key log, if there is one."""
        if self.log_key is not None:
            self.log_key(ours, receive)
            self.log_key(theirs, send)

    def new_index(self) -> int:
        """Return an unused, random 32-bit receiver index, the number that identifies a channel in datagrams."""
        while True:
            index = int.from_bytes(self.entropy(4), "little")
            if index not in self.channels and index not in self.attempts:
                return index

    def jitter(self) -> float:
        """Return a random number from 0 to 1."""
        return int.from_bytes(self.entropy(2), "little") / 65_536
