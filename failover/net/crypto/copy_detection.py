"""Detects that a member is running from a copy or an old backup of its storage.

Each run of a member's process is called an *incarnation*. It has a number, which increases with every run, and a
*seal*. The seal is a random nonce plus a MAC that is computed with the member's private key. The number alone is
not unique, because a restored backup can reuse a number if the system clock has not advanced. The nonce tells two
such runs apart.

Each member stores the newest incarnation that it has seen of every peer. If a peer later turns out to have no
record of that incarnation, the member sends the number and the seal back to the peer. The peer verifies the seal
with its own private key. A valid seal proves that the peer has also run from another copy of its storage. No other
member can forge a seal, so a malicious member cannot cause a false alarm.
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
"""The maximum number of peers for which `CopyDetector` remembers the latest process run.

When the limit is exceeded, the least recently updated entry is evicted.
"""


@immutable
class SealedIncarnation:
    """Identifies one run of a member's process, and proves to that member that the run took place.

    The proof, `seal`, is a random nonce plus a MAC that only that member can compute.
    """

    incarnation: int
    """A number that increases with each start of the member's process, or 0 if no start is known."""
    seal: bytes


NO_INCARNATION = SealedIncarnation(0, bytes(SEAL_SIZE))


def seal_incarnation(private_key: bytes, incarnation: int, nonce: bytes) -> SealedIncarnation:
    """Return the run number `incarnation` together with a proof that this member issued it.

    The proof is `nonce` followed by a MAC of the number and the nonce. Only the owner of `private_key` can compute
    the MAC.
    """
    packed = incarnation.to_bytes(8, "little") + nonce
    mac = blake2s(packed, key=private_key, person=b"fo run 1", digest_size=MAC_SIZE).digest()
    return SealedIncarnation(incarnation, nonce + mac)


class CopyDetector:
    """Detects that a member's storage is a copy or a restored backup.

    Each run of a member's process is called an incarnation. The detector holds this member's current incarnation
    and the newest known incarnation of each peer.

    Args:
        private_key: This member's private key.
        own: This member's current incarnation.
        previous: The number of this member's previous incarnation according to its storage, or 0 for none.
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
        """For each peer, the latest run of its process that has completed a handshake with this member.

        This table is saved to storage. A peer that runs from a copy is therefore detected even after this member
        restarts.
        """
        self.later: SealedIncarnation | None = None
        """A run of this member's process that a peer has seen but that the local storage has no record of.

        The value is normally None. Any other value proves that the local storage is a copy or a backup. This
        process must then stop, because peers that have seen the other run refuse its connections.
        """
        self.on_met: Callable[[], None] = lambda: None
        """Called whenever the `met` table changes, so that the table can be saved to storage."""
        self.on_later: Callable[[], None] = lambda: None
        """Called when a peer has proved that this member's storage is a copy or a backup (see `later`)."""
        self._private_key = private_key
        self._previous = previous
        self._counters = counters

    def of(self, member: MemberId) -> SealedIncarnation:
        """Return the latest known run of `member`'s process, or `NO_INCARNATION` if none is known."""
        return self.met.get(member, NO_INCARNATION)

    def record_incarnation(self, member: MemberId, sealed: SealedIncarnation) -> None:
        """Record `sealed` as the latest run of `member`'s process, unless a newer run is already known.

        The caller must have authenticated the run through a handshake.
        """
        if sealed.incarnation > self.of(member).incarnation:
            self.met.pop(member, None)
            self.met[member] = sealed
            if len(self.met) > KNOWN_PEERS_MAX:
                del self.met[next(iter(self.met))]
            self.on_met()

    def on_own_incarnation_reported(self, sealed: SealedIncarnation) -> None:
        """Handle a peer's claim that this member's storage is a copy.

        As evidence, the peer sends `sealed`, a run of this member's process that it has seen. The peer is not
        trusted, so the evidence must pass two checks.

        First, its MAC must be valid under this member's own key. Second, the run must be unknown to the local
        storage. The storage accounts for the current run, and for all numbers up to that of the previous run. Any
        other run must have started from another copy of the storage.
        """
        is_foreign = sealed.incarnation > self._previous and sealed != self.own
        proof = seal_incarnation(self._private_key, sealed.incarnation, sealed.seal[:NONCE_SIZE])
        if not (is_foreign and hmac.compare_digest(sealed.seal, proof.seal)):
            self._counters["response: later run without proof"] += 1
        elif self.later is None:
            self.later = sealed
            self.on_later()
