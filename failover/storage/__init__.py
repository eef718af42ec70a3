"""Durable storage for one member, in a SQLite file or in memory.

What is stored:

- The identity: the member's key pair and its cluster id.
- The incarnation number, which increases on every start.
- Raft's hard state: the term, the vote, and the upper bound on the member's promises.
- The log entries and the latest snapshot. Together they cover the whole log without a gap (see `log_range`).
- Notes: small metadata records for higher layers, such as peer addresses.

The application's state is stored only as a snapshot. A restarted member restores the snapshot and applies the
later entries again.

What is durable when. Raft is safe only if a member never forgets a vote or an entry that it has acknowledged.
Every call that changes the storage is therefore atomic and is synced to disk before it returns, and the member
acknowledges only after that. Snapshot chunks are the exception: a snapshot is too large for one transaction, so
its chunks are written separately and count for nothing until `SnapshotWriter.finish` switches to them atomically.
The log may be compacted only up to a finished snapshot.

Crash recovery. After a crash or power failure, the file reflects every call that returned, and either all or none
of the call that was in progress. SQLite recovers its write-ahead log when the file is opened. An unfinished
snapshot leaves unreferenced chunks, which `load` deletes; the previous snapshot is still in effect. Compacted
entries that were not deleted yet are ignored, and later writes delete them. A new file is built under a temporary
name, so it never appears half initialized.

Damage and copies. Every row has a checksum. A damaged file raises `StorageCorrupt` and is never repaired, because
dropping the damaged part could drop an acknowledged vote or entry. For the same reason, a copy or an old backup
must not run (`StorageCopied`), and a lock keeps two processes from sharing a file (`StorageInUse`). These
guarantees assume that the disk honors sync requests.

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
