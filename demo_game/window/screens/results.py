"""The results dialog: the player's rank, why they won or lost, a territory chart and each seat's luck."""

import hashlib
import time
from contextlib import suppress

from demo_game.replay.account import SeatStats, seat_stats
from demo_game.replay.replay import BadReplay, Replay
from demo_game.rules.palette import AMBER, QUIET, RAISED, ROW, SEATS, TEXT, Colour
from demo_game.table.commands import Rematch
from demo_game.table.ranking import ranked
from demo_game.table.table import Phase, Standing, Table
from demo_game.window.data.played_games import PlayedGames
from demo_game.window.drawing import glyphs, shapes
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink
from demo_game.window.screens.cards import Card
from demo_game.window.screens.reasons import best_moment, luck, reasons
from demo_game.window.screens.screen import ScreenContext

INPUT_DELAY_S = 1.5
CONFETTI_S = 6.0
"""Duration of the winner's confetti animation, in seconds."""
CONFETTI_COUNT = 32
CONFETTI_FRAME_S = 1 / 30
_MEDALS: tuple[Colour, ...] = ((240, 190, 80), (196, 204, 216), (206, 142, 92))
_HOW = {
    "conquest": "last player standing",
    "rounds": "most territories",
    "surrender": "all opponents gave up",
}


def ordinal(number: int) -> str:
    """Return the ordinal for a rank from 1 to 8, such as `1st` or `2nd`."""
    return f"{number}{ {1: 'st', 2: 'nd', 3: 'rd'}.get(number, 'th') }"


class Results(Card):
    """The dialog that shows the results when a game ends."""

    name = "over"
    size = (1060.0, 656.0)

    def __init__(self, context: ScreenContext) -> None:
        super().__init__(context)
        self.first_focus = "rematch"
        self._saved_as = ""
        self._since = context.now()
        self._account: list[SeatStats] = []
        self._is_new = False
        client = context.client
        # Analyze the game only for a human player, not for a spectator or during autoplay.
        if client is not None and client.place >= 0 and client.config.plays is None:
            client.replays.store(self._analyze)

    def _analyze(self, replay: Replay) -> None:
        """Compute each seat's statistics from the replay.

        The computation can be slow, so this method is called in a background thread.
        """
        with suppress(BadReplay):  # if the replay is unusable, show the results without the analysis
            self._account, self._is_new = seat_stats(replay), True

    @property
    def _table(self) -> Table | None:
        return self.context.client.table if self.context.client is not None else None

    def page(self, frame_context: FrameContext) -> Page:
        page = super().page(frame_context)
        table, client = self._table, self.context.client
        if table is not None and client is not None and self._rank(table, client.place) == 1:
            self._confetti(page)
        return page

    def _rank(self, table: Table, place: int) -> int:
        """Return the local player's rank, or 0 if they are a spectator or gave up."""
        if place < 0 or table.position is None or table.seats[place].standing is not Standing.PLAYING:
            return 0
        return ranked(table).index(place) + 1

    def _confetti(self, page: Page) -> None:
        """Draw seat symbols that fall behind the dialog like confetti, or stay still in reduced motion mode."""
        gone_s = page.frame_context.now - self._since
        still = self.context.saved.settings.low_motion
        if not still and gone_s < CONFETTI_S:
            page.redraw_in(CONFETTI_FRAME_S)
        for number in range(CONFETTI_COUNT):
            across, up, speed, sign = hashlib.blake2s(bytes([number]), digest_size=4).digest()
            fallen = (up / 255 if still else gone_s * (0.35 + speed / 400) - up / 200) * page.frame_context.height
            if 0 < fallen < page.frame_context.height:
                x = round(page.frame_context.width * across / 255)
                page.draw(glyphs.glyph(sign % 8, x, round(fallen), 18.0, ink(SEATS[sign % 8], 210)), -1)

    def fill(self, page: Page, box: Box) -> None:
        table, client = self._table, self.context.client
        if table is None or client is None or table.position is None or table.position.outcome is None:
            return
        self._heading(page, Box(box.x, box.y - 56, box.width - 110, 76), table, client.place)
        self._chart(page, Box(box.x, box.y + 40, 540, 270), table)
        self._ranks(page, Box(box.x + 580, box.y + 34, box.width - 580, 370), table, client.place)
        self._analysis(page, Box(box.x, box.y + 326, 540, 112), table, client.place)
        agreed = client.agreement.summary(page.frame_context.now)
        moves = [move for move in client.host_changes.recent if move.seal_before and move.game == table.game]
        notes = [f"Result confirmed by all {agreed[2]} computers."] if agreed[1] == agreed[2] > 1 else []
        if moves:
            gaps = ", ".join("while you were away" if move.was_away else f"{move.gap_ms:.0f} ms" for move in moves)
            notes.append(f"{'Host migration' if len(moves) == 1 else f'{len(moves)} host migrations'}: {gaps}.")
        foot = box.bottom - 56
        page.write(" ".join(notes), box.x, foot - 20, 14.0, QUIET, room=box.width, layer=2)
        labels = ("Play again", "On a new map") if client.config.solo else ("Rematch", "Back to the lobby")
        main = Box(box.x, foot, 230, 56)
        page.button("rematch", main, *labels, kind="main", enabled=client.place >= 0)
        page.button(
            "save", Box(box.x + 244, foot, 230, 56), "Save replay", self._saved_as or "Keep it permanently"
        )
        page.button("board", Box(box.x + 488, foot, 230, 56), "View board", "Esc")
        page.button("menu", Box(box.right - 230, foot, 230, 56), "Leave table")

    def _heading(self, page: Page, box: Box, table: Table, place: int) -> None:
        """Draw the heading: the local player's result and, below that, how the game ended."""
        assert table.position is not None and table.position.outcome is not None
        rank, outcome = self._rank(table, place), table.position.outcome
        winner, x = table.seats[outcome.winner].name, box.x
        text = "You won!" if rank == 1 else f"You placed {ordinal(rank)} of {len(table.seats)}"
        if rank:
            medal = _MEDALS[rank - 1] if rank <= len(_MEDALS) else RAISED
            page.draw(shapes.disc(x + 30, box.y + 34, 29.0, ink(medal)), 2)
            colour = (18, 22, 30) if rank <= len(_MEDALS) else TEXT
            page.write(str(rank), x + 30, box.y + 34, 30.0, colour, room=40, bold=True, anchor="center", layer=3)
            x += 78
        else:
            text = (
                "You gave up"
                if place >= 0
                else page.format_to_fit("{} won", (winner,), 34.0, box.right - x, bold=True)
            )
        page.write(text, x, box.y + 22, 34.0, AMBER if rank == 1 else TEXT, room=box.right - x, bold=True, layer=2)
        how = f"{_HOW[outcome.reason]} after {table.position.round} rounds."
        if place == outcome.winner and not rank:
            how = f"the bot in your seat won: {how}"
        elif rank != 1 and place >= 0:
            how = page.format_to_fit(f"{{}} won: {how}", (winner,), 16.0, box.right - x)
        how = how[0].upper() + how[1:]
        page.write(how, x, box.y + 56, 16.0, QUIET, room=box.right - x, layer=2)

    def _analysis(self, page: Page, box: Box, table: Table, place: int) -> None:
        """Draw the reasons why the player won or lost, once the background analysis has finished."""
        if len(self._account) != len(table.seats) or not self._rank(table, place):
            return
        sentences = reasons(table, place, self._account)
        if self._rank(table, place) != 1 and (best := best_moment(self._account[place])):
            sentences.append(best)
        y = box.y
        for text in sentences:
            page.draw(shapes.disc(box.x + 5, y + 11, 3.5, ink(AMBER)), 2)
            y = page.paragraph(text, Box(box.x + 18, y, box.width - 18, 46), 15.0, layer=2) + 3

    def _chart(self, page: Page, box: Box, table: Table) -> None:
        """Draw a line chart of each seat's territory count by round."""
        page.write("Territories", box.x, box.y + 6, 14.0, QUIET, room=200, layer=2)
        plot = Box(box.x + 30, box.y + 24, box.width - 40, box.height - 52)
        most = max(max(row) for row in table.history) if table.history else 1
        top = max(5, -(-most // 5) * 5)
        for line in range(0, top + 1, 5 if top <= 20 else 10):
            y = plot.bottom - plot.height * line / top
            page.draw(shapes.rectangle(plot.x, y, plot.width, 1, ink(RAISED)), 2)
            page.write(str(line), plot.x - 8, y, 12.5, QUIET, room=24, anchor="right", layer=2)
        rounds = max(1, len(table.history) - 1)
        for place, seat in enumerate(table.seats):
            points = tuple(
                (plot.x + plot.width * number / rounds, plot.bottom - plot.height * row[place] / top)
                for number, row in enumerate(table.history)
                if place < len(row)
            )
            if len(points) > 1:
                page.draw(shapes.stroke(points, 3.0, ink(SEATS[seat.colour]), closed=False), 3 + place)
            if points:
                page.draw(glyphs.glyph(seat.colour, *points[-1], 13.0, ink(SEATS[seat.colour])), 12)
        page.write("Start", plot.x, plot.bottom + 16, 12.5, QUIET, room=60, layer=2)
        page.write(f"Round {rounds}", plot.right, plot.bottom + 16, 12.5, QUIET, room=90, anchor="right", layer=2)

    def _ranks(self, page: Page, box: Box, table: Table, place: int) -> None:
        """Draw the final standings, with each seat's territory count and luck."""
        assert table.position is not None
        page.write("Land", box.right - 96, box.y + 12, 13.0, QUIET, room=60, anchor="right", layer=2)
        page.write("Luck", box.right - 8, box.y + 12, 13.0, QUIET, room=80, anchor="right", layer=2)
        for number, other in enumerate(ranked(table)):
            seat, y = table.seats[other], box.y + 46 + 41 * number
            if other == place:
                page.panel(Box(box.x - 8, y - 19, box.width + 8, 38), ROW, radius=8.0)
            page.write(str(number + 1), box.x + 10, y, 15.0, QUIET, room=16, anchor="center", layer=2)
            page.badge(seat.colour, Box(box.x + 26, y - 14, 28, 28), SEATS[seat.colour])
            land = str(table.position.owners.count(other))
            name = "You" if other == place and seat.standing is Standing.PLAYING else seat.name
            page.write(name, box.x + 66, y, 16.0, room=box.width - 202, bold=other == place, layer=2)
            page.write(land, box.right - 96, y, 16.0, room=40, bold=True, anchor="right", layer=2)
            page.write(luck(seat), box.right - 8, y, 14.0, QUIET, room=78, anchor="right", layer=2)

    def act(self, name: str) -> None:
        context, client = self.context, self.context.client
        if client is None:
            return
        match name:
            case "rematch":
                client.ask(Rematch())
            case "save":
                self._save()
            case "menu":
                context.leave_table(for_good=True)
            case _:
                context.back()

    def key(self, key: str) -> bool:
        """Ignore Enter and Space for a moment after the dialog opens.

        A player who presses one of these keys so soon was probably still trying to make a move.
        """
        return key in ("enter", "space") and self.context.now() - self._since < INPUT_DELAY_S

    def _save(self) -> None:
        client = self.context.client
        assert client is not None
        path = PlayedGames(self.context.saved).replays / time.strftime("%Y%m%d-%H%M%S.hexhold")
        replay = client.replays.recorder.replay()
        if replay is None:
            self.context.toast("No replay of this game is available on this computer.")
            return
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            replay.save(path)
        except (OSError, ValueError) as error:
            self.context.toast(f"Could not save the replay: {error}")
        else:
            self._saved_as = path.name
            self.context.toast(f"Replay saved to {path}")

    def step(self, now: float) -> bool:
        """Redraw when the analysis finishes, and close the dialog when a rematch starts."""
        del now
        table, is_new = self._table, self._is_new
        self._is_new = False
        if table is not None and table.phase is not Phase.OVER and self in self.context.overlays:
            self.context.back()
            return True
        return is_new
