"""The loading screen, which also explains why a saved game cannot resume yet."""

import failover
from demo_game.client.error_text import sentence
from demo_game.play.host_change_text import OFFLINE, WHY_WAIT, awaited_players, list_names
from demo_game.rules.palette import QUIET, SEATS
from demo_game.table.table import Phase
from demo_game.window.drawing import glyphs
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink
from demo_game.window.screens.overlays import ContinueAloneCard, SplitCard
from demo_game.window.screens.screen import Screen, ScreenContext


class OpeningScreen(Screen):
    """The loading screen that is shown while a game is being created, joined or resumed."""

    name = "opening"

    def __init__(self, context: ScreenContext) -> None:
        super().__init__()
        self._context = context
        self._since = context.now()

    @property
    def _status(self) -> failover.Interruption:
        client = self._context.client
        return client.host_changes.interruption if client is not None else failover.Interruption()

    def page(self, frame_context: FrameContext) -> Page:
        page = Page(frame_context)
        page.redraw_in(0.25)
        width, height = (640, 380) if self._status.is_paused else (520, 240)
        box = Box((frame_context.width - width) / 2, (frame_context.height - height) / 2, width, height)
        page.card(box)
        page.write(self._heading(), box.middle[0], box.y + 60, 22.0, room=width - 40, bold=True, anchor="center")
        lit = int((frame_context.now - self._since) * 4) % 8
        for colour, shade in enumerate(SEATS):
            alpha = 255 if colour == lit else 70
            page.draw(
                glyphs.glyph(colour, box.middle[0] - 126 + 36 * colour, box.y + 116, 20.0, ink(shade, alpha)), 2
            )
        if self._status.is_paused:
            self._offer_choice(page, Box(box.x + 34, box.y + 150, width - 68, height - 176))
        else:
            page.button("cancel", Box(box.middle[0] - 90, box.bottom - 70, 180, 44), "Cancel", "")
        return page

    def _heading(self) -> str:
        client = self._context.client
        if self._status.is_paused:
            return "The game is paused"
        if client is not None and client.is_rejoining:
            return "Joining the other game…"
        if client is not None and client.config.solo:
            return "Generating the map…"
        return (
            "Joining the table…"
            if client is not None and client.config.ticket is not None
            else "Opening the table…"
        )

    def _reason(self, page: Page) -> str:
        client = self._context.client
        outage = self._status.outage
        if outage.problem or client is None or (lost := client.host_changes.quorum) is None:
            return sentence(outage.problem)
        if outage.is_offline:
            return OFFLINE
        names = awaited_players(lost).format(*(page.truncated(name, 16.0, 170) for name in lost.missing))
        return f"Waiting for {names} to reconnect."

    def _offer_choice(self, page: Page, box: Box) -> None:
        page.button("cancel", Box(box.x, box.bottom - 48, 250, 48), "Back to the menu")
        if self._status.split:
            self._offer_split(page, box)
            return
        y = page.paragraph(self._reason(page), Box(box.x, box.y, box.width, 54), 16.0)
        if "alone" not in self._status.offers:
            page.paragraph(self._status.outage.advice, Box(box.x, y + 8, box.width, 72), 16.0, QUIET)
            return
        advice = f"{WHY_WAIT} Wait, or continue alone. If they are playing, ask for a ticket, and join with it."
        page.paragraph(advice, Box(box.x, y + 8, box.width, 72), 16.0, QUIET)
        page.button("alone", Box(box.right - 250, box.bottom - 48, 250, 48), "Continue alone (C)")

    def _offer_split(self, page: Page, box: Box) -> None:
        names = page.truncated(list_names(self._status.others), 16.0, 330)
        text = f"The game has split from {names}. To play together again, one side must give up its game."
        page.paragraph(text, Box(box.x, box.y, box.width, 72), 16.0)
        page.button("split", Box(box.x, box.bottom - 112, box.width, 48), "Options (J)", kind="main")
        if "alone" in self._status.offers:
            page.button("alone", Box(box.right - 250, box.bottom - 48, 250, 48), "Continue alone (C)")

    def act(self, name: str) -> None:
        if name == "cancel":
            self._context.leave_table(for_good=False)
        elif name == "alone" and "alone" in self._status.offers:
            self._context.open_overlay(ContinueAloneCard(self._context))
        elif name == "split" and self._status.split:
            self._context.open_overlay(SplitCard(self._context))

    def key(self, key: str) -> bool:
        if action := {"escape": "cancel", "c": "alone", "j": "split"}.get(key):
            self.act(action)
            return True
        return False

    def step(self, now: float) -> bool:
        """Switch to the lobby or board once the game is ready, or to the menu after an error."""
        del now
        client = self._context.client
        if client is None:
            return False
        if client.error:
            self._context.leave_table(for_good=False)
            return True
        if client.config.solo and client.table.phase in (Phase.LOBBY, Phase.REVEAL):
            return False  # a solo game starts automatically, so skip its lobby
        if client.is_open and client.is_known and client.table.seats and not client.is_rejoining:
            self._context.go("table")
            return True
        return False
