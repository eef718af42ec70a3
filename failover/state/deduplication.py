"""Two tables that prevent a retried request from being applied twice.

Both tables are part of the replicated state.

`ClientSessions` detects retries within a session, which lasts until the member's process restarts. Each member
numbers its requests, and acknowledges the replies that it has received. The table caches each reply until the
reply is acknowledged.

A retry of an applied request gets the cached reply. If the member has already acknowledged that reply, the retry
is ignored. Requests from an earlier session are ignored too. The design follows section 6.3 of the Raft
dissertation, except that sessions do not expire.

`IdempotencyTable` detects retries even after the sender has restarted, but only for requests that carry an
idempotency key.
"""

import hashlib
from collections.abc import Iterable
from dataclasses import field
from enum import Enum

from failover.ids import MemberId, immutable, mutable
from failover.state.log_records import Caller, IdempotencyKey

OUTSTANDING_MAX = 64
"""The maximum number of requests that one member may have in flight."""
WINDOW = 2 * OUTSTANDING_MAX
"""The size of the sliding window of request numbers that are accepted from one member.

The window starts at the oldest request whose reply the member has not acknowledged. Only replies within the window
are cached. A reply is at most 64 KiB, so one member's cached replies take at most 8 MiB.
"""


@mutable
class _Session:
    session: int
    answered_below: int = 1
    replies: dict[int, bytes] = field(default_factory=dict)


class ClientSessions:
    """Detects retried requests, so that each request is applied only once.

    A session is one run of a member's process. The table tracks each member's latest session, and caches the
    replies that the member has not yet acknowledged in that session.
    """

    def __init__(self) -> None:
        self._sessions: dict[MemberId, _Session] = {}

    def is_new(self, caller: Caller) -> bool:
        """Return whether the request identified by `caller` should be applied.

        The result is False for a duplicate. It is also False if the request's number lies beyond the accepted
        range (see `WINDOW`).
        """
        session = self._sessions.get(caller.member)
        if session is None or caller.session > session.session:
            return True
        if caller.session < session.session or caller.number < session.answered_below:
            return False
        # The window of accepted request numbers starts at `answered_below`. The table's copy of that value can be
        # out of date, because refused and abandoned requests never reach the log to update it. This request
        # carries its own copy, so use the higher of the two values.
        below = max(session.answered_below, caller.answered_below)
        return caller.number not in session.replies and caller.number < below + WINDOW

    def reply(self, caller: Caller) -> bytes | None:
        """Return the request's cached reply, or None if it was not applied or its reply has been discarded."""
        session = self._sessions.get(caller.member)
        if session is None or session.session != caller.session:
            return None
        return session.replies.get(caller.number)

    def add(self, caller: Caller, reply: bytes) -> None:
        """Cache the reply to a request that was just applied.

        The request also says which earlier replies its sender no longer needs. Those replies are discarded.
        """
        session = self._sessions.get(caller.member)
        if session is None or session.session < caller.session:
            session = self._sessions[caller.member] = _Session(caller.session)
        session.replies[caller.number] = reply
        if caller.answered_below > session.answered_below:
            session.answered_below = caller.answered_below
            for number in [n for n in session.replies if n < session.answered_below]:
                del session.replies[number]

    def newest_session(self, member: MemberId) -> int:
        """Return the session number of the last applied request from `member`, or 0 if there is none."""
        session = self._sessions.get(member)
        return session.session if session is not None else 0

    def forget(self, member: MemberId) -> None:
        """Discard the session of a member that has left. This is safe because member ids are never reused."""
        self._sessions.pop(member, None)

    def session_of(self, member: MemberId) -> int:
        """Return the session of a member's latest request, or 0 if it has sent none."""
        return self._sessions[member].session if member in self._sessions else 0

    def dump(self) -> list[object]:
        """Return the table as plain values in a deterministic order, for a snapshot."""
        return [
            [member, s.session, s.answered_below, [[n, s.replies[n]] for n in sorted(s.replies)]]
            for member, s in sorted(self._sessions.items())
        ]

    def load(
        self, rows: Iterable[tuple[MemberId, int, int, Iterable[tuple[int, bytes]]]], *, with_replies: bool = True
    ) -> None:
        """Replace the table with the output of `dump`.

        If `with_replies` is false, the request numbers are loaded but the cached replies are dropped. This option
        is for a witness, which only votes and never answers requests.
        """
        self._sessions = {
            member: _Session(session, below, {n: reply if with_replies else b"" for n, reply in replies})
            for member, session, below, replies in rows
        }


KEYS_MAX = 256
"""The maximum number of idempotency keys that are remembered for each member.

After a restart, a member might retry the requests that it had in flight, so the table must still hold their keys.
There are at most `OUTSTANDING_MAX` such requests, and this limit is four times that number.
"""
KEPT_BYTES_MAX = 4 * 1024 * 1024
"""The maximum size of the whole idempotency table, in bytes.

The size includes the keys and cached replies of all members, plus a fixed overhead per entry.
"""
_ENTRY_OVERHEAD = 200
"""The approximate memory overhead of one table entry, in bytes."""


class KeyStatus(Enum):
    """The result of looking up an idempotency key."""

    NEW = "new"
    """The key has not been used, so the request may be applied."""
    DONE = "done"
    """The request was applied, and its reply is cached."""
    MISUSED = "misused"
    """The key was already used for a request with a different body."""
    UNKNOWN = "unknown"
    """The key is so old that the table cannot tell whether its request was applied.

    A key is too old if the table has already evicted that key, or a newer key from the same member.
    """


@immutable
class _CachedReply:
    body_digest: bytes
    """A hash of the request's body, used to detect that the same key is reused for a different request."""
    reply: bytes


@mutable
class _Keys:
    """One member's idempotency keys and cached replies."""

    max_evicted: bytes = b""
    """The greatest idempotency key that has been evicted from the table. Every key in `kept` is greater."""
    kept: dict[bytes, _CachedReply] = field(default_factory=dict)
    size: int = 0

    def add(self, key: bytes, kept: _CachedReply) -> int:
        """Cache a reply under an idempotency key, and return the number of bytes by which `size` grew."""
        self.kept[key] = kept
        self.size += (size := _size(key, kept))
        return size

    def evict(self) -> int:
        """Evict the smallest (oldest) idempotency key with its cached reply, and return the bytes freed."""
        self.max_evicted = min(self.kept)
        size = _size(self.max_evicted, self.kept.pop(self.max_evicted))
        self.size -= size
        return size


def digest_of(body: bytes) -> bytes:
    """Hash a request body, so that the reuse of an idempotency key for a different request can be detected."""
    return hashlib.blake2s(body, digest_size=16).digest()


class IdempotencyTable:
    """A bounded cache of the replies to requests that have idempotency keys.

    The replies stay cached even if the requesting member restarts.

    Each member generates its keys in increasing order (see `Member.new_key`). The table evicts a member's smallest
    key first, and remembers the greatest key that it has evicted. A key that is not in the table is handled as
    follows:

    - If the key is greater than every evicted key, it must be new. Its request is applied.
    - Otherwise, the key might have been used and then evicted. To be safe, its request is not applied.

    Ordered keys thus ensure that even a very late retry is not applied twice. RIFL (SOSP 2015) uses the same
    technique. Payment APIs, by contrast, forget a key after a fixed time and then treat a retry as a new request.
    """

    def __init__(self) -> None:
        self._members: dict[MemberId, _Keys] = {}
        self._size = 0

    @property
    def size(self) -> int:
        """The approximate size of the table, in bytes."""
        return self._size

    def status(self, member: MemberId, idempotency_key: IdempotencyKey) -> KeyStatus:
        """Look up one of `member`'s idempotency keys. See `KeyStatus` for the possible results."""
        keys = self._members.get(member)
        if keys is None:
            return KeyStatus.NEW
        kept = keys.kept.get(idempotency_key.key)
        if kept is not None:
            return KeyStatus.DONE if kept.body_digest == idempotency_key.asked else KeyStatus.MISUSED
        return KeyStatus.NEW if idempotency_key.key > keys.max_evicted else KeyStatus.UNKNOWN

    def reply(self, member: MemberId, key: bytes) -> bytes:
        """Return the cached reply for an idempotency key. The key's status must be `KeyStatus.DONE`."""
        return self._members[member].kept[key].reply

    def add(self, member: MemberId, idempotency_key: IdempotencyKey, reply: bytes) -> None:
        """Cache the reply to a newly applied request, and evict old idempotency keys if a limit is exceeded.

        While the table is too large, this method finds the member that uses the most space, and evicts that
        member's oldest key. A member that floods the table therefore cannot push out the keys of other members.
        """
        keys = self._members.setdefault(member, _Keys())
        self._size += keys.add(idempotency_key.key, _CachedReply(idempotency_key.asked, reply))
        if len(keys.kept) > KEYS_MAX:
            self._size -= keys.evict()
        while self._size > KEPT_BYTES_MAX:
            _, largest = max(self._members.items(), key=lambda item: (item[1].size, item[0]))
            self._size -= largest.evict()

    def forget(self, member: MemberId) -> None:
        """Discard the idempotency keys of a member that has left. This is safe because ids are never reused."""
        keys = self._members.pop(member, None)
        if keys is not None:
            self._size -= keys.size

    def dump(self) -> list[object]:
        """Return the table as plain values in a deterministic order, for a snapshot."""
        return [
            [
                member,
                keys.max_evicted,
                [[key, kept.body_digest, kept.reply] for key, kept in sorted(keys.kept.items())],
            ]
            for member, keys in sorted(self._members.items())
        ]

    def load(self, rows: Iterable[tuple[MemberId, bytes, Iterable[tuple[bytes, bytes, bytes]]]]) -> None:
        """Replace the table with the output of `dump`."""
        self._members, self._size = {}, 0
        for member, max_evicted, entries in rows:
            keys = self._members[member] = _Keys(max_evicted)
            for key, body_digest, reply in entries:
                self._size += keys.add(key, _CachedReply(body_digest, reply))


def _size(key: bytes, kept: _CachedReply) -> int:
    return _ENTRY_OVERHEAD + len(key) + len(kept.body_digest) + len(kept.reply)
