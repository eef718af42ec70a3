"""The start screen and the overlay for pyglet 2.1, and so also for arcade 3."""

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, lru_cache, partial
from importlib import import_module
from typing import Any, overload

import pyglet
from pyglet import gl
from pyglet.math import Mat4
from pyglet.window import key as keys

from failover.hosting import Hosting
from failover.rooms import GameTypes, Room, is_tryout
from failover.ui.launcher import OpenGame
from failover.ui.layout import Box, Card, Text
from failover.ui.overlay_model import LobbyMode, OverlayModel
from failover.ui.overlay_view import Corner, OverlayView, tryout_name
from failover.ui.pyglet_keyboard import MOTIONS, TextInput, key_name, release_shifted_tab
from failover.ui.screen import Screen, Size
from failover.ui.screen_launcher import ScreenLauncher
from failover.ui.start_model import StartModel
from failover.ui.start_view import StartView
from failover.ui.theme import FONT_FAMILIES, Theme

__all__ = ["Overlay", "start_screen"]

FRAME_S = 1 / 60
POINTS_PER_PIXEL = 72 / 96
TEXT_LAYER = 9
_DEFAULT_THEME = Theme()
_BLEND_FACTORS = (gl.GL_BLEND_SRC_RGB, gl.GL_BLEND_DST_RGB, gl.GL_BLEND_SRC_ALPHA, gl.GL_BLEND_DST_ALPHA)

Window = pyglet.window.BaseWindow


@overload
def start_screen(
    game: str, *, window: Window | None = None, title: str = "", theme: Theme = ..., **options: Any
) -> Hosting: ...
@overload
def start_screen[View, Lobby, Live](
    game: type[GameTypes[View, Lobby, Live]],
    *,
    window: Window | None = None,
    title: str = "",
    theme: Theme = ...,
    **options: Any,
) -> Room[View, Lobby, Live]: ...
def start_screen(
    game: type[Any] | str,
    *,
    window: Window | None = None,
    title: str = "",
    theme: Theme = _DEFAULT_THEME,
    **options: Any,
) -> OpenGame:
    """Let the player host, join or continue a game, and return it once it is open. `failover try` skips this.

    Call it before `pyglet.app.run` or `arcade.run`. Closing the window or Ctrl+C raises `SystemExit`.

    Args:
        game: Your `Game` subclass for a room, or the `game_id` for `share_hosting`.
        window: The game's window, whose handlers do not run meanwhile. By default, the screen opens its own.
        title: The heading. The default is made from `game`.
        theme: The colors and the font.
        options: Further arguments for `create_room`, `join_room` and `resume_room`, or for `share_hosting`.
    """
    launcher = ScreenLauncher(game, **options)
    if is_tryout():
        return launcher.open("Player", None)
    title = title or launcher.title
    shown = window or _open_window(title)
    toolkit = _Toolkit(shown, theme)
    model = StartModel(launcher)
    view = StartView(model, launcher, toolkit, theme, title)
    text_input = TextInput(shown, is_typing=lambda: True)
    start_input = _StartInput(view, toolkit, text_input)
    hook = _Hook(shown, start_input.takes, lambda: toolkit.draw(view.cards, clears=True))
    toolkit.free_pointer(True)
    # pyglet's loop would run the game's scheduled functions, even when the player only drags the window on
    # Windows, and would remember the closing of the last window as a request to exit.
    games_loop = pyglet.app.event_loop
    pyglet.app.event_loop = pyglet.app.base.EventLoop()
    pyglet.app.event_loop.clock = pyglet.clock.Clock()
    read_time = games_loop.clock.time
    opened_at = read_time()
    try:
        pyglet.app.platform_event_loop.start()  # on macOS, this gives the program the focus
        while (opened := model.poll()) is None:
            shown.switch_to()
            with _keeping_bindings():
                view.update(shown.get_framebuffer_size(), time.monotonic())
                shown.flip()
            _dispatch_events(shown)
            if start_input.kept.pop("on_close", None) is not None:
                raise SystemExit
            time.sleep(FRAME_S)
        return opened
    except KeyboardInterrupt:
        raise SystemExit from None
    finally:
        model.cancel()
        toolkit.close()
        text_input.close()
        hook.remove()
        if window is None:
            shown.close()
        else:
            for event, arguments in start_input.kept.items():
                window.dispatch_event(event, *arguments)
        pyglet.app.event_loop = games_loop
        shown_s = read_time() - opened_at
        games_loop.clock.time = lambda: read_time() - shown_s  # or the game's first frame would last that long


def _dispatch_events(window: Window) -> None:
    """Do what `pyglet.app.run` does. On X11, `dispatch_events` alone ignores the clipboard and input methods."""
    if receive := getattr(window.display, "select", None):
        receive()
    window.dispatch_events()


def _open_window(title: str, size: Size = (640, 480)) -> Window:
    width, height = size
    window: Window = pyglet.window.Window(width, height, title)
    scale = window.screen.get_scale()
    if scale > 1 and window.get_framebuffer_size() == size:  # `dpi_scaling` has not enlarged it
        window.set_size(round(width * scale), round(height * scale))
    return window


class _StartInput:
    """Passes a window's events to a start screen instead of to the game, which may not be set up yet."""

    def __init__(self, view: StartView, toolkit: _Toolkit, text_input: TextInput) -> None:
        self._view = view
        self._text_input = text_input
        self._toolkit = toolkit
        self.kept: dict[str, tuple[Any, ...]] = {}
        """The latest arguments of each event that reports a state, oldest first. The game gets them afterward."""

    def takes(self, event: str, arguments: tuple[Any, ...]) -> bool:
        match event, arguments:
            case "on_text", (text,):
                self._view.on_text(self._text_input.join_surrogates(text))
            case "on_text_motion", (motion,) if motion in MOTIONS:
                self._view.on_key(MOTIONS[motion])
            case "on_key_press", (symbol, modifiers):
                name = key_name(symbol)
                if modifiers & keys.MOD_ACCEL and not modifiers & keys.MOD_ALT:  # AltGr types a character
                    name = {"v": "paste", "a": "select all"}.get(name, name)
                elif modifiers & keys.MOD_SHIFT:
                    name = {"tab": "shift+tab", "insert": "paste"}.get(name, name)
                if name not in MOTIONS.values():
                    self._view.on_key(name)
            case _ if event.startswith(("on_key", "on_text", "on_mouse")):
                self._toolkit.handle_mouse(self._view, event, arguments)
            case _ if event.startswith("on_"):
                self.kept.pop(event, None)
                self.kept[event] = arguments
        return event.startswith("on_")  # the others are internal to pyglet


class Overlay:
    """Draws the code, the lobby, the prompt, notices and the list of players over each frame of a window.

    It sees the window's input before any handler or arcade view, and draws just before each `flip`. The game only
    has to poll as usual. A new overlay replaces the window's previous one.

    Args:
        game: The open room or `Hosting`.
        window: The game's window.
        corner: Where the code and the host appear: "topleft", "topright", "bottomleft" or "bottomright".
            Notices appear in the middle of the same edge, at the top or the bottom.
        key: The key that lists the players, and that lets the keyboard answer a dialog.
        lobby: Pass False if the game has its own lobby. With "auto", the player is ready at once, and the lobby
            appears only if the first match has to wait.
        bots: Whether the lobby lets the owner add bots.
        theme: The colors and the font.
    """

    def __init__(
        self,
        game: Room[Any, Any, Any] | Hosting,
        window: Window,
        *,
        corner: Corner = "topright",
        key: int = keys.F2,
        lobby: LobbyMode = True,
        bots: bool = False,
        theme: Theme = _DEFAULT_THEME,
    ) -> None:
        self._window = window
        self._model = OverlayModel(game, lobby=lobby, bots=bots)
        self._toolkit = _Toolkit(window, theme)
        name = tryout_name(game)
        if name and window.caption in (sys.argv[0], "Arcade Window"):  # the defaults
            window.set_caption(name)
        self._view = OverlayView(self._model, self._toolkit, theme, corner, key_name(key), name)
        self._hook = _Hook(window, self._takes, self._draw)

    def notify(self, text: str) -> None:
        """Show a notice of the game's own for a few seconds."""
        self._model.notify(text)

    def remove(self) -> None:
        """Take the overlay off its window, as when the game returns to a menu."""
        self._hook.remove()
        self._toolkit.close()

    def _draw(self) -> None:
        with _keeping_bindings():  # measuring a string loads its glyphs into a texture
            self._view.update(self._window.get_framebuffer_size(), time.monotonic())
            self._toolkit.free_pointer(self._view.dialog is not None)
            self._toolkit.draw(self._view.cards)

    def _takes(self, event: str, arguments: tuple[Any, ...]) -> bool:
        view = self._view
        match event, arguments:
            case "on_key_press", (symbol, modifiers):
                return view.on_key(key_name(symbol), is_shifted=bool(modifiers & keys.MOD_SHIFT))
            case "on_key_release", (symbol, _):
                return view.on_key_release(key_name(symbol))
            case "on_text", _:
                return view.is_holding_key
            case "on_activate", _:
                view.has_focus = True
            case "on_deactivate", _:
                view.has_focus = False
                view.release_keys()
        return self._toolkit.handle_mouse(view, event, arguments)


class LaunchWindow:
    """The window of `launch`; see `launch_window.Window`."""

    def __init__(self, title: str, size: Size, theme: Theme) -> None:
        if not pyglet.version.startswith("2.1."):
            raise ImportError(f"the screens need pyglet 2.1, got {pyglet.version}")
        self._window = _open_window(title, size)
        self._window.set_vsync(False)  # a covered window may otherwise wait for a frame that never comes
        self._title = title
        self._theme = theme
        self._is_open = True

    def start_screen(self, game: str, **options: Any) -> Hosting:
        return start_screen(game, window=self._window, title=self._title, theme=self._theme, **options)

    def add_overlay(self, hosting: Hosting, caption: str) -> OverlayView:
        self._window.set_caption(caption)
        self._window.push_handlers(on_close=self._on_close, on_key_press=lambda *_: True)  # Esc would close it
        red, green, blue = (each / 255 for each in self._theme.background)
        gl.glClearColor(red, green, blue, 1)
        return Overlay(hosting, self._window, theme=self._theme)._view

    def show_frame(self) -> bool:
        """Return False once the player has closed the window."""
        _dispatch_events(self._window)
        self._window.clear()
        self._window.flip()
        return self._is_open

    def raise_to_front(self) -> None:
        """pyglet's `activate` neither restores a minimized window nor, on X11, raises it."""
        window: Any = self._window
        if sys.platform == "linux":
            xlib = import_module("pyglet.libs.x11.xlib")
            event = xlib.XEvent()
            event.xclient.type = xlib.ClientMessage
            event.xclient.window = window._window
            event.xclient.message_type = xlib.XInternAtom(window._x_display, b"_NET_ACTIVE_WINDOW", False)
            event.xclient.format = 32
            xlib.XSendEvent(window._x_display, window._get_root(), False, xlib.SubstructureRedirectMask, event)
            return
        if sys.platform == "win32":  # a background program cannot take the focus, but it can come to the top
            win32 = import_module("pyglet.window.win32")
            names = win32.constants
            win32._user32.ShowWindow(window._hwnd, names.SW_RESTORE)
            for layer in (names.HWND_TOPMOST, names.HWND_NOTOPMOST):
                win32._user32.SetWindowPos(window._hwnd, layer, 0, 0, 0, 0, names.SWP_NOMOVE | names.SWP_NOSIZE)
        window.activate()

    def close(self) -> None:
        self._window.close()

    def _on_close(self) -> bool:
        self._is_open = False
        return True


class _Hook:
    """Wraps a window's `dispatch_event` and `flip`.

    The stack of handlers would not do: `@window.event` overwrites its top, and arcade pushes each view above it.
    """

    def __init__(
        self, window: Window, takes: Callable[[str, tuple[Any, ...]], bool], draw: Callable[[], None]
    ) -> None:
        self._attributes = vars(window)
        if earlier := self._attributes.get("_failover_hook"):
            earlier.remove()
        dispatch_event = window.dispatch_event
        flip = window.flip

        def dispatch_unless_taken(event: str, *arguments: Any) -> Any:
            if event == "on_key_release":
                release_shifted_tab(window, arguments[0])
            return pyglet.event.EVENT_HANDLED if takes(event, arguments) else dispatch_event(event, *arguments)

        def draw_and_flip() -> None:
            if window.context is not None:  # a handler may have closed the window
                draw()
            flip()

        added = {"dispatch_event": dispatch_unless_taken, "flip": draw_and_flip, "_failover_hook": self}
        self._replaced = {name: self._attributes.get(name) for name in added}
        self._attributes.update(added)

    def remove(self) -> None:
        if self._attributes.get("_failover_hook") is self:
            for name, value in self._replaced.items():
                del self._attributes[name]
                if value is not None:
                    self._attributes[name] = value


@contextmanager
def _keeping_bindings() -> Iterator[None]:
    """Restore what pyglet's drawing changes, because a game with its own shaders may set that only once."""

    def read(name: int) -> int:
        value = gl.GLint()
        gl.glGetIntegerv(name, value)
        return value.value

    unit = read(gl.GL_ACTIVE_TEXTURE)
    gl.glActiveTexture(gl.GL_TEXTURE0)
    texture = read(gl.GL_TEXTURE_BINDING_2D)
    program = read(gl.GL_CURRENT_PROGRAM)
    vertex_array = read(gl.GL_VERTEX_ARRAY_BINDING)
    buffer = read(gl.GL_ARRAY_BUFFER_BINDING)
    factors = [read(each) for each in _BLEND_FACTORS]
    try:
        yield
    finally:
        gl.glActiveTexture(gl.GL_TEXTURE0)
        gl.glBindTexture(gl.GL_TEXTURE_2D, texture)
        gl.glActiveTexture(unit)
        if not program or gl.glIsProgram(program):  # one that was deleted while in use is gone now
            gl.glUseProgram(program)
        gl.glBindVertexArray(vertex_array)
        gl.glBindBuffer(gl.GL_ARRAY_BUFFER, buffer)
        gl.glBlendFuncSeparate(*factors)


class _Toolkit:
    """Measures and draws cards in the framebuffer's pixels. A label is slow to create, so unchanged ones stay."""

    def __init__(self, window: Window, theme: Theme) -> None:
        window.switch_to()
        self._window = window
        self._theme = theme
        self._families = _font_families(theme)
        self._batch = pyglet.graphics.Batch()
        self._group = cache(pyglet.graphics.Group)
        self._font = cache(self._load_font)
        self.measure = lru_cache(4096)(self._compute_width)
        self._drawn: dict[tuple[int, float, float, Box | Text], Any] = {}
        self._shown: object = None
        self._undo: dict[str, Callable[[], None]] = {}
        """Restores each of the game's settings that `free_pointer` has changed."""

    def copy(self, text: str) -> None:
        self._window.set_clipboard_text(text)

    def paste(self) -> str:
        return self._window.get_clipboard_text()

    def quit(self) -> None:
        self._window.dispatch_event("on_close")

    def close(self) -> None:
        self.free_pointer(False)
        while self._drawn:
            self._drawn.popitem()[1].delete()

    def free_pointer(self, is_needed: bool) -> None:
        """Show and release the pointer while it is needed, and then restore the game's settings."""
        window = self._window
        while self._undo and not is_needed:
            self._undo.popitem()[1]()
        # pyglet has no public getters, and its class for Windows uses another name than the others.
        if is_needed and (
            getattr(window, "_mouse_exclusive", False) or getattr(window, "_exclusive_mouse", False)
        ):
            window.set_exclusive_mouse(False)
            self._undo["exclusive"] = partial(window.set_exclusive_mouse, True)
        if is_needed and not getattr(window, "_mouse_visible", True):
            window.set_mouse_visible(True)
            self._undo["visible"] = partial(window.set_mouse_visible, False)

    def handle_mouse(self, view: Screen, event: str, arguments: tuple[Any, ...]) -> bool:
        if event not in ("on_mouse_motion", "on_mouse_press", "on_mouse_release"):
            return False
        width, height = self._window.get_framebuffer_size()
        ratio = width / max(1, self._window.width)
        x = arguments[0] * ratio
        y = height - arguments[1] * ratio
        if event == "on_mouse_motion":
            view.on_move(x, y)
            return False
        handler = view.on_press if event == "on_mouse_press" else view.on_release
        return handler(x, y, arguments[2])

    def draw(self, cards: tuple[Card, ...], *, clears: bool = False) -> None:
        width, height = self._window.get_framebuffer_size()
        if (cards, height) != self._shown:
            self._shown = (cards, height)
            wanted = [
                (order, card.rect.x, height - card.rect.y, item)
                for order, card in enumerate(cards)
                for item in card.items
            ]
            for key in self._drawn.keys() - wanted:
                self._drawn.pop(key).delete()
            self._drawn |= {key: self._create(*key) for key in set(wanted) - self._drawn.keys()}
        with _drawing_in_pixels(self._window, width, height):
            if clears:
                pyglet.shapes.Rectangle(0, 0, width, height, self._theme.background).draw()
            self._batch.draw()

    def _create(self, order: int, left: float, top: float, item: Box | Text) -> Any:
        layer = item.layer if isinstance(item, Box) else TEXT_LAYER
        group = self._group(order * (TEXT_LAYER + 1) + layer)
        if isinstance(item, Text):
            self._font(item.size, item.is_bold)  # the label then finds this font, with its fallbacks, in a cache
            return pyglet.text.Label(
                item.text,
                left + item.x,
                top - item.baseline,
                font_name=self._families[0],
                font_size=item.size * POINTS_PER_PIXEL,
                weight=self._weight(item.is_bold),
                color=item.color,
                dpi=96,
                batch=self._batch,
                group=group,
            )
        x, y, width, height = item.rect
        place = (left + x, top - y - height, width, height)
        radius = min(item.radius, width / 2, height / 2)
        if radius < 2:  # pyglet would divide a smaller corner into zero segments, and fail
            return pyglet.shapes.Rectangle(*place, item.color, batch=self._batch, group=group)
        return pyglet.shapes.RoundedRectangle(*place, radius, color=item.color, batch=self._batch, group=group)

    def _compute_width(self, text: str, size: int, is_bold: bool) -> float:
        glyphs, positions = self._font(size, is_bold).get_glyphs(text)
        return float(sum(each.advance for each in glyphs) + sum(each.x_advance for each in positions))

    def _weight(self, is_bold: bool) -> str:
        """A font file has one weight, and pyglet would replace the whole font to get another."""
        return "bold" if is_bold and not self._theme.has_font_file else "normal"

    def _load_font(self, size: int, is_bold: bool) -> Any:
        weight = self._weight(is_bold)
        # Windows and macOS find fallback fonts by themselves.
        families = self._families[:1] if sys.platform in ("win32", "darwin") else self._families
        font, *fallbacks = (pyglet.font.load(each, size * POINTS_PER_PIXEL, weight, dpi=96) for each in families)
        if not font.fallbacks:
            for each in fallbacks:
                font.add_fallback(each)
        return font


def _font_families(theme: Theme) -> list[Any]:
    """Return the names of the installed fonts, in order of preference. None stands for pyglet's default."""
    own = str(theme.font)
    if theme.has_font_file:
        from pyglet.font.ttf import TruetypeInfo  # noqa: PLC0415  # most games do not need this import

        pyglet.font.add_file(own)
        own = TruetypeInfo(own).get_name("family") or ""
    return [each for each in (own, *FONT_FAMILIES) if each and pyglet.font.have_font(each)] or [None]


@contextmanager
def _drawing_in_pixels(window: Window, width: int, height: int) -> Iterator[None]:
    """Suspend the game's camera, viewport, depth test and clipping."""
    projection = window.projection
    view = window.view
    viewport = (gl.GLint * 4)()
    gl.glGetIntegerv(gl.GL_VIEWPORT, viewport)
    switches = (gl.GL_BLEND, gl.GL_CULL_FACE, gl.GL_DEPTH_TEST, gl.GL_SCISSOR_TEST)
    enabled = [each for each in switches if gl.glIsEnabled(each)]
    for each in enabled:
        gl.glDisable(each)
    gl.glViewport(0, 0, width, height)
    window.projection = Mat4.orthogonal_projection(0, max(1, width), 0, max(1, height), -255, 255)
    window.view = Mat4()
    try:
        yield
    finally:
        window.projection = projection
        window.view = view
        gl.glViewport(*viewport)
        for each in enabled:
            gl.glEnable(each)
