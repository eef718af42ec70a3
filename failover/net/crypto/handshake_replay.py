"""Replay protection for handshake initiations, based on counters rather than on a clock.

Each initiation carries two counters. The *incarnation* counter increases whenever the peer's process starts, and
the *attempt* counter increases with each initiation. `HandshakeReplayFilter` records the highest values from each
peer, and rejects initiations with lower values.

An initiation alone does not prove that its counters are genuine. An attacker that has stolen this member's private
key can impersonate any peer in an initiation (key compromise impersonation). If the filter recorded a very high
forged value, it would reject all later initiations from the real peer. The filter therefore records the values
only after the peer has sent a valid RESPONSE or DATA datagram, which completes the handshake.
"""

from collections import deque

from failover.net.crypto.copy_detection import NO_INCARNATION, SealedIncarnation

ACCEPTED_MAX = 8
"""How many recently answered handshake initiations are remembered, so that replays can be rejected.

On a slow link, a peer may send several initiations before its handshake completes. This number is large enough to
cover all of those retries.
"""


class HandshakeReplayFilter:
    """Rejects replayed and outdated handshake initiations from one peer."""

    __slots__ = ("_accepted", "_before", "attempt", "run")

    def __init__(self, run: SealedIncarnation = NO_INCARNATION) -> None:
        self.run = run
        """Identifies the newest process of the peer that has completed a handshake with this member."""
        self.attempt = 0
        """The highest attempt number with which the peer's current process has completed a handshake.

        A process numbers its handshake initiations in increasing order.
        """
        self._before = (0, 0)
        """The run number of the peer's previous process, and the highest handshake attempt number seen from it.

        An initiation with the same run number and a higher attempt number shows that the previous process is still
        running.
        """
        self._accepted: deque[tuple[int, int]] = deque(maxlen=ACCEPTED_MAX)

    @property
    def incarnation(self) -> int:
        """The number of the peer's latest known run. The peer increases it each time its process starts."""
        return self.run.incarnation

    def is_rolled_back(self, sealed: SealedIncarnation, previous: int) -> bool:
        """Return whether the peer's storage was rolled back or copied.

        The peer numbers the runs of its process in increasing order. In a handshake, it reports its current run
        (`sealed`) and the number of its previous run (`previous`). Its storage must be a copy in either of these
        cases:

        - This member has seen a run whose number lies between the previous number and the current number. The
          peer's storage has no record of that run.
        - This member has seen a different run that also had the current number.

        A replayed handshake cannot cause a false alarm, because it describes either the latest known run or an
        older one.
        """
        if sealed.incarnation == self.incarnation:
            return sealed.seal != self.run.seal
        return sealed.incarnation > self.incarnation > previous

    def check(self, incarnation: int, attempt: int, *, is_at_its_address: bool) -> str | None:
        """Check whether a handshake initiation is a replay. Return the reason for dropping it, or None.

        An initiation is normally dropped unless it is newer than the last completed handshake.

        `is_at_its_address` relaxes this rule for initiations from the peer's current process. The flag means that
        the initiation has a valid cookie MAC (mac2). Such an initiation was sent recently and from a real address,
        so answering it is harmless.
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
        """Return whether a handshake initiation reveals that the peer runs from a copy of its storage.

        If so, the reply must warn the peer. For an initiation that was already answered, the result is False, so a
        replay does not trigger a second warning.
        """
        if (sealed.incarnation, attempt) in self._accepted:
            return False
        return self.is_rolled_back(sealed, previous) or self._is_predecessor_alive(sealed.incarnation, attempt)

    def _is_predecessor_alive(self, incarnation: int, attempt: int) -> bool:
        """Return whether an initiation shows that the peer's previous process is still running.

        If so, two processes are using the same identity. The caller then warns the older process that its storage
        is a copy.

        A false positive is possible if the older process has exited, and one of its initiations is delayed or
        replayed. This happens at most once per initiation. It is harmless, because only the exited process could
        decrypt the warning.
        """
        if incarnation == 0 or incarnation != self._before[0] or attempt <= self._before[1]:
            return False
        self._before = (incarnation, attempt)
        return True

    def record_accepted(self, incarnation: int, attempt: int) -> None:
        """Record that a handshake initiation was answered, so that a replay of it is rejected."""
        self._accepted.append((incarnation, attempt))

    def record_authenticated(self, sealed: SealedIncarnation, attempt: int = 0) -> None:
        """Record the peer's counters from a completed handshake, so that older initiations are rejected.

        `sealed` identifies the peer's current process, and `attempt` is the number of that process's initiation.
        """
        if sealed.incarnation > self.incarnation:
            self._before = (self.incarnation, self.attempt)
            self.run, self.attempt = sealed, attempt
        elif sealed.incarnation == self.incarnation:
            self.attempt = max(self.attempt, attempt)
