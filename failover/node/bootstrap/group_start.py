"""Which machine founds a group's cluster: pure, like the core.

Each machine supports one other, or itself: that with the smallest id of those that hear it. Whoever a majority
of the group supports at the same moment founds. A machine changes its mind only after it was silent about it for
longer than its last word counts, so two are hardly ever supported by a majority. And if they were, with datagrams
that were held up: all machines count for the majority of either cluster, and each machine is in one, so only one
of them can ever have a host.
"""

from __future__ import annotations

from dataclasses import dataclass

from failover.ids import MemberId
from failover.node.bootstrap.group import Hello

LISTENS_S = 1.0
"""Before it supports anybody, and before it supports another one."""
HERE_S = 1.0
"""Who was heard so lately is here."""
COUNTS_S = 0.5
"""Support counts for so long."""
WAITS_FOR_ALL_S = 2.0
"""With a majority, for the others."""


@dataclass(slots=True)
class _Heard:
    hello: Hello
    at: float


class GroupStart:
    """One machine's view, before it is in a cluster."""

    def __init__(self, me: MemberId, machines: int, now: float) -> None:
        self._me, self._machines = me, machines
        self._heard: dict[MemberId, _Heard] = {}
        self._free_at = now + LISTENS_S
        self._majority_since: float | None = None
        self.supports = b""

    def heard(self, hello: Hello, now: float) -> None:
        """A machine without a cluster is here."""
        if hello.member != self._me:
            self._heard[hello.member] = _Heard(hello, now)

    def hears(self, now: float) -> tuple[MemberId, ...]:
        """The machines without a cluster that were heard lately; at most as many as there are."""
        heard = [member for member, heard in self._heard.items() if now - heard.at <= HERE_S]
        return tuple(sorted(heard)[-self._machines :])

    def others(self, now: float) -> list[Hello]:
        """Those of them that hear this one, too."""
        heard = [self._heard[member].hello for member in self.hears(now)]
        return [hello for hello in heard if self._me in hello.hears]

    def founders(self, now: float) -> list[Hello] | None:
        """Choose; return the others with whom this machine is to found the cluster now, if it is."""
        here = {hello.member: hello for hello in self.others(now)}
        self._choose(here, now)
        supporters = [
            heard.hello
            for heard in self._heard.values()
            if heard.hello.supports == self._me and now - heard.at <= COUNTS_S
        ]
        is_too_many = len(here) + 1 > self._machines  # then two majorities would be possible
        if is_too_many or self.supports != self._me or 2 * (len(supporters) + 1) <= self._machines:
            self._majority_since = None
            return None
        if self._majority_since is None:
            self._majority_since = now
        is_complete = len(supporters) + 1 >= self._machines
        return supporters if is_complete or now - self._majority_since >= WAITS_FOR_ALL_S else None

    def _choose(self, here: dict[MemberId, Hello], now: float) -> None:
        chosen = self.supports
        if chosen:
            yields = chosen != self._me and here.get(MemberId(chosen)) is None
            yields |= chosen in here and here[MemberId(chosen)].supports not in (b"", chosen)
            if yields or min([self._me, *here]) < chosen:
                self.supports, self._free_at = b"", now + LISTENS_S
        elif now >= self._free_at:
            self.supports = min([self._me, *here])
