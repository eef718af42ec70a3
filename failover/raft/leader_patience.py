"""What outlives a leadership: which members did not take over when asked, and how often this one made way.

A member often learns it only when it stops leading.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from failover.ids import MemberId

VAIN_S = 5.0
"""A member that was asked in vain is asked after all others for this long."""
COMMIT_PATIENCE_FIRST_S = 5.0
"""A slow link takes seconds for a full window."""
COMMIT_PATIENCE_MAX_S = 80.0
DISK_PATIENCE_FIRST_S = 2.0
"""A disk that others use, too, takes a second now and then. Players do not feel that, since the others commit
without it; they feel a change of host."""
DISK_PATIENCE_MAX_S = 16.0
DISK_FORGIVEN_S = 600.0
"""After this long without another, a hand-over because of the disk is forgotten."""


class VainAttempts:
    """Which members did not take over lately."""

    def __init__(self) -> None:
        self._until: dict[MemberId, float] = {}

    def add(self, member: MemberId, now: float) -> None:
        """`member` was asked in vain."""
        self._until = {each: until for each, until in self._until.items() if until > now}
        self._until[member] = now + VAIN_S

    def has(self, member: MemberId, now: float) -> bool:
        """Whether `member` was asked in vain lately."""
        return self._until.get(member, -math.inf) > now


class CommitPatience:
    """How long a leader may commit nothing. Doubles each time that it made way, until something is committed."""

    def __init__(self) -> None:
        self.seconds = COMMIT_PATIENCE_FIRST_S

    def made_way(self) -> None:
        """This member stopped leading because nothing was committed."""
        self.seconds = min(2 * self.seconds, COMMIT_PATIENCE_MAX_S)

    def committed(self) -> None:
        """This member committed something again."""
        self.seconds = COMMIT_PATIENCE_FIRST_S


class DiskPatience:
    """How long a write may take before this leader makes way for one with a better disk.

    It doubles each time that this member made way: where all disks are slow, the host would otherwise change with
    every other write.
    """

    def __init__(self, first_s: float) -> None:
        self._first_s = self._seconds = first_s
        self._made_way_at = -math.inf

    def seconds(self, now: float) -> float:
        """The patience of this moment."""
        if now > self._made_way_at + DISK_FORGIVEN_S:
            self._seconds = self._first_s
        return self._seconds

    def made_way(self, now: float) -> None:
        """This member handed over because of its disk."""
        self._seconds, self._made_way_at = min(2 * self.seconds(now), DISK_PATIENCE_MAX_S), now
