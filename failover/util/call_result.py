"""Defines the future that is returned when a member is called from another thread or from asyncio."""

import sys
import threading
from collections.abc import Generator
from concurrent.futures import Future
from typing import Any


class CallResult[T](Future[T]):
    """The pending result of a call to a member that runs in another thread.

    Use `future.result(timeout)` in a plain thread, or `await future` in asyncio.
    """

    def result(self, timeout: float | None = None) -> T:
        """Block until the call has finished, and return its result."""
        return super().result(_lock_timeout(timeout))

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Block until the call has finished, and return its error, if any."""
        return super().exception(_lock_timeout(timeout))

    def __await__(self) -> Generator[Any, None, T]:
        import asyncio  # noqa: PLC0415  # the import takes 0.2 s, and most programs do not need it

        return asyncio.wrap_future(self).__await__()


def _lock_timeout(timeout: float | None) -> float | None:
    """Return None for a timeout such as `math.inf`, for which a lock would raise OverflowError."""
    if timeout is not None and timeout >= threading.TIMEOUT_MAX:
        return None
    return timeout


def is_in_asyncio() -> bool:
    """Return whether the caller is running in an asyncio loop, which a blocking call would stall."""
    asyncio = sys.modules.get("asyncio")
    if asyncio is None:
        return False
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
