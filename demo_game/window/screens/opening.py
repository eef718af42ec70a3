"""The loading screen."""

from __future__ import annotations

from demo_game.rules.palette import SEATS
from demo_game.table.table import Phase
from demo_game.window.drawing import glyphs
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink
from demo_game.window.screens.screen import Screen, ScreenContext


class OpeningScreen(Screen):
    """The loading screen that is shown while a game is being created, joined or resumed."""

    name = "opening"

    def __init__(self, context: ScreenContext) -> None:
        super().__init__()
        self._context = context
        self._since = context.now()

    def page(self, frame_context: FrameContext) -> Page:
        page = Page(frame_context)
        page.redraw_in(0.25)
        box = Box((frame_context.width - 520) / 2, (frame_context.height - 240) / 2, 520, 240)
        page.card(box)
        link = self._context.link
        joins = link is not None and link.opening.ticket is not None
        text = "Joining the table…" if joins else "Opening the table…"
        if link is not None and link.solo:
            text = "Generating the map…"
        page.write(text, frame_context.width / 2, box.y + 60, 22.0, room=480, bold=True, anchor="center")
        lit = int((frame_context.now - self._since) * 4) % 8
        for colour, shade in enumerate(SEATS):
            alpha = 255 if colour == lit else 70
            page.draw(
                glyphs.glyph(
                    colour, frame_context.width / 2 - 126 + 36 * colour, box.y + 116, 20.0, ink(shade, alpha)
                ),
                2,
            )
        page.button("cancel", Box(box.middle[0] - 90, box.bottom - 70, 180, 44), "Cancel", "")
        return page

    def act(self, name: str) -> None:
        if name == "cancel":
            self._context.leave_table(for_good=False)

    def key(self, key: str) -> bool:
        if key == "escape":
            self.act("cancel")
            return True
        return False

    def step(self, now: float) -> bool:
        """Switch to the lobby or board once the game is ready, or to the menu after an error."""
        del now
        link = self._context.link
        if link is None:
            return False
        if link.error:
            self._context.leave_table(for_good=False)
            return True
        if link.solo and link.table.phase in (Phase.LOBBY, Phase.REVEAL):
            return False  # a solo game starts automatically, so skip its lobby
        if link.is_open and link.is_known and (link.place >= 0 or link.spectates or link.table.seats):
            self._context.go("table")
            return True
        return False
