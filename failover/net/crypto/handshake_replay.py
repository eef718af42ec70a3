"""Replay protection for handshake initiations, based on counters rather than on a clock.

Each initiation carries an incarnation number, which increases whenever the peer's process starts, and an attempt
number, which increases with each initiation. The recorded numbers advance only when the peer authenticates them,
with DATA on the new channel or with a RESPONSE. An initiation alone is not enough: an attacker who has stolen our
static key can forge one from any peer (key compromise impersonation), and could lock the real peer out with a
number that the peer will never reach.
"""

from __future__ import annotations

from collections import deque

from failover.net.crypto.copy_detection import NO_INCARNATION, SealedIncarnation

ACCEPTED_MAX = 8
"""How many answered handshake initiations are remembered, so that their replays can be rejected.

This covers the retries that a peer can send during a few slow round trips.
"""


class HandshakeReplayFilter:
    """Rejects replayed and outdated handshake initiations from one peer."""

    __slots__ = ("_accepted", "_before", "attempt", "run")

    def __init__(self, run: SealedIncarnation = NO_INCARNATION) -> None:
        self.run = run
        """The latest start of the peer's process (its incarnation) that the peer has authenticated."""
        self.attempt = 0
        """The highest handshake attempt number that the peer's latest process has authenticated."""
        self._before = (0, 0)
        """The incarnation (process start) number and the highest attempt number of the peer's previous process."""
        self._accepted: deque[tuple[int, int]] = deque(maxlen=ACCEPTED_MAX)

    @property
    def incarnation(self) -> int:
        """The number that identifies the latest authenticated start of the peer's process."""
        return self.run.incarnation

    def is_rolled_back(self, sealed: SealedIncarnation, previous: int) -> bool:
        """Return whether the peer's storage was rolled back or copied.

        That is the case if the peer's process is unaware of one of its own earlier starts (incarnations) that this
        member has seen. A replayed datagram cannot cause a false positive, because it carries an old incarnation
        number.
        """
        if sealed.incarnation == self.incarnation:
            return sealed.seal != self.run.seal
        return sealed.incarnation > self.incarnation > previous

    def check(self, incarnation: int, attempt: int, *, is_at_its_address: bool) -> str | None:
        """Return None if the initiation may be accepted, or else the reason for dropping it.

        An attempt older than the newest authenticated one may be delayed or replayed. It is still answered, which
        is harmless, if a valid mac2 shows that it was sent recently from its source address (`is_at_its_address`).
        """
        if incarnation < self.incarnation:
            return "stale incarnation"
        pair = (incarnation, attempt)
        if pair in self._accepted:
            return "stale attempt"
        if pair <= (self.incarnation, self.attempt) and not is_at_its_address:
            return "stale attempt"
        return None

    def needs_copy_warning(self, sealed: SealedIncarnation, previous: int, attempt: int) -> bool:
        """Return whether the reply to a handshake initiation must warn the peer that its storage is a copy.

        Each initiation gets at most one such warning.
        """
        if (sealed.incarnation, attempt) in self._accepted:
            return False
        return self.is_rolled_back(sealed, previous) or self._is_predecessor_alive(sealed.incarnation, attempt)

    def _is_predecessor_alive(self, incarnation: int, attempt: int) -> bool:
        """Return whether the peer's previous process is still sending, so that two processes share one identity.

        A delayed or replayed initiation can also match, but only once, and no live process can decrypt the reply.
        """
        if incarnation == 0 or incarnation != self._before[0] or attempt <= self._before[1]:
            return False
        self._before = (incarnation, attempt)
        return True

    def record_accepted(self, incarnation: int, attempt: int) -> None:
        """Record that a handshake initiation was answered, so that a replay of it is rejected."""
        self._accepted.append((incarnation, attempt))

    def record_authenticated(self, sealed: SealedIncarnation, attempt: int = 0) -> None:
        """Record the process start (incarnation) and the handshake attempt that the peer has authenticated."""
        if sealed.incarnation > self.incarnation:
            self._before = (self.incarnation, self.attempt)
            self.run, self.attempt = sealed, attempt
        elif sealed.incarnation == self.incarnation:
            self.attempt = max(self.attempt, attempt)
