"""Logs the events of one game for the `failover witness` command, one line per event.

Member names come from untrusted peers. They are safe to print, because the library has already replaced any
terminal control characters in them.

Output is rate-limited so that it cannot fill up a server's system journal, which other programs also need.
"""

from collections.abc import Callable
from typing import NoReturn

import trio

import failover
from failover.ids import MemberId, short
from failover.net.rate_limit import TokenBucket

LINES_PER_S, LINES_BURST = 0.5, 30.0
POLL_INTERVAL_S = 1.0
"""How often the witness's status is checked for storage errors and for a change of its vote."""


class GameLog:
    """A rate-limited log of one game's events.

    Args:
        output: Called with each line of output.
        clock: Returns the current time in seconds.
        is_brief: Whether to leave out the events that concern only the other members.
    """

    def __init__(self, output: Callable[[str], None], clock: Callable[[], float], is_brief: bool = False) -> None:
        self._is_brief = is_brief
        self._output = output
        self._clock = clock
        self._lines = TokenBucket(LINES_PER_S, LINES_BURST, clock())
        self._suppressed = 0
        self._last = ""
        self._names: dict[MemberId, str] = {}
        self._witness: failover.Witness

    def write(self, line: str) -> None:
        """Write a line, unless it repeats the previous line or exceeds the rate limit."""
        if line == self._last:
            return
        if not self._lines.take(self._clock()):
            self._suppressed += 1
            return
        if self._suppressed:
            self._output(f"({self._suppressed} lines suppressed)")
            self._suppressed = 0
        self._last = line
        self._output(line)

    def opened(self, witness: failover.Witness, *, has_joined: bool) -> None:
        """Log that the witness has joined or resumed a game, with its port and the other members."""
        self._witness = witness
        if self._is_brief:
            return
        self._learn_names()
        others = ", ".join(sorted(name for member, name in self._names.items() if member != witness.id))
        how = "joined" if has_joined else "resumed"
        self.write(f"{how}; listening on UDP port {witness.address.port}; other members: {others or 'unknown'}")

    def on_event(self, event: failover.Event) -> None:
        """Log one of the witness's events."""
        if self._is_brief and not isinstance(event, failover.Rejoined):
            return
        self._learn_names()
        if line := self._line(event):
            self.write(line)

    async def watch(self, witness: failover.Witness) -> NoReturn:
        """Log storage errors, and whether the witness votes, whenever either changes."""
        error, votes = "", False
        while True:
            status = witness.status()
            if status.storage_error != error:
                error = status.storage_error
                self.write(f"storage error: {error}" if error else "storage recovered")
            if any(each.votes for each in status.members if each.member == witness.id) != votes:
                votes = not votes
                self.write(_describe_vote(status, votes))
            await trio.sleep(POLL_INTERVAL_S)

    def _line(self, event: failover.Event) -> str:
        match event:
            case failover.HostChanged():
                return f"{self._name(event.host)} is now the host"
            case failover.QuorumLost():
                missing = f" for {', '.join(event.missing)}" if event.missing else ""
                return f"quorum lost: {event.reachable} of {event.voters} voters reachable; waiting{missing}"
            case failover.QuorumRegained():
                return "quorum regained"
            case failover.MemberJoined():
                return f"{self._name(event.member)} joined"
            case failover.MemberLeft() if event.member != self._witness.id:
                return f"{self._name(event.member)} left permanently"
            case failover.Rejoined():
                return "rejoined the game that a player continued alone"
        return ""

    def _learn_names(self) -> None:
        """Refresh the cache of member names.

        The cache also keeps the names of the 8 members that left most recently, so that log lines can still refer
        to them by name.
        """
        known = {info.member: info.name or short(info.member) for info in self._witness.status().members}
        gone = {member: name for member, name in self._names.items() if member not in known}
        self._names = dict(list(gone.items())[-8:]) | known

    def _name(self, member: MemberId) -> str:
        return self._names.get(member, short(member))


def _describe_vote(status: failover.Status, votes: bool) -> str:
    *others, last = sorted(each.name for each in status.members if each.kind == "voter") or ["the players"]
    players = f"{', '.join(others)} and {last}" if others else last
    if votes:
        return f"Voting as a witness for {players}. If one of them crashes, the game continues."
    return f"Standing by: {players} can play without this witness's vote right now."
