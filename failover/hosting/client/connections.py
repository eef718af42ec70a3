"""Follows a client's connections to one server, to tell whether the client has exited because it lost one.

A server closes many connections as a matter of course: a download of the map, or each HTTP request. Only the end
of a *session* matters, which is a connection that has lasted or has carried several requests. Even that does not
if the client has played on over another session.
"""

import math
from collections import deque
from dataclasses import dataclass

import trio

from failover.hosting.carrier.pipe import Pipe

SESSION_S = 2.0
REACTION_S = 2.0
"""How soon a client that exits because of a lost connection closes its other ones."""
SESSIONS_KEPT = 64


@dataclass(frozen=True)
class _Ended:
    opened_at: float
    ended_at: float
    is_dropped: bool
    """Whether the server has closed it first."""


class Connections:
    """Belongs to one run of the client, and to one server."""

    def __init__(self) -> None:
        self._opened_at: dict[Pipe, float] = {}
        """The connections that neither side has closed."""
        self._sessions: deque[_Ended] = deque(maxlen=SESSIONS_KEPT)
        self._brief_drops = 0
        self._is_latest_dropped = False
        self._is_latest_answered = True
        self._has_had_answers = False
        """Whether a brief connection has ended after the server's answer, as each of HTTP's should."""
        self._ended_at = -math.inf

    @property
    def has_open(self) -> bool:
        return bool(self._opened_at)

    @property
    def left_at(self) -> float:
        """When the last connection ended, or minus infinity if any is open, or there has been none."""
        return -math.inf if self.has_open else self._ended_at

    def add(self, pipe: Pipe) -> None:
        """Follow a connection that the server has accepted."""
        self._opened_at[pipe] = trio.current_time()
        pipe.on_end = lambda: self._on_end(pipe)
        if pipe.has_peer_closed_first:
            self._on_end(pipe)

    def has_lost_one(self, exited_at: float) -> bool:
        """Return whether the server may have caused the client's exit by closing a connection."""
        if not self._sessions:  # a client that connects for each request has many drops
            is_unusual = self._brief_drops == 1 or (self._has_had_answers and not self._is_latest_answered)
            return self._is_latest_dropped and is_unusual
        drop_times = [each.ended_at for each in self._sessions if each.is_dropped]
        dropped_at = max(drop_times, default=-math.inf)
        if len(drop_times) > 1 and exited_at > dropped_at + REACTION_S:  # as when HTTP's keep-alive times out
            return False
        return not any(
            each.opened_at >= dropped_at or each.ended_at > dropped_at + REACTION_S for each in self._sessions
        )

    def _on_end(self, pipe: Pipe) -> None:
        opened_at = self._opened_at.pop(pipe, None)
        if opened_at is None:
            return
        now = self._ended_at = trio.current_time()
        self._is_latest_dropped = pipe.has_peer_closed_first
        self._is_latest_answered = pipe.is_answered
        if pipe.request_count > 1 or now >= opened_at + SESSION_S:
            self._sessions.append(_Ended(opened_at, now, pipe.has_peer_closed_first))
        else:
            self._brief_drops += pipe.has_peer_closed_first
            self._has_had_answers |= pipe.is_answered
