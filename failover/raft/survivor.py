"""Decides whether a member may continue as the only voter, after the other of two voters has crashed.

With two voters, every quorum includes both. Each of them therefore holds every committed entry, and no lease
exists without its promise. Either could drop the other from the voters, without losing an entry or overlapping a
host, as long as the other never does the same. Proof that the other's process has ended breaks that symmetry. The
survivor then appends a membership in which it is the only voter, and the crashed member later returns as a
learner.

The proof is the secret in an exit notice. Members exchange the hashes of their secrets in `PeerCommitment`
messages. The following rules make sure that at most one of the two continues:

1. The proof concerns the peer's latest process. It counts only if that process has named this process as its
   partner, and it is discarded on any contact with a later process of the peer.
2. A member names a partner only while its latest membership has exactly those two voters, so it stops as soon as
   it has decided. It commits nothing alone until the decision is on its disk (`Replication.commit_min`).
3. The survivor's latest membership has exactly those two voters. It is not joint, and neither voter is a witness.

Suppose that X continues because Y's first process has ended. A later process of Y could continue only if a process
of X had named it. By rule 1, X had not met it before deciding. By rule 2, X names it only once Y is a voter again,
which requires Y to have stored X's decision and everything since. If X crashes before its decision is on disk, it
has committed nothing alone, and Y may safely continue instead.

The proof never shortens a promise. That is the job of a release (see `lease.py`).
"""

from hashlib import sha256
from typing import Protocol

from failover.ids import MemberId, mutable
from failover.raft.membership import Membership
from failover.raft.messages import PeerCommitment

UNANSWERED_MAX = 8
"""How many heartbeats pass before a member stops sending to a peer that has never sent a `PeerCommitment`.

Such a peer has the feature turned off.
"""


class ExitReader(Protocol):
    """The read-only part of `Survivor`, for use by the `policy` package."""

    # Both are documented in `Survivor`.
    @property
    def exited(self) -> frozenset[MemberId]: ...
    def has_watchdog(self, member: MemberId) -> bool: ...


@mutable
class _Peer:
    """What a member knows about the latest process of one peer."""

    incarnation: int = 0
    digest: bytes | None = None
    """The hash of the process's secret. It is empty without a watchdog, and None until a message has arrived."""
    is_partner: bool = False
    """Whether the process has named this member's process as its partner."""
    sent: tuple[bytes, int] | None = None
    """The digest and the partner in the last message to this process."""
    heartbeats: int = 0
    """The number of heartbeats exchanged since `sent` changed."""


class Survivor:
    """Tracks the processes of the other members, and which of them are proved to have ended."""

    def __init__(self, me: MemberId, incarnation: int) -> None:
        self._me, self.incarnation = me, incarnation
        self._peers: dict[MemberId, _Peer] = {}
        self.exited: frozenset[MemberId] = frozenset()
        """The members whose latest known process has ended."""

    def on_contact(self, member: MemberId, incarnation: int) -> _Peer:
        """Record contact with a process of `member`, and forget any earlier one (rule 1)."""
        if incarnation > self._peer(member).incarnation:
            self._peers[member] = _Peer(incarnation)
            self.exited -= {member}
        return self._peers[member]

    def on_commitment(self, sender: MemberId, message: PeerCommitment) -> None:
        """Store the hash of a peer's secret, unless the message comes from an earlier process."""
        peer = self.on_contact(sender, message.incarnation)
        if message.incarnation == peer.incarnation:
            peer.digest = message.digest
            peer.is_partner |= message.partner_incarnation == self.incarnation

    def on_exit_notice(self, secret: bytes) -> bool:
        """Record the exit that `secret` proves. Return False if it proves none."""
        digest = sha256(secret).digest()
        proved = {member for member, peer in self._peers.items() if peer.digest == digest}
        self.exited |= proved
        return bool(proved)

    def has_watchdog(self, member: MemberId) -> bool:
        """Return whether `member` has this feature, and a watchdog that would report its exit."""
        return member in self._peers and bool(self._peers[member].digest)

    def partner(self, membership: Membership | None) -> MemberId | None:
        """Return the voter whose exit would let this member continue alone, or None if there is none."""
        other = self._other_voter(membership)
        return other if other is not None and self.has_watchdog(other) and self._peers[other].is_partner else None

    def membership_alone(self, membership: Membership | None) -> Membership | None:
        """Return the membership with which this member may now continue as the only voter, if it may."""
        if membership is None or not self.exited or self.partner(membership) not in self.exited:
            return None
        voters = frozenset({self._me})
        return Membership(voters, learners=membership.members - voters, witnesses=membership.witnesses)

    def announcement(
        self, member: MemberId, membership: Membership, digest: bytes, *, is_heartbeat: bool
    ) -> tuple[bytes, int] | None:
        """Return the digest and the partner's incarnation to send to `member` now, or None if nothing is due.

        The message is never acknowledged. It is sent after each change, and again after 1, 2, 4... heartbeats.
        """
        peer = self._peer(member)
        current = digest, peer.incarnation if self._is_named(member, membership) else 0
        if current != peer.sent and (peer.digest is not None or peer.heartbeats < UNANSWERED_MAX):
            peer.sent, peer.heartbeats = current, 0
            return current
        return current if is_heartbeat and self._count_heartbeat(peer) else None

    def _count_heartbeat(self, peer: _Peer) -> bool:
        """Count a heartbeat, and return whether the last message should be repeated."""
        peer.heartbeats += 1
        return peer.heartbeats.bit_count() == 1 and (peer.digest is not None or peer.heartbeats <= UNANSWERED_MAX)

    def _is_named(self, member: MemberId, membership: Membership) -> bool:
        """Return whether this member names `member` as its partner (rule 2)."""
        return self._other_voter(membership) == member

    def _other_voter(self, membership: Membership | None) -> MemberId | None:
        """Return the other voter, if this member is one of exactly two (rule 3)."""
        if membership is None or membership.is_joint or self._me not in membership.voters_that_may_host:
            return None
        others = membership.voters - {self._me}
        return min(others) if len(others) == 1 and not others & membership.witnesses else None

    def _peer(self, member: MemberId) -> _Peer:
        if member not in self._peers:
            self._peers[member] = _Peer()
        return self._peers[member]
