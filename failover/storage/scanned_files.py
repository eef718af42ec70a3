"""Retries file operations on Windows, where a virus scanner briefly prevents renaming or deleting a new file.

SQLite already retries its own file operations (os_win.c, winRetryIoerr). This module does the same for the file
operations that this library performs directly.
"""

import sys
import time
from collections.abc import Callable

RETRY_TIMEOUT_S = 2.0
RETRY_DELAY_S = 0.02


def retry_if_locked[T](action: Callable[[], T]) -> T:
    """Call `action`. On Windows, retry on PermissionError for up to `RETRY_TIMEOUT_S`."""
    until = time.monotonic() + RETRY_TIMEOUT_S
    while True:
        try:
            return action()
        except PermissionError:
            if sys.platform != "win32" or time.monotonic() > until:
                raise
            time.sleep(RETRY_DELAY_S)
