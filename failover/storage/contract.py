"""The `Storage` protocol. The tests in `tests/unit/storage` run against every implementation."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import field
from typing import Protocol

from failover.ids import ClusterId, MemberId, immutable
from failover.raft.effects import HardState, SnapshotMeta, Write
from failover.raft.messages import Entry


@immutable
class Identity:
    """Identifies the member and the cluster that a `Storage` belongs to. It is stored once and never changes."""

    member: MemberId
    """The member's id, which is its public key."""
    private_key: bytes = field(repr=False)
    """The 32 raw bytes of the X25519 private key."""
    cluster: ClusterId
    """The cluster that the storage belongs to."""


@immutable
class Stored:
    """The Raft state that `Storage.load` returns."""

    hard_state: HardState
    snapshot: SnapshotMeta | None
    entries: tuple[Entry, ...]
    """The stored log entries, with consecutive indexes."""


class SnapshotWriter(Protocol):
    """Writes a snapshot chunk by chunk. Other `Storage` calls may be made between chunks."""

    def add(self, chunk: bytes) -> None:
        """Append a chunk of data to the snapshot.

        Chunk boundaries are not preserved: `read_snapshot` can split the data differently.

        If the disk write fails, you can retry the call, provided that the chunk is at most 256 KiB.

        Raises:
            StorageFailed: The disk write failed, the snapshot was abandoned, or a newer snapshot replaced it.
        """
        ...

    def finish(self, meta: SnapshotMeta, *, replaces_log: bool) -> None:
        """Make the written chunks the stored snapshot, atomically and durably.

        The arguments are the same as for `Storage.save_snapshot`.
        """
        ...

    def abandon(self) -> None:
        """Discard the unfinished snapshot.

        Does nothing if the snapshot has already been finished or discarded.
        """
        ...


class Storage(Protocol):
    """One member's durable storage: its identity, Raft state, log and latest snapshot.

    Every method that changes the storage is atomic and durable. Once the method returns, the change survives a
    crash. After a crash during the call, the change is either complete or absent. Calls come from one thread at a
    time, but not always from the same thread.

    Any method may raise `StorageCorrupt` if it finds damage, or `StorageFailed` if a disk operation fails. A
    failed call stores nothing, leaves earlier writes intact, and can be retried. A call that violates the
    invariants in `log_range.py` is a bug in the caller. Such a call fails an assertion and writes nothing.
    """

    def identity(self) -> Identity | None:
        """Return the member's stored identity, or None if the storage has not been initialized."""
        ...

    def found(self, identity: Identity, hard_state: HardState) -> None:
        """Initialize empty storage with the member's identity and Raft hard state.

        The change is durable when this method returns. Raises AssertionError if an identity is already stored.
        """
        ...

    def begin_incarnation(self, at_least: int) -> tuple[int, int]:
        """Advance the incarnation number, a counter that increases every time the member starts.

        The new number is `max(previous + 1, at_least)`. The change is durable when this method returns.

        Returns:
            The previous incarnation number (0 on the first start) and the new one.
        """
        ...

    def load(self) -> Stored:
        """Return the stored hard state, snapshot metadata and log entries."""
        ...

    def write(self, batch: tuple[Write, ...]) -> None:
        """Apply the writes in order, as one transaction. They are durable when this returns."""
        ...

    def snapshot_writer(self) -> SnapshotWriter:
        """Start a new snapshot, and return a writer that stores it one chunk at a time.

        The caller can write log entries between two chunks. Starting a snapshot abandons any unfinished snapshot.
        A crash before `SnapshotWriter.finish` leaves the previous snapshot intact.
        """
        ...

    def save_snapshot(self, meta: SnapshotMeta, chunks: Iterable[bytes], *, replaces_log: bool) -> None:
        """Atomically replace the stored snapshot. The change is durable when this returns.

        A snapshot from another member also replaces the log, in the same transaction. If the log contains the
        snapshot's last entry (same index and term), only the entries after that entry are kept. Otherwise the
        whole log is deleted.

        This member's own snapshot leaves the log unchanged; `Write.compact_to` shortens the log later. If a newer
        snapshot has been stored in the meantime, the member's own snapshot is ignored.

        Args:
            meta: The snapshot's log position and membership.
            chunks: The snapshot's data. It is consumed one chunk at a time, so it need not fit in memory.
            replaces_log: True for a snapshot from another member, False for this member's own snapshot.
        """
        ...

    def snapshot_meta(self) -> SnapshotMeta | None:
        """Return the stored snapshot's log position and membership, or None if there is no snapshot."""
        ...

    def read_snapshot(self) -> Iterator[bytes]:
        """Yield the stored snapshot's data in chunks, or nothing if there is no snapshot.

        Raises:
            StorageFailed: A newer snapshot replaced this one during the iteration; start reading again.
        """
        ...

    def get_note(self, key: str) -> bytes | None:
        """Return the value that `set_note` stored under `key`, or None if the key is not set."""
        ...

    def set_note(self, key: str, value: bytes) -> None:
        """Durably store a small metadata value, such as peer addresses or join secrets, under `key`."""
        ...

    def begin_anew(self, hard_state: HardState, notes: Mapping[str, bytes | None]) -> None:
        """Delete the log and the snapshot, but keep the member's identity.

        The change is atomic, and is durable when this returns.

        Args:
            hard_state: The new Raft hard state, which replaces the stored one.
            notes: Metadata values to set in the same transaction. A value of None deletes its key.
        """
        ...

    def close(self) -> None:
        """Release the file and any other resources. Idempotent."""
        ...
