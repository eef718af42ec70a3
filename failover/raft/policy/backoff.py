"""Timeouts that grow after a member has failed as leader. They keep their values in later terms."""

import math

from failover.ids import MemberId

FAILED_TRANSFER_S = 5.0
"""For this long after a failed leadership transfer, its target is the last choice as successor."""
COMMIT_TIMEOUT_S = 5.0
COMMIT_TIMEOUT_MAX_S = 80.0
"""The upper limit on the commit timeout: how long a leader may go without committing an entry.

The timeout runs only while there are uncommitted entries. When it expires, the leader steps down and the timeout
doubles. The next commit resets the timeout to `COMMIT_TIMEOUT_S`. That initial value is long, because a slow link
needs seconds to deliver all the entries in flight.
"""
DISK_TIMEOUT_S = 2.0
"""How long a leader's disk write may take before the leader transfers leadership.

On a disk that other programs also use, a write occasionally takes a second. Players do not notice such a delay,
because the other members can commit entries without the leader's disk. Players would notice a host migration, so
the timeout is generous.
"""
DISK_TIMEOUT_MAX_S = 16.0
DISK_TIMEOUT_RESET_S = 600.0


class FailedTransfers:
    """The members that recently failed to take over in a leadership transfer."""

    def __init__(self) -> None:
        self._until: dict[MemberId, float] = {}

    def add(self, member: MemberId, now: float) -> None:
        """Record a failed leadership transfer to `member`."""
        self._until = {each: until for each, until in self._until.items() if until > now}
        self._until[member] = now + FAILED_TRANSFER_S

    def has(self, member: MemberId, now: float) -> bool:
        """Return whether a leadership transfer to `member` failed recently."""
        return self._until.get(member, -math.inf) > now


class DiskTimeout:
    """How long a disk write may take before the leader hands over to a member with a faster disk.

    The timeout doubles with each such handover. Otherwise, a cluster in which all disks are slow would migrate its
    host on every write.
    """

    def __init__(self, least_s: float) -> None:
        self._first_s = self._seconds = max(least_s, DISK_TIMEOUT_S)
        self._backed_off_at = -math.inf

    def seconds(self, now: float) -> float:
        return self._first_s if now > self._backed_off_at + DISK_TIMEOUT_RESET_S else self._seconds

    def back_off(self, now: float) -> None:
        """Double the timeout, after a slow disk has caused a leadership transfer."""
        self._seconds, self._backed_off_at = min(2 * self.seconds(now), DISK_TIMEOUT_MAX_S), now
