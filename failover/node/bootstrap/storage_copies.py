"""Persists the records that detect any storage that was copied or restored from an old backup.

Such a copy has forgotten votes, promises and entries that the other members rely on, so it must not run, and no
repair is attempted. A peer detects the copy on first contact, by comparing it with the latest incarnation that the
peer has seen (`net.crypto.copy_detection`). This module keeps those incarnations across restarts. Each is stored
as soon as it is seen, ahead of any data that it sent. A crash within those few milliseconds loses the record.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from struct import Struct

from failover.errors import StorageCopied, StorageCorrupt
from failover.ids import MEMBER_ID_SIZE, MemberId
from failover.net.crypto.copy_detection import SEAL_SIZE, SealedIncarnation
from failover.node.runtime.context import NodeContext

NOTE_COPIED = "copied"
"""The metadata key that marks this storage as a copy. The value is the later incarnation's number in ASCII."""
NOTE_INCARNATIONS = "met"
"""The metadata key of the latest known incarnation of each other member."""

_ROW = Struct(f">{MEMBER_ID_SIZE}sQ{SEAL_SIZE}s")

GetNote = Callable[[str], bytes | None]
SetNote = Callable[[str, bytes], None]


def refuse_copy(get_note: GetNote) -> None:
    """Raise StorageCopied if this storage has been marked as a copy."""
    if get_note(NOTE_COPIED) is not None:
        raise storage_copied_error()


def storage_copied_error() -> StorageCopied:
    """Return the error that explains that this storage is a copy."""
    return StorageCopied(
        "this storage is a copy or an old backup: another member has seen a later run of it; move the "
        "file away and join again with a ticket"
    )


def mark_copy(set_note: SetNote, later: SealedIncarnation) -> None:
    """Mark the storage as a copy, so that every later attempt to open it fails immediately."""
    set_note(NOTE_COPIED, b"%d" % later.incarnation)


def read_incarnations(note: bytes | None) -> dict[MemberId, SealedIncarnation]:
    """Decode the stored incarnations of the other members. Raises StorageCorrupt if the record is malformed."""
    if note is None:
        return {}
    if len(note) % _ROW.size:
        raise StorageCorrupt("the storage's record of other members' incarnations is corrupt; nothing was changed")
    return {
        MemberId(member): SealedIncarnation(incarnation, seal)
        for member, incarnation, seal in _ROW.iter_unpack(note)
    }


class IncarnationRecorder:
    """Stores the other members' incarnations, and stops this member if its storage turns out to be a copy."""

    def __init__(self, context: NodeContext) -> None:
        """Register the callbacks with the network's copy detector."""
        self._runs = runs = context.loop.with_peers(lambda peers, _: peers.copy_detector)
        self._engine, self._set_note = context.loop.engine, context.storage.set_note
        self._stop = context.lifecycle.stop
        self._is_writing = self._is_dirty = False
        runs.on_met, runs.on_later = self._store, partial(self._engine.calls.append, self._on_copy_detected)

    def _store(self) -> None:
        """Store the known incarnations. At most one write is in flight, and later changes are coalesced."""
        self._is_dirty = True
        if self._is_writing:
            return
        self._is_dirty, self._is_writing = False, True
        note = b"".join(_ROW.pack(member, run.incarnation, run.seal) for member, run in self._runs.met.items())
        self._engine.run_on_disk(partial(self._set_note, NOTE_INCARNATIONS, note), self._on_stored)

    def _on_stored(self, _: object) -> None:
        self._is_writing = False
        if self._is_dirty:
            self._store()

    def _on_copy_detected(self) -> None:
        assert self._runs.later is not None
        self._engine.run_on_disk(partial(mark_copy, self._set_note, self._runs.later), lambda _: None)
        self._stop(storage_copied_error())
