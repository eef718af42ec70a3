"""Hides operating system differences in text files, terminals and signals from command-line programs."""

import codecs
import ctypes
import signal
import sys
from contextlib import suppress
from typing import BinaryIO

SERVER_ARGUMENT = "--failover-server"
"""Makes a packaged game run the module in the next argument, with the arguments after that."""

if sys.platform == "win32":
    import msvcrt

_ENABLE_VIRTUAL_TERMINAL_PROCESSING = 4
_UTF16_MARKS = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)


def _encoding_of(start: bytes) -> str:
    return "utf-16" if start.startswith(_UTF16_MARKS) else "utf-8-sig"


def decode_text(raw: bytes, errors: str = "strict") -> str:
    """Decode a text file that a user saved as UTF-8, or as UTF-16 with a byte order mark.

    UTF-8 may have a byte order mark too. Windows PowerShell's `>` writes UTF-16, and Notepad can write all three
    formats. The locale's code page is never used, so a file decodes identically on every computer.
    """
    return raw.decode(_encoding_of(raw), errors)


def read_text(file: BinaryIO, length_max: int) -> str:
    """Read at most `length_max` characters from a file, decoding them like `decode_text`.

    The read is limited in bytes, so text with many non-ASCII characters may be truncated before `length_max`.
    """
    raw = file.read(2 * length_max + 2)  # UTF-16 needs two bytes for each character and for the byte order mark
    return codecs.getincrementaldecoder(_encoding_of(raw))().decode(raw)[:length_max]


def stdin_is_terminal() -> bool:
    """Return whether a user can type on the standard input.

    `isatty` is not enough on Windows, where it is also true for the NUL device.
    """
    if sys.stdin is None or not sys.stdin.isatty():
        return False
    if sys.platform == "win32" and sys.stdin is sys.__stdin__:
        return _console_mode(0) is not None
    return True


def stdout_is_classic_console() -> bool:
    """Return whether the standard output is a Windows console that would print escape sequences literally."""
    mode = _console_mode(1)
    return mode is not None and not mode & _ENABLE_VIRTUAL_TERMINAL_PROCESSING


def _console_mode(descriptor: int) -> int | None:
    """Return the mode flags of a Windows console, or None for any other file."""
    if sys.platform == "win32":
        with suppress(OSError):  # a program without a console may have no standard streams
            handle = ctypes.c_void_p(msvcrt.get_osfhandle(descriptor))
            mode = ctypes.c_ulong()
            if ctypes.windll.kernel32.GetConsoleMode(handle, ctypes.byref(mode)):
                return mode.value
    return None


def shutdown_signals() -> list[signal.Signals]:
    """Return the signals that request an orderly shutdown, except those that the process ignores.

    For example, SIGHUP is ignored under `nohup`. On Windows, Ctrl+Break (SIGBREAK) is the only shutdown signal
    that one process can send to a specific other process.
    """
    names = ("SIGINT", "SIGTERM", "SIGHUP", "SIGBREAK")
    available = [getattr(signal, name) for name in names if hasattr(signal, name)]
    return [each for each in available if signal.getsignal(each) != signal.SIG_IGN]
