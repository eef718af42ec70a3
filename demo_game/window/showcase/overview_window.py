"""The overview window, which shows the showcase's event log and measurements next to the players' windows.

The showcase runs in a background thread because pyglet needs the main thread. To shut the showcase down cleanly,
close the window, press Esc or press Ctrl+C.
"""

import signal
import threading
from concurrent.futures import Future
from dataclasses import replace

import pyglet

from demo_game.play.ending_signals import shutdown_signals
from demo_game.rules.palette import BACKGROUND
from demo_game.showcase.display import Display
from demo_game.showcase.figures import Figures
from demo_game.showcase.players import Area, Players
from demo_game.showcase.showcase import ShowcaseConfig, run
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Page
from demo_game.window.drawing.painter import Painter
from demo_game.window.drawing.screenshots import ScreenshotRequests
from demo_game.window.drawing.window_scale import dpi_scaling
from demo_game.window.macos_quit import close_on_quit
from demo_game.window.showcase import tiles
from demo_game.window.showcase.overview_page import Overview, overview_page, overview_size
from demo_game.window.showcase.window_display import NoWindow, WindowDisplay

FRAME_S = 1 / 30
POLL_S = 0.1
SCREENSHOT_WIDTH = 1280
"""Maximum window width in pixels while recording screenshots, so that they look alike on every display."""
RESULTS_SHOWN_S = 12.0
"""Seconds for which the final results stay visible before the window closes itself."""


class OverviewWindow(pyglet.window.Window):  # type: ignore[misc]
    """Shows the most recently published `Overview`, polling for updates ten times a second."""

    def __init__(self, area: Area, shots: ScreenshotRequests | None) -> None:
        config = pyglet.gl.Config(double_buffer=True, sample_buffers=0, samples=0)  # type: ignore[abstract]
        super().__init__(area.width, area.height, "Hexhold showcase", resizable=True, config=config, visible=False)
        self.set_minimum_size(tiles.COLUMN_WIDTH_MIN, tiles.SIZE_MIN[1])
        self._painter = Painter()
        self._shots = shots
        self._dirty = True
        self._next, self._shown = Overview(), Overview()
        self._page: Page | None = None
        self.kill_now = threading.Event()
        """Set when the user asks to kill the host immediately."""
        self.is_overlapped = False
        """Whether the players' windows cover part of this one whenever they open."""
        self.close_requested = False
        """Set by `close_soon`. The window closes when its periodic timer next fires."""
        self.set_visible(True)
        # Set the position after showing the window. An X11 window manager chooses its own position when a window
        # is first shown.
        self.set_location(area.x, area.y)
        self._fit()

    def publish(self, shown: Overview) -> None:
        """Set the data to display. The window shows it after the next timer tick.

        Safe to call from any thread.
        """
        self._next = shown

    @property
    def published(self) -> Overview:
        """The most recently published overview."""
        return self._next

    def on_poll_timer(self, _: float) -> None:
        """Pick up the latest published overview, or close the window if that was requested."""
        if self.context is None:
            return
        if self.close_requested:
            self.close()
            return
        latest = self._next
        # The event log gains a line once the players have joined, and whenever one of them has returned.
        may_be_covered = self.is_overlapped and latest.story != self._shown.story
        # The players' windows have taken the keyboard focus by the time that a game starts.
        has_game_started = latest.round and not self._shown.round
        if may_be_covered or has_game_started:
            self.activate()
        self._dirty |= latest != self._shown or (self._shots is not None and self._shots.wanted())
        self._shown = latest

    def close_soon(self, _: float = 0.0) -> None:
        """Close the window at the next timer tick. Safe to call from a signal handler."""
        self.close_requested = True

    def draw(self, dt: float) -> None:
        """Draw a frame if anything has changed."""
        if not self._dirty or self.context is None:
            return
        self._dirty = False
        self.switch_to()
        width, height, _ = overview_size(*self.get_framebuffer_size())
        red, green, blue = BACKGROUND
        pyglet.gl.glClearColor(red / 255, green / 255, blue / 255, 1.0)
        self.clear()
        self._page = overview_page(
            self._shown, FrameContext(width, height, self._painter.measure, hover=self._hover)
        )
        self._painter.show(self._page)
        if self._shots is not None:
            self._shots.take()
        self.flip()

    def _fit(self) -> None:
        width, height = self.get_framebuffer_size()
        self._painter.resize(*overview_size(max(1, width), max(1, height)))
        self._dirty = True

    def on_resize(self, width: int, height: int) -> None:
        super().on_resize(width, height)
        if hasattr(self, "_painter"):
            self._fit()

    _hover = ""

    def _name_at(self, x: float, y: float) -> str:
        """Return the name of the clickable area at a point in the window, or "" if there is none."""
        width, height = self.get_size()
        frame_context = self._page.frame_context if self._page is not None else None
        if self._page is None or frame_context is None:
            return ""
        return self._page.target_at(
            x * frame_context.width / max(1, width), (height - y) * frame_context.height / max(1, height)
        )

    def on_mouse_motion(self, x: int, y: int, dx: int, dy: int) -> None:
        before, self._hover = self._hover, self._name_at(x, y)
        self._dirty |= before != self._hover

    def on_mouse_press(self, x: int, y: int, button: int, modifiers: int) -> None:
        if self._name_at(x, y) == "plug":
            self.kill_now.set()

    def on_key_press(self, symbol: int, modifiers: int) -> None:
        """Handle a key press: P kills the current host, and Esc ends the showcase."""
        if symbol == pyglet.window.key.P:
            self.kill_now.set()
        elif symbol == pyglet.window.key.ESCAPE:
            self.close_soon()

    def on_expose(self) -> None:
        self._dirty = True


def run_in_windows(show: ShowcaseConfig) -> Figures:
    """Run the showcase with a graphical display, and return its measurements.

    Raises:
        NoWindow: If no window can be opened. No player has been started at that point.
    """
    areas, overlap = _window_areas(show)
    overview = _window(areas[-1], show)
    overview.is_overlapped = overlap
    stop, result = threading.Event(), Future[Figures]()

    def display_of(players: Players, figures: Figures) -> Display:
        return WindowDisplay(show, players, figures, overview.publish)

    def work() -> None:
        try:
            figures = run(show, display_of, tuple(areas[:-1]), stop, overview.kill_now)
        except BaseException as error:
            result.set_exception(error)
        else:
            overview.publish(_last(overview, figures))
            result.set_result(figures)

    thread = threading.Thread(target=work, name="showcase")

    def poll_timer(dt: float) -> None:
        overview.on_poll_timer(dt)
        if not thread.is_alive():
            pyglet.clock.unschedule(poll_timer)
            pyglet.clock.schedule_interval(overview.on_poll_timer, POLL_S)
            pyglet.clock.schedule_once(overview.close_soon, 0.0 if show.record is not None else RESULTS_SHOWN_S)

    # Shut down cleanly on every signal, even a repeated one. A clean shutdown takes only seconds, so the user
    # needs no way to force an exit.
    for number in shutdown_signals():
        signal.signal(number, lambda *_: overview.close_soon())
    close_on_quit(overview.close_soon)
    thread.start()
    pyglet.clock.schedule_interval(poll_timer, POLL_S)
    try:
        pyglet.app.run(FRAME_S)
    finally:
        stop.set()
        thread.join()
    return result.result()


def _last(overview: OverviewWindow, figures: Figures) -> Overview:
    """Return the overview to show when the showcase has ended.

    At the end, the showcase checks the events that each player recorded. The overview shows how many lost and
    duplicated moves that check found.
    """
    shown, verdict = overview.published, figures.verdict
    return replace(
        shown,
        lost=verdict.lost if verdict else None,
        doubled=verdict.doubled if verdict else None,
        is_over=True,
        banner="",
        complaints=tuple(figures.complaints),
    )


def _window_areas(show: ShowcaseConfig) -> tuple[list[Area], bool]:
    """Return a list with the screen area for each window, and True if any of the areas overlap.

    The last area in the list is for the overview window.
    """
    pyglet.options.dpi_scaling = dpi_scaling(in_pixels=True)
    try:
        screen = pyglet.display.get_display().get_default_screen()
    except Exception as error:  # pyglet's platform-specific errors have no common base class
        raise NoWindow(_one_line(error)) from error
    whole = Area(screen.x, screen.y, screen.width, screen.height)
    if show.record is None:
        found = tiles.arrange(tiles.usable_area(whole), show.windows, may_omit_boards=show.fits_screen)
    else:  # the desktop's bars are not in the screenshots, and should not make them smaller
        found = tiles.arrange(whole, show.windows, may_omit_boards=show.fits_screen, width_max=SCREENSHOT_WIDTH)
    return found, tiles.overlap(found)


def _window(area: Area, show: ShowcaseConfig) -> OverviewWindow:
    try:
        return OverviewWindow(area, ScreenshotRequests(show.record) if show.record is not None else None)
    except pyglet.window.WindowException as error:
        raise NoWindow(_one_line(error)) from error


def _one_line(error: BaseException) -> str:
    return " ".join(str(error).split()) or type(error).__name__
