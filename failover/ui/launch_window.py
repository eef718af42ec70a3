"""The screens of `launch` in a small window of pygame or pyglet, whichever can open one."""

import math
import os
import sys
import time
from collections.abc import Callable
from dataclasses import replace
from importlib import import_module
from typing import Any, Protocol

from failover.hosting import Hosting
from failover.hosting.client.command import open_page
from failover.hosting.client.runner import LaunchedClient, Permission
from failover.hosting.player.handle import ScriptHosting
from failover.hosting.player.matches import Lobby
from failover.logs import player_logger
from failover.ui.layout import Button
from failover.ui.overlay_view import OverlayView, tryout_name
from failover.ui.theme import Theme
from failover.ui.transcript import HOLD_S

TOOLKITS = ("pygame", "pyglet")
SIZE = (540, 460)
SCALE = 1.25
"""The cards may fill a window that shows no game."""


class Window(Protocol):
    """The `LaunchWindow` of a front end."""

    def start_screen(self, game: str, **options: Any) -> Hosting:
        """Show the start screen."""

    def add_overlay(self, hosting: Hosting, caption: str) -> OverlayView:
        """Show the overlay from now on, under a new window title."""

    def show_frame(self) -> bool:
        """Handle the input, and draw. Return False once the player has closed the window."""

    def raise_to_front(self) -> None:
        """Restore the window if it is minimized, and put it above the others."""

    def close(self) -> None:
        """Close the window."""


def open_window(title: str, theme: Theme) -> WindowScreens | None:
    """Return None if no toolkit is installed, or if there is no desktop, as over SSH."""
    if sys.platform == "linux" and not (os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY")):
        return None  # SDL would print an error
    os.environ.setdefault("PYGAME_HIDE_SUPPORT_PROMPT", "1")
    theme = replace(theme, scale=SCALE * theme.scale)
    for toolkit in TOOLKITS:
        try:  # with an import statement, PyInstaller would add both toolkits to every game that has screens
            return WindowScreens(import_module(f"failover.ui.{toolkit}").LaunchWindow(title, SIZE, theme), title)
        except Exception as error:  # each toolkit has its own errors for a missing display or driver
            player_logger().info("cannot open a window with %s: %s", toolkit, error)
    return None


class WindowScreens:
    def __init__(self, window: Window, title: str) -> None:
        self.start_screen = window.start_screen
        self.close = window.close
        self.asks_on_interrupt = False
        self.is_interactive = True
        self._window = window
        self._title = title
        self._hosting: ScriptHosting
        self._view: OverlayView
        self._url: Callable[[], str] | None = None
        self._situation: object = None
        """Identifies the urgent prompt, apart from its countdown."""
        self._raise_at = math.inf

    def add_overlay(self, hosting: ScriptHosting, url: Callable[[], str] | None) -> None:
        self._hosting = hosting
        name = tryout_name(hosting)
        self._view = self._window.add_overlay(hosting, f"{self._title} · {name}" if name else self._title)
        self._url = url

    def _update_caption(self) -> None:
        url = self._url
        self._view.actions = ()
        if self._hosting.intermission:
            place = "opens when the match starts"
        elif url is None:
            place = "runs beside this window"
        else:
            place = f"is in your browser, at {url()}"
            self._view.actions = (Button("browser", "Open the page again", lambda: open_page(url())),)
        self._view.caption = f"The game {place}. Closing this window quits it."

    def update(self, client: LaunchedClient | None) -> bool:
        self._update_caption()
        prompt = self._hosting.prompt
        urgent = prompt if prompt is not None and prompt.is_urgent else None
        situation = urgent and (urgent.choices, self._hosting.has_ended or self._hosting.is_closed)
        is_lobby = isinstance(self._hosting.intermission, Lobby)
        if is_lobby and urgent and all(each.name == "start" for each in urgent.choices):
            situation = None  # the player has just used this window, and may be pasting the code into another
        now = time.monotonic()
        if situation != self._situation:
            self._situation = situation
            self._raise_at = now + HOLD_S if situation else math.inf  # a plain migration is over by then
        if now >= self._raise_at:
            self._raise_at = math.inf
            self._window.raise_to_front()
        if client is not None and is_lobby:
            client.permit(Permission.NOTHING)
        elif client is not None:
            client.permit(Permission.CONTINUE if urgent and urgent.choices else Permission.RUN)
        return self._window.show_frame()
