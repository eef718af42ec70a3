"""Detects that a member was started from a copy or an old backup of its storage file.

A run of a member's process, from start to exit, is called an *incarnation*. Two values identify a run:

- A number, which increases with every run. It is computed from the system clock and from the previous number in
  the storage file. If a backup is restored and the clock has not advanced, two runs can get the same number.
- A *seal*, which is a random nonce plus a MAC made with the member's private key. The nonce distinguishes two runs
  that have the same number.

Suppose that member A has completed a handshake with member B, and is later restored from an older backup:

1. B has stored the number and the seal of A's latest run.
2. In the next handshake, A reports the number of the last run in which it met B, as recorded in the backup. B
   knows of a later run, so B sends the number and the seal of that later run to A.
3. A verifies the seal with its own private key. A valid seal proves that the later run took place. A's storage
   file has no record of the run, so the file must be out of date.

Only A can create its seals, so a malicious B cannot cause a false alarm.

Step 2 does not report the previous run, because one start without B would then erase the evidence. If A crashed
before it stored its meeting with B, it finds the later run in its own `RunHistory`, and reports that one instead.
"""

import hmac
from collections import Counter
from collections.abc import Callable, Mapping
from hashlib import blake2s

from failover.ids import MemberId, immutable, mutable

NONCE_SIZE, MAC_SIZE = 8, 16
SEAL_SIZE = NONCE_SIZE + MAC_SIZE
KNOWN_PEERS_MAX = 256
"""The maximum number of peers that `CopyDetector` keeps track of.

When the limit is exceeded, the detector forgets the peer whose entry was updated least recently.
"""
RUNS_MAX = 256
"""A backup goes undetected if it is started this often before it meets a peer."""


@immutable
class SealedIncarnation:
    """Identifies one run of a member's process, from start to exit.

    `seal` is a random nonce plus a MAC that only the member itself can compute. Peers store this object and can
    later send it back to the member. A valid MAC then proves to the member that the peer did not invent the run.
    """

    incarnation: int
    """A number that increases with each start of the member's process, or 0 if no start is known."""
    seal: bytes


NO_INCARNATION = SealedIncarnation(0, bytes(SEAL_SIZE))


def seal_incarnation(private_key: bytes, incarnation: int, nonce: bytes) -> SealedIncarnation:
    """Return an unforgeable identifier for one run of this member's process.

    `incarnation` is a number that increases each time the process starts. The result contains that number,
    `nonce`, and a MAC of both. The MAC is made with `private_key`, so no other member can forge it.
    """
    packed = incarnation.to_bytes(8, "little") + nonce
    mac = blake2s(packed, key=private_key, person=b"fo run 1", digest_size=MAC_SIZE).digest()
    return SealedIncarnation(incarnation, nonce + mac)


@mutable
class RunHistory:
    """What a storage file records about its member's own runs."""

    runs: list[int]
    """The numbers of the latest runs, oldest first. The last two are the previous run, or 0, and this one."""
    seen_by: dict[MemberId, int]
    """The latest run in which each peer has completed a handshake, least recently updated first."""


class CopyDetector:
    """Detects that a member's storage file is a copy or a restored backup.

    A run lasts from the start of a member's process to its exit. Members remember each other's latest runs. If a
    peer has seen a run that the member's storage file has no record of, the file must be a copy.

    Args:
        private_key: This member's private key.
        own: Identifies this member's current run.
        history: This member's runs, according to its storage file.
        met: The latest known run of each peer, as loaded from this member's storage file.
        counters: Counts the dropped datagrams, by reason.
    """

    def __init__(
        self,
        private_key: bytes,
        own: SealedIncarnation,
        history: RunHistory,
        met: Mapping[MemberId, SealedIncarnation],
        counters: Counter[str],
    ) -> None:
        self.own = own
        self.history = history
        self.met = dict(met)
        """Identifies the process that each peer was running at its latest handshake with this member.

        This table is saved to storage. This member can therefore detect that a peer uses copied storage, even if
        this member has restarted in the meantime.
        """
        self.later: SealedIncarnation | None = None
        """Proof that this member's storage file is an outdated copy. Normally None.

        The proof comes from a peer. It identifies a run of this member's process that the local storage has no
        record of. Once the proof has arrived, this process must stop. Any peer that has seen the other run would
        refuse to connect to this process.
        """
        self.on_met: Callable[[], None] = lambda: None
        """Called when `met` or `history` has changed, so that both can be saved."""
        self.on_later: Callable[[], None] = lambda: None
        """Called when a peer has proved that this member's storage is a copy or a backup.

        The proof is stored in the attribute `later`.
        """
        self._private_key = private_key
        self._counters = counters

    def of(self, member: MemberId) -> SealedIncarnation:
        """Return the latest known run of `member`'s process, or `NO_INCARNATION` if none is known."""
        return self.met.get(member, NO_INCARNATION)

    def previous_for(self, member: MemberId) -> int:
        """Return the run to report to `member` as the previous one: the latest earlier run that it has seen."""
        previous = self.history.runs[-2]
        return min(self.history.seen_by.get(member, previous), previous)

    def has_missed_previous(self, member: MemberId) -> bool:
        """Return whether `member` has seen earlier runs, but no record shows that it has seen the previous one."""
        return self.previous_for(member) < self.history.runs[-2]

    def record_seen_by(self, member: MemberId, incarnation: int) -> None:
        """Record that `member` knows of one of this member's runs."""
        seen_by = self.history.seen_by
        if incarnation > seen_by.get(member, 0):
            seen_by.pop(member, None)
            seen_by[member] = incarnation
            if len(seen_by) > KNOWN_PEERS_MAX:
                del seen_by[next(iter(seen_by))]
            self.on_met()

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

    def on_own_incarnation_reported(self, member: MemberId, sealed: SealedIncarnation) -> None:
        """Handle a peer's claim that this member's storage is a copy.

        The peer claims to have seen another run of this member's process, which the argument `sealed` identifies.
        The peer is not trusted, so the claim must pass two checks:

        1. The MAC in `sealed` must have been made with this member's private key.
        2. The run must be unknown to the local storage. That is, it must be missing from the history, but not
           older than that, and it must not be the current run.

        A run that passes both checks must have used another copy of the storage.
        """
        earlier = self.history.runs[:-1]
        is_earlier = sealed.incarnation < earlier[0] or sealed.incarnation in earlier
        if is_earlier:
            self.record_seen_by(member, sealed.incarnation)
        is_foreign = not is_earlier and sealed != self.own
        proof = seal_incarnation(self._private_key, sealed.incarnation, sealed.seal[:NONCE_SIZE])
        if not (is_foreign and hmac.compare_digest(sealed.seal, proof.seal)):
            self._counters["response: later run without proof"] += 1
        elif self.later is None:
            self.later = sealed
            self.on_later()
