"""Writes a JSON description of each frame, so that tests can observe the window from another process.

Nothing is written unless `WindowOptions.probe` names a file.
"""

import json
import time
from collections import deque
from pathlib import Path
from typing import TYPE_CHECKING, Any

from demo_game.portability import replace_file
from demo_game.rules import rules
from demo_game.table.table import Table
from demo_game.window.drawing.page import Page, Text
from demo_game.window.game import Game

if TYPE_CHECKING:
    from demo_game.client.client import Client
    from demo_game.client.host_changes import HostChange
    from demo_game.window.drawing.painter import Painter

ANSWERS_KEPT = 50
BANNERS_KEPT = 50


class Probe:
    """Writes a description of a window's latest frame to a file that tests can read.

    The file also lists how long the window took to respond to recent key presses and clicks.

    Args:
        path: The JSON file to write.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._frames = 0
        self._input: tuple[float, Table | None] | None = None
        self._answers: deque[float] = deque(maxlen=ANSWERS_KEPT)
        """Recent input latencies, in milliseconds.

        Each is the time from a key press or click until the first frame that showed a changed game state.
        """
        self._banners: deque[tuple[float, str]] = deque(maxlen=BANNERS_KEPT)
        """The time at which each recent banner was first drawn, and its text as drawn.

        A banner expires, so a test that is slow to read the file would otherwise miss it.
        """
        self._banner = ""

    def record_input(self, game: Game) -> None:
        """Record when a key press or click happened, so that its latency can be measured."""
        self._input = time.perf_counter(), game.client.table if game.client is not None else None

    def write(self, game: Game, page: Page, painter: Painter, size: tuple[int, int], drawn_s: float) -> None:
        """Write a description of the frame that was just drawn, overwriting that of the previous frame.

        Args:
            game: The window's game.
            page: The page that was drawn.
            painter: The painter that drew the page.
            size: The window size in pixels.
            drawn_s: The time spent drawing, in seconds.
        """
        self._frames += 1
        table = game.client.table if game.client is not None else None
        if self._input is not None and self._input[1] is not None and table is not self._input[1]:
            self._answers.append((time.perf_counter() - self._input[0]) * 1_000)
            self._input = None
        self._record_banner(page)
        pixels = size[0] / page.frame_context.width
        boxes = {t.name: [v * pixels for v in (t.box.x, t.box.y, t.box.width, t.box.height)] for t in page.targets}
        facts = {
            "frame": self._frames,
            "time": time.monotonic(),
            "draw_ms": drawn_s * 1_000,
            "answers_ms": list(self._answers),
            "scene": game.screen.name,
            "overlays": [overlay.name for overlay in game.overlays],
            "focus": game.focus,
            "size": size,
            "targets": boxes,
            "texts": [[text.text, text.layer] for text, _ in painter.widths()],
            "banners": list(self._banners),
            "table": None if game.client is None else _facts(game, game.client, pixels, page.frame_context.now),
        }
        beside = self._path.with_suffix(".new")
        beside.write_text(json.dumps(facts), encoding="utf-8")
        replace_file(beside, self._path)

    def _record_banner(self, page: Page) -> None:
        from demo_game.window.screens.host_banner import TEXT_LAYER  # noqa: PLC0415 - imports the failover library

        text = " ".join(item.text for item in page.items if isinstance(item, Text) and item.layer == TEXT_LAYER)
        if text and text != self._banner:
            self._banners.append((page.frame_context.now, text))
        self._banner = text


def _facts(game: Game, client: Client, pixels: float, now: float) -> dict[str, Any]:
    """Return the values that tests check, taken from the game state and from the map on screen."""
    table = client.table
    position = table.position
    from demo_game.window.screens.host_banner import choose_banner  # noqa: PLC0415 - imports the failover library

    banner = choose_banner(client.host_changes, now, table)
    return {
        "phase": table.phase.name,
        "turn": table.turn,
        "step": table.step,
        "place": client.place,
        "me": client.me.hex(),
        "is_host": client.is_host,
        "hosts": table.hosts,
        "seats": [seat.name for seat in table.seats],
        "colours": [seat.colour for seat in table.seats],
        "away": [bool(seat.away_ms) for seat in table.seats],
        "owners": list(position.owners) if position else [],
        "dice": list(position.dice) if position else [],
        "seat": position.seat if position else -1,
        "round": position.round if position else 0,
        "position": rules.position_text(position) if position else "",
        "banner": [banner.tone, banner.text] if banner is not None else [],
        "moves": [_move(change) for change in client.host_changes.recent],
        "pending": type(client.pending).__name__ if client.pending is not None else "",
        "ticket": client.ticket,
        "code": client.code,
        "agreement": client.agreement.summary(now),
        "term": client.status.term if client.status is not None else 0,
        "votes": sum(each.votes for each in client.status.members) if client.status is not None else 0,
        "survives_crash": client.status is not None and client.status.survives_crash,
        **_map(game, pixels),
    }


def _move(change: HostChange) -> list[object]:
    seals = [seal.hex() for seal in change.seals]
    return [change.source, change.target, change.gap_ms, change.cause, *seals, change.at, change.was_away]


def _map(game: Game, pixels: float) -> dict[str, Any]:
    """Return the pixel positions of the territories and hexes, and the selected and focused territories."""
    chart = getattr(game.screen, "chart", None)
    if chart is None:
        return {"spots": [], "hexes": [], "chosen": -1, "cursor": -1}
    cells, count = chart.land.cells, chart.land.size.territories
    return {
        "spots": [[v * pixels for v in chart.label_at(territory)] for territory in range(count)],
        "hexes": [[t, *(v * pixels for v in chart.middle(cell))] for cell, t in enumerate(cells) if t >= 0],
        "chosen": getattr(game.screen, "chosen", -1),
        "cursor": getattr(game.screen, "cursor", -1),
    }
