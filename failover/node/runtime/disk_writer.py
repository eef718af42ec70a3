"""Performs storage writes in a separate thread, so that a slow disk never delays a heartbeat.

The thread handles jobs in the order of submission, and combines all waiting writes into one transaction. In-memory
storage needs no thread and is written synchronously.
"""

import queue
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

import trio

from failover.errors import FailoverError, StorageFailed
from failover.raft.effects import Write
from failover.storage.contract import Storage
from failover.storage.memory import MemoryStorage
from failover.util.process_timing import hide_from_debuggers, switch_threads_quickly

RETRY_S = 0.25
"""The interval at which a write is retried while the disk is full."""

Job = Callable[[], object]
Done = Callable[[object], None]
Stored = Callable[[int], None]
Failed = Callable[[BaseException], None]
OnStorageError = Callable[[str], None]


class Writer(Protocol):
    """Executes writes and other jobs on the storage, in the order in which they were submitted."""

    stored_number: int
    """The sequence number of the last durable write. Any thread may read it, and it is updated before the `stored`
    callback is called.
    """

    def write(self, write: Write) -> None:
        """Submit a write. The `stored` callback is called once it is durable, possibly before this returns."""

    def run(self, job: Job, done: Done) -> None:
        """Submit a job that uses the storage.

        `done` is called with the job's result. If the job fails, the writer calls its `failed` callback instead.
        """

    async def close(self) -> None:
        """Finish the submitted work, then stop. This must not be cancelled."""


OpenWriter = Callable[[Storage, Stored, Failed, OnStorageError], Writer]


class InlineWriter:
    """A `Writer` for storage that never blocks.

    The heartbeat thread may write while the main loop runs a job, such as storing a snapshot, so a lock serializes
    access to the storage. Callbacks run outside that lock, because they may take the engine's lock.
    """

    def __init__(self, storage: Storage, stored: Stored) -> None:
        self._storage, self._stored = storage, stored
        self._lock = threading.Lock()
        self.stored_number = 0

    def write(self, write: Write) -> None:
        """Store the write, and call the `stored` callback before returning."""
        with self._lock:
            self._storage.write((write,))
        self.stored_number = write.number
        self._stored(write.number)

    def run(self, job: Job, done: Done) -> None:
        """Run the job, and call `done` before returning."""
        with self._lock:
            result = job()
        done(result)

    async def close(self) -> None:
        """Do nothing, since no work is ever pending."""


class ThreadWriter:
    """A `Writer` for storage on disk."""

    def __init__(self, storage: Storage, stored: Stored, failed: Failed, on_storage_error: OnStorageError) -> None:
        """Start the writer thread. Call this from the trio loop in which the callbacks should run.

        Args:
            storage: the storage to write to.
            stored: called with the sequence number of the last durable write.
            failed: called when the storage is corrupt or a callback has raised. The member must then stop.
            on_storage_error: called with a message when a write fails and will be retried, and with "" after
                recovery.
        """
        self._storage = storage
        self.stored_number = 0
        self._stored, self._failed, self._on_storage_error = stored, failed, on_storage_error
        self._queue: queue.SimpleQueue[Write | tuple[Job, Done] | None] = queue.SimpleQueue()
        self._token = trio.lowlevel.current_trio_token()
        self._closing = threading.Event()
        switch_threads_quickly()
        self._thread = threading.Thread(target=self._work, name="failover storage", daemon=True)
        hide_from_debuggers(self._thread)
        self._thread.start()

    def write(self, write: Write) -> None:
        self._queue.put(write)

    def run(self, job: Job, done: Done) -> None:
        self._queue.put((job, done))

    async def close(self) -> None:
        """Wait for the pending work to finish, and stop the thread. If the disk is full, the work is abandoned."""
        self._closing.set()
        self._queue.put(None)
        await trio.to_thread.run_sync(self._thread.join)

    def _work(self) -> None:
        try:
            while (item := self._queue.get()) is not None:
                while item is not None:
                    if isinstance(item, Write):
                        item = self._write(item)
                    else:
                        self._run(*item)
                        item = None
        except _ClosedWhileFull:
            return
        except Exception as error:
            self._call_soon(self._failed, error)

    def _write(self, first: Write) -> Write | tuple[Job, Done] | None:
        """Store all consecutive queued writes in one transaction, and return the next item in the queue."""
        batch, after = [first], None
        while not self._queue.empty():
            after = self._queue.get()
            if not isinstance(after, Write):
                break
            batch.append(after)
            after = None
        self._until_stored(lambda: self._storage.write(tuple(batch)))
        self.stored_number = batch[-1].number
        self._call_soon(self._stored, batch[-1].number)
        if after is None and self._closing.is_set():
            self._queue.put(None)
        return after

    def _run(self, job: Job, done: Done) -> None:
        self._call_soon(done, self._until_stored(job))

    def _until_stored(self, job: Job) -> object:
        was_refused = False
        while True:
            try:
                result = job()
            except StorageFailed as error:
                if self._closing.is_set():
                    raise _ClosedWhileFull from None
                was_refused = True
                self._call_soon(self._on_storage_error, str(error))
                time.sleep(RETRY_S)
            else:
                if was_refused:
                    self._call_soon(self._on_storage_error, "")
                return result

    def _call_soon(self, callback: Callable[..., None], *arguments: object) -> None:
        with suppress(trio.RunFinishedError):
            self._token.run_sync_soon(self._call_back, callback, *arguments)

    def _call_back(self, callback: Callable[..., None], *arguments: object) -> None:
        """Run a callback in the trio loop, and report any exception to the `failed` callback.

        An uncaught exception would end the whole trio loop, rather than stop only this member.
        """
        try:
            callback(*arguments)
        except Exception as error:
            self._failed(error)


class _ClosedWhileFull(FailoverError):
    """Raised to stop the writer thread when the member closes while its disk is full.

    Dropping the unwritten log entries is safe, because they were never acknowledged.
    """


def writer_for(storage: Storage, stored: Stored, failed: Failed, on_storage_error: OnStorageError) -> Writer:
    """Return an `InlineWriter` for in-memory storage, and a `ThreadWriter` for any other storage.

    The arguments are the same as for `ThreadWriter`.
    """
    if isinstance(storage, MemoryStorage):
        return InlineWriter(storage, stored)
    return ThreadWriter(storage, stored, failed, on_storage_error)
