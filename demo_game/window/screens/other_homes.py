"""The menu's switch for port mapping, and the dialog that checks the network."""

from demo_game.play.network_text import SWITCH
from demo_game.play.relay_setting import with_key
from demo_game.rules.palette import AMBER, QUIET
from demo_game.window.data.saved import Saved
from demo_game.window.drawing.page import Box, Page
from demo_game.window.screens.cards import Card
from demo_game.window.screens.screen import ScreenContext

CHECK = "Check my network"


def maps_port(saved: Saved) -> bool:
    """Return whether the next game asks the router to forward a port."""
    return saved.given_map_port or saved.settings.map_port


def add_network_row(page: Page, box: Box, saved: Saved) -> None:
    """Add the switch, what it does, and the button for the check."""
    page.checkbox("map_port", Box(box.x, box.y, 300, box.height), SWITCH, is_checked=maps_port(saved))
    notice = "This switch opens a port in your router during a game."
    if saved.given_map_port:
        notice = "--map-port keeps it on, and opens a port in your router."
    page.write(notice, box.x + 310, box.middle[1], 15.0, QUIET, room=box.width - 530)
    page.button("check", Box(box.right - 208, box.y, 208, box.height), CHECK, size=16.0)


class CheckCard(Card):
    """A dialog that tells the player whether friends in other homes can join."""

    name = "network check"
    heading = CHECK
    size = (760.0, 480.0)

    def __init__(self, context: ScreenContext) -> None:
        from failover.ui import NetworkCheck  # noqa: PLC0415 - must not delay the first frame

        super().__init__(context)
        self.first_focus = "start"
        saved = context.saved
        relay = saved.given_relay
        if relay is None:
            relay = with_key(saved.settings.relay, saved.settings.relay_key) or None
        self.check = NetworkCheck(relay=relay)
        self._was_running = False

    def fill(self, page: Page, box: Box) -> None:
        notice = f"The check finds out whether you can host friends in other homes. {self.check.notice}"
        y = 12 + page.paragraph(notice, Box(box.x, box.y, box.width, 50), 15.0, QUIET)
        paragraphs = self.check.verdict(is_switched_on=maps_port(self.context.saved))
        if self._was_running:
            page.write("Checking…", box.x, y + 12, 16.0, AMBER, room=box.width)
        for paragraph in paragraphs:
            y = 10 + page.paragraph(paragraph, Box(box.x, y, box.width, box.bottom - 80 - y))
        start = Box(box.x, box.bottom - 54, 220, 54)
        label = "Check again" if paragraphs else "Start the check"
        page.button("start", start, label, kind="quiet" if paragraphs else "main")
        if paragraphs:
            copy = Box(start.right + 14, start.y, box.width - start.width - 14, start.height)
            under = "Has the players' names, but no code or public address"
            page.button("report", copy, "Copy a report for the game's author", under)

    def act(self, name: str) -> None:
        if name == "start":
            self.check.start()
            self._was_running = True
        elif name == "report":
            self.context.copy(self.check.report("Hexhold", is_switched_on=maps_port(self.context.saved)))
            self.context.toast("The report is on the clipboard.")
        else:
            super().act(name)

    def step(self, now: float) -> bool:
        """Redraw once the check has finished."""
        del now
        was_running = self._was_running
        self._was_running = self.check.is_running
        return was_running != self._was_running
