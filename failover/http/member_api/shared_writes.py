"""Batches concurrent dictionary writes into a single log entry.

Each log entry costs the host about 0.4 ms of CPU time, almost regardless of its contents. While one batch is being
committed, new writes are therefore collected into the next batch. Each write still succeeds or fails separately
and gets its own reply.
"""

from collections import deque

import trio

import failover
from failover.machines.service.state import many, split_batch_reply

BATCH_MAX = 64
SIZE_MAX = 65_000
"""Limit on the total size of the writes in one batch, in bytes.

A batch is sent as a single command, and the library limits commands to 65,536 bytes.
"""
DEADLINE_SLACK_S = 0.5
"""How much earlier than its deadline a write may time out.

A batch times out at the deadline of its oldest write, so it includes only writes whose deadlines are this close. A
batch with less time left than this is not sent, because its outcome would probably be unknown.
"""


class _Write:
    """A pending write in a batch."""

    __slots__ = ("answer", "command", "deadline", "error")

    def __init__(self, command: bytes, deadline: float) -> None:
        self.deadline = deadline
        self.command = command
        self.answer: bytes | None = None
        self.error: failover.FailoverError | None = None


class SharedWrites:
    """Batches concurrent calls of `Member.request` for dictionary writes."""

    def __init__(self, member: failover.Member, timeout_s: float) -> None:
        self._member = member
        self._timeout_s = timeout_s
        self._waiting: deque[_Write] = deque()
        self._is_in_flight = False
        self._ended = trio.Event()

    async def request(self, command: bytes) -> bytes:
        """Submit one write and return its reply.

        Raises the same exceptions as `Member.request`. If the call is cancelled, the write may or may not be
        applied. The timeout includes the time spent waiting for earlier batches.
        """
        write = _Write(command, trio.current_time() + self._timeout_s)
        self._waiting.append(write)
        while write.answer is None and write.error is None:
            if self._is_in_flight:
                await self._ended.wait()
            else:
                await self._submit(self._next_batch())
        if write.error is not None:
            raise write.error
        assert write.answer is not None
        return write.answer

    def _next_batch(self) -> list[_Write]:
        """Dequeue the oldest pending writes, as many as fit in one log entry."""
        writes = [self._waiting.popleft()]
        size = len(writes[0].command)
        while self._waiting and len(writes) < BATCH_MAX:
            size += len(self._waiting[0].command) + 2
            if size > SIZE_MAX or self._waiting[0].deadline > writes[0].deadline + DEADLINE_SLACK_S:
                break
            writes.append(self._waiting.popleft())
        return writes

    async def _submit(self, writes: list[_Write]) -> None:
        """Submit a batch of writes as one request. Store the outcome in each write's `answer` or `error` field."""
        self._is_in_flight = True
        error: failover.FailoverError = failover.OutcomeUnknown(
            "the server shut down; the write may or may not have been applied"
        )
        left_s = round(writes[0].deadline - trio.current_time(), 1)
        try:
            if left_s < DEADLINE_SLACK_S:
                error = failover.NotHost(f"no host responded within {self._timeout_s:g} s; nothing was written")
            elif len(writes) == 1:
                writes[0].answer = await self._member.request(writes[0].command, left_s)
            else:
                together = await self._member.request(many([write.command for write in writes]), left_s)
                for write, answer in zip(writes, split_batch_reply(together), strict=True):
                    write.answer = answer
        except failover.FailoverError as raised:
            error = raised
        finally:
            for write in writes:
                if write.answer is None:
                    write.error = error
            self._is_in_flight = False
            self._ended.set()
            self._ended = trio.Event()
