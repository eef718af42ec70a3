"""Replay protection for handshake initiations, based on counters rather than on a clock.

Each initiation carries two numbers. The *incarnation* increases whenever the peer's process starts, and the
*attempt* increases with each initiation. The filter records the highest numbers from each peer, and rejects
initiations with lower ones.

The filter records the numbers only once the peer has proved that they are genuine. That proof is a RESPONSE, or
DATA on the new channel. An initiation is not proof, because an attacker that has stolen this member's static key
can forge initiations from any peer (key compromise impersonation). If a forged, very high number were recorded,
the real peer would be locked out.
"""

from __future__ import annotations

from collections import deque

from failover.net.crypto.copy_detection import NO_INCARNATION, SealedIncarnation

ACCEPTED_MAX = 8
"""How many recently answered handshake initiations are remembered, in order to reject their replays.

The number is large enough for all the retries that a peer can send within a few slow round trips.
"""


class HandshakeReplayFilter:
    """Rejects replayed and outdated handshake initiations from one peer."""

    __slots__ = ("_accepted", "_before", "attempt", "run")

    def __init__(self, run: SealedIncarnation = NO_INCARNATION) -> None:
        self.run = run
        """The latest run of the peer's process that has completed a handshake with this member."""
        self.attempt = 0
        """The highest attempt number among the completed handshakes of the peer's current process."""
        self._before = (0, 0)
        """The run number (incarnation) of the peer's previous process, and its highest known attempt number."""
        self._accepted: deque[tuple[int, int]] = deque(maxlen=ACCEPTED_MAX)

    @property
    def incarnation(self) -> int:
        """The number of the peer's latest known run. The peer increases it each time its process starts."""
        return self.run.incarnation

    def is_rolled_back(self, sealed: SealedIncarnation, previous: int) -> bool:
        """Return whether the peer's storage was rolled back or copied.

        In a handshake, the peer reports its current run (`sealed`) and the number of its previous run
        (`previous`). If this member has seen a run between those two, the peer's storage has no record of that run
        and must be a copy. The same is true if this member has seen a different run with the current number.

        A replayed datagram cannot cause a false alarm, because it carries an old run number.
        """
        if sealed.incarnation == self.incarnation:
            return sealed.seal != self.run.seal
        return sealed.incarnation > self.incarnation > previous

    def check(self, incarnation: int, attempt: int, *, is_at_its_address: bool) -> str | None:
        """Return None if the initiation may be accepted, or else the reason for dropping it.

        An initiation that is no newer than the last completed handshake could be a replay, so it is normally
        dropped. The exception is when `is_at_its_address` is true. This means that the initiation has a valid
        cookie MAC (mac2), so it was sent recently and its source address is real. Answering such an initiation is
        harmless.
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
        """Return whether an initiation shows that the peer's previous process is still running.

        If so, two processes are using the same identity, and the older one is warned that its storage is a copy.

        A delayed or replayed initiation from a process that has exited can also make this method return True, but
        only once. That is harmless, because only the process that sent the initiation could decrypt the warning.
        """
        if incarnation == 0 or incarnation != self._before[0] or attempt <= self._before[1]:
            return False
        self._before = (incarnation, attempt)
        return True

    def record_accepted(self, incarnation: int, attempt: int) -> None:
        """Record that a handshake initiation was answered, so that a replay of it is rejected."""
        self._accepted.append((incarnation, attempt))

    def record_authenticated(self, sealed: SealedIncarnation, attempt: int = 0) -> None:
        """Record the peer's run (`sealed`) and attempt number after a handshake has proved them genuine."""
        if sealed.incarnation > self.incarnation:
            self._before = (self.incarnation, self.attempt)
            self.run, self.attempt = sealed, attempt
        elif sealed.incarnation == self.incarnation:
            self.attempt = max(self.attempt, attempt)
