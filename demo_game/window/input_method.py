"""A pyglet window that supports dead keys, the compose key and input methods on X11.

pyglet's own support for X11 input methods has four problems, which this module fixes:

- pyglet attaches the input method to the top-level window, but key events arrive at a child window, which pyglet
  calls the view.
- pyglet always uses Xlib's built-in input method, which handles dead keys. The user's own input method, such as
  IBus or Fcitx, is ignored.
- When the window is recreated for full-screen mode, the input method stays attached to the old window.
- pyglet expects single characters, and raises TypeError when a whole word is entered at once, as in Chinese.

The input method receives keys only while a text field has focus. At all other times, keys are game shortcuts.

Windows and macOS need no fix, because they deliver composed characters natively (`WM_CHAR`, `NSTextView`).
"""

from __future__ import annotations

import ctypes
import os
import unicodedata
from typing import Any

import pyglet
from pyglet.window import key as keys

TEXT_SIZE_MAX = 4_096
"""Maximum number of bytes of text accepted from an input method at once. Any excess is dropped."""


class TypingWindow(pyglet.window.Window):  # type: ignore[misc]
    """A `pyglet.window.Window` with X11 input method support. Other platforms are unaffected."""

    _is_typing: bool | None = None
    """True if the input method is enabled, False if it is disabled, and None if that is unknown.

    If the value is None, the next call to `set_text_input` always enables or disables the input method.
    """
    _built_in: Any = None
    """The X input context for Xlib's built-in input method.

    The window falls back to this context if the user's own input method, such as IBus, is unavailable. The
    fallback ensures that the context that pyglet uses (`_x_ic`) is always valid.
    """
    _destroy_callback: Any = None

    def set_text_input(self, wanted: bool) -> None:
        """Enable or disable the input method, depending on whether a text field has focus."""
        if wanted != self._is_typing:
            self._is_typing = wanted
            if context := getattr(self, "_x_ic", None):
                xlib = _xlib()
                (xlib.XSetICFocus if wanted else xlib.XUnsetICFocus)(context)

    def on_activate(self) -> None:
        """Mark the input method's state as unknown when the window gains focus.

        pyglet enables the input method on the same event, so the state that this class recorded may be wrong.
        """
        self._is_typing = None

    def _create(self) -> None:
        if not hasattr(pyglet.window.Window, "_x_ic"):
            super()._create()
            return
        xlib = _xlib()
        # If the window is being recreated, destroy the old window's input contexts. As long as an old context
        # exists, pyglet does not create one for the new window.
        if self._window is None and self._x_ic:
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
        """Create an X input context for the user's input method, such as IBus or Fcitx.

        Returns None or a null pointer if that input method is unavailable.
        """
        xlib.XSetLocaleModifiers(b"")  # use the input method named by XMODIFIERS
        method = xlib.XOpenIM(self.display._display, None, None, None)
        if not method:
            return None
        # If the process of the user's input method exits, Xlib frees the input context. Register a callback that
        # switches to Xlib's built-in input method when that happens.
        self._destroy_callback = xlib.XIMCallback(None, xlib.XIMProc(lambda *_: self._use_built_in()))
        xlib.XSetIMValues(method, b"destroyCallback", ctypes.byref(self._destroy_callback), None)
        style = xlib.XIMPreeditNothing | xlib.XIMStatusNothing
        names = b"inputStyle", style, b"clientWindow", self._window, b"focusWindow", self._view
        return xlib.XCreateIC(method, *names, None)

    def _use_built_in(self) -> None:
        self._x_ic, self._is_typing = self._built_in, None

    def _event_text_symbol(self, event: Any) -> tuple[str | None, int | None]:
        """Return the text and key symbol of a key event.

        Both are None if the input method consumes the event. Text produced by the input method arrives in an event
        with keycode 0.
        """
        xlib, letters, symbol = _xlib(), ctypes.create_string_buffer(TEXT_SIZE_MAX), ctypes.c_ulong()
        # The input method is attached to `_view`, a child window that pyglet creates. While the mouse pointer is
        # outside the window, X11 sends key events to the parent window instead. Passing `_view` here lets the
        # input method receive the parent's key events too.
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


def _key(symbol: int, keycode: int) -> int | None:
    """Convert an X11 keysym to a pyglet key symbol. Keysyms unknown to pyglet are identified by keycode."""
    if not keycode or not symbol:
        return None
    small = symbol + 32 if 65 <= symbol <= 90 else symbol  # convert to lowercase, since Shift changes the keysym
    return small if small in keys._key_names else int(keys.user_key(keycode))


def _xlib() -> Any:
    from pyglet.libs.x11 import xlib  # noqa: PLC0415 - X11 only

    return xlib
