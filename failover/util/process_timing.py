"""Reduces scheduling delays from Python and the operating system, which could make a host miss heartbeats.

Linux needs only a shorter GIL switch interval. Windows also needs a finer timer resolution, and macOS needs App
Nap to be disabled.
"""

import ctypes
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

TIMER_MS = 1
"""The finest timer resolution that Windows offers. By default its timers may tick only every 15.6 ms."""

_POWER_THROTTLING, _EXECUTION_SPEED, _IGNORE_TIMER_RESOLUTION = 4, 1, 4
_ALLOWING_SLEEP = 0x00FFFFFF & ~(1 << 20)
"""NSActivityUserInitiatedAllowingIdleSystemSleep: disables App Nap, but still lets the computer sleep."""


def switch_interval_s() -> float:
    """Return the GIL switch interval to use, in seconds.

    With Python's default of 5 ms, a busy thread can delay the main loop by half a heartbeat interval. A leadership
    transfer also benefits from a short interval, because it must acquire the GIL three times. In a benchmark on
    one computer, cutting the interval from 0.5 ms to 0.1 ms cut the median transfer from 7.3 ms to 6.2 ms.

    On Windows, CPython waits in whole milliseconds (Python/condvar.h), so an interval below 1 ms would cause a
    busy loop.
    """
    return 0.001 if sys.platform == "win32" else 0.0001


def switch_threads_quickly() -> None:
    """Shorten the GIL switch interval for the rest of the process's life."""
    if sys.getswitchinterval() > switch_interval_s():
        sys.setswitchinterval(switch_interval_s())


def hide_from_debuggers(thread: threading.Thread) -> None:
    """Let a thread keep running while pydevd, the debugger of VS Code and PyCharm, suspends all the others."""
    vars(thread).update(pydev_do_not_trace=True, is_pydev_daemon_thread=True)


@contextmanager
def punctual_timers() -> Iterator[None]:
    """Request precise timers from the operating system during the `with` block. A failed request is ignored."""
    with ExitStack() as stack:
        with suppress(OSError, AttributeError):
            if sys.platform == "win32":
                stack.enter_context(_fine_timers())
            elif sys.platform == "darwin":
                stack.enter_context(_no_app_nap())
        yield


@contextmanager
def _fine_timers() -> Iterator[None]:
    """Request a timer resolution of 1 ms from Windows with `timeBeginPeriod`, during the `with` block."""
    library = getattr(ctypes, "WinDLL")  # noqa: B009 - mypy would report the attribute as missing on Linux
    winmm, kernel32 = library("winmm"), library("kernel32")
    # While the game's window is hidden, Windows 11 ignores the timer resolution request and moves the process to
    # slower cores, unless the process opts out. On older Windows versions, the opt-out fails harmlessly.
    # The struct's fields are Version, ControlMask, StateMask.
    state = (ctypes.c_uint32 * 3)(1, _EXECUTION_SPEED | _IGNORE_TIMER_RESOLUTION, 0)
    kernel32.GetCurrentProcess.restype = ctypes.c_void_p
    process = ctypes.c_void_p(kernel32.GetCurrentProcess())
    kernel32.SetProcessInformation(process, _POWER_THROTTLING, ctypes.byref(state), ctypes.sizeof(state))
    winmm.timeBeginPeriod(TIMER_MS)
    try:
        yield
    finally:
        winmm.timeEndPeriod(TIMER_MS)


@contextmanager
def _no_app_nap() -> Iterator[None]:
    """Disable App Nap during the block, so that macOS does not throttle the process while its window is hidden.

    See Apple's documentation of NSProcessInfo, beginActivityWithOptions:reason:.
    """
    ctypes.CDLL("/System/Library/Frameworks/Foundation.framework/Foundation")
    objc = ctypes.CDLL("/usr/lib/libobjc.dylib")
    objc.objc_getClass.restype = objc.sel_registerName.restype = ctypes.c_void_p

    def send(receiver: int, selector: bytes, *values: ctypes.c_uint64 | ctypes.c_void_p | ctypes.c_char_p) -> int:
        # On Apple silicon, objc_msgSend must be called with the method's exact argument types.
        kinds = [ctypes.c_void_p, ctypes.c_void_p, *map(type, values)]
        method = ctypes.CFUNCTYPE(ctypes.c_void_p, *kinds)(("objc_msgSend", objc))
        return int(method(receiver, objc.sel_registerName(selector), *values) or 0)

    text = send(objc.objc_getClass(b"NSString"), b"stringWithUTF8String:", ctypes.c_char_p(b"a game with others"))
    system = send(objc.objc_getClass(b"NSProcessInfo"), b"processInfo")
    begin = b"beginActivityWithOptions:reason:"
    activity = send(system, begin, ctypes.c_uint64(_ALLOWING_SLEEP), ctypes.c_void_p(text))
    send(activity, b"retain")  # otherwise the autorelease pool would free the activity and re-enable App Nap
    try:
        yield
    finally:
        send(system, b"endActivity:", ctypes.c_void_p(activity))
        send(activity, b"release")
