"""Names pyglet's keys, and repairs its text input. Hexhold's window uses this module too.

Windows and macOS deliver composed characters natively. On X11, dead keys, the compose key and input methods need
three repairs:

- pyglet attaches the input method to the top-level window, but key events arrive at a child window, which pyglet
  calls the view. The input method also stays with the old window when full-screen mode creates a new one.
- pyglet always uses Xlib's built-in input method, which handles dead keys. The user's own input method, such as
  IBus or Fcitx, is ignored.
- pyglet expects single characters, and raises TypeError when a whole word is entered at once, as in Chinese.
"""

import ctypes
import os
import sys
import unicodedata
from collections.abc import Callable
from typing import Any

from pyglet.window import Window
from pyglet.window import key as keys

if hasattr(Window, "_x_ic"):  # X11
    from pyglet.libs.x11 import xlib

TEXT_SIZE_MAX = 4_096
"""Maximum number of bytes of text accepted from an input method at once. Any excess is dropped."""
MOTIONS = {
    keys.MOTION_BACKSPACE: "backspace",
    keys.MOTION_DELETE: "delete",
    keys.MOTION_LEFT: "left",
    keys.MOTION_RIGHT: "right",
    keys.MOTION_BEGINNING_OF_LINE: "home",
    keys.MOTION_END_OF_LINE: "end",
}
"""pyglet repeats these keys only as motions."""
_SHIFTED_TAB = keys.user_key(23)
_X11_KEYS = {_SHIFTED_TAB: "tab", keys.user_key(38): "a", keys.user_key(55): "v"}
"""pyglet knows Shift+Tab, and the letters of a non-Latin layout, only by their X11 keycodes."""


def key_name(symbol: int | None) -> str:
    """Return a key's name in lowercase. On macOS, the symbol is None for a key that pyglet does not know."""
    if symbol is None:
        return ""
    if symbol in (keys.ENTER, keys.NUM_ENTER):
        return "return"
    if sys.platform == "linux" and symbol in _X11_KEYS:
        return _X11_KEYS[symbol]
    return keys.symbol_string(symbol).lstrip("_").lower()


def release_shifted_tab(window: Any, symbol: int | None) -> None:
    """Call this for each key release. If Shift goes up first, pyglet takes the next Shift+Tab for a repeat."""
    if symbol == keys.TAB:
        getattr(window, "pressed_keys", set()).discard(_SHIFTED_TAB)


class TextInput:
    """Repairs the text input of a window until `close`, which must precede a switch to or from full screen.

    The input method receives keys only while `is_typing` returns True. At all other times, keys are shortcuts.
    """

    def __init__(self, window: Any, is_typing: Callable[[], bool]) -> None:
        self._window = window
        self._is_typing = is_typing
        self._is_enabled: bool | None = None
        """Whether the input method is enabled, or None if that is unknown."""
        self._high_surrogate = ""
        self._users_method: Any = None
        self._built_in = getattr(window, "_x_ic", None)
        """On X11, pyglet's own input context. It is the fallback, so that `_x_ic` is always valid."""
        if self._built_in:
            self._attach_built_in(window._view)
            xlib.XUnsetICFocus(self._built_in)
            window._event_text_symbol = self._read_key_event
            if os.environ.get("XMODIFIERS"):
                window._x_ic = self._open_users_method() or self._built_in

    def update(self) -> None:
        """Enable or disable the input method, depending on whether a text field has focus."""
        if self._built_in and self._is_enabled != self._is_typing():
            self._is_enabled = self._is_typing()
            set_focus = xlib.XSetICFocus if self._is_enabled else xlib.XUnsetICFocus
            set_focus(self._window._x_ic)

    def on_activate(self) -> None:
        """Mark the input method's state as unknown, because pyglet enables it when the window gains focus."""
        self._is_enabled = None

    def join_surrogates(self, text: str) -> str:
        """Return the complete characters of an `on_text`. Windows delivers those above U+FFFF in two halves."""
        units = (self._high_surrogate + text).encode("utf-16-le", "surrogatepass")
        self._high_surrogate = text if "\ud800" <= text <= "\udbff" else ""
        return units.decode("utf-16-le", "ignore")

    def close(self) -> None:
        """Give the window pyglet's own text input back."""
        if self._users_method:
            xlib.XCloseIM(self._users_method)  # this also destroys its input context
        if self._built_in:
            self._use_built_in()
            self._attach_built_in(self._window._window)
            xlib.XSetICFocus(self._built_in)
            del self._window._event_text_symbol

    def _attach_built_in(self, x_window: int) -> None:
        xlib.XSetICValues(self._built_in, b"focusWindow", ctypes.c_ulong(x_window), None)

    def _open_users_method(self) -> Any:
        """Return an input context for the method that XMODIFIERS names, or a false value if it is unavailable."""
        window = self._window
        xlib.XSetLocaleModifiers(b"")
        method = self._users_method = xlib.XOpenIM(window.display._display, None, None, None)
        if not method:
            return None
        # If the process of the user's input method exits, Xlib frees the method and its input context.
        self._destroy_callback = xlib.XIMCallback(None, xlib.XIMProc(lambda *_: self._use_built_in()))
        xlib.XSetIMValues(method, b"destroyCallback", ctypes.byref(self._destroy_callback), None)
        style = xlib.XIMPreeditNothing | xlib.XIMStatusNothing
        names = b"inputStyle", style, b"clientWindow", window._window, b"focusWindow", window._view
        return xlib.XCreateIC(method, *names, None)

    def _use_built_in(self) -> None:
        self._window._x_ic = self._built_in
        self._users_method = None
        self._is_enabled = None

    def _read_key_event(self, event: Any) -> tuple[str | None, int | None]:
        """Return the text and key symbol of a key event, or two Nones if the input method consumes it.

        Text produced by the input method arrives in an event with keycode 0.
        """
        self.update()  # the key may directly follow the focus
        # While the mouse pointer is outside the window, X11 sends key events to the view's parent. Passing the
        # view here lets the input method receive those too.
        if xlib.XFilterEvent(event, self._window._view):
            return None, None
        letters = ctypes.create_string_buffer(TEXT_SIZE_MAX)
        symbol = ctypes.c_ulong()
        lookup = (event.xkey, letters, TEXT_SIZE_MAX, ctypes.byref(symbol))
        if event.type == xlib.KeyPress:
            size = xlib.Xutf8LookupString(self._window._x_ic, *lookup, ctypes.byref(ctypes.c_int()))
        else:
            size = xlib.XLookupString(*lookup, None)
        typed = letters.raw[: min(size, TEXT_SIZE_MAX)].decode("utf-8", "ignore")
        is_text = typed == "\r" or unicodedata.category(typed[:1] or "\0") != "Cc"
        return typed if is_text else None, _key(symbol.value, event.xkey.keycode)


def _key(symbol: int, keycode: int) -> int | None:
    """Convert an X11 keysym to a pyglet key symbol. Keysyms unknown to pyglet are identified by keycode."""
    if not keycode or not symbol:
        return None
    small = symbol + 32 if 65 <= symbol <= 90 else symbol  # convert to lowercase, since Shift changes the keysym
    return small if small in keys._key_names else int(keys.user_key(keycode))
