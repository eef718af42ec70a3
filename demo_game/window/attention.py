"""Asks the system to call the player to a window that is not in front: in the taskbar, or in the dock."""

from __future__ import annotations

import ctypes
import sys
from typing import Any

_URGENT = 1 << 8
"""X11, ICCCM 4.1.2.4: the flag of `WM_HINTS` that says so. The client clears it."""
_FLASH = 0x2 | 0xC
"""Windows, `FlashWindowEx`: the button in the taskbar (FLASHW_TRAY), until the window is in front
(FLASHW_TIMERNOFG)."""
_ONCE = 10
"""macOS, `NSInformationalRequest`: the icon in the dock jumps once."""


class _FlashInfo(ctypes.Structure):
    """Windows, `FLASHWINFO`."""

    _fields_ = (
        ("size", ctypes.c_uint),
        ("window", ctypes.c_void_p),
        ("flags", ctypes.c_uint32),
        ("count", ctypes.c_uint),
        ("each_ms", ctypes.c_uint32),
    )


def call_player(window: Any, *, wanted: bool) -> None:
    """Ask for the player's attention, or say that the window has it again.

    Args:
        window: pyglet's.
        wanted: False once it is in front.
    """
    if sys.platform == "win32":
        if wanted:
            info = _FlashInfo(ctypes.sizeof(_FlashInfo), window._hwnd, _FLASH, 0, 0)
            ctypes.windll.user32.FlashWindowEx(ctypes.byref(info))
    elif sys.platform == "darwin":
        if wanted:
            from pyglet.libs.darwin import cocoapy  # noqa: PLC0415 - only there

            cocoapy.ObjCClass("NSApplication").sharedApplication().requestUserAttention_(_ONCE)
    else:
        _hint(window, wanted)


def _hint(window: Any, wanted: bool) -> None:
    from pyglet.libs.x11 import xlib  # noqa: PLC0415 - only there

    display = window._x_display
    hints = xlib.XGetWMHints(display, window._window) or xlib.XAllocWMHints()
    if hints:
        flags = hints.contents.flags
        hints.contents.flags = flags | _URGENT if wanted else flags & ~_URGENT
        xlib.XSetWMHints(display, window._window, hints)
        xlib.XFree(hints)
        xlib.XFlush(display)
