"""Compares the members' game states, so that players can see that the states match.

All members hash their game state at the same log indexes. Each member broadcasts its hash, which is called a
digest. The display then shows a line such as `9c1e77a0 on 3 of 3`, which means that all three members computed the
digest 9c1e77a0.

Digests are sent as unreliable messages. A lost message is harmless, because each member broadcasts once per
second.

This comparison is only for display. The library runs its own check, and emits `StateDiverged` on a mismatch.
"""

import struct
from collections import deque

from demo_game.table.machine import DIGEST_EVERY, Applied, Observer, digest_of

KIND = b"d"
"""First byte of a digest message, which distinguishes it from other unreliable messages."""
DIGESTS_KEPT = 16
"""Number of this member's recent digests that are kept for comparison with other members' digests.

A member that lags behind the oldest kept digest is left out of the comparison until it catches up.
"""
DIGEST_BYTES_SHOWN = 4
"""Number of digest bytes that are displayed."""
BROADCAST_INTERVAL_S = 1.0
FRESH_S = 4.0
"""Maximum age, in seconds, of another member's digest. An older digest is left out of the comparison."""
_BODY = struct.Struct(">cQ16s")


class Agreement(Observer):
    """Collects every member's hash of the game state, and counts the members that agree with this one.

    Several methods take the current time as `now`. Use the same clock for all of those calls. The summaries
    can be read from any thread.
    """

    def __init__(self) -> None:
        self._own: deque[tuple[int, bytes]] = deque(maxlen=DIGESTS_KEPT)
        self._others: dict[bytes, tuple[float, int, bytes]] = {}

    def applied(self, entry: Applied) -> None:
        """Record the state digest after every `DIGEST_EVERY`-th log entry."""
        if entry.context.index % DIGEST_EVERY == 0:
            self.record(entry.context.index, digest_of(entry.after))

    def record(self, index: int, digest: bytes) -> None:
        """Record this member's state digest at a log index."""
        self._own.append((index, digest))

    def outgoing_message(self) -> bytes | None:
        """Return a message with this member's latest hash of the game state, or None if there is no hash yet."""
        return _BODY.pack(KIND, *self._own[-1]) if self._own else None

    def receive_untrusted(self, member: bytes, body: bytes, now: float) -> None:
        """Record a digest message from another member. Other kinds of unreliable messages are ignored."""
        if len(body) == _BODY.size and body[:1] == KIND:
            _, index, digest = _BODY.unpack(body)
            self._others[member] = (now, index, digest)

    def summary(self, now: float) -> tuple[str, int, int]:
        """Return (digest, number of members that agree, number of members compared).

        Both counts include this member. The digest is this member's hash of the game state, shortened to 8 hex
        digits. The method picks the latest hash that can be compared with another member's. If no hash can be
        compared, it picks this member's latest hash.

        Returns ("", 0, 0) until this member has computed its first hash.
        """
        own = dict(tuple(self._own))
        if not own:
            return "", 0, 0
        recent = [(index, digest) for at, index, digest in tuple(self._others.values()) if now - at <= FRESH_S]
        comparable = [index for index, _ in recent if index in own]
        index = max(comparable, default=max(own))
        compared = [digest for other, digest in recent if other in own]
        agree = 1 + sum(own[other] == digest for other, digest in recent if other in own)
        return own[index][:DIGEST_BYTES_SHOWN].hex(), agree, 1 + len(compared)

    def summary_text(self, now: float) -> str:
        """Return the summary for display, or "" if there is no digest yet.

        For example, `9c1e77a0 on 3 of 3` means that all three members that were compared agree on the state.
        """
        digest, agree, count = self.summary(now)
        return f"{digest} on {agree} of {count}" if digest else ""
