"""The relay's limits on clients and traffic: per client, per network and in total.

Only a client that has proved its address is charged, so spoofed datagrams cannot use up a victim's quota.
"""

import ipaddress

from failover.ids import immutable
from failover.net.addresses import Address
from failover.net.rate_limit import TokenBucket

DATAGRAM_COST_MIN = 256
"""A smaller datagram is charged as this many bytes, because its cost is mostly CPU time."""
LIGHT_SHARE = 1 / 16
PREPAID_BYTES = 4096
"""A light sender is charged this much in advance. Most datagrams then skip the four token buckets, which cost more
CPU time than decrypting and encrypting them.
"""
CLIENTS_PER_NETWORK_SHARE = 4
"""One network may send as much as this many clients at their full rate."""
REGISTRATIONS_PER_S, REGISTRATIONS_BURST = 2_500.0, 10_000.0
"""Limits the CPU time spent on key exchanges. The burst lets all clients return at once after a restart."""
NETWORK_REGISTRATIONS_PER_S = 10.0
NETWORK_ASKS_PER_S, NETWORK_ASKS_BURST = 10.0, 200.0
MISS_COST = 5.0
"""Asking for a slot that no game has counts as this many requests, which slows down a scan of the slots."""


@immutable
class Limits:
    """The quotas that an operator can change."""

    clients: int = 20_000
    clients_per_network: int = 256
    """The limit for one IPv4 address or IPv6 /56. A school or a carrier-grade NAT has many players behind one."""
    client_bytes_per_s: float = 512_000.0
    total_bytes_per_s: float = 25_000_000.0


def network_of(address: Address) -> bytes:
    """Return the IPv4 address, or the IPv6 /56 prefix that a provider typically assigns to one customer."""
    packed = ipaddress.ip_address(address.ip).packed
    return packed if len(packed) == 4 else packed[:7]


class NetworkQuota:
    """The quotas that all clients in one network share."""

    __slots__ = ("asks", "clients", "registrations", "tag", "traffic")

    def __init__(self, limits: Limits, tag: bytes, now: float) -> None:
        self.tag = tag
        """Identifies the network to a member that serves a code, without revealing the address."""
        self.clients = 0
        self.registrations = TokenBucket(NETWORK_REGISTRATIONS_PER_S, limits.clients_per_network + 16, now)
        self.asks = TokenBucket(NETWORK_ASKS_PER_S, NETWORK_ASKS_BURST, now)
        rate = CLIENTS_PER_NETWORK_SHARE * limits.client_bytes_per_s
        self.traffic = TokenBucket(rate, rate, now)

    def is_unused(self, now: float) -> bool:
        """Return whether this record can be dropped. A client must not regain its requests by reconnecting."""
        return self.clients == 0 and self.asks.has(now, NETWORK_ASKS_BURST)


class ClientQuota:
    """One client's rate limit, and the much lower rate up to which the client counts as a light sender."""

    __slots__ = ("light", "prepaid", "traffic")

    def __init__(self, limits: Limits, now: float) -> None:
        rate = limits.client_bytes_per_s
        self.traffic = TokenBucket(rate, rate, now)
        self.light = TokenBucket(rate * LIGHT_SHARE, rate * LIGHT_SHARE, now)
        self.prepaid = 0


class TrafficQuota:
    """Charges datagrams to a client, to its network and to the whole relay.

    The upper half of the network's and of the relay's allowance is open to all. The lower half is reserved for
    light senders, so heavy ones cannot starve an ordinary game.
    """

    def __init__(self, limits: Limits, now: float) -> None:
        self._network_reserve = CLIENTS_PER_NETWORK_SHARE * limits.client_bytes_per_s / 2
        self._total_reserve = limits.total_bytes_per_s / 2
        self._total = TokenBucket(limits.total_bytes_per_s, limits.total_bytes_per_s, now)

    def charge(self, client: ClientQuota, network: NetworkQuota, size: int, now: float) -> str | None:
        """Charge a datagram. Return None if it is allowed, or else the name of the exceeded quota."""
        cost = size if size > DATAGRAM_COST_MIN else DATAGRAM_COST_MIN  # faster than `max`
        if client.prepaid >= cost:
            client.prepaid -= cost
            return None
        advance = PREPAID_BYTES if client.light.has(now, cost + PREPAID_BYTES) else 0
        exceeded = self._take(client, network, cost + advance, now)
        if exceeded is None:
            client.prepaid += advance
        return exceeded

    def _take(self, client: ClientQuota, network: NetworkQuota, cost: int, now: float) -> str | None:
        if not client.traffic.take(now, cost):
            return "client quota"
        if not client.light.take(now, cost):
            if not network.traffic.has(now, self._network_reserve):
                return "network quota"
            if not self._total.has(now, self._total_reserve):
                return "total quota"
        if not network.traffic.take(now, cost):
            return "network quota"
        return None if self._total.take(now, cost) else "total quota"
