"""The shared screen's window: polls the room, draws it, and turns keys into calls."""

from __future__ import annotations

import io
import math
import sys
import time

import pyglet
from pyglet.window import key

from demo_game.party.opening import new_game
from demo_game.party.rules import View
from demo_game.play.ending_signals import handling_shutdown_signals
from demo_game.window.drawing.frame_context import FrameContext, page_size
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.painter import Painter
from demo_game.window.drawing.window_scale import dpi_scaling, fitting
from demo_game.window.macos_quit import close_on_quit
from demo_game.window.party import layout
from failover.rooms import Paused, PhaseChanged, Player, Room, RoomClosed, Split, StateChanged

SIZE = 1280, 720
FRAME_S = 0.1
NOTICE_S = 6.0
CONFIRM = "Press N again to leave this game and start a new one."
KEYS = {key.ENTER: "Enter", key.NUM_ENTER: "Enter", key.ESCAPE: "Esc"}
BOT_NAMES = "Beep", "Boop", "Clank", "Dot", "Fizz", "Gizmo", "Nuts", "Pixel", "Rusty", "Sprocket", "Widget", "Zap"


class PartyWindow(pyglet.window.Window):  # type: ignore[misc]
    """The window stays hidden until `run`, so that a missing display is reported before a room is opened."""

    def __init__(self) -> None:
        pyglet.options.dpi_scaling = dpi_scaling()
        self._size = fitting(SIZE, pyglet.display.get_display().get_default_screen())
        super().__init__(*self._size, caption="Silly Questions", resizable=True, visible=False)
        self.set_minimum_size(640, 360)
        self._painter = Painter()
        self._room: Room[View]
        self._page: Page | None = None
        self._qr: tuple[str, pyglet.sprite.Sprite] | None = None
        self._shown: object = None
        """What the last frame contained, or None if the window must be redrawn in any case."""
        self._selected: Player | None = None
        """The player whom Enter would remove."""
        self._notice, self._notice_until = "", 0.0
        self._wants_fullscreen = False

    def run(self, room: Room[View], notice: str) -> None:
        """Show the room until the window is closed, and then close the room."""
        self._room = room
        try:
            self._notify(notice, 3 * NOTICE_S)
            self.set_visible(True)
            close_on_quit(pyglet.app.exit)
            with handling_shutdown_signals(pyglet.app.exit):
                pyglet.app.run(FRAME_S)
        finally:
            self._room.close()

    def draw(self, dt: float) -> None:
        """Poll the room, and draw a frame if anything has changed. pyglet calls this every `FRAME_S`."""
        self._poll()
        if self._wants_fullscreen != self.fullscreen:
            # X11 replaces the window, which would miss the key's release if the key handler did this.
            size = self._size if self.fullscreen and sys.platform == "darwin" else (None, None)
            self.set_fullscreen(self._wants_fullscreen, width=size[0], height=size[1])
            getattr(self, "pressed_keys", set()).clear()
        self.switch_to()
        width, height, scale = page_size(*(max(1, side) for side in self.get_framebuffer_size()))
        self._painter.resize(width, height, scale)
        self._page = page = Page(FrameContext(width, height, self._painter.measure))
        square = layout.draw(page, self._room, self._selected, self._notice)
        if self._shown != (shown := (page.items, width, height, scale)):
            self._shown = shown
            red, green, blue = (part / 255 for part in layout.NIGHT)
            pyglet.gl.glClearColor(red, green, blue, 1.0)
            self.clear()
            self._painter.show(page)
            if square is not None:
                self._draw_qr_code(square, height, scale)
            self.flip()

    def _poll(self) -> None:
        room = self._room
        if time.monotonic() > self._notice_until:
            self._notice = ""
        for event in room.poll():
            if isinstance(event, Paused | Split | RoomClosed):
                self._notify(str(event), math.inf)  # until the next event, such as `Resumed`
            elif not isinstance(event, StateChanged | PhaseChanged):
                self._notify(str(event))
        if self._selected is not None and all(each.id != self._selected.id for each in layout.roster(room)):
            self._selected = None

    def _draw_qr_code(self, square: Box, page_height: float, scale: float) -> None:
        if self._qr is None or self._qr[0] != self._room.url:
            image = pyglet.image.load("qr.png", io.BytesIO(self._room.qr_code(scale=1)))
            self._qr = self._room.url, pyglet.sprite.Sprite(image)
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

    def _notify(self, text: str, seconds: float = NOTICE_S) -> None:
        self._notice, self._notice_until = text, time.monotonic() + seconds

    def _press(self, name: str) -> None:
        room, players = self._room, layout.roster(self._room)
        match name if name in layout.keys(room, self._selected) else "":
            case "Enter" if self._selected is not None:
                room.kick(self._selected)
                self._selected = None
            case "Enter":
                room.start()
            case "B":
                taken = {each.name for each in players}
                room.add_bot(next((bot for bot in BOT_NAMES if bot not in taken), "Bot"))
            case "R":
                ids = [each.id for each in players]
                self._selected = players[(ids.index(self._selected.id) + 1) % len(ids) if self._selected else 0]
            case "Esc":
                self._selected = None
            case "C":
                room.continue_alone()
            case "J":
                room.rejoin()
            case "N" if self._notice != CONFIRM:
                self._notify(CONFIRM)
            case "N":
                room.leave()
                self._room = new_game()
                self._notify("This is a new game. Scan the code to join it.")
            case "F11":
                self._wants_fullscreen = not self.fullscreen
            case _ if name == "Esc":
                self._wants_fullscreen = False

    def on_key_press(self, symbol: int, modifiers: int) -> None:
        self._press(KEYS.get(symbol) or key.symbol_string(symbol))

    def on_mouse_press(self, x: int, y: int, button: int, modifiers: int) -> None:
        if self._page is not None:
            units = self._page.frame_context.width / self.width
            self._press(self._page.target_at(x * units, (self.height - y) * units))

    def on_expose(self) -> None:
        self._shown = None

    def on_close(self) -> None:
        pyglet.app.exit()
