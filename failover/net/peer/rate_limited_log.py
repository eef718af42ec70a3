"""Logs warnings about authenticated peers that send unreadable data, at most once a minute per peer.

Such a peer runs another version of the game, has a bug or is malicious, so the user should know about it.
Unauthenticated senders are never logged, because they could fill the disk.
"""

import logging

from failover.ids import MemberId, short

log = logging.getLogger("failover")

LOG_INTERVAL_S = 60.0
PEERS_MAX = 64
"""In any one minute, warnings are logged for at most this many different peers.

A per-peer limit is not enough, because a joiner can generate any number of identities.
"""
TEXT_SIZE_MAX = 120


class RateLimitedLog:
    """Logs warnings about peers that send unreadable data, at most once a minute for each peer.

    Suppressed warnings are counted.
    """

    __slots__ = ("_peers",)

    def __init__(self) -> None:
        self._peers: dict[MemberId, tuple[float, int]] = {}
        """For each peer, when its next warning may be logged, and how many were suppressed since the last one."""

    def warn(self, peer: MemberId, now: float, what: str) -> None:
        """Log a warning that `peer` sent unreadable data. Each peer causes at most one warning per minute."""
        due_at, left_out = self._peers.pop(peer, (now, 0))
        if now < due_at:
            self._peers[peer] = due_at, left_out + 1
            return
        if len(self._peers) >= PEERS_MAX:
            self._peers = {each: noted for each, noted in self._peers.items() if now < noted[0]}
            if len(self._peers) >= PEERS_MAX:
                return
        self._peers[peer] = now + LOG_INTERVAL_S, 0
        since = f" ({left_out} similar warnings suppressed)" if left_out else ""
        # The description can contain untrusted text from the peer, so truncate it and allow only printable ASCII.
        shown = what.encode("ascii", "backslashreplace").decode()[:TEXT_SIZE_MAX]
        shown = "".join(letter if letter.isprintable() else "?" for letter in shown)
        log.warning("dropped unreadable data from member %s: %s%s", short(peer), shown, since)
