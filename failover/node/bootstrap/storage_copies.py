"""Persists the metadata needed to detect storage that was copied or restored from an old backup.

A member must remember its log entries, its votes, and any promise not to vote for another host. The other members
rely on that data, and an outdated copy lacks some of it. A member must therefore never run from a copy. The
library does not try to repair a copy.

Every start of a member has a number, called its incarnation, which is higher than the previous one. Each peer
remembers the member's latest incarnation. An outdated copy has no record of that incarnation, so the first
handshake with such a peer exposes the copy (`net.crypto.copy_detection`).

This module stores the peers' latest incarnations, so that they survive a restart of this member. A peer's new
incarnation is written immediately, before any other data from that peer. The write takes a few milliseconds. If
this member crashes during the write, it forgets the new incarnation.
"""

from collections.abc import Callable
from functools import partial
from struct import Struct
from typing import Any

from failover.errors import StorageCopied, StorageCorrupt
from failover.ids import MEMBER_ID_SIZE, MemberId
from failover.net.crypto.copy_detection import RUNS_MAX, SEAL_SIZE, RunHistory, SealedIncarnation
from failover.node.runtime.context import NodeContext
from failover.storage.contract import Storage

NOTE_COPIED = "copied"
"""The key of the metadata record that marks this storage as an outdated copy.

Every start of a member has a number. The record is written when a peer has seen this member start with a number
that this storage has no record of. The value is that number, in ASCII digits.
"""
NOTE_INCARNATIONS = "met"
"""The key of the metadata record that stores each other member's latest known incarnation (a number that increases
every time that member starts).
"""
NOTE_RUNS = "runs"
NOTE_SEEN_BY = "seen by"
"""The keys of the two fields of `RunHistory`. Releases up to 0.7.0 neither read nor update them."""

_ROW = Struct(f">{MEMBER_ID_SIZE}sQ{SEAL_SIZE}s")
_RUN = Struct(">Q")
_SEEN_BY_ROW = Struct(f">{MEMBER_ID_SIZE}sQ")

GetNote = Callable[[str], bytes | None]
SetNote = Callable[[str, bytes], None]


def refuse_copy(get_note: GetNote) -> None:
    """Raise StorageCopied if this storage has been marked as a copy."""
    if get_note(NOTE_COPIED) is not None:
        raise storage_copied_error()


def storage_copied_error() -> StorageCopied:
    """Return the error that explains that this storage is a copy."""
    return StorageCopied(
        "this storage is a copy or an old backup: a peer remembers a run of this member that the file has "
        "no record of; move the file elsewhere and join again as a new member"
    )


def mark_copy(set_note: SetNote, later: SealedIncarnation) -> None:
    """Mark the storage as a copy, so that every later attempt to open it fails immediately."""
    set_note(NOTE_COPIED, b"%d" % later.incarnation)


def read_incarnations(note: bytes | None) -> dict[MemberId, SealedIncarnation]:
    """Decode the metadata record that lists the latest known start of each other member.

    Raises StorageCorrupt if the record is malformed.
    """
    if note is None:
        return {}
    if len(note) % _ROW.size:
        raise StorageCorrupt(
            "the storage's record of when the other members last started is corrupt; the storage was not modified"
        )
    return {
        MemberId(member): SealedIncarnation(incarnation, seal)
        for member, incarnation, seal in _ROW.iter_unpack(note)
    }


def extend_history(storage: Storage, previous: int, incarnation: int) -> RunHistory:
    """Add this run to the stored history. Start a new one if that lacks the previous run, or is malformed."""
    runs = [run for (run,) in _read_rows(storage, NOTE_RUNS, _RUN)]
    if runs[-1:] == [previous]:
        seen_by = dict(_read_rows(storage, NOTE_SEEN_BY, _SEEN_BY_ROW))
    else:
        runs = [previous]
        seen_by = dict.fromkeys(read_incarnations(storage.get_note(NOTE_INCARNATIONS)), previous)
        if seen_by:
            storage.set_note(NOTE_SEEN_BY, _pack_seen_by(seen_by))
    runs = [*runs[-RUNS_MAX:], incarnation]
    storage.set_note(NOTE_RUNS, b"".join(map(_RUN.pack, runs)))
    return RunHistory(runs, seen_by)


def _read_rows(storage: Storage, key: str, row: Struct) -> list[Any]:
    note = storage.get_note(key) or b""
    return [] if len(note) % row.size else list(row.iter_unpack(note))


def _pack_seen_by(seen_by: dict[MemberId, int]) -> bytes:
    return b"".join(_SEEN_BY_ROW.pack(member, run) for member, run in seen_by.items())


class IncarnationRecorder:
    """Detects peers that run from an outdated copy of their storage.

    Every start of a member has a number, and this class stores the latest number of each peer. The peers store
    this member's number in the same way. If a peer proves that this member is running from a copy, this class
    stops the member.
    """

    def __init__(self, context: NodeContext) -> None:
        """Register this object's callbacks with the network layer's detector of copied storage."""
        self._copy_detector = detector = context.loop.with_peers(lambda peers, _: peers.copy_detector)
        self._engine, self._set_note = context.loop.engine, context.storage.set_note
        self._stop = context.lifecycle.stop
        self._is_writing = self._is_dirty = False
        detector.on_met, detector.on_later = (
            self._store,
            partial(self._engine.calls.append, self._on_copy_detected),
        )

    def _store(self) -> None:
        """Write the record of each peer's latest known start to the storage.

        Only one write runs at a time. If the record changes during a write, one more write follows.
        """
        self._is_dirty = True
        if self._is_writing:
            return
        self._is_dirty, self._is_writing = False, True
        note = b"".join(
            _ROW.pack(member, run.incarnation, run.seal) for member, run in self._copy_detector.met.items()
        )
        seen_by = _pack_seen_by(self._copy_detector.history.seen_by)
        self._engine.run_on_disk(partial(self._write, note, seen_by), self._on_stored)

    def _write(self, met: bytes, seen_by: bytes) -> None:
        self._set_note(NOTE_INCARNATIONS, met)
        self._set_note(NOTE_SEEN_BY, seen_by)

    def _on_stored(self, _: object) -> None:
        self._is_writing = False
        if self._is_dirty:
            self._store()

    def _on_copy_detected(self) -> None:
        assert self._copy_detector.later is not None
        self._engine.run_on_disk(partial(mark_copy, self._set_note, self._copy_detector.later), lambda _: None)
        self._stop(storage_copied_error())
