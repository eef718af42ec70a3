"""The main menu, where the player hosts, joins or resumes a game, plays solo, or views past games."""

import sys
from typing import TYPE_CHECKING

from demo_game.rules.land import SIZES
from demo_game.rules.palette import AMBER, FAULT, QUIET, RED, ROW, SEATS, TEXT
from demo_game.table.table import NAME_LENGTH_MAX
from demo_game.window.drawing import glyphs, shapes
from demo_game.window.drawing.fields import Field
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink
from demo_game.window.screens.other_homes import CheckCard, add_network_row
from demo_game.window.screens.overlays import SettingsCard
from demo_game.window.screens.replays import Replays
from demo_game.window.screens.rules_card import Rules
from demo_game.window.screens.running_games import RunningGames, rejoin, running_games, strip
from demo_game.window.screens.screen import Screen, ScreenContext
from demo_game.window.screens.statistics import StatisticsCard

if TYPE_CHECKING:
    import failover

TICKET_LENGTH_MAX = 2_000
ROW_HEIGHT = 50


def draw_symbols(page: Page, x: float, y: float) -> None:
    """Draw a decorative row of the eight seat symbols."""
    for colour, shade in enumerate(SEATS):
        page.draw(glyphs.glyph(colour, x + 44 * colour, y, 24.0, ink(shade, 190)))


class Menu(Screen):
    """The main menu screen."""

    name = "menu"

    def __init__(self, context: ScreenContext, error: str = "") -> None:
        super().__init__()
        self._context, self._error = context, error
        self._games = running_games(context.saved)
        self.fields = {
            "name": Field(context.saved.settings.name, NAME_LENGTH_MAX),
            "ticket": Field(context.typed, TICKET_LENGTH_MAX),
        }
        for field in self.fields.values():
            field.end()
        if error and context.typed:  # the error may ask for a ticket, and Enter must not host a game instead
            self.first_focus = "ticket"
        self._wants_listing = False
        self._seen: object = None
        self._listed: tuple[failover.ListedGame, ...] = ()

    def page(self, frame_context: FrameContext) -> Page:
        page = Page(frame_context)
        left = (frame_context.width - 1120) / 2
        top = (frame_context.height - 720) / 2 - 16
        below = 0.0
        if self._games:
            below = 40.0
            strip(page, Box(left, top + 132, 1120, 60), self._games)
        page.title(left, top + 82 - 0.6 * below)
        if self._error and not self._context.typed:
            self._error_panel(page, left + 1120, top + 96 - 0.6 * below)
        else:
            draw_symbols(page, left + 790, top + 104 - 0.6 * below)
        self._play(page, Box(left, top + 168 + below, 540, 432 - below))
        self._join(page, Box(left + 580, top + 168 + below, 540, 432 - below))
        add_network_row(page, Box(left, top + 614, 1120, 40), self._context.saved)
        self._foot(page, left, top + 666)
        return page

    def _error_panel(self, page: Page, right: float, middle: float) -> None:
        """Draw an error message at the top of the menu.

        This method is not used for a failed attempt to join a game. That error appears below the ticket field.
        """
        lines = page.wrapped(self._error, 15.0, 600.0)[:3]
        wide = 40 + max(page.frame_context.measure(line, 15.0, False) for line in lines)
        high = 24.0 + 22 * len(lines)
        page.panel(Box(right - wide, middle - high / 2, wide, high), FAULT)
        for number, line in enumerate(lines):
            y = middle + 22 * (number - (len(lines) - 1) / 2)
            page.write(line, right - wide + 20, y, 15.0, room=wide - 38, layer=2)

    def _play(self, page: Page, box: Box) -> None:
        page.card(box)
        inner = box.inset(30, 26)
        name = self.fields["name"]
        page.write("Your name", inner.x, inner.y + 4, 15.0, QUIET, room=200)
        if name.was_truncated:
            text = f"Up to {NAME_LENGTH_MAX} characters"
            page.write(text, inner.right, inner.y + 4, 15.0, AMBER, room=240, anchor="right")
        page.field("name", Box(inner.x, inner.y + 20, inner.width, 44), name, "Shown to other players")
        host = Box(inner.x, inner.y + 74, inner.width, 54)
        page.button("host", host, "Host a game", "Invite your friends", kind="quiet" if self._games else "main")
        label = "List it on this network, so that anyone here can join"
        page.checkbox(
            "listed", Box(inner.x, host.bottom + 4, inner.width, 28), label, is_checked=self._wants_listing
        )
        settings = self._context.saved.settings
        y = inner.y + 168
        page.button("solo", Box(inner.x, y, inner.width, 54), "Play solo", "Against bots, with no time limit")
        rows = (
            ("bots", "Bots", str(settings.bots)),
            ("skill", "Difficulty", {1: "Easy", 2: "Medium", 3: "Hard"}[settings.skill]),
            ("map", "Map", f"{SIZES[settings.map].name.capitalize()} ({SIZES[settings.map].territories})"),
        )
        between = min(44.0, (inner.bottom - y - 66) / len(rows))
        for number, (what, label, value) in enumerate(rows):
            page.choice(what, Box(inner.x, y + 68 + between * number, inner.width, between - 6), label, value)

    def _join(self, page: Page, box: Box) -> None:
        page.card(box)
        inner = box.inset(30, 26)
        page.write("Join a game", inner.x, inner.y + 8, 22.0, room=300, bold=True)
        page.write("Short code or ticket", inner.x, inner.y + 44, 15.0, QUIET, room=inner.width)
        field = Box(inner.x, inner.y + 60, inner.width - 120, 44)
        page.field("ticket", field, self.fields["ticket"], "T9XB-K7QF-3MDA or failover1-…")
        enabled = bool(self.fields["ticket"].text.strip())
        page.button("join", Box(inner.right - 108, field.y, 108, 44), "Join", kind="main", enabled=enabled)
        y = field.bottom + 30
        if self._error and self._context.typed:
            y = 22 + page.paragraph(self._error, Box(inner.x, field.bottom + 8, inner.width, 176), 15.0, RED)
        self._nearby(page, Box(inner.x, y, inner.width, inner.bottom - y))

    def _nearby(self, page: Page, box: Box) -> None:
        """Draw the list of open games on the local network, with as many games as fit in `box`."""
        page.write("Games on this network", box.x, box.y, 15.0, QUIET, room=box.width)
        # Remember the list as drawn, so that a click selects the game that the player saw even if the list has
        # changed since.
        games = self._listed = self._context.browser.games
        fit = int((box.height - 12) // ROW_HEIGHT)
        shown = len(games) if len(games) <= fit else max(0, int((box.height - 34) // ROW_HEIGHT))
        for number, game in enumerate(games[:shown]):
            row = Box(box.x, box.y + 18 + ROW_HEIGHT * number, box.width, 44)
            lit = page.target(f"game {number}", row)
            page.panel(row, shapes.mixed(ROW, TEXT, 12) if lit else ROW, radius=8.0)
            page.write(game.title, row.x + 16, row.middle[1], 17.0, room=row.width - 130, layer=2)
            address = game.address.rsplit(":", 1)[0]
            page.write(address, row.right - 16, row.middle[1], 13.0, QUIET, room=108, anchor="right", layer=2)
        if len(games) > shown:
            more = f"{len(games) - shown} more not shown. Ask the host for a code."
            page.write(more, box.x, box.y + 18 + ROW_HEIGHT * shown + 12, 14.0, QUIET, room=box.width)
        if not games:
            search_error = self._context.browser.error
            text = f"Search failed: {search_error}" if search_error else "No games found yet. Searching…"
            if sys.platform == "darwin" and not search_error:
                text += " If a game is missing, check System Settings > Privacy & Security > Local Network."
            page.paragraph(text, Box(box.x, box.y + 20, box.width, 60), 15.0, AMBER if search_error else QUIET)

    def _foot(self, page: Page, x: float, y: float) -> None:
        buttons = (
            ("replays", "Replays"),
            ("statistics", "Statistics"),
            ("settings", "Settings"),
            ("rules", "How to play"),
            ("quit", "Quit"),
        )
        for number, (name, text) in enumerate(buttons):
            page.button(name, Box(x + 228 * number, y, 208, 46), text, size=16.0)

    # --- input ---

    def act(self, name: str) -> None:  # noqa: PLR0912  # one branch for each button
        self._save_name()
        context = self._context
        match name.split(" "):
            case ["host"]:
                context.open_table(listed=self._wants_listing)
            case ["listed"]:
                self._wants_listing = not self._wants_listing
            case ["map_port"] if not context.saved.given_map_port:
                context.saved.change(map_port=not context.saved.settings.map_port)
            case ["check"]:
                context.open_overlay(CheckCard(context))
            case ["solo"]:
                context.open_table(solo=True)
            case ["rejoin", *number]:
                rejoin(context, self._games[int(number[0]) if number else 0])
            case ["all", "games"]:
                context.open_overlay(RunningGames(context))
            case ["join"]:
                self.enter("ticket")
            case ["game", number] if int(number) < len(self._listed):
                self._join_with(self._listed[int(number)].code)
            case ["bots" | "skill" | "map" as what, sign]:
                self._step_option(what, 1 if sign == "+" else -1)
            case ["replays"]:
                context.open_overlay(Replays(context))
            case ["statistics"]:
                context.open_overlay(StatisticsCard(context))
            case ["settings"]:
                context.open_overlay(SettingsCard(context))
            case ["rules"]:
                context.open_overlay(Rules(context))
            case ["quit"]:
                context.end()

    def _step_option(self, what: str, by: int) -> None:
        least, count = {"bots": (1, 7), "skill": (1, 3), "map": (0, len(SIZES))}[what]
        value = getattr(self._context.saved.settings, what)
        self._context.saved.change(**{what: (value - least + by) % count + least})

    def _save_name(self) -> None:
        name = self.fields["name"].text.strip()
        if name != self._context.saved.settings.name:
            self._context.saved.change(name=name)

    def enter(self, name: str) -> None:
        self._save_name()
        if name == "ticket" and self.fields["ticket"].text.strip():
            self._join_with(self.fields["ticket"].text)
        else:
            self._context.focus = ""

    def _join_with(self, typed: str) -> None:
        self._context.open_table(ticket=typed)

    def key(self, key: str) -> bool:
        if key == "f1":
            self._context.open_overlay(Rules(self._context))
        elif key == "enter" and not self._context.focus:
            self.act("rejoin" if self._games else "host")
        else:
            return False
        return True

    def step(self, now: float) -> bool:
        """Make sure that the search for games on the local network is running.

        Returns True if the list of games has changed.
        """
        del now
        # Start the search here rather than in `__init__`. The search imports modules that take 0.5 s to load,
        # which would delay the first frame.
        self._context.browser.start()
        seen, self._seen = self._seen, (self._context.browser.games, self._context.browser.error)
        return seen != self._seen
