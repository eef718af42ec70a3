"""Durable storage for one member, in a SQLite file or in memory.

The storage holds:

- The identity: the member's key pair and its cluster id.
- The incarnation number, a counter that increases every time the member starts.
- Raft's hard state: the term and the vote. It also includes how long the member must wait after a restart before
  it votes, because it may have promised a leader not to vote for another member.
- The log entries and the latest snapshot. Together they cover the whole log without a gap (see `log_range`).
- Notes: small metadata records for higher layers, such as peer addresses.

The application's state is stored only as a snapshot. A restarted member restores the snapshot and applies the
later entries again.

Raft is safe only if a member never forgets a vote or an entry that it has acknowledged. Every call that changes
the storage is therefore atomic and syncs to disk before it returns. The member sends its acknowledgment only after
the call has returned. Snapshots are the exception, because they are too large for one transaction. Their chunks
are written separately, and the new snapshot takes effect atomically in `SnapshotWriter.finish`. The log may be
compacted only up to a finished snapshot.

After a crash or power failure, the file reflects every call that returned. A call that was in progress has taken
effect either completely or not at all. SQLite recovers its write-ahead log when the file is opened. If a snapshot
was unfinished, `load` deletes its chunks and the previous snapshot stays in effect. Compacted entries that are
still in the file are ignored, and later writes delete them. A new file is built under a temporary name, so it
never appears half initialized.

Every row has a checksum. A damaged file raises `StorageCorrupt` and is never repaired, because dropping the
damaged part could drop an acknowledged vote or entry. A copy or an old backup can also lack such a vote or entry,
so a member must not start from one (`StorageCopied`). A lock keeps two processes from sharing a file
(`StorageInUse`). These guarantees assume that the disk honors sync requests.

    contract.py         the `Storage` protocol and its guarantees
    sqlite.py           the SQLite implementation
    sqlite_file.py      creates, opens and configures the file; translates SQLite errors
    sqlite_reader.py    reads and validates the file's contents
    memory.py           the in-memory implementation
    log_range.py        invariants on the stored log, shared by both implementations
    record_format.py    binary encodings and checksums
    file_lock.py        the lock that keeps other processes out
    file_location.py    detects copied files, with the help of machine_id.py
    drive_cache.py      flushes the drive's cache on macOS
    scanned_files.py    retries file operations that Windows virus scanners block
    inspection.py       reads a storage file that is not in use, for diagnostics
"""
