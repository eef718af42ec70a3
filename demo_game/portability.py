"""Workarounds for Windows.

The library has similar helpers, but they are private, and the game uses only the library's public API.
"""

import ctypes
import os
import sys
import time
from pathlib import Path

if sys.platform == "win32":
    import msvcrt

_REPLACE_RETRIES = 25
_RETRY_DELAY_S = 0.02


def replace_file(source: Path, target: Path) -> None:
    """Rename `source` to `target`, replacing `target` if it exists.

    On Windows, the rename fails while another process, such as a virus scanner, has either file open, so it is
    retried for about half a second.
    """
    for _ in range(_REPLACE_RETRIES if sys.platform == "win32" else 0):
        try:
            return os.replace(source, target)
        except PermissionError:
            time.sleep(_RETRY_DELAY_S)
    return os.replace(source, target)


def stdin_is_terminal() -> bool:
    """Return True if standard input is an interactive terminal.

    `isatty` alone is not enough, because on Windows it also returns True for the NUL device.
    """
    if sys.stdin is None or not sys.stdin.isatty():
        return False
    if sys.platform == "win32" and sys.stdin is sys.__stdin__:
        handle = ctypes.c_void_p(msvcrt.get_osfhandle(0))
        return bool(ctypes.windll.kernel32.GetConsoleMode(handle, ctypes.byref(ctypes.c_ulong())))
    return True
