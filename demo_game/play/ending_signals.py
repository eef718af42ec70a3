"""The signals that request a shutdown: Ctrl+C, SIGTERM and a closed terminal."""

import ctypes
import signal
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache

_CTRL_CLOSE_EVENT = 2
_CLOSE_TIMEOUT_S = 5.0
"""Windows ends a process this many seconds after its console was closed."""


def shutdown_signals() -> list[signal.Signals]:
    """Return this platform's shutdown signals, leaving out SIGHUP if it is ignored, as under `nohup`."""
    names = ("SIGINT", "SIGTERM", "SIGHUP", "SIGBREAK")
    found = [getattr(signal, name) for name in names if hasattr(signal, name)]
    return [each for each in found if each.name != "SIGHUP" or signal.getsignal(each) is not signal.SIG_IGN]


@contextmanager
def handling_shutdown_signals(end: Callable[[], None]) -> Iterator[None]:
    """Call `end` on a shutdown signal during the block. The same signal a second time ends the process at once."""

    def handler(number: int, frame: object) -> None:
        signal.signal(number, signal.SIG_DFL)
        end()

    previous = {number: signal.signal(number, handler) for number in shutdown_signals()}
    try:
        yield
    finally:
        for number, each in previous.items():
            signal.signal(number, each)


@cache  # installs the handler once, and keeps it alive
def handle_console_close() -> object:
    """Give the process time to shut down when its Windows console is closed.

    Windows ends the process as soon as the console handler returns. The C runtime's handler raises SIGBREAK and
    returns at once, before Python has handled the signal. This one raises the same signal, and then blocks its
    thread until the process exits.
    """
    handler = None
    if sys.platform == "win32":

        def on_event(event: int) -> bool:
            if event == _CTRL_CLOSE_EVENT:
                signal.raise_signal(signal.SIGBREAK)
                time.sleep(_CLOSE_TIMEOUT_S)
            return event == _CTRL_CLOSE_EVENT

        handler = ctypes.WINFUNCTYPE(ctypes.c_int, ctypes.c_uint32)(on_event)
        ctypes.windll.kernel32.SetConsoleCtrlHandler(handler, True)
    return handler
