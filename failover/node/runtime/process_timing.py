"""Have Python and the system run this process when its time has come, and not some milliseconds later.

A host that is late loses its role. Linux needs only the first of these functions.
"""

from __future__ import annotations

import ctypes
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

TIMER_MS = 1
"""The finest that Windows promises; without a wish its timers may go in steps of 15.6 ms."""

_POWER_THROTTLING, _IGNORE_TIMER_RESOLUTION = 4, 4
_ALLOWING_SLEEP = 0x00FFFFFF & ~(1 << 20)
"""NSActivityUserInitiatedAllowingIdleSystemSleep: no App Nap, but the machine may sleep as it always does."""


def switch_interval_s() -> float:
    """How long a thread of Python may keep the others waiting.

    With Python's default of 5 ms a busy thread may hold up the main loop for as long as half a heartbeat. A
    hand-over waits for other threads three times: it took 7.3 ms with 0.5 ms, 6.2 with 0.1 (medians, one machine).
    On Windows CPython waits in whole milliseconds (Python/condvar.h): less than one is no wait, but a busy loop.
    """
    return 0.001 if sys.platform == "win32" else 0.0001


def switch_threads_quickly() -> None:
    """Have Python give each thread that waits its turn soon, for as long as the process lives."""
    if sys.getswitchinterval() > switch_interval_s():
        sys.setswitchinterval(switch_interval_s())


@contextmanager
def punctual_timers() -> Iterator[None]:
    """Have the system's timers go off on time during the block. A system that refuses is left as it is."""
    with ExitStack() as stack:
        with suppress(OSError, AttributeError):
            if sys.platform == "win32":
                stack.enter_context(_fine_timers())
            elif sys.platform == "darwin":
                stack.enter_context(_no_app_nap())
        yield


@contextmanager
def _fine_timers() -> Iterator[None]:
    """Ask Windows for steps of a millisecond; each wish is to be ended (Microsoft: "timeBeginPeriod")."""
    library = getattr(ctypes, "WinDLL")  # noqa: B009 - mypy looks for it on Linux, too
    winmm, kernel32 = library("winmm"), library("kernel32")
    # Windows 11 ignores the wish while the window is hidden, unless it is told not to; older ones refuse that.
    state = (ctypes.c_uint32 * 3)(1, _IGNORE_TIMER_RESOLUTION, 0)  # version, what is set, to what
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
    """Tell macOS that somebody waits for this process, though its window may be hidden.

    Else App Nap slows it down (Apple: "NSProcessInfo", beginActivityWithOptions:reason:).
    """
    ctypes.CDLL("/System/Library/Frameworks/Foundation.framework/Foundation")
    objc = ctypes.CDLL("/usr/lib/libobjc.dylib")
    objc.objc_getClass.restype = objc.sel_registerName.restype = ctypes.c_void_p

    def send(receiver: int, selector: bytes, *values: ctypes.c_uint64 | ctypes.c_void_p | ctypes.c_char_p) -> int:
        # On Apple's processors a function must be called with the very types that it has.
        kinds = [ctypes.c_void_p, ctypes.c_void_p, *map(type, values)]
        method = ctypes.CFUNCTYPE(ctypes.c_void_p, *kinds)(("objc_msgSend", objc))
        return int(method(receiver, objc.sel_registerName(selector), *values) or 0)

    text = send(objc.objc_getClass(b"NSString"), b"stringWithUTF8String:", ctypes.c_char_p(b"a game with others"))
    system = send(objc.objc_getClass(b"NSProcessInfo"), b"processInfo")
    begin = b"beginActivityWithOptions:reason:"
    activity = send(system, begin, ctypes.c_uint64(_ALLOWING_SLEEP), ctypes.c_void_p(text))
    send(activity, b"retain")  # it would end with whatever pool of objects is around
    try:
        yield
    finally:
        send(system, b"endActivity:", ctypes.c_void_p(activity))
        send(activity, b"release")
