"""Sends the showcase's progress to the overview window, by implementing the `Display` interface.

This module runs in the showcase's thread and does not use pyglet. Each update is a single immutable `Overview`, so
the window's thread can safely read it at any time.
"""

import time
from collections.abc import Callable
from pathlib import Path
from types import TracebackType
from typing import Self

from demo_game.portability import replace_file
from demo_game.showcase.display import BANNER_S
from demo_game.showcase.figures import Figures, RunningFigures
from demo_game.showcase.players import Players
from demo_game.showcase.showcase import ShowcaseConfig
from demo_game.window.showcase.overview_page import Overview, PlayerRow

SHOWN_EVERY_S = 0.1
SCREENSHOT_TIMEOUT_S = 5.0

Publish = Callable[[Overview], None]


class NoWindow(Exception):
    """Raised if a window cannot be opened even though a display is available. The message gives the reason."""


class WindowDisplay:
    """A `demo_game.showcase.display.Display` that publishes to the overview window.

    Args:
        show: The showcase's options.
        players: The player processes.
        figures: The measurements, which are filled in as the showcase runs.
        publish: Receives each new `Overview`. It is called in the showcase's thread.
    """

    def __init__(self, show: ShowcaseConfig, players: Players, figures: Figures, publish: Publish) -> None:
        self._show, self._players, self._figures, self._publish = show, players, figures, publish
        self._running = RunningFigures()
        self._began = time.monotonic()
        self._event_log: list[tuple[int, str]] = []
        self._banner, self._banner_at = "", -BANNER_S
        self._shown_at = -1.0
        self._agreed: tuple[str, int, int] | None = None
        self._screenshot_counts: dict[str, int] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._publish(self.shown())

    def announce(self, message: str) -> None:
        """Show a message in the footer for 6 s, and add it to the event log."""
        self._banner, self._banner_at = message, time.monotonic()
        self.log(message)

    def log(self, message: str) -> None:
        """Add a line to the event log."""
        self._event_log.append((int((time.monotonic() - self._began) * 1_000), message))
        self._shown_at = -1.0
        self.show()

    def show(self) -> None:
        """Publish the current overview, at most ten times a second."""
        self._running.update(self._players.records, self._players.polled_at)
        now = time.monotonic()
        if now - self._shown_at >= SHOWN_EVERY_S:
            self._shown_at = now
            self._publish(self.shown())

    def shown(self) -> Overview:
        """Build an `Overview` of the current state."""
        players, now, verdict = self._players, time.monotonic(), self._running.verdict
        digest = players.digest().split()
        # `digest` is empty while a player that has reconnected is still catching up, because the players' state
        # hashes cannot be compared yet. Keep showing the result of the previous comparison until then.
        if digest:
            self._agreed = (digest[0], int(digest[2]), int(digest[4]))
        position = players.table.position
        return Overview(
            failovers=tuple(self._figures.failovers),
            pauses=len(self._figures.pauses),
            moves=self._running.moves,
            lost=verdict.lost if verdict else None,
            doubled=verdict.doubled if verdict else None,
            agreed=self._agreed,
            players=tuple(PlayerRow(m.name, m.role, players.has_window(m.name)) for m in players.network_rows()),
            story=tuple(self._event_log),
            banner=self._banner if now - self._banner_at < BANNER_S else "",
            now_ms=int(now - self._began) * 1_000,
            round=position.round if position is not None else 0,
        )

    # --- screenshots ---

    def take_screenshot(self, name: str) -> None:
        """If the showcase is being recorded, save a screenshot of one player's window as `<name>.png`.

        If `name` is "banner", also save a screenshot of the overview window.
        """
        into, player = self._show.record, self._player_to_show()
        if into is None or player is None:
            return
        count = self._screenshot_counts[name] = self._screenshot_counts.get(name, 0) + 1
        taken = self._request_screenshot(self._players.shots(player), name)
        replace_file(taken, into / (f"{name}.png" if count == 1 else f"{name}-{count}.png"))
        if name == "banner":
            self._request_screenshot(into, "director")

    def _player_to_show(self) -> str | None:
        """Choose the player whose window to take a screenshot of. Return None if no player's window is open.

        The host is chosen only if no other player has a window. A screenshot takes about 0.1 s of CPU time on the
        computer that all players share. Delaying the host by that much could distort the measurements.
        """
        living = [m for m in self._players.network_rows() if m.role != "gone" and self._players.has_window(m.name)]
        return next((m.name for m in living if m.role != "host"), living[0].name if living else None)

    def _request_screenshot(self, folder: Path, name: str) -> Path:
        """Request a screenshot from a window and wait for the file, updating the overview in the meantime."""
        question, picture = folder / f"{name}.ask", folder / f"{name}.png"
        question.touch()
        self._players.wait_for(
            lambda: not question.exists() or None,
            SCREENSHOT_TIMEOUT_S,
            f"timed out waiting for screenshot {name}",
            self.show,
        )
        return picture
