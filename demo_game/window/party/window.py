"""The shared screen's window: draws the frames, plays the sounds, and passes on keys and clicks."""

import io
import math
import sys
import time

import pyglet
from pyglet.window import key

from demo_game.party.opening import PartyRoom, Setup, new_game
from demo_game.party.rules import SillyQuestions
from demo_game.play.ending_signals import handling_shutdown_signals
from demo_game.window.drawing.frame_context import FrameContext, page_size
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.painter import Painter
from demo_game.window.drawing.sounds import Sounds
from demo_game.window.drawing.window_scale import dpi_scaling, fitting
from demo_game.window.macos_quit import close_on_quit
from demo_game.window.party import layout, style
from demo_game.window.party.controls import NOTICE_S, Controls
from demo_game.window.party.cues import Cues
from failover.node.hosting.keep_awake import keeping_awake

SIZE = 1280, 720
FRAME_S = 1 / 40
IDLE_FRAME_S = 0.1
"""The time between two frames while nothing is moving."""
KEYS = {key.ENTER: "Enter", key.NUM_ENTER: "Enter", key.ESCAPE: "Esc"}


class PartyWindow(pyglet.window.Window):  # type: ignore[misc]
    """The window stays hidden until `run`, so that a missing display is reported before a room is opened."""

    def __init__(self) -> None:
        pyglet.options.dpi_scaling = dpi_scaling()
        self._size = fitting(SIZE, pyglet.display.get_display().get_default_screen())
        super().__init__(*self._size, caption="Silly Questions", resizable=True, visible=False)
        self.set_minimum_size(640, 360)
        self._painter = Painter()
        self._controls: Controls
        self._cues = Cues()
        self._sounds = Sounds()
        self._page: Page | None = None
        self._qr: tuple[str, pyglet.sprite.Sprite] | None = None
        self._shown: object = None
        """What the last frame contained, or None if the window must be redrawn in any case."""
        self._next_frame_at = -math.inf

    def run(self, room: PartyRoom, setup: Setup, notice: str) -> None:
        """Show the room until the window is closed, and then close the room."""

        def create_room() -> PartyRoom:
            created = new_game(setup)
            setup.apply(created)
            return created

        self._controls = Controls(room, create_room, time.monotonic)
        try:
            self._controls.notify(notice, 3 * NOTICE_S)
            self.set_visible(True)
            close_on_quit(pyglet.app.exit)
            # The room does this only while phones are connected, but the QR code must be visible before that.
            with handling_shutdown_signals(pyglet.app.exit), keeping_awake():
                pyglet.app.run(FRAME_S)
        finally:
            self._controls.room.close()

    def draw(self, dt: float) -> None:
        """Poll the room, and draw a frame if anything has changed. pyglet calls this every `FRAME_S`."""
        now = time.monotonic()
        if now < self._next_frame_at:
            return
        self._controls.poll()
        self._play_cue(now)
        self._apply_fullscreen()
        self.switch_to()
        width, height, scale = page_size(*(max(1, side) for side in self.get_framebuffer_size()))
        self._painter.resize(width, height, scale)
        self._page = page = Page(FrameContext(width, height, self._painter.measure))
        square = layout.draw(page, self._controls, self._cues.age_s)
        self._next_frame_at = now + (IDLE_FRAME_S if page.redraw_s is None else page.redraw_s)
        if self._shown != (shown := (page.items, width, height, scale)):
            self._shown = shown
            red, green, blue = (part / 255 for part in style.NIGHT)
            pyglet.gl.glClearColor(red, green, blue, 1.0)
            self.clear()
            self._painter.show(page)
            if square is not None:
                self._draw_qr_code(square, height, scale)
            self.flip()

    def _play_cue(self, now: float) -> None:
        room = self._controls.room
        sound = self._cues.update(room, room.time_left(SillyQuestions.next_step) or 0.0, now)
        if sound and not self._controls.is_muted:
            self._sounds.play(sound, 1.0)

    def _apply_fullscreen(self) -> None:
        """X11 replaces the window, which would miss the key's release if the key handler did this."""
        if self._controls.wants_fullscreen != self.fullscreen:
            size = self._size if self.fullscreen and sys.platform == "darwin" else (None, None)
            self.set_fullscreen(self._controls.wants_fullscreen, width=size[0], height=size[1])
            getattr(self, "pressed_keys", set()).clear()

    def _draw_qr_code(self, square: Box, page_height: float, scale: float) -> None:
        room = self._controls.room
        if self._qr is None or self._qr[0] != room.url:
            image = pyglet.image.load("qr.png", io.BytesIO(room.qr_code(scale=1)))
            self._qr = room.url, pyglet.sprite.Sprite(image)
            texture = image.get_texture()
            pyglet.gl.glBindTexture(texture.target, texture.id)
            pyglet.gl.glTexParameteri(texture.target, pyglet.gl.GL_TEXTURE_MAG_FILTER, pyglet.gl.GL_NEAREST)
        sprite, (x, y) = self._qr[1], square.middle
        sprite.scale = max(1, square.width * scale // (sprite.width / sprite.scale))  # whole pixels keep it sharp
        sprite.position = (
            (x * scale - sprite.width / 2) // 1,
            ((page_height - y) * scale - sprite.height / 2) // 1,
            0,
        )
        sprite.draw()

    def on_key_press(self, symbol: int, modifiers: int) -> None:
        self._controls.press(KEYS.get(symbol) or key.symbol_string(symbol))

    def on_mouse_press(self, x: int, y: int, button: int, modifiers: int) -> None:
        if self._page is not None:
            units = self._page.frame_context.width / self.width
            self._controls.press(self._page.target_at(x * units, (self.height - y) * units))

    def on_expose(self) -> None:
        self._shown = None

    def on_close(self) -> None:
        pyglet.app.exit()
