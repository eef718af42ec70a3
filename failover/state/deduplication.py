"""Deduplication tables that make requests apply exactly once. Both are part of the replicated state.

`ClientSessions` deduplicates retries within one run of a process. Each member numbers its requests and
acknowledges the replies that it has received. A duplicate of an applied request gets the cached reply. A request
that is already acknowledged, or that comes from an earlier run of the process, is ignored. This follows section
6.3 of the Raft dissertation, but discards replies on acknowledgment instead of expiring sessions.

`IdempotencyTable` deduplicates requests that carry a key, even across restarts.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import field
from enum import Enum

from failover.ids import MemberId, immutable, mutable
from failover.state.log_records import Caller, IdempotencyKey

OUTSTANDING_MAX = 64
"""The most requests that one member may have in flight."""
WINDOW = 2 * OUTSTANDING_MAX
"""The deduplication window: how far a request's number may be ahead of its sender's oldest unacknowledged one.

The window also limits the cached replies per member, to 8 MiB if every reply has the maximum size of 64 KiB.
"""


@mutable
class _Session:
    session: int
    answered_below: int = 1
    replies: dict[int, bytes] = field(default_factory=dict)


class ClientSessions:
    """Deduplicates retried requests, by tracking each member's latest session (one run of its process).

    For each session, the table caches the replies that the member has not yet acknowledged.
    """

    def __init__(self) -> None:
        self._sessions: dict[MemberId, _Session] = {}

    def is_new(self, caller: Caller) -> bool:
        """Return whether a request should be applied: it is not a duplicate, and its number is within `WINDOW`."""
        session = self._sessions.get(caller.member)
        if session is None or caller.session > session.session:
            return True
        if caller.session < session.session or caller.number < session.answered_below:
            return False
        # The request may acknowledge more replies than this table has recorded, because refused and abandoned
        # requests never reach the log. Use the higher of the two values.
        below = max(session.answered_below, caller.answered_below)
        return caller.number not in session.replies and caller.number < below + WINDOW

    def reply(self, caller: Caller) -> bytes | None:
        """Return the request's cached reply, or None if it was not applied or its reply has been discarded."""
        session = self._sessions.get(caller.member)
        if session is None or session.session != caller.session:
            return None
        return session.replies.get(caller.number)

    def add(self, caller: Caller, reply: bytes) -> None:
        """Cache the reply to an applied request, and discard the replies that the caller has acknowledged."""
        session = self._sessions.get(caller.member)
        if session is None or session.session < caller.session:
            session = self._sessions[caller.member] = _Session(caller.session)
        session.replies[caller.number] = reply
        if caller.answered_below > session.answered_below:
            session.answered_below = caller.answered_below
            for number in [n for n in session.replies if n < session.answered_below]:
                del session.replies[number]

    def newest_session(self, member: MemberId) -> int:
        """Return the latest session number in which a request from `member` was applied, or 0 if none was."""
        session = self._sessions.get(member)
        return session.session if session is not None else 0

    def forget(self, member: MemberId) -> None:
        """Discard the session of a member that has left. This is safe because member ids are never reused."""
        self._sessions.pop(member, None)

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

        If `with_replies` is false, the request numbers are kept but the cached replies are discarded. A witness
        uses this, because it never replies to requests.
        """
        self._sessions = {
            member: _Session(session, below, {n: reply if with_replies else b"" for n, reply in replies})
            for member, session, below, replies in rows
        }


KEYS_MAX = 256
"""The maximum number of idempotency keys that are remembered for each member.

It is four times the limit on requests in flight, so the keys that a restarted member retries are still known.
"""
KEPT_BYTES_MAX = 4 * 1024 * 1024
"""The size limit of the idempotency table for all members together, including keys, replies and overhead."""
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
    """The key is no greater than a key that was evicted from the table, so its request may have been applied."""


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
        """Cache a reply under an idempotency key, and return the new entry's size in bytes, including overhead."""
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
    """A bounded cache of the replies to requests with idempotency keys. It outlives restarts of the requester.

    Each member's keys increase (see `Member.new_key`). For each member, the table keeps the greatest keys with
    their replies, and remembers the greatest key that it has evicted. An unknown key that is greater than that
    evicted key is certainly new. Any other unknown key may belong to a request that was already applied, so the
    request is not applied. RIFL (SOSP 2015) orders a client's requests for the same reason. In contrast, tables
    that expire keys by time, as payment APIs do, would run an old request twice.
    """

    def __init__(self) -> None:
        self._members: dict[MemberId, _Keys] = {}
        self._size = 0

    @property
    def size(self) -> int:
        """The approximate size of the table, in bytes."""
        return self._size

    def status(self, member: MemberId, idempotency_key: IdempotencyKey) -> KeyStatus:
        """Return whether `member` has used this idempotency key before and, if so, with the same request body."""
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

        When the table as a whole is too large, the member that uses the most space loses its smallest key. A
        member that floods the table therefore evicts only its own keys.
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
