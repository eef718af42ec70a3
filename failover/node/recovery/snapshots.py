"""Takes, sends, receives and installs snapshots without stalling the cluster.

The state machine produces its snapshot in chunks, and the main loop runs between them. The disk writer stores the
chunks as small jobs, and writes log entries between them. A snapshot from a peer goes to a temporary file first.

Small jobs matter because all members take snapshots at about the same time. A single long disk job would delay
commits on every member at once.
"""

import hashlib
import hmac
import logging
import tempfile
import zlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import IO, cast

import trio

from failover.errors import MalformedBytes, StorageFailed
from failover.ids import LogIndex, MemberId, Term, mutable, short
from failover.messages import CompressedSnapshot
from failover.net import compression
from failover.net.transfers.protocol import SNAPSHOT_SIZE_MAX
from failover.node.bootstrap.history_notes import OWN_TERMS_MAX, store_last_move, store_terms
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.raft.effects import SnapshotMeta
from failover.raft.messages import InstallSnapshot
from failover.state.machine_calls import ChunkTimer
from failover.storage.contract import SnapshotWriter, Storage
from failover.util.trio_tools import ki_protected

log = logging.getLogger("failover")

IN_MEMORY_MAX = 4 * 1024 * 1024
"""Snapshots larger than this many bytes are spooled to a temporary file."""
CHUNK_SIZE = 256 * 1024
"""The number of snapshot bytes that one job on the disk thread stores or reads. It bounds how long a log write has
to wait behind a snapshot.
"""
BACKLOG_MAX = 4 * 1024 * 1024
"""The maximum number of bytes of an incoming snapshot that may be waiting for a slow disk. Further chunks are
dropped, and the sender retransmits them.
"""
HASH_BATCH_SIZE = 4 * 1024 * 1024
"""The number of snapshot bytes that one job on the disk thread hashes. Hashing this much takes a few
milliseconds.
"""
SERIALIZE_SLICE_S = 0.001
SERIALIZE_SLICE_CHUNKS = 32
"""The maximum number of snapshot chunks that are serialized before the main loop gets to run.

The main loop also gets to run after `SERIALIZE_SLICE_S` seconds. That time limit alone is not enough, because a
simulation's clock does not advance during serialization. Yielding after every small chunk would be too costly.
"""
COPY_BATCH_SIZE = 1024 * 1024
"""The number of bytes that one disk job copies when it prepares a snapshot for sending.

The copy is temporary and needs no fsync, so these jobs can be larger than the jobs that store a snapshot.
"""
RESTORE_BATCH_SIZE = 64 * 1024
"""The number of snapshot bytes that are restored per main loop iteration. Restoring this much takes a Python state
machine a few milliseconds.
"""
COPY_TRIES = 3
"""The maximum number of attempts to copy the stored snapshot for sending. An attempt fails if a newer snapshot
replaces the stored one during the copy.
"""
COPY_KEPT_S = 60.0
"""The temporary copy of an outgoing snapshot is kept for this many seconds, so that an interrupted snapshot
transfer can resume.
"""

_Step = Callable[[SnapshotWriter], None]


class Spool(tempfile.SpooledTemporaryFile[bytes]):
    """A temporary file that stays in memory while it is small, and closes when its last reference is dropped.

    The file is created next to the storage file, because the system's temporary directory may be small, read-only
    or missing. With an in-memory storage, the spool stays in memory at any size.
    """

    expanded_size: int | None = None
    """If the file holds a compressed snapshot, the size that its sender has declared for the content."""

    def __init__(self, storage: Storage) -> None:
        file: Path | None = getattr(storage, "file", None)
        if file is None:
            super().__init__()
        else:
            super().__init__(IN_MEMORY_MAX, prefix=f"{file.name}.", dir=str(file.parent))

    def __del__(self) -> None:
        self.close()

    def close(self) -> None:
        """Close the file, ignoring errors.

        The final flush may fail on a full disk, which is harmless because the data is no longer needed.
        """
        with suppress(OSError):
            super().close()


class FileSource:
    """A `SnapshotSource` that reads an outgoing snapshot from a temporary file."""

    def __init__(self, file: IO[bytes], size: int, digest: bytes) -> None:
        self._file = file
        self.size = size
        self.digest = digest

    def read(self, offset: int, size: int) -> bytes:
        """Return exactly `size` bytes, starting at `offset`."""
        self._file.seek(offset)
        return self._file.read(size)


class FileSink:
    """A `SnapshotSink` that writes an incoming snapshot to a temporary file, using the disk writer."""

    def __init__(
        self,
        run: Callable[[Callable[[], object], Callable[[object], None]], None],
        storage: Storage,
        expanded_size: int | None = None,
    ) -> None:
        self._run = run
        self._file = Spool(storage)
        self._file.expanded_size = expanded_size
        self._size = 0
        self._chunks: list[tuple[int, bytes]] = []
        self._chunks_size = 0
        self._waiting_size = 0
        """The number of bytes that have been submitted to the disk writer but not written yet."""
        self._hasher = hashlib.sha256()
        self._hashed = 0
        """The number of bytes at the start of the file that have been hashed so far. Chunks that arrive in order
        are hashed as they are written.
        """
        self._error: OSError | None = None
        self._outcome: object = None
        self._is_aborted = False

    @property
    def is_busy(self) -> bool:
        """Whether the data that is waiting to be written to disk has reached `BACKLOG_MAX` bytes."""
        return self._waiting_size >= BACKLOG_MAX

    def write(self, offset: int, data: bytes) -> None:
        """Buffer a received chunk. Chunks are written in batches of `CHUNK_SIZE` bytes."""
        if self._error is not None:
            raise self._error
        self._chunks.append((offset, data))
        self._chunks_size += len(data)
        self._size = max(self._size, offset + len(data))
        if self._chunks_size >= CHUNK_SIZE:
            self._flush()

    def finish(self, digest: bytes) -> None:
        """Write the buffered chunks, then hash the rest of the file in small jobs and verify the digest."""
        self._flush()
        self._verify(digest)

    def _verify(self, digest: bytes) -> None:
        def step() -> None:
            self._file.seek(self._hashed)
            data = self._file.read(HASH_BATCH_SIZE)
            self._hash(data)
            if not data and self._hashed < self._size:
                raise OSError("the temporary file is truncated")
            self._file.flush()  # on a full disk, buffered writes may not fail until they are flushed

        def done(_: object) -> None:
            if self._error is not None or self._is_aborted:
                return
            if self._hashed < self._size:
                self._verify(digest)
            else:
                self._outcome = self._file if hmac.compare_digest(self._hasher.digest(), digest) else False

        self._submit(step, done)

    def _hash(self, data: bytes) -> None:
        self._hasher.update(data)
        self._hashed += len(data)

    def outcome(self) -> object:
        """Return the snapshot file once its digest has been verified.

        Returns False if the digest is wrong, and None while verification is still pending.
        """
        if self._error is not None:
            raise self._error
        return self._outcome

    def abort(self) -> None:
        """Discard the snapshot, and close the file after any pending disk jobs."""
        self._is_aborted = True
        self._chunks.clear()
        self._run(self._file.close, lambda _: None)

    def _flush(self) -> None:
        chunks, size = sorted(self._chunks), self._chunks_size
        self._chunks, self._chunks_size = [], 0
        self._waiting_size += size

        def write() -> None:
            for offset, data in chunks:
                self._file.seek(offset)
                self._file.write(data)
                if offset == self._hashed:
                    self._hash(data)

        def written(_: object) -> None:
            self._waiting_size -= size

        self._submit(write, written)

    def _submit(self, job: Callable[[], None], done: Callable[[object], None]) -> None:
        """Run a job on the disk writer. An OSError, such as a full disk, fails only this snapshot transfer."""

        def guarded() -> None:
            if self._error is None and not self._is_aborted:
                try:
                    job()
                except OSError as error:
                    self._error = error

        self._run(guarded, done)


@mutable
class _Copy:
    """A temporary copy of the stored snapshot, so that a newer snapshot can be stored while this one is sent."""

    meta: SnapshotMeta
    source: FileSource
    smallest: FileSource | None = None
    """The compressed form, or `source` if that is no larger. None until a peer that reads both needs the copy."""


@ki_protected
class Snapshots:
    """Takes, sends and installs this member's snapshots at the Raft core's request."""

    def __init__(self, context: NodeContext) -> None:
        self._loop = context.loop
        self._replica = context.replica
        self._storage = context.storage
        self._nursery = context.nursery
        self._failed = context.lifecycle.stop
        self._storing = trio.Lock()
        """A lock that is held while a snapshot is being stored. It is needed because the storage abandons an
        unfinished snapshot when another one begins.
        """
        self.received_count = 0
        """The number of snapshots received from a leader.

        A received snapshot supersedes a snapshot that this member is taking itself. The task that stores the local
        snapshot therefore aborts if this count changes.
        """
        self.may_store: Callable[[object], bool] = lambda replaced: True
        """Called just before a snapshot replaces the stored history.

        For a snapshot from the leader, the state machine is already restored, and the argument is its previous
        view. Otherwise it is None. After returning False, the caller must close the member, because it then never
        completes that snapshot or a later one.
        """
        self.watch = ChunkTimer(self._loop.clock)
        self._copying = trio.Lock()
        self._copy: _Copy | None = None
        self._loop.with_peers(lambda peers, _: peers.set_open_sink(self.open_sink))

    # --- taking snapshots ---

    def take(self) -> None:
        """Start a snapshot at the applied index. The state is captured now, and serialized in the background."""
        index = self._replica.applied_index
        at, term = self._loop.engine.with_core(
            lambda core, _: (core.log.membership_at(index), core.log.term_at(index))
        )
        assert at is not None and term is not None
        meta = SnapshotMeta(LogIndex(index), term, at.membership, at.index)
        try:
            with self.watch.chunk():
                chunks = self._replica.snapshot()
        except Exception as error:
            self._failed(error)
        else:
            log.debug("taking a snapshot at entry %d", index)
            note = partial(store_last_move, self._storage, meta, self._replica.last_move_index)
            self._loop.engine.writer.run(note, lambda _: None)
            terms = self._loop.engine.with_core(lambda core, _: core.log.last_terms(OWN_TERMS_MAX))
            self._loop.engine.writer.run(partial(store_terms, self._storage, meta, terms), lambda _: None)
            self._nursery.start_soon(self._collect, meta, self.watch.timed(chunks))

    async def _collect(self, meta: SnapshotMeta, chunks: Iterator[bytes]) -> None:
        received_before = self.received_count
        size = 0

        def counted() -> Iterator[bytes]:
            nonlocal size
            for chunk in chunks:
                size += len(chunk)
                yield chunk

        try:
            stored = await self._store(
                meta,
                _blocks(counted(), self._loop.clock),
                replaces_log=False,
                should_abort=lambda: self.received_count > received_before,
            )
        # The state machine failed to produce a snapshot. Stop the member, because without snapshots the log would
        # grow forever.
        except Exception as error:
            self._failed(error)
            return
        self._loop.command(lambda core, now: core.on_snapshot_stored(meta if stored else None, now, size))

    # --- sending snapshots ---

    def send(self, member: MemberId, term: Term) -> None:
        """Start sending the stored snapshot to `member`.

        `term` is the Raft term in which this member, as leader, decided to send the snapshot. The snapshot is read
        in the background, so the term may be over before the transfer begins.
        """
        log.debug("sending a snapshot to %s", short(member))
        self._nursery.start_soon(self._send, member, term)

    async def _send(self, member: MemberId, term: Term) -> None:
        async with self._copying:
            copy = await self._get_copy()
            if copy is not None and copy.smallest is None and self._supports_version_2(member):
                copy.smallest = await self._compress(copy.source)
        if copy is not None:
            meta, source = copy.meta, copy.source
            if copy.smallest is not None and self._supports_version_2(member):  # the member may have restarted
                source = copy.smallest
            kind = InstallSnapshot if source is copy.source else CompressedSnapshot
            header = kind(
                term, meta.last_index, meta.last_term, meta.membership, meta.membership_index, copy.source.size
            )
            try:
                self._loop.with_peers(lambda peers, now: peers.send_snapshot(member, header, source, now))
                return
            except ValueError as error:  # the snapshot is too large to transfer
                log.warning("cannot send the snapshot to a member that needs it: %s", error)
        self._loop.command(lambda core, now: core.on_snapshot_sent(member, now, arrived=False))

    async def _get_copy(self) -> _Copy | None:
        """Return a temporary copy of the stored snapshot for sending, or None on failure.

        Concurrent snapshot transfers share one copy.
        """
        for _ in range(COPY_TRIES):
            meta = await self._on_disk(self._storage.snapshot_meta)
            if meta is None:
                return None
            if self._copy is not None and self._copy.meta == meta:
                return self._copy
            self._copy = None
            file, digest, chunks = Spool(self._storage), hashlib.sha256(), self._storage.read_snapshot()
            copy_more = partial(_copy_some, chunks, file, digest.update)
            while (size := await self._on_disk(copy_more)) == COPY_BATCH_SIZE:
                pass
            # Check that the copy is the snapshot that `meta` describes. A newer snapshot might have been stored
            # after `meta` was read but before the copying began. In that case the newer snapshot was copied, and
            # no error occurred.
            if size is not None and await self._on_disk(self._storage.snapshot_meta) == meta:
                self._copy = _Copy(meta, FileSource(file, file.tell(), digest.digest()))
                self._nursery.start_soon(self._forget, self._copy)
                return self._copy
        return None

    def _supports_version_2(self, member: MemberId) -> bool:
        return self._loop.engine.with_peers(lambda peers, _: peers.supports_version_2(member))

    async def _compress(self, source: FileSource) -> FileSource:
        """Return a compressed copy, or `source` if that saves nothing or the copy cannot be written."""
        file = Spool(self._storage)
        digest = hashlib.sha256()

        def read(offset: int, size: int) -> bytes:  # the lock excludes any transfer that reads the same file
            return self._loop.engine.with_peers(lambda *_: source.read(offset, size))

        def add(block: bytes) -> bool:
            data = stream.compress(block) if block else stream.flush()
            digest.update(data)
            with suppress(OSError):
                file.write(data)
                file.flush()
                return True
            return False

        with suppress(OSError):
            if source.size > SNAPSHOT_SIZE_MAX or not compression.is_compressible(read, source.size):
                return source
            stream = zlib.compressobj(compression.level_for(source.size))
            for offset in range(0, source.size + CHUNK_SIZE, CHUNK_SIZE):  # the last block is empty
                if not await self._on_disk(partial(add, read(offset, CHUNK_SIZE))):
                    return source
            if file.tell() < source.size:
                return FileSource(file, file.tell(), digest.digest())
        return source

    async def _forget(self, copy: _Copy) -> None:
        await trio.sleep(COPY_KEPT_S)
        if self._copy is copy:
            self._copy = None

    # --- receiving snapshots ---

    def open_sink(self, member: MemberId, header: object, size: int) -> FileSink | None:
        """Return a sink for an incoming snapshot transfer, or None if `header` describes no valid snapshot."""
        if not isinstance(header, InstallSnapshot) or header.size > SNAPSHOT_SIZE_MAX:
            return None
        expanded_size = header.size if isinstance(header, CompressedSnapshot) else None
        return FileSink(self._loop.engine.run_on_disk, self._storage, expanded_size)

    def install(self, meta: SnapshotMeta, received: object, restored: Callable[[], None]) -> None:
        """Store a snapshot from the leader, restore the state machine from it, and then call `restored`."""
        self.received_count += 1
        log.debug("installing a snapshot at entry %d", meta.last_index)
        self._nursery.start_soon(self._install, meta, cast(Spool, received), restored)

    async def _install(self, meta: SnapshotMeta, file: Spool, restored: Callable[[], None]) -> None:
        """Store the snapshot and restore the state machine from it.

        The snapshot replaces the log only after the restore has succeeded, so that a bad snapshot destroys no
        data.
        """

        def restore() -> object:
            replaced = self._replica.view
            chunks = self._loop.interleave(_read_untrusted(file))
            self._replica.restore(meta.last_index, filter(None, chunks))
            return replaced

        try:
            steps = _blocks(_read_untrusted(file), self._loop.clock)
            await self._store(meta, steps, replaces_log=True, restore=restore)
        except MalformedBytes as error:
            self._report_unreadable(error)
            self._loop.command(partial(Core.on_snapshot_installed, succeeded=False))
            return
        # Stop the member. Either its state is only partly restored, or the snapshot requires a newer version of
        # the program.
        except Exception as error:
            self._failed(error)
            return
        file.close()
        restored()
        self._loop.command(Core.on_snapshot_installed)

    def keep(self, meta: SnapshotMeta, received: object) -> None:
        """Store a snapshot from the leader. Only a witness (a tie-breaking voter) uses this method.

        Unlike `install`, this method does not restore the state machine. It also keeps the log entries that follow
        the snapshot.
        """
        self.received_count += 1
        self._nursery.start_soon(self._keep, meta, cast(Spool, received))

    async def _keep(self, meta: SnapshotMeta, file: Spool) -> None:
        stored = False
        try:
            stored = await self._store(meta, _blocks(_read_untrusted(file), self._loop.clock), replaces_log=False)
        except (MalformedBytes, OSError) as error:
            self._report_unreadable(error)
        file.close()
        self._loop.command(lambda core, now: core.on_snapshot_stored(meta if stored else None, now))

    def _report_unreadable(self, error: Exception) -> None:
        log.warning("ignoring an unreadable snapshot from the leader: %s", error)
        self._loop.engine.counters["message: snapshot that cannot be read"] += 1

    # --- helpers ---

    async def _store(
        self,
        meta: SnapshotMeta,
        steps: Iterable[_Step | None],
        *,
        replaces_log: bool,
        should_abort: Callable[[], bool] = lambda: False,
        restore: Callable[[], object] = lambda: None,
    ) -> bool:
        """Store a snapshot one step at a time. Return False if it was aborted in favor of a newer snapshot.

        Each item in `steps` is either a write job or None. For None, this method yields to the main loop. If
        `steps` or `restore` raises, the exception propagates and the previously stored snapshot is kept. The
        result of `restore` is passed to `may_store`.
        """
        async with self._storing:
            writer = await self._on_disk(self._storage.snapshot_writer)
            try:
                for step in steps:
                    if should_abort():
                        await self._on_disk(writer.abandon)
                        return False
                    if step is None:
                        await trio.lowlevel.checkpoint()
                    else:
                        await self._on_disk(partial(step, writer))
                replaced = restore()
            except Exception:
                await self._on_disk(writer.abandon)
                raise
            if not self.may_store(replaced):
                await self._on_disk(writer.abandon)
                await trio.sleep_forever()
            await self._on_disk(partial(writer.finish, meta, replaces_log=replaces_log))
            return True

    async def _on_disk[T](self, job: Callable[[], T]) -> T:
        """Run a job on the disk writer and return its result. This never returns if the storage has failed."""
        done, results = trio.Event(), list[T]()

        def take(result: object) -> None:
            results.append(cast(T, result))
            done.set()

        self._loop.engine.writer.run(job, take)
        await done.wait()
        return results[0]


def _blocks(chunks: Iterator[bytes], clock: Callable[[], float]) -> Iterator[_Step | None]:
    """Yield one disk write job for each `CHUNK_SIZE` bytes of a snapshot.

    The generator also yields None from time to time, to signal that the caller should let the main loop run.
    """
    held, count, began = bytearray(), 0, clock()
    for chunk in chunks:
        held += chunk
        count += 1
        while len(held) >= CHUNK_SIZE:
            yield partial(_add, bytes(held[:CHUNK_SIZE]))
            del held[:CHUNK_SIZE]
        if count >= SERIALIZE_SLICE_CHUNKS or clock() - began >= SERIALIZE_SLICE_S:
            yield None
            count, began = 0, clock()
    if held:
        yield partial(_add, bytes(held))


def _add(block: bytes, writer: SnapshotWriter) -> None:
    writer.add(block)


def _read_untrusted(file: Spool) -> Iterator[bytes]:
    """Return the content of a received snapshot, in chunks of up to 64 KiB. Some of them may be empty."""
    file.seek(0)
    chunks = iter(partial(file.read, RESTORE_BATCH_SIZE), b"")
    if file.expanded_size is None:
        return chunks
    return compression.expand_untrusted(chunks, file.expanded_size)


def _copy_some(chunks: Iterator[bytes], file: IO[bytes], hash_chunk: Callable[[bytes], None]) -> int | None:
    """Copy and hash the next batch of the stored snapshot, and return the number of bytes copied.

    The result is capped at `COPY_BATCH_SIZE`. A smaller result means that the copy is complete. Returns None if a
    newer snapshot has replaced the stored one, or if the copy cannot be written.
    """
    copied = 0
    try:
        while copied < COPY_BATCH_SIZE and (chunk := next(chunks, b"")):
            file.write(chunk)
            hash_chunk(chunk)
            copied += len(chunk)
    except StorageFailed:
        return None
    except OSError as error:
        log.warning(
            "cannot copy the snapshot to a temporary file in order to send it to another member: %s",
            error.strerror or error,
        )
        return None
    return min(copied, COPY_BATCH_SIZE)
