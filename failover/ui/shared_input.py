"""Reads the standard input only while no child process needs it.

A plain read cannot be canceled, and fills a buffer, so it would take lines that are meant for the child.
"""

import os
import sys
import threading
import time
from contextlib import suppress

from failover.hosting.client.terminal_modes import discard_typing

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
                    discard_typing(self._descriptor)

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
    import codecs
    import ctypes
    import msvcrt
    import stat
    from ctypes import wintypes

    _KEY_EVENT = 1
    _ALT_KEY = 0x12
    """Its release carries a character that was typed as a number, or pasted."""
    _decoder = codecs.getincrementaldecoder("utf-16-le")("replace")

    class _InputRecord(ctypes.Structure):
        """INPUT_RECORD, with the fields of a key's event."""

        _fields_ = (
            ("kind", wintypes.WORD),
            ("is_down", wintypes.BOOL),
            ("repeat_count", wintypes.WORD),
            ("key", wintypes.WORD),
            ("scan_code", wintypes.WORD),
            ("code_unit", wintypes.WORD),
            ("modifiers", wintypes.DWORD),
        )

    def _read_nowait(descriptor: int, encoding: str) -> bytes | None:
        """Return the next byte or key, b"" at the end, or None if there is none yet."""
        if os.isatty(descriptor):
            return _read_key(descriptor, encoding)
        with suppress(OSError):  # the pipe has no writer
            is_pipe = stat.S_ISFIFO(os.fstat(descriptor).st_mode)
            if is_pipe and not _winapi.PeekNamedPipe(msvcrt.get_osfhandle(descriptor))[0]:
                return None
            return os.read(descriptor, 1)
        return b""

    def _read_key(descriptor: int, encoding: str) -> bytes | None:
        """A console's own line editor cannot be interrupted, so this echoes the keys instead.

        `getch` is limited to the code page, and `getwch` returns the same for "\xe0" as for an arrow key.
        """
        console = wintypes.HANDLE(msvcrt.get_osfhandle(descriptor))
        kernel32 = ctypes.windll.kernel32
        count = wintypes.DWORD()
        record = _InputRecord()
        while kernel32.GetNumberOfConsoleInputEvents(console, ctypes.byref(count)) and count.value:
            kernel32.ReadConsoleInputW(console, ctypes.byref(record), 1, ctypes.byref(count))
            if record.kind == _KEY_EVENT and record.code_unit and (record.is_down or record.key == _ALT_KEY):
                unit = chr(record.code_unit)
                for each in {"\r": "\r\n", "\b": "\b \b"}.get(unit, unit):
                    msvcrt.putwch(each)
                if key := _decoder.decode(record.code_unit.to_bytes(2, "little")):
                    return key.replace("\r", "\n").encode(encoding, "replace")
        return None

else:
    import select

    def _read_nowait(descriptor: int, encoding: str) -> bytes | None:
        """Return the next byte, b"" at the end, or None if there is none yet."""
        with suppress(OSError):  # the terminal has been closed
            return os.read(descriptor, 1) if select.select([descriptor], [], [], 0)[0] else None
        return b""
