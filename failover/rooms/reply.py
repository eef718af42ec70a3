"""A future that plain code, trio and asyncio can all wait for."""

import sys
import threading
from collections.abc import Callable, Generator
from concurrent.futures import Future
from functools import partial
from typing import Any

from failover.util.worker import Worker

CALLBACK_GRACE_S = 0.02
"""`result` lets a callback finish within this time, as programs rely on seeing the effects of a quick one."""
_WAKING_MODULES = (__name__, "asyncio.futures")
"""The callbacks of `await` and `asyncio.wrap_future` only wake a task, and must not queue behind the program's."""


class Reply[T](Future[T]):
    """The pending result of a call to a `Room`. Most games ignore it, and handle `MoveRejected` events instead.

    Use `await reply` in trio or asyncio, and `reply.done()` or `reply.result(timeout)` in other code. Getting the
    result raises `InvalidMove` if the call was rejected. It also updates `Room.view` to include the move. If the
    view needs `stored` variables, reading it then waits for any move that this computer is already running.
    """

    def __init__(self, on_result: Callable[[], object] = lambda: None, worker: Worker | None = None) -> None:
        super().__init__()
        self._on_result = on_result
        self._worker = worker
        self.set_running_or_notify_cancel()  # a call cannot be withdrawn

    def result(self, timeout: float | None = None) -> T:
        """Block until the call has finished, and return its result."""
        self.exception(timeout)
        if self._worker is not None and timeout != 0 and not _is_in_trio_task():
            self._worker.wait_unless_stalled(CALLBACK_GRACE_S)
        self._on_result()
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Block until the call has finished, and return its error, if any."""
        if timeout is not None:
            timeout = min(timeout, threading.TIMEOUT_MAX)  # a lock raises OverflowError for `math.inf`
        return super().exception(timeout)

    def add_done_callback(self, fn: Callable[[Future[T]], object]) -> None:
        """Call `fn(reply)` once the call has finished, even if the program does not poll.

        A room's callbacks run in order in a thread of their own, so one that blocks delays only the later ones.
        If the reply is done and no callback is pending, `fn` runs at once in the caller's thread. If the room was
        opened under trio, callbacks run in that event loop, and must not block.
        """
        worker = self._worker
        only_wakes = getattr(fn, "__module__", None) in _WAKING_MODULES
        if worker is None or only_wakes or (self.done() and not worker.backlog):
            super().add_done_callback(fn)
        else:
            super().add_done_callback(lambda reply: worker.submit(partial(fn, reply)))

    def __await__(self) -> Generator[Any, None, T]:
        yield from self._wait().__await__()
        return self.result()

    async def _wait(self) -> None:
        if not _is_in_trio_task():
            import asyncio  # noqa: PLC0415  # most programs do not need this slow import

            loop = asyncio.get_running_loop()
            arrived = asyncio.Event()
            self.add_done_callback(lambda _: loop.is_closed() or loop.call_soon_threadsafe(arrived.set))
            await arrived.wait()
            return
        import trio  # noqa: PLC0415  # see `_is_in_trio_task`

        from failover.util.trio_tools import trio_caller  # noqa: PLC0415

        done = trio.Event()
        run_soon = trio_caller()
        self.add_done_callback(lambda _: run_soon(done.set))
        await done.wait()


def _is_in_trio_task() -> bool:
    """Avoids importing trio, which a server script may not use. Another thread may be halfway through that."""
    check = getattr(sys.modules.get("trio.lowlevel"), "in_trio_task", None)
    return check is not None and check()
