"""The showcase's text output: a live board in a terminal, or plain lines when the output is redirected."""

import time
from types import TracebackType
from typing import Protocol, Self

from rich.console import Console
from rich.live import Live

from demo_game.showcase.players import Players
from demo_game.terminal.board_text import Scene, render

BANNER_S = 6.0


class Display(Protocol):
    """The interface through which the showcase presents its progress, as text or in windows."""

    def __enter__(self) -> Self:
        """Open the display."""

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close the display, and leave the event log on screen for the user to read."""

    def announce(self, message: str) -> None:
        """Show a message as a banner for 6 seconds, and add it to the event log."""

    def log(self, message: str) -> None:
        """Add a line to the event log."""

    def show(self) -> None:
        """Redraw the current state. Called about every 50 ms."""

    def take_screenshot(self, name: str) -> None:
        """Take a screenshot if the showcase was started with --record.

        `name` identifies the screen: `lobby`, `board`, `banner` (after a host migration), `paused` (while one
        of two players is frozen) or `over` (game over).
        """


class TextDisplay:
    """Displays the showcase's progress in a terminal.

    The display writes to standard error, because standard output is reserved for the JSON results.
    """

    def __init__(self, players: Players, *, plain: bool = False) -> None:
        self._players = players
        self._console = Console(stderr=True, highlight=False)
        self._live: Live | None = None
        self._plain = plain or not self._console.is_terminal
        self._event_log: list[str] = []
        self._began = time.monotonic()
        self._banner_at = -BANNER_S
        self._banner = ""

    def __enter__(self) -> Self:
        if not self._plain:
            self._live = Live(console=self._console, screen=True, auto_refresh=False)
            self._live.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._live is not None:
            self._live.stop()
            for line in self._event_log:
                self._console.print(line, markup=False)

    def announce(self, message: str) -> None:
        """Show a message as a banner for 6 seconds, and add it to the event log."""
        self._banner, self._banner_at = message, time.monotonic()
        self.log(message)

    def log(self, message: str) -> None:
        """Add a timestamped line to the event log."""
        line = f"{time.monotonic() - self._began:5.1f} s  {message}"
        self._event_log.append(line)
        if self._plain:
            self._console.print(line, markup=False, soft_wrap=True)
        self.show()

    def take_screenshot(self, name: str) -> None:
        """Do nothing: the text display takes no screenshots."""

    def show(self) -> None:
        """Redraw the board in the terminal. Does nothing if the display prints only plain log lines."""
        if self._live is None:
            return
        players, (width, height) = self._players, self._console.size
        scene = Scene(
            players.table,
            players.time_ms,
            machines=players.network_rows(),
            banner=self._banner if time.monotonic() - self._banner_at < BANNER_S else "",
            digest=players.digest(),
            story=tuple(line[9:] for line in self._event_log),
        )
        self._live.update(render(scene, width, height), refresh=True)
