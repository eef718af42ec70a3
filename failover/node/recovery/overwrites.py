"""Archives this member's history before a leader overwrites entries that were committed.

Raft rules that out, unless a voter has lost entries. A restored backup has, and `storage_copies` cannot detect all
of them. If the backup was the only voter, it elects itself, and its log then replaces that of each returning peer.

A new process does not know its commit index, so the index is stored from time to time. A value that is too low
only protects fewer entries. Nothing here changes what Raft does.
"""

import logging
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NoReturn

import trio

from failover.ids import LogIndex
from failover.node.bootstrap.join_client import known_cluster
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.util.trio_tools import ki_protected

log = logging.getLogger("failover")

NOTE_COMMITTED = "committed"
"""The index and the term of a committed entry. After a rejoin, the log has another entry there, or none."""
INTERVAL_S = 10.0


@ki_protected
class OverwriteGuard:
    """Does nothing for a member without a storage file."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._engine = context.loop.engine
        path = getattr(context.storage, "path", None)
        self._path = path if isinstance(path, Path) and not context.replica.is_witness else None
        self._has_archived = False
        self._on_archived: Callable[[], None] = lambda: None
        if note := context.storage.get_note(NOTE_COMMITTED):
            index = LogIndex(int(note.split()[0]))
            if note == self._engine.with_core(lambda core, _: _describe_entry(core, index)):
                self._engine.stored_commit_index = index
        self._engine.before_truncation = self._before_truncation

    def watch(self, on_archived: Callable[[], None]) -> None:
        """Call `on_archived` once there is an archive, even if it has already been written."""
        self._on_archived = on_archived
        if self._has_archived:
            on_archived()

    async def run(self) -> NoReturn:
        """Keep the stored commit index recent, for the case of a crash."""
        while True:
            await trio.sleep(INTERVAL_S)
            self.store_commit_index()

    def store_commit_index(self) -> None:
        """Queue a write of the commit index if it has advanced."""
        if self._path is not None:
            self._engine.with_core(self._store)

    def _store(self, core: Core, _now: float) -> None:
        if core.commit_index > self._engine.stored_commit_index:
            self._engine.stored_commit_index = core.commit_index
            note = _describe_entry(core, core.commit_index)
            self._engine.writer.run(partial(self._context.storage.set_note, NOTE_COMMITTED, note), lambda _: None)

    def _before_truncation(self, first_index: LogIndex) -> None:
        """The writer keeps the order of its jobs, so the archive is complete before the entries are deleted."""
        if self._path is not None and first_index <= self._engine.stored_commit_index:
            self._engine.stored_commit_index = LogIndex(0)
            self._engine.writer.run(partial(self._write_archive, self._path), self._report)

    def _write_archive(self, path: Path) -> Path:
        from failover.node.bootstrap import archives  # noqa: PLC0415  # it imports SQLite, which is slow

        storage = self._context.storage
        known = known_cluster(storage)
        assert known is not None
        archive = archives.next_path(path, known.generation, has_play=True)
        archives.write_archive(storage, archive, known.generation, self._context.surroundings.entropy)
        return archive

    def _report(self, archive: object) -> None:
        log.warning(
            "the host lacks committed commands, because a member has run from a backup; this member's copy is "
            "kept in %s",
            archive,
        )
        self._has_archived = True
        self._on_archived()


def _describe_entry(core: Core, index: LogIndex) -> bytes:
    return f"{index} {core.log.term_at(index)}".encode()
