"""Durable storage for one member, in a SQLite file or in memory.

The storage holds:

- The identity: the member's key pair and its cluster id.
- The incarnation number, a counter that increases every time the member starts.
- Raft's hard state: the term, the vote and a waiting time. After a restart, the member waits that long before
  voting. The wait honors any earlier promise to a leader not to vote for another member.
- The log entries and the latest snapshot. Together they cover the whole log without a gap (see `log_range`).
- Notes: small metadata records for higher layers, such as peer addresses.

The application's state is stored only as a snapshot. A restarted member restores the snapshot and applies the
later entries again.

Raft is safe only if a member never forgets a vote or an acknowledged entry. Every call that changes the storage is
therefore atomic and syncs to disk before it returns. The member sends its acknowledgment only after the call has
returned. Only the calls that write or discard an unfinished snapshot may skip the sync.

A snapshot is too large for one transaction, so its chunks are written separately. The new snapshot then takes
effect atomically in `SnapshotWriter.finish`. Compaction may remove only entries that a finished snapshot covers.

After a crash or power failure, the file reflects every call that returned, apart from the chunks of an unfinished
snapshot. A call that was in progress has taken effect either completely or not at all. SQLite recovers its
write-ahead log when the file is opened. If a snapshot was unfinished, `load` deletes its chunks and the previous
snapshot stays in effect. Compacted entries that are still in the file are ignored, and later writes delete them. A
new file is built under a temporary name, so it never appears half initialized.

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
