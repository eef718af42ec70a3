"""Builds and verifies the announcements with which members advertise their addresses on the LAN.

Announcements let two disconnected members find each other after both have changed addresses. This module does no
I/O.

An announcement does not name its cluster, member or game. Instead, it carries a MAC that covers a random value,
the addresses and the member's ID. The MAC's key is the *entry key*, a secret that the whole cluster shares. To
identify the sender, a receiver computes the MAC for each member ID until one matches. An outsider lacks the entry
key, and so cannot identify the sender.

Every ticket also contains the entry key, so a valid MAC proves only that the sender once had a ticket. A receiver
therefore uses the announced addresses only to attempt a handshake. It also rejects public IP addresses, so that a
forged announcement cannot direct traffic at a victim on the internet.
"""

import hmac
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from hashlib import blake2s

from failover.errors import MalformedBytes
from failover.ids import MemberId
from failover.net.addresses import Address, ip_of, pack_list, unpack_list_untrusted
from failover.net.rate_limit import TokenBucket

VERSION = 1
RANDOM_SIZE = 16
MAC_SIZE = 16
ADDRESSES_MAX = 4
ANNOUNCEMENT_SIZE_MAX = 1 + RANDOM_SIZE + 1 + ADDRESSES_MAX * 19 + MAC_SIZE
MEMBERS_MAX = 64
"""The maximum number of member IDs to try when identifying the sender of an announcement.

Trying one ID takes up to 4 MAC computations, one for each accepted version of the cluster's shared key. Each
computation takes about 1 microsecond.
"""
RATE, BURST = 10.0, 40.0
"""The rate limit on verifying announcements: how many per second, and how many in a burst."""
SEEN_MAX = 256
"""How many announcements from unknown senders are remembered.

If a remembered announcement arrives again, it is dropped without another MAC check.
"""
FOUND_MAX = 2
"""How many announcements are kept per member.

With room for two, a single forged announcement cannot displace the member's genuine announcement.
"""

EntryKeys = Sequence[bytes]


def _mac(entry_key: bytes, random: bytes, addresses: bytes, member: MemberId) -> bytes:
    key = blake2s(b"failover lan" + entry_key).digest()
    return blake2s(random + addresses + member, key=key, digest_size=MAC_SIZE).digest()


def announcement(entry_key: bytes, member: MemberId, addresses: Sequence[Address], random: bytes) -> bytes:
    """Build the announcement that advertises a member's addresses.

    The announcement is authenticated with `entry_key`, a secret that members and ticket holders share. Pass the
    newest version of that key.
    """
    assert len(random) == RANDOM_SIZE
    packed = pack_list(tuple(addresses[:ADDRESSES_MAX]))
    return bytes([VERSION]) + random + packed + _mac(entry_key, random, packed, member)


def is_lan_address(address: Address, *, allow_loopback: bool) -> bool:
    """Return whether `address` is a plausible address for a member on the LAN.

    It must be a non-public unicast address with a port of at least 1024. A loopback address is accepted only if
    `allow_loopback` is true.
    """
    ip = ip_of(address)
    if ip.is_loopback:
        return allow_loopback
    return not (ip.is_global or ip.is_multicast or ip.is_unspecified or ip.is_reserved) and address.port >= 1024


def _split_untrusted(data: bytes) -> tuple[bytes, bytes, tuple[Address, ...], bytes]:
    """Split an announcement into its random value, encoded addresses, decoded addresses and MAC.

    Raises MalformedBytes if the announcement is invalid.
    """
    if not 1 + RANDOM_SIZE + 1 + MAC_SIZE <= len(data) <= ANNOUNCEMENT_SIZE_MAX:
        raise MalformedBytes("size")
    if data[0] != VERSION:
        raise MalformedBytes("version")
    start = 1 + RANDOM_SIZE
    found, end = unpack_list_untrusted(data, start)
    if end != len(data) - MAC_SIZE or not found:
        raise MalformedBytes("size")
    return data[1:start], data[start:end], found, data[end:]


class AnnouncementListener:
    """Verifies received announcements, and remembers the addresses that each member has announced.

    Args:
        me: This member's ID. Announcements from this ID are ignored.
        entry_keys: A callback that returns the shared keys that authenticate announcements, newest first.
        members: A callback that returns the IDs of the other members.
        allow_loopback: Whether to accept loopback addresses, which members on the same computer use.
    """

    def __init__(
        self,
        me: MemberId,
        entry_keys: Callable[[], EntryKeys],
        members: Callable[[], Collection[MemberId]],
        *,
        allow_loopback: bool,
    ) -> None:
        self.counters: Counter[str] = Counter()
        self._me = me
        self._entry_keys = entry_keys
        self._members = members
        self._allow_loopback = allow_loopback
        self._found: dict[MemberId, dict[tuple[Address, ...], None]] = {}
        """The address lists that each member has announced, oldest first.

        The inner dict serves as an ordered set.
        """
        self._seen: dict[bytes, None] = {}
        self._seen_with: tuple[object, ...] = ()
        self._bucket: TokenBucket | None = None

    def on_announcement(self, data: bytes, now: float) -> MemberId | None:
        """Verify an announcement, and record the addresses in it.

        Return the sender's member ID if the addresses are new, and None otherwise. An invalid announcement is
        dropped and counted in `counters`.
        """
        try:
            return self._verify_untrusted(data, now)
        except MalformedBytes as error:
            self.counters[f"announcement: {error}"] += 1
            return None

    def _verify_untrusted(self, data: bytes, now: float) -> MemberId | None:
        random, packed, addresses, mac = _split_untrusted(data)
        entry_keys, members = tuple(self._entry_keys()), sorted(self._members())[:MEMBERS_MAX]
        if (entry_keys, members) != self._seen_with:
            # The keys or members have changed, so an announcement that was rejected earlier may now be valid.
            self._seen.clear()
            self._seen_with = entry_keys, members
        if data in self._seen:
            raise MalformedBytes("nobody we know, again")
        self._bucket = self._bucket or TokenBucket(RATE, BURST, now)
        if not self._bucket.take(now):
            raise MalformedBytes("too many")
        member = self._identify_member(entry_keys, [*members, self._me], random, packed, mac)
        if member is None:
            self._seen[data] = None
            if len(self._seen) > SEEN_MAX:
                del self._seen[next(iter(self._seen))]
            raise MalformedBytes("nobody we know")
        if member == self._me:
            return None
        near = tuple(each for each in addresses if is_lan_address(each, allow_loopback=self._allow_loopback))
        if not near:
            raise MalformedBytes("not of this network")
        found = self._found.setdefault(member, {})
        is_new = near not in found
        found.pop(near, None)
        found[near] = None
        if len(found) > FOUND_MAX:
            del found[next(iter(found))]
        return member if is_new else None

    @staticmethod
    def _identify_member(
        entry_keys: EntryKeys, members: Sequence[MemberId], random: bytes, packed: bytes, mac: bytes
    ) -> MemberId | None:
        for entry_key in entry_keys:
            for member in members:
                if hmac.compare_digest(_mac(entry_key, random, packed, member), mac):
                    return member
        return None

    def addresses_of(self, member: MemberId) -> tuple[Address, ...]:
        """Return the addresses announced for a member, newest first."""
        announced = reversed(self._found.get(member, {}))
        return tuple(dict.fromkeys(address for addresses in announced for address in addresses))[:ADDRESSES_MAX]

    def forget_former_members(self) -> None:
        """Discard the addresses of peers that are no longer members."""
        members = self._members()
        self._found = {member: found for member, found in self._found.items() if member in members}
