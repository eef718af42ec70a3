"""Reads the standard input only while no child process needs it.

A plain read cannot be canceled, and fills a buffer, so it would take lines that are meant for the child.
"""

import os
import sys
import threading
import time
from contextlib import suppress

POLL_S = 0.02


class SharedInput:
    """One thread may call `readline`, while another calls `set_reading`."""

    def __init__(self, descriptor: int, encoding: str) -> None:
        self._descriptor = descriptor
        self._encoding = encoding
        self._lock = threading.Lock()
        self._is_reading = True
        self._line = b""

    def set_reading(self, is_reading: bool) -> None:
        """Take the input, or give it up. What was typed for the previous reader is discarded."""
        with self._lock:
            if is_reading != self._is_reading:
                self._is_reading = is_reading
                self._line = b""
                if os.isatty(self._descriptor):
                    _discard_typing(self._descriptor)

    def readline(self) -> str:
        """Wait for a line, and return it, or "" at the end of the input."""
        while True:
            with self._lock:
                data = _read_nowait(self._descriptor, self._encoding) if self._is_reading else None
                if data == b"\b":
                    text = self._line.decode(self._encoding, "replace")
                    self._line = text[:-1].encode(self._encoding, "replace")
                elif data is not None:
                    self._line += data
                if data in (b"\n", b""):
                    line = self._line
                    self._line = b""
                    return line.decode(self._encoding, "replace")
            if data is None:
                time.sleep(POLL_S)


if sys.platform == "win32":
    import _winapi
    import msvcrt
    import stat

    def _read_nowait(descriptor: int, encoding: str) -> bytes | None:
        """Return the next byte or key, b"" at the end, or None if there is none yet."""
        if os.isatty(descriptor):
            return _read_key(encoding)
        with suppress(OSError):  # the pipe has no writer
            is_pipe = stat.S_ISFIFO(os.fstat(descriptor).st_mode)
            if is_pipe and not _winapi.PeekNamedPipe(msvcrt.get_osfhandle(descriptor))[0]:
                return None
            return os.read(descriptor, 1)
        return b""

    def _read_key(encoding: str) -> bytes | None:
        """A console's own line editor cannot be interrupted, so this echoes the keys instead."""
        code = msvcrt.getch() if msvcrt.kbhit() else b""  # after `getwch`, `kbhit` would miss a key's second half
        if code in (b"\0", b"\xe0") and msvcrt.kbhit():  # an arrow or a function key
            msvcrt.getch()
            return None
        key = code.decode("oem", "replace")
        for each in {"\r": "\r\n", "\b": "\b \b"}.get(key, key):
            msvcrt.putwch(each)
        return key.replace("\r", "\n").encode(encoding, "replace") or None

    def _discard_typing(descriptor: int) -> None:
        while msvcrt.kbhit():
            msvcrt.getch()

else:
    import select
    import termios

    def _read_nowait(descriptor: int, encoding: str) -> bytes | None:
        """Return the next byte, b"" at the end, or None if there is none yet."""
        with suppress(OSError):  # the terminal has been closed
            return os.read(descriptor, 1) if select.select([descriptor], [], [], 0)[0] else None
        return b""

    def _discard_typing(descriptor: int) -> None:
        with suppress(termios.error):
            termios.tcflush(descriptor, termios.TCIFLUSH)
