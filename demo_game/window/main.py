"""The pyglet window, which forwards input events to `Game` and draws the frames that `Game` lays out."""

import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pyglet
from pyglet.window import key as keys

from demo_game.play.ending_signals import handling_shutdown_signals
from demo_game.play.home_folder import home
from demo_game.rules.palette import BACKGROUND
from demo_game.window.attention import request_attention
from demo_game.window.data.saved import Saved
from demo_game.window.drawing.frame_context import FrameContext, page_size
from demo_game.window.drawing.painter import Painter
from demo_game.window.drawing.screenshots import ScreenshotRequests, save
from demo_game.window.drawing.sounds import Sounds
from demo_game.window.drawing.window_scale import dpi_scaling, fitting
from demo_game.window.game import Game, Opener, Services
from demo_game.window.macos_quit import close_on_quit
from demo_game.window.probe import Probe
from demo_game.window.screens.menu import Menu
from failover.ui.pyglet_keyboard import MOTIONS, TextInput, key_name, release_shifted_tab

FRAME_S = 1 / 60
REPLY_WAIT_S = 0.008
POLL_S = 0.1
"""Seconds between periodic checks for changes in the game.

On Windows, this timer is the only thing that updates the game while the window is being dragged.
"""
SIZE_MIN = 960, 540
SIZE = 1280, 720


@dataclass(frozen=True, slots=True)
class WindowOptions:
    """The options for opening a game window."""

    opener: Opener
    saved: Saved
    first: Callable[[Game], None]
    """A function that is called at startup to open the first screen. If it opens none, the menu is shown."""
    size: tuple[int, int] = SIZE
    sound: bool = True
    dev: bool = False
    probe: Path | None = None
    """File that receives a description of each frame, for tests."""
    frame_s: float = FRAME_S
    """Minimum time between frames, in seconds."""
    shots: Path | None = None
    """Folder to watch for screenshot requests; see `drawing.screenshots`."""
    place: tuple[int, int] | None = None
    """Window position on the screen, or None to let the system choose."""
    title: str = "Hexhold"


class GameWindow(pyglet.window.Window):  # type: ignore[misc]
    """The main game window, which redraws only when its content changes."""

    def __init__(self, options: WindowOptions) -> None:
        pyglet.options.dpi_scaling = dpi_scaling(in_pixels=options.place is not None)
        self._size = options.size
        if options.place is None:
            self._size = fitting(options.size, pyglet.display.get_display().get_default_screen())
        width, height = self._size
        config = pyglet.gl.Config(double_buffer=True, sample_buffers=0, samples=0)  # type: ignore[abstract]
        super().__init__(
            width, height, options.title, resizable=True, config=config, vsync=True, visible=False, file_drops=True
        )
        self.set_minimum_size(*SIZE_MIN)
        self._painter = Painter()
        self._sounds = Sounds(on=options.sound)
        self._probe = Probe(options.probe) if options.probe is not None else None
        self._shots = ScreenshotRequests(options.shots) if options.shots is not None else None
        self._frame_s = options.frame_s
        self._dirty, self._drawn_at = True, -1e9
        self._due: float | None = None
        self.game = Game(options.saved, options.opener, self._services(), dev=options.dev)
        self._text_input = TextInput(self, lambda: self.game.is_typing)
        self.game.show(Menu(self.game))
        options.first(self.game)
        self.set_visible(True)
        # Set the position after showing the window. An X11 window manager chooses its own position when a window
        # is first shown.
        if options.place is not None:
            self.set_location(*options.place)
        self._fit()

    def _services(self) -> Services:
        return Services(
            wake=self.wake,
            sound=lambda name: self._sounds.play(name, self.game.saved.settings.volume / 10),
            copy=self.set_clipboard_text,
            paste=self.get_clipboard_text,
            end=self.close,
        )

    def wake(self) -> None:
        """Ask the window's thread to check the game for changes.

        Safe to call from any thread. Repeated calls are coalesced.
        """
        if not self._awake:
            self._awake = True
            pyglet.app.platform_event_loop.post_event(self, "on_wake")

    _awake = False

    def on_wake(self) -> None:
        """Check the game for changes after a background event, and redraw without waiting for the timer."""
        self._awake = False
        # Handle a close request now instead of waiting for the timer. When drawing is slow, a steady stream of
        # wake events can keep the timer from firing.
        if self._close_requested:
            self.on_poll_timer(0.0)
        elif self.context is not None and self.poll():
            self._show()

    def on_poll_timer(self, _: float) -> None:
        """Handle a tick of the periodic timer.

        Each tick does the first of the following that applies:

        - It closes the window, if that was requested.
        - It enters or leaves full-screen mode, if the player changed that setting.
        - It checks the game for changes.
        """
        if self._close_requested:
            self._close_requested = False
            self.close()
        elif self.context is None:
            return  # the window has been closed
        elif self.game.saved.settings.fullscreen != self.fullscreen:
            # Toggle full screen here rather than in the key handler. On X11, toggling creates a new window. In the
            # key handler, the key is still held down, and the new window would miss its release. The window would
            # then mistake the next press of that key for an auto-repeat.
            self.toggle_fullscreen()
            getattr(self, "pressed_keys", set()).clear()
        elif self.poll() or (self._shots is not None and self._shots.wanted()):
            self._show()

    def toggle_fullscreen(self) -> None:
        """Enter or leave full-screen mode."""
        self._text_input.close()
        # On macOS, pass the window size explicitly when leaving full screen. Otherwise pyglet interprets the
        # previous size, which is in pixels, as points.
        if self.fullscreen and sys.platform == "darwin":
            self.set_fullscreen(False, width=self._size[0], height=self._size[1])
        else:
            self.set_fullscreen(not self.fullscreen)
        self._text_input = TextInput(self, lambda: self.game.is_typing)

    def poll(self) -> bool:
        """Process background events, and return True if the window needs a redraw."""
        changed = self.game.step()
        self._update_title()
        self._text_input.update()
        if self.game.screen.needs_attention != self._attention_requested:
            self._attention_requested = self.game.screen.needs_attention
            if not self._is_in_front:
                request_attention(self, wanted=self._attention_requested)
        return changed

    _attention_requested = False
    _is_in_front = True

    def _update_title(self) -> None:
        """Show the player's name in the window title, preceded by "Your turn" when the player has to act.

        The name makes it possible to tell several windows on one computer apart.
        """
        name = self.game.saved.settings.name
        title = f"Hexhold · {name}" if name else "Hexhold"
        if self.game.screen.needs_attention:
            title = f"Your turn · {title}"
        if title != self.caption:
            self.set_caption(title)

    def on_activate(self) -> None:
        """Stop highlighting the window in the taskbar once it comes to the foreground."""
        self._text_input.on_activate()
        self._is_in_front = True
        request_attention(self, wanted=False)

    def on_deactivate(self) -> None:
        self._is_in_front = False

    def close_soon(self) -> None:
        """Close the window at the next timer tick. Safe to call from a signal handler."""
        self._close_requested = True

    _close_requested = False

    # --- drawing ---

    def _show(self, in_s: float = 0.0) -> None:
        """Redraw in `in_s` seconds, but no sooner than one frame interval after the previous frame."""
        self._dirty = True
        if in_s <= 0 and time.perf_counter() >= self._drawn_at + self._frame_s:
            self.draw(0.0)
        else:
            self._schedule_draw(in_s)

    def _schedule_draw(self, in_s: float) -> None:
        now = time.perf_counter()
        due = max(now + in_s, self._drawn_at + self._frame_s)
        if self._due is None or due < self._due:
            self._due = due
            pyglet.clock.unschedule(self._tick)
            pyglet.clock.schedule_once(self._tick, max(0.001, due - now))

    def _tick(self, dt: float) -> None:
        self._due, self._dirty = None, True
        if self.context is not None:
            self.draw(dt)

    def _fit(self) -> None:
        width, height = self.get_framebuffer_size()
        self._painter.resize(*page_size(max(1, width), max(1, height)))
        self._show()

    def _point(self, x: float, y: float) -> tuple[float, float]:
        """Convert a mouse position to page units (the pixels of a 1280x720 window, with y pointing down)."""
        ratio, scale = self.get_framebuffer_size()[0] / max(1, self.get_size()[0]), self._painter.scale
        return x * ratio / scale, (self.get_size()[1] - y) * ratio / scale

    def draw(self, dt: float) -> None:
        """Draw a frame if anything has changed."""
        if not self._dirty:
            return
        self._dirty = False
        self._drawn_at = began = time.perf_counter()
        self.switch_to()
        width, height, _ = page_size(*self.get_framebuffer_size())
        page = self.game.page(FrameContext(width, height, self._painter.measure))
        red, green, blue = BACKGROUND
        pyglet.gl.glClearColor(red / 255, green / 255, blue / 255, 1.0)
        self.clear()
        self._painter.show(page)
        if self._shots is not None:
            self._shots.take()
        if self._screenshot_path is not None:
            self._save_screenshot(self._screenshot_path)
        self.flip()
        if page.redraw_s is not None:
            self._schedule_draw(page.redraw_s)
        if self._probe is not None:
            self._probe.write(self.game, page, self._painter, self.get_size(), time.perf_counter() - began)

    _screenshot_count = 0
    _screenshot_path: Path | None = None
    """Path for a screenshot of the next frame, or None if the player has not requested one."""

    def _save_screenshot(self, path: Path) -> None:
        """Save the frame that was just drawn as a screenshot.

        Call this before swapping buffers, because the swap leaves the contents of the back buffer undefined.
        """
        self._screenshot_path = None
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            save(path)
        except OSError as error:
            self.game.toast(f"Could not save the screenshot: {error.strerror}.")
        else:
            self.game.toast(f"Screenshot saved to {path}")
        self._schedule_draw(0.0)

    @property
    def painter(self) -> Painter:
        return self._painter

    # --- events ---

    def on_resize(self, width: int, height: int) -> None:
        super().on_resize(width, height)
        if hasattr(self, "_painter"):
            self._fit()

    def on_expose(self) -> None:
        self._show()

    def on_mouse_motion(self, x: int, y: int, dx: int, dy: int) -> None:
        if self.game.pointer(*self._point(x, y)):
            self._show()

    def on_mouse_press(self, x: int, y: int, button: int, modifiers: int) -> None:
        if button == pyglet.window.mouse.LEFT:
            self._input()
            self.game.pointer(*self._point(x, y))
            self.game.press(*self._point(x, y))
            self._after_input()

    def on_key_press(self, symbol: int | None, modifiers: int) -> None:
        """Handle a key press. Unlike pyglet's default handler, this does not close the window on Esc.

        On macOS, `symbol` is None for keys that pyglet does not know.
        """
        if symbol is None:
            return
        self._input()
        if symbol == keys.F11:
            self.game.saved.change(fullscreen=not self.fullscreen)
        elif symbol == keys.F12:
            self._screenshot_count += 1
            self._screenshot_path = (
                home() / "screenshots" / time.strftime(f"%Y%m%d-%H%M%S-{self._screenshot_count}.png")
            )
        else:
            name = key_name(symbol).replace("return", "enter")
            command = keys.MOD_COMMAND if sys.platform == "darwin" else keys.MOD_CTRL
            self.game.key(name, shift=bool(modifiers & keys.MOD_SHIFT), control=bool(modifiers & command))
        self._after_input()

    def on_key_release(self, symbol: int | None, modifiers: int) -> None:
        self.game.released()
        release_shifted_tab(self, symbol)

    def on_text(self, text: str) -> None:
        """Handle text from the keyboard or an input method."""
        if whole := self._text_input.join_surrogates(text):
            self.game.type(whole)
            self._after_input()

    def on_text_motion(self, motion: int) -> None:
        """Handle a press or repeat of an editing key."""
        name = MOTIONS.get(motion)
        if name is not None:
            self.game.edit(name)
            self._after_input()

    def on_file_drop(self, x: int, y: int, paths: list[str]) -> None:
        """Open a dropped file as a replay. Files are accepted only while the menu is showing."""
        if self.game.screen.name == "menu" and paths:
            self.game.go("replay", paths[0])
            self._after_input()

    def _input(self) -> None:
        if self._probe is not None:
            self._probe.record_input(self.game)

    def _after_input(self) -> None:
        if self.context is None:
            return  # the window was closed in response to this key press or click
        self.poll()
        # The input may have sent a move to the host. Delay the redraw briefly, so that the next frame can already
        # show the result if the host replies quickly.
        self._show(REPLY_WAIT_S)

    def on_close(self) -> None:
        self.close()


GameWindow.register_event_type("on_wake")


def run(options: WindowOptions) -> None:
    """Open the window, and block until it has closed and the game has shut down."""
    settings = options.saved.settings
    window = GameWindow(options)
    close_on_quit(window.close_soon)
    pyglet.clock.schedule_interval(window.on_poll_timer, POLL_S)
    if settings.fullscreen:
        window.toggle_fullscreen()
    with handling_shutdown_signals(window.close_soon):
        try:
            # The argument is the redraw interval. None makes pyglet redraw only on demand rather than at 60 Hz. Do
            # not pass None on macOS: on some Macs, pyglet would create a timer that fires continuously.
            pyglet.app.run(FRAME_S if sys.platform == "darwin" else None)
        finally:
            window.game.close()
