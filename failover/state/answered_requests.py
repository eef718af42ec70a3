"""Exactly once: which requests were carried out, and with what reply. Part of the replicated state.

A caller numbers its requests and says up to where it has the answers. A number that was carried out is answered
from here; one that the caller has long had the answer of, or of a process that has since restarted, is not
carried out at all. (The dissertation's 6.3, with acknowledgements in place of a guessed expiry.) What outlives a
process is in `AnsweredKeys`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import field
from enum import Enum

from failover.ids import MemberId, immutable, mutable
from failover.state.log_records import Caller, Mark

OUTSTANDING_MAX = 64
"""A caller has at most this many requests unanswered."""
WINDOW = 2 * OUTSTANDING_MAX
"""Its numbers stay within so many of the oldest unanswered one; the table keeps at most so many replies of it.

With replies of the full 64 KiB that is 8 MiB for each member; all that the table may ever hold."""


@mutable
class _Session:
    session: int
    answered_below: int = 1
    replies: dict[int, bytes] = field(default_factory=dict)


class AnsweredRequests:
    """The answered requests of every member."""

    def __init__(self) -> None:
        self._sessions: dict[MemberId, _Session] = {}

    def is_new(self, caller: Caller) -> bool:
        """Whether the request is to be carried out now."""
        session = self._sessions.get(caller.member)
        if session is None or caller.session > session.session:
            return True
        if caller.session < session.session or caller.number < session.answered_below:
            return False
        # What was refused or given up left no trace here: only the caller knows how far it has come.
        below = max(session.answered_below, caller.answered_below)
        return caller.number not in session.replies and caller.number < below + WINDOW

    def reply(self, caller: Caller) -> bytes | None:
        """The reply that the request got; None if it was not carried out, or is past its horizon."""
        session = self._sessions.get(caller.member)
        if session is None or session.session != caller.session:
            return None
        return session.replies.get(caller.number)

    def add(self, caller: Caller, reply: bytes) -> None:
        """Note that the request was carried out, and forget what the caller has the answer of."""
        session = self._sessions.get(caller.member)
        if session is None or session.session < caller.session:
            session = self._sessions[caller.member] = _Session(caller.session)
        session.replies[caller.number] = reply
        if caller.answered_below > session.answered_below:
            session.answered_below = caller.answered_below
            for number in [n for n in session.replies if n < session.answered_below]:
                del session.replies[number]

    def newest_session(self, member: MemberId) -> int:
        """Of those in which it asked for something; a later one has a higher number. 0: it never did."""
        session = self._sessions.get(member)
        return session.session if session is not None else 0

    def forget(self, member: MemberId) -> None:
        """The member is gone for good: ids are never reused."""
        self._sessions.pop(member, None)

    def dump(self) -> list[object]:
        """The table as plain values, in a fixed order, for the snapshot."""
        return [
            [member, s.session, s.answered_below, [[n, s.replies[n]] for n in sorted(s.replies)]]
            for member, s in sorted(self._sessions.items())
        ]

    def load(
        self, rows: Iterable[tuple[MemberId, int, int, Iterable[tuple[int, bytes]]]], *, with_replies: bool = True
    ) -> None:
        """Replace the table by what `dump` gave. A witness answers nobody: the numbers are all that it needs."""
        self._sessions = {
            member: _Session(session, below, {n: reply if with_replies else b"" for n, reply in replies})
            for member, session, below, replies in rows
        }


KEYS_MAX = 256
"""Of one member: four times what it may have under way, so a restart finds them all."""
KEPT_BYTES_MAX = 4 * 1024 * 1024
"""Of all members together, replies, keys and what surrounds them."""
_AROUND = 200
"""Bytes that Python needs for an entry beside its content."""


class Fate(Enum):
    """What the table knows of a key."""

    NEW = "new"
    """Never carried out: it may be now."""
    DONE = "done"
    """Carried out; the reply is here."""
    MISUSED = "misused"
    """Carried out for a request with another body."""
    UNKNOWN = "unknown"
    """Not above what was forgotten: it may have been carried out."""


@immutable
class _Kept:
    asked: bytes
    reply: bytes


@mutable
class _Keys:
    """Of one member."""

    forgotten: bytes = b""
    """The largest that was forgotten; below all that are kept."""
    kept: dict[bytes, _Kept] = field(default_factory=dict)
    size: int = 0

    def add(self, key: bytes, kept: _Kept) -> int:
        """Keep a reply; returns the bytes that it takes."""
        self.kept[key] = kept
        self.size += (size := _size(key, kept))
        return size

    def drop(self) -> int:
        """Forget the smallest key; returns the bytes that it took."""
        self.forgotten = min(self.kept)
        size = _size(self.forgotten, self.kept.pop(self.forgotten))
        self.size -= size
        return size


def digest_of(body: bytes) -> bytes:
    """What is kept of a request's body, to tell it from another with the same key."""
    return hashlib.blake2s(body, digest_size=16).digest()


class AnsweredKeys:
    """What became of requests that carry a key, also for a requester that has restarted; within its bounds.

    The keys of a member rise (`Member.new_key` makes them so), and the largest are kept with their replies. Of all
    that were forgotten one thing is known: the largest. A key that is not here is new if it is above that one, and
    else nobody can say, so it is never carried out. (RIFL, SOSP 2015, numbers a client's requests for the same
    reason; tables that expire by the clock, as those of payment APIs, run an old key a second time.)
    """

    def __init__(self) -> None:
        self._members: dict[MemberId, _Keys] = {}
        self._size = 0

    @property
    def size(self) -> int:
        """Bytes in all, about."""
        return self._size

    def fate(self, member: MemberId, mark: Mark) -> Fate:
        """What became of the request of `member` that carries this mark."""
        keys = self._members.get(member)
        if keys is None:
            return Fate.NEW
        kept = keys.kept.get(mark.key)
        if kept is not None:
            return Fate.DONE if kept.asked == mark.asked else Fate.MISUSED
        return Fate.NEW if mark.key > keys.forgotten else Fate.UNKNOWN

    def reply(self, member: MemberId, key: bytes) -> bytes:
        """The reply to a request that is done."""
        return self._members[member].kept[key].reply

    def add(self, member: MemberId, mark: Mark, reply: bytes) -> None:
        """Note that a new one was carried out, and forget what is too much.

        Where all replies together are too large, whoever has the most bytes loses its smallest key: a member that
        fills the table pushes out nothing but its own.
        """
        keys = self._members.setdefault(member, _Keys())
        self._size += keys.add(mark.key, _Kept(mark.asked, reply))
        if len(keys.kept) > KEYS_MAX:
            self._size -= keys.drop()
        while self._size > KEPT_BYTES_MAX:
            _, largest = max(self._members.items(), key=lambda item: (item[1].size, item[0]))
            self._size -= largest.drop()

    def forget(self, member: MemberId) -> None:
        """The member is gone for good: ids are never reused."""
        keys = self._members.pop(member, None)
        if keys is not None:
            self._size -= keys.size

    def dump(self) -> list[object]:
        """The table as plain values, in a fixed order, for the snapshot."""
        return [
            [member, keys.forgotten, [[key, kept.asked, kept.reply] for key, kept in sorted(keys.kept.items())]]
            for member, keys in sorted(self._members.items())
        ]

    def load(self, rows: Iterable[tuple[MemberId, bytes, Iterable[tuple[bytes, bytes, bytes]]]]) -> None:
        """Replace the table by what `dump` gave."""
        self._members, self._size = {}, 0
        for member, forgotten, entries in rows:
            keys = self._members[member] = _Keys(forgotten)
            for key, asked, reply in entries:
                self._size += keys.add(key, _Kept(asked, reply))


def _size(key: bytes, kept: _Kept) -> int:
    return _AROUND + len(key) + len(kept.asked) + len(kept.reply)
