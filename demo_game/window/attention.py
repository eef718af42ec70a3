"""Alerts the player through the taskbar or dock when the window is in the background."""

import ctypes
import sys
from typing import Any

_URGENT = 1 << 8
"""The X11 urgency flag in `WM_HINTS` (ICCCM 4.1.2.4). The window manager does not clear it for us."""
_FLASH = 0x2 | 0xC
"""Flags for the Windows `FlashWindowEx` function.

They flash the taskbar button (FLASHW_TRAY) until the window comes to the foreground (FLASHW_TIMERNOFG).
"""
_ONCE = 10
"""The macOS `NSInformationalRequest` constant, which bounces the dock icon once."""


class _FlashInfo(ctypes.Structure):
    """The Windows `FLASHWINFO` structure."""

    _fields_ = (
        ("size", ctypes.c_uint),
        ("window", ctypes.c_void_p),
        ("flags", ctypes.c_uint32),
        ("count", ctypes.c_uint),
        ("each_ms", ctypes.c_uint32),
    )


def request_attention(window: Any, *, wanted: bool) -> None:
    """Highlight the window in the taskbar or dock, or remove the highlight.

    Args:
        window: The pyglet window.
        wanted: True to highlight the window. Pass False once the window is in the foreground.
    """
    if sys.platform == "win32":
        if wanted:
            info = _FlashInfo(ctypes.sizeof(_FlashInfo), window._hwnd, _FLASH, 0, 0)
            ctypes.windll.user32.FlashWindowEx(ctypes.byref(info))
    elif sys.platform == "darwin":
        if wanted:
            from pyglet.libs.darwin import cocoapy  # noqa: PLC0415 - macOS only

            cocoapy.ObjCClass("NSApplication").sharedApplication().requestUserAttention_(_ONCE)
    else:
        _set_urgency_hint(window, wanted)


def _set_urgency_hint(window: Any, wanted: bool) -> None:
    from pyglet.libs.x11 import xlib  # noqa: PLC0415 - X11 only

    display = window._x_display
    hints = xlib.XGetWMHints(display, window._window) or xlib.XAllocWMHints()
    if hints:
        flags = hints.contents.flags
        hints.contents.flags = flags | _URGENT if wanted else flags & ~_URGENT
        xlib.XSetWMHints(display, window._window, hints)
        xlib.XFree(hints)
        xlib.XFlush(display)
