"""The replay browser: saved replays with map thumbnails, and a field for opening any other file."""

import time
from pathlib import Path

from demo_game.replay.preview import Preview, preview_of
from demo_game.replay.replay import BadReplay, load_untrusted
from demo_game.rules.palette import QUIET, ROW, SEATS, TEXT
from demo_game.window.data.played_games import PlayedGames
from demo_game.window.drawing import hexes
from demo_game.window.drawing.fields import Field
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import mixed
from demo_game.window.screens.cards import Card
from demo_game.window.screens.screen import ScreenContext

COLUMNS, ROWS = 3, 2
SHOWN = COLUMNS * ROWS


class Replays(Card):
    """A dialog that lists the saved replays, one page at a time."""

    name = "replays"
    heading = "Replays"
    size = (1120.0, 660.0)

    def __init__(self, context: ScreenContext) -> None:
        super().__init__(context)
        self.fields = {"replay file": Field("", 1_000)}
        self._files = PlayedGames(context.saved).files()
        self._first = 0
        self._previews: dict[Path, Preview | str] = {}
        """The preview of each file loaded so far, or an error message if the file is not a valid replay."""
        self._times: dict[Path, str] = {}

    @property
    def _shown(self) -> list[Path]:
        return self._files[self._first : self._first + SHOWN]

    def fill(self, page: Page, box: Box) -> None:
        wide, high = (box.width - 16 * (COLUMNS - 1)) / COLUMNS, (box.height - 62 - 12 * (ROWS - 1)) / ROWS
        for number, path in enumerate(self._shown):
            row, column = divmod(number, COLUMNS)
            self._replay(page, Box(box.x + column * (wide + 16), box.y + row * (high + 12), wide, high), path)
        if not self._files:
            text = "No replays yet. Finished games appear here."
            page.write(text, *box.middle, 17.0, QUIET, room=box.width, anchor="center", layer=2)
        foot = Box(box.x, box.bottom - 44, box.width, 44)
        page.field(
            "replay file", Box(foot.x, foot.y, 420, 44), self.fields["replay file"], "Path to a replay file"
        )
        page.button("open replay", Box(foot.x + 432, foot.y, 92, 44), "Open")
        if len(self._files) > SHOWN:
            last = min(len(self._files), self._first + SHOWN)
            where = f"{self._first + 1}–{last} of {len(self._files)}"
            page.write(where, foot.right - 212, foot.middle[1], 15.0, QUIET, room=200, anchor="right", layer=2)
            page.button("newer", Box(foot.right - 196, foot.y, 92, 44), "Newer", enabled=self._first > 0)
            page.button("older", Box(foot.right - 92, foot.y, 92, 44), "Older", enabled=last < len(self._files))

    def _replay(self, page: Page, box: Box, path: Path) -> None:
        lit = page.target(f"watch {self._files.index(path)}", box)
        page.panel(box, mixed(ROW, TEXT, 12) if lit else ROW, radius=8.0)
        preview = self._previews.get(path)
        x, y = box.x + 14, box.bottom - 46
        room = box.width - 28
        page.write(self._times.get(path, ""), box.right - 14, y, 13.0, QUIET, room=110, anchor="right", layer=2)
        if not isinstance(preview, Preview):
            page.write(path.stem if preview is None else "Invalid replay", x, y, 15.0, room=room - 118, layer=2)
            page.write(preview or "…", x, y + 24, 13.0, QUIET, room=room, layer=2)
            return
        text = f"{preview.winner} won" if preview.winner else "Unfinished game"
        page.write(text, x, y, 15.0, room=room - 118, bold=True, layer=2)
        last, table = preview.last, preview.middle
        if last.position is None or table.position is None:
            return
        others = ", ".join(seat.name for seat in last.seats if seat.name != preview.winner)
        rounds = f"{last.position.round} rounds"
        page.write(rounds, box.right - 14, y + 24, 13.0, QUIET, room=90, anchor="right", layer=2)
        page.write(f"vs. {others}", x, y + 24, 13.0, QUIET, room=room - 100, layer=2)
        chart = hexes.chart(table.position.land, Box(box.x + 12, box.y + 12, box.width - 24, box.height - 80))
        colours = tuple(SEATS[table.seats[owner].colour] for owner in table.position.owners)
        page.draw(hexes.thumbnail(chart, colours), 2)

    def act(self, name: str) -> None:
        match name.split(" "):
            case ["watch", number]:
                self.context.go("replay", str(self._files[int(number)]))
            case ["newer"]:
                self._first -= SHOWN
            case ["older"]:
                self._first += SHOWN
            case ["open", "replay"]:
                self.enter("replay file")
            case _:
                super().act(name)

    def enter(self, name: str) -> None:
        """Open the replay whose path is in the text field."""
        path = self.fields[name].text.strip()
        if path:
            self.context.go("replay", path)

    def step(self, now: float) -> bool:
        """Load the preview of the next listed replay that does not have one yet.

        Loading a preview takes several milliseconds, so each call loads at most one.
        """
        del now
        path = next((path for path in self._shown if path not in self._previews), None)
        if path is None:
            return False
        try:
            self._previews[path] = preview_of(load_untrusted(path))
        except BadReplay as error:
            self._previews[path] = str(error).removeprefix(f"{path.name}: ")
        self._times[path] = _when(path)
        return True


def _when(path: Path) -> str:
    """Format a file's modification time as a time of day if it is today, or else as a date."""
    try:
        at = time.localtime(path.stat().st_mtime)
    except OSError:
        return ""
    today = time.localtime()
    return time.strftime("%H:%M" if at[:3] == today[:3] else "%Y-%m-%d", at)
