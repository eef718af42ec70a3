"""Performs a simulated process's disk writes in virtual time, in place of the real storage thread.

Queued writes are batched into one transaction. The disk can be slow, stalled or full. If the process crashes
during a batch, only the first n writes of the batch are kept, where n is random.
"""

from collections import Counter, deque
from collections.abc import Callable
from contextlib import suppress
from random import Random

import trio

from failover.errors import StorageFailed
from failover.node.runtime.disk_writer import RETRY_S, Done, Failed, Job, OnStorageError, Stored
from failover.raft.effects import Write
from failover.testing.simulation.simulated_disk import MountedStorage, ProcessDied, SimulatedDisk
from failover.testing.simulation.virtual_time import VirtualTime

Call = Callable[[Callable[[], None]], None]
"""Runs a callback inside the process, immediately or when the process resumes from a pause."""


class SimulatedWriter:
    """A `Writer` that performs disk writes in virtual time and simulates disk faults."""

    def __init__(
        self,
        *,
        time: VirtualTime,
        rng: Random,
        disk: SimulatedDisk,
        mounted: MountedStorage,
        takes_s: tuple[float, float],
        call: Call,
        happened: Counter[str],
        stored: Stored,
        failed: Failed,
        troubled: OnStorageError,
    ) -> None:
        self.stored_number = 0
        self._time, self._rng = time, rng
        self._disk, self._mounted = disk, mounted
        self._takes_s = takes_s
        self._call = call
        self._happened = happened
        self._stored, self._failed, self._on_storage_error = stored, failed, troubled
        self._queue: deque[Write | tuple[Job, Done]] = deque()
        self._batch: tuple[Write, ...] = ()
        """The writes in the transaction that is in progress."""
        self._job: tuple[Job, Done] | None = None
        """The running background job, such as a snapshot write, and the callback for its result.

        A job and a batch of log writes never run at the same time.
        """
        self._is_refused = False
        self._is_dead = False
        self._is_accepting = True
        self._idle = trio.Event()

    def write(self, write: Write) -> None:
        """Queue a write for the next transaction."""
        self._enqueue(write)

    def run(self, job: Job, done: Done) -> None:
        """Queue a storage job, and call `done` with the result when the job finishes."""
        self._enqueue((job, done))

    async def close(self) -> None:
        """Wait for the queued work to finish, then stop the writer. If the disk is full, stop at once."""
        if not self._is_dead and self._is_busy and not self._is_refused:
            self._idle = trio.Event()
            await self._idle.wait()
        self._is_dead = True

    def stop_accepting(self) -> None:
        """Ignore further work. The process has died, but its cleanup code still runs while its stack unwinds."""
        self._is_accepting = False

    def crash(self) -> None:
        """Simulate a crash. Only a random portion of the writes in progress reaches the disk.

        This method must be called from the simulated process's own trio event loop.
        """
        if self._is_dead:
            return
        self._is_dead = True
        self._idle.set()
        if self._batch:
            survives = self._batch[: self._rng.randint(0, len(self._batch))]
            self._happened["crashed while writing"] += 1
            self._happened["torn: some writes survive"] += 0 < len(survives) < len(self._batch)
            if survives:
                with suppress(StorageFailed):
                    self._mounted.write(survives)
        elif self._job is not None and self._rng.random() < 0.7:
            self._mounted.tears_after = self._rng.randint(0, 2) if self._rng.random() < 0.7 else None
            self._happened["crashed in a job of the disk"] += 1
            with suppress(StorageFailed, ProcessDied):
                self._job[0]()

    @property
    def _is_busy(self) -> bool:
        return bool(self._batch) or self._job is not None

    def _enqueue(self, item: Write | tuple[Job, Done]) -> None:
        if self._is_dead or not self._is_accepting:
            return
        self._queue.append(item)
        if not self._is_busy:
            self._begin()

    def _begin(self) -> None:
        first = self._queue.popleft()
        if isinstance(first, Write):
            batch = [first]
            while self._queue and isinstance(self._queue[0], Write):
                batch.append(self._queue.popleft())  # type: ignore[arg-type]  # checked by the loop condition
            self._batch = tuple(batch)
        else:
            self._job = first
        self._end_after(self._rng.uniform(*self._takes_s))

    def _end_after(self, seconds: float) -> None:
        self._time.at(max(self._time.now, self._disk.stalled_until) + seconds, self._end)

    def _end(self) -> None:
        """Complete the transaction or job in progress, unless the disk is stalled or full."""
        if self._is_dead:
            return
        if self._disk.stalled_until > self._time.now:
            self._end_after(0.0)
            return
        try:
            if self._job is None:
                self._mounted.write(self._batch)
                self.stored_number = self._batch[-1].number
                result: object = None
            else:
                result = self._job[0]()
        except StorageFailed as error:
            self._on_disk_full(str(error))
            return
        except ProcessDied:
            self._call(_die)  # kill the process now, since it may be idle and waiting for this write
            return
        except Exception as error:
            failure = error
            self._is_dead = True
            self._call(lambda: self._failed(failure))
            return
        self._on_success(result)

    def _on_disk_full(self, why: str) -> None:
        self._is_refused = True
        self._happened["disk full"] += 1
        self._end_after(RETRY_S)

        def tell() -> None:
            self._idle.set()  # wake `close`, so that it does not wait until the full disk has space again
            self._on_storage_error(why)

        self._call(tell)

    def _on_success(self, result: object) -> None:
        batch, job = self._batch, self._job
        self._batch, self._job = (), None
        was_refused, self._is_refused = self._is_refused, False

        def tell() -> None:
            if was_refused:
                self._on_storage_error("")
            try:
                if job is not None:
                    job[1](result)
                else:
                    self._stored(batch[-1].number)
            except Exception as error:  # like the real storage thread, report the error so that the member stops
                self._failed(error)

            if not self._is_busy:
                self._idle.set()

        if self._queue:
            self._begin()
        self._call(tell)


def _die() -> None:
    raise ProcessDied
