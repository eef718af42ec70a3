"""Detects that a member is running from a copy or an old backup of its storage.

Each start of a member's process is an *incarnation*, with an increasing number and a *seal*. The seal is a random
nonce plus a MAC under the member's private key. The nonce is needed because a restored backup can reuse an
incarnation number if the clock has stalled.

Peers cannot verify seals. They store the newest one for each member, and send it back to a process whose storage
does not know that incarnation. The process verifies the seal with its own key, so a malicious peer cannot convince
an honest member that its storage is a copy.
"""

from __future__ import annotations

import hmac
from collections import Counter
from collections.abc import Callable, Mapping
from hashlib import blake2s

from failover.ids import MemberId, immutable

NONCE_SIZE, MAC_SIZE = 8, 16
SEAL_SIZE = NONCE_SIZE + MAC_SIZE
KNOWN_PEERS_MAX = 256
"""The most peers whose latest process start (incarnation) is remembered.

The peer whose entry was updated least recently is evicted first.
"""


@immutable
class SealedIncarnation:
    """Identifies one start of a member's process (an incarnation) by a number and a seal.

    The seal is a random nonce plus a MAC that only that member can compute.
    """

    incarnation: int
    """A number that increases with each start of the member's process, or 0 if no start is known."""
    seal: bytes


NO_INCARNATION = SealedIncarnation(0, bytes(SEAL_SIZE))


def seal_incarnation(private_key: bytes, incarnation: int, nonce: bytes) -> SealedIncarnation:
    """Add a seal (a nonce and a MAC) to `incarnation`, the number that identifies one start of a process.

    Only the owner of `private_key` can compute the MAC.
    """
    packed = incarnation.to_bytes(8, "little") + nonce
    mac = blake2s(packed, key=private_key, person=b"fo run 1", digest_size=MAC_SIZE).digest()
    return SealedIncarnation(incarnation, nonce + mac)


class CopyDetector:
    """Detects copied or restored storage by tracking the process starts (incarnations) of members.

    It holds this member's own incarnation and the newest known incarnation of each peer.

    Args:
        private_key: This member's private key.
        own: This member's current incarnation.
        previous: The number of the previous incarnation according to the storage, or 0 for none.
        met: The newest known incarnation of each peer, as saved before this member last stopped.
        counters: The counters of dropped datagrams, by reason.
    """

    def __init__(
        self,
        private_key: bytes,
        own: SealedIncarnation,
        previous: int,
        met: Mapping[MemberId, SealedIncarnation],
        counters: Counter[str],
    ) -> None:
        self.own = own
        self.met = dict(met)
        """The latest authenticated process start (incarnation) of each peer.

        It is persisted, so that a peer that runs from copied storage is still detected after this member restarts.
        """
        self.later: SealedIncarnation | None = None
        """A process start (incarnation) of this member that a peer reported but the storage has no record of.

        It proves that the storage is a copy or a backup. Peers that know that incarnation refuse this process, so
        the process must stop.
        """
        self.on_met: Callable[[], None] = lambda: None
        """Called when `met`, the table of each peer's latest process start, has changed and should be saved."""
        self.on_later: Callable[[], None] = lambda: None
        """Called when `later` is set, which proves that this member's storage is a copy or a backup."""
        self._private_key = private_key
        self._previous = previous
        self._counters = counters

    def of(self, member: MemberId) -> SealedIncarnation:
        """Return a member's latest known process start, or `NO_INCARNATION` if none is known."""
        return self.met.get(member, NO_INCARNATION)

    def record_incarnation(self, member: MemberId, sealed: SealedIncarnation) -> None:
        """Record an authenticated process start (incarnation) of a member, if it is the newest so far."""
        if sealed.incarnation > self.of(member).incarnation:
            self.met.pop(member, None)
            self.met[member] = sealed
            if len(self.met) > KNOWN_PEERS_MAX:
                del self.met[next(iter(self.met))]
            self.on_met()

    def on_own_incarnation_reported(self, sealed: SealedIncarnation) -> None:
        """Handle a peer's report that it has seen another process start (incarnation) of this member.

        The peer is not trusted. The report counts only if its seal, a MAC under this member's own key, is valid.

        If the storage was never copied, no incarnation is later than the current one, and none lies between the
        previous one and the current one. Incarnations up to the previous one are the storage's own history, and
        are ignored.
        """
        is_foreign = sealed.incarnation > self._previous and sealed != self.own
        proof = seal_incarnation(self._private_key, sealed.incarnation, sealed.seal[:NONCE_SIZE])
        if not (is_foreign and hmac.compare_digest(sealed.seal, proof.seal)):
            self._counters["response: later run without proof"] += 1
        elif self.later is None:
            self.later = sealed
            self.on_later()
