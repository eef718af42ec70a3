"""Opens the game window from the command-line options."""

import os
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from demo_game.play.home_folder import has_game, latest_game, new_data_folder
from demo_game.rules.bots import Skill
from demo_game.table.table import TURN_S
from demo_game.window.data.saved import Saved

if TYPE_CHECKING:
    from demo_game.client.config import SessionConfig
    from demo_game.table.commands import Command
    from demo_game.window.game import Game

TableOf = Callable[[], "SessionConfig"]

PLAYERS = 4
ROUNDS = 30
AUTO_FRAME_S = 1 / 15
"""Seconds between frames in windows that play automatically.

Several such windows share one computer. With software rendering, a full frame rate could starve the host of CPU
time and trigger a host migration.
"""


@dataclass(frozen=True, slots=True)
class DisplayOptions:
    """Display options from the command line. An option that is None keeps its saved or default value."""

    size: tuple[int, int] = (1280, 720)
    sound: bool = True
    animation: str | None = None
    low_motion: bool | None = None
    dev: bool = False
    probe: Path | None = None
    place: tuple[int, int] | None = None
    shots: Path | None = None
    relay: str | None = None
    map_port: bool = False


@dataclass(frozen=True, slots=True)
class LaunchOptions:
    """Command-line options that select what the window opens first. The default is the menu."""

    creates: bool = False
    solo: bool = False
    ticket: str | None = None
    replay: Path | None = None
    data: Path | None = None
    """The data folder from the command line.

    If the folder contains a game, the window resumes that game. New games are also stored in this folder.
    """
    auto: Path | None = None
    """The folder that holds the settings and the list of saved games during autoplay.

    Autoplay uses a separate folder so that it does not change the player's own settings and saved games.
    """
    listed: bool = False

    @property
    def folder(self) -> Path | None:
        """The folder of the game to resume, or None if there is none."""
        latest = latest_game(self.data) if self.data is not None else None
        return latest if latest is not None and has_game(latest) else None

    @property
    def is_table(self) -> bool:
        """True if the window goes straight to creating, joining or resuming a game, and skips the menu."""
        return self.creates or self.solo or self.ticket is not None or self.folder is not None


def has_display() -> bool:
    """Return True if pyglet is installed and a display appears to be available."""
    if find_spec("pyglet") is None:
        return False
    return sys.platform in ("win32", "darwin") or bool(
        os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY")
    )


def show(display: DisplayOptions, first: LaunchOptions, table: TableOf, named: str | None) -> None:
    """Open the window and block until it closes.

    Args:
        display: The display options.
        first: The options that select the first screen or game to open.
        table: A function that returns the template for the settings of all games. It is called once, when the
            first game is opened. Each game uses a copy, with the ticket and folder that the player chose in the
            menu. Only the first game uses the template's setup commands.
        named: The player's name from the command line, or None to use the saved name.
    """
    try:
        from demo_game.window import main  # noqa: PLC0415 - imports pyglet, which opens a display
    except Exception as error:  # pyglet's platform-specific errors have no common base class
        text = " ".join(str(error).split()) or type(error).__name__
        raise OSError(f"cannot open a window: {text}; use --terminal or --headless") from error

    saved = Saved(first.auto)
    saved.given_relay = display.relay
    saved.given_map_port = display.map_port
    saved.settings = replace(
        saved.settings,
        animation=display.animation or saved.settings.animation,
        low_motion=saved.settings.low_motion if display.low_motion is None else display.low_motion,
    )
    if named is not None:
        saved.settings = replace(saved.settings, name=named)
    opener = _Opener(saved, table, first.data)

    def begin(game: Game) -> None:
        if first.replay is not None:
            game.go("replay", str(first.replay))
        elif first.is_table:
            game.open_table(ticket=first.ticket, solo=first.solo, folder=first.folder, listed=first.listed)

    main.run(
        main.WindowOptions(
            opener=opener,
            saved=saved,
            first=begin,
            size=display.size,
            sound=display.sound,
            dev=display.dev,
            probe=display.probe,
            place=display.place,
            shots=display.shots,
            frame_s=1 / 60 if first.auto is None else AUTO_FRAME_S,
        )
    )


class _Opener:
    """Builds the `SessionConfig` for each game, from the command-line options and the choices in the menu."""

    def __init__(self, saved: Saved, table: TableOf, named: Path | None) -> None:
        self._saved, self._table, self._named = saved, table, named
        self._template: SessionConfig | None = None

    def __call__(self, ticket: str | None, solo: bool, folder: Path | None) -> SessionConfig:
        setup_commands: tuple[Command, ...] = ()
        if self._template is None:
            self._template = self._table()
            setup_commands = self._template.setup_commands
        # Reuse the initial data folder unless it already holds a game. If a new folder were created every time,
        # each failed attempt to join would leave an unused folder behind.
        first = self._template.data
        data = folder or (new_data_folder(self._named) if has_game(first) else first)
        creates = ticket is None and folder is None
        setup_commands = (setup_commands or self._from_menu(solo)) if creates else ()
        return replace(self._template, data=data, ticket=ticket, create=creates, setup_commands=setup_commands)

    def _from_menu(self, solo: bool) -> tuple[Command, ...]:
        from demo_game.client.config import lobby_setup_commands  # noqa: PLC0415 - imports the failover library

        settings = self._saved.settings
        if solo:
            bots = (Skill(settings.skill),) * settings.bots
            return lobby_setup_commands(settings.bots + 1, settings.map, 0, ROUNDS, bots)
        return lobby_setup_commands(PLAYERS, settings.map, TURN_S, ROUNDS, ())
