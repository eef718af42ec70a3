"""Undoes what a client has done to the terminal, because a killed process cannot do that itself."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

_RESET = b"\x1b7\x1b[?1049l\x1b[?1000;1002;1003;1004;1006;1015;2004l\x1b[?7;25h\x1b[0m"
"""Restores the main screen, the input modes, line wrap, the cursor and the colors.

Leaving that screen also moves the cursor to the main screen's saved position. Saving the position first keeps the
cursor in place if the client has never left the main screen.
"""

if sys.platform == "win32":
    import ctypes
    import msvcrt
    from ctypes import wintypes

    _VIRTUAL_TERMINAL_PROCESSING = 0x4

    @contextmanager
    def restoring_terminal() -> Iterator[None]:
        """Restore the console's modes when the block exits."""
        modes = {descriptor: _read_mode(descriptor) for descriptor in (0, 1)}
        try:
            yield
        finally:
            if (_read_mode(1) or 0) & _VIRTUAL_TERMINAL_PROCESSING:
                os.write(1, _RESET)
            for descriptor, mode in modes.items():
                if mode is not None:
                    ctypes.windll.kernel32.SetConsoleMode(_handle_of(descriptor), mode)

    def discard_typing(descriptor: int = 0) -> None:
        """Discard the input that no program has read."""
        with suppress(OSError):  # the process has no console
            ctypes.windll.kernel32.FlushConsoleInputBuffer(_handle_of(descriptor))

    def _read_mode(descriptor: int) -> int | None:
        mode = wintypes.DWORD()
        with suppress(OSError):  # the process has no console
            if ctypes.windll.kernel32.GetConsoleMode(_handle_of(descriptor), ctypes.byref(mode)):
                return mode.value
        return None

    def _handle_of(descriptor: int) -> wintypes.HANDLE:
        return wintypes.HANDLE(msvcrt.get_osfhandle(descriptor))

else:
    import termios

    @contextmanager
    def restoring_terminal() -> Iterator[None]:
        """Restore the terminal's modes when the block exits."""
        modes = None
        with suppress(termios.error):
            modes = None if _is_in_background() else termios.tcgetattr(0)
        try:
            yield
        finally:
            with suppress(OSError, termios.error):
                if modes is not None and not _is_in_background():
                    termios.tcsetattr(0, termios.TCSANOW, modes)
                    if os.isatty(1):
                        os.write(1, _RESET)

    def discard_typing(descriptor: int = 0) -> None:
        """Discard the input that no program has read."""
        with suppress(termios.error):  # the input is not a terminal
            if not _is_in_background():
                termios.tcflush(descriptor, termios.TCIFLUSH)

    def _is_in_background() -> bool:
        """The modes are then another program's, and changing them would stop this process with SIGTTOU."""
        with suppress(OSError):  # the input is not this process's controlling terminal
            return os.tcgetpgrp(0) != os.getpgrp()
        return False
