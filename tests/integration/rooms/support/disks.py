"""A disk that can fill up or be slow, in virtual time."""

from collections import deque
from functools import partial

import trio

from failover.node.runtime.disk_writer import InlineWriter


class Disk:
    """Holds back a member's writes while it is full, as the real writer does by retrying the first one."""

    def __init__(self):
        self.error = None
        self._writer = None

    def open_writer(self, storage, stored, failed, on_storage_error):
        self._writer = _Writer(self, storage, stored, on_storage_error)
        return self._writer

    def fill(self):
        self.error = "the disk is full"

    def hang(self):
        self.error = ""

    async def sync_every(self, seconds):
        """Complete the writes in groups, until canceled."""
        while True:
            self.hang()
            try:
                await trio.sleep(seconds)
            finally:
                self.repair()

    def repair(self):
        self.error = None
        self._writer.flush()


class _Writer(InlineWriter):
    def __init__(self, disk, storage, stored, on_storage_error):
        super().__init__(storage, stored)
        self._disk = disk
        self._on_storage_error = on_storage_error
        self._waiting = deque()

    def write(self, write):
        self._waiting.append(partial(super().write, write))
        self.flush()

    def run(self, job, done):
        self._waiting.append(partial(super().run, job, done))
        self.flush()

    def flush(self):
        self._on_storage_error(self._disk.error or "")
        while self._waiting and self._disk.error is None:
            self._waiting.popleft()()
