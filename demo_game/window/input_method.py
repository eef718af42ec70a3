"""A window of pyglet's in which dead keys, the compose key and input methods work on X11.

pyglet asks an input method about every key, but in vain, for reasons that are put right here:

- It has the input method watch the window, while keys arrive at the view inside it.
- It uses the one that is built into Xlib, which knows dead keys, and none that people run, such as IBus or Fcitx.
- When another window is made, for the full screen, the input method goes on watching the old one.
- A word that comes in one piece, as Chinese does, raises a TypeError: it expects single letters.

The input method hears of keys only while a line is typed into: on the board, keys are commands.

Windows and macOS deliver composed characters themselves (`WM_CHAR`, `NSTextView`).
"""

from __future__ import annotations

import ctypes
import os
import unicodedata
from typing import Any

import pyglet
from pyglet.window import key as keys

TEXT_SIZE_MAX = 4_096
"""Bytes of what an input method hands over in one piece; the rest is left out."""


class TypingWindow(pyglet.window.Window):  # type: ignore[misc]
    """`pyglet.window.Window`; on systems other than X11 it is no different."""

    _is_typing: bool | None = None
    """What the input method was told last; None = something else may have been told since, or to another one."""
    _built_in: Any = None
    """The context of the input method that never ends; pyglet's `_x_ic` is the one in use, and must be valid."""
    _end_told: Any = None

    def let_type(self, wanted: bool) -> None:
        """Say whether a line is typed into."""
        if wanted != self._is_typing:
            self._is_typing = wanted
            if context := getattr(self, "_x_ic", None):
                xlib = _xlib()
                (xlib.XSetICFocus if wanted else xlib.XUnsetICFocus)(context)

    def on_activate(self) -> None:
        """The window has the keyboard: pyglet now tells the input method to listen."""
        self._is_typing = None

    def _create(self) -> None:
        if not hasattr(pyglet.window.Window, "_x_ic"):
            super()._create()
            return
        xlib = _xlib()
        if self._window is None and self._x_ic:  # for a new window pyglet makes a new context, if there is none
            if self._x_ic is not self._built_in:
                xlib.XDestroyIC(self._x_ic)
            xlib.XDestroyIC(self._built_in)
            self._x_ic: Any = None
        super()._create()
        if self._x_ic and self._x_ic is not self._built_in:
            xlib.XSetICValues(self._x_ic, b"focusWindow", ctypes.c_ulong(self._view), None)
            xlib.XUnsetICFocus(self._x_ic)
            self._built_in, self._is_typing = self._x_ic, None
            if os.environ.get("XMODIFIERS"):
                self._x_ic = self._context_of_users_method(xlib) or self._built_in

    def _context_of_users_method(self, xlib: Any) -> Any:
        """Return a context of the input method that the user runs; what is not there gives a null pointer."""
        xlib.XSetLocaleModifiers(b"")  # take the one that XMODIFIERS names
        method = xlib.XOpenIM(self.display._display, None, None, None)
        if not method:
            return None
        # When its program ends, Xlib frees the context.
        self._end_told = xlib.XIMCallback(None, xlib.XIMProc(lambda *_: self._use_built_in()))
        xlib.XSetIMValues(method, b"destroyCallback", ctypes.byref(self._end_told), None)
        style = xlib.XIMPreeditNothing | xlib.XIMStatusNothing
        names = b"inputStyle", style, b"clientWindow", self._window, b"focusWindow", self._view
        return xlib.XCreateIC(method, *names, None)

    def _use_built_in(self) -> None:
        self._x_ic, self._is_typing = self._built_in, None

    def _event_text_symbol(self, event: Any) -> tuple[str | None, int | None]:
        """Return what was typed, and by which key. What an input method takes is no key, and what it gives back
        comes from key 0."""
        xlib, letters, symbol = _xlib(), ctypes.create_string_buffer(TEXT_SIZE_MAX), ctypes.c_ulong()
        # The input method watches the view, but keys arrive at its parent while the pointer is outside the window.
        if xlib.XFilterEvent(event, self._view):
            return None, None
        if event.type == xlib.KeyPress and self._x_ic:
            status = ctypes.c_int()
            size = xlib.Xutf8LookupString(
                self._x_ic, event.xkey, letters, TEXT_SIZE_MAX, ctypes.byref(symbol), ctypes.byref(status)
            )
        else:
            size = xlib.XLookupString(event.xkey, letters, TEXT_SIZE_MAX, ctypes.byref(symbol), None)
        typed = letters.raw[: min(size, TEXT_SIZE_MAX)].decode("utf-8", "ignore")
        is_text = typed == "\r" or unicodedata.category(typed[:1] or "\0") != "Cc"
        return typed if is_text else None, _key(symbol.value, event.xkey.keycode)


def _key(symbol: int, place: int) -> int | None:
    """Return pyglet's name for a key; where it has none, that of the key's place on the keyboard."""
    if not place or not symbol:
        return None
    small = symbol + 32 if 65 <= symbol <= 90 else symbol  # Shift makes capitals of the letters' names
    return small if small in keys._key_names else int(keys.user_key(place))


def _xlib() -> Any:
    from pyglet.libs.x11 import xlib  # noqa: PLC0415 - only there

    return xlib
