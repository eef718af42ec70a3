"""The `Screen` base class, and the interface through which screens call the game."""

from pathlib import Path
from typing import TYPE_CHECKING, Literal, Protocol

from demo_game.window.drawing.fields import Field
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Page

if TYPE_CHECKING:
    from demo_game.client.client import Client
    from demo_game.window.data.browser import Browser
    from demo_game.window.data.saved import Saved

ScreenName = Literal["menu", "opening", "table", "replay"]


class Screen:
    """Base class for screens and overlays. A screen lays out each frame as a `Page` and handles input."""

    name = "scene"
    """A name for the screen, which `Game` and tests use to tell which screen is showing."""
    shows_toasts = False
    """True if the screen draws toast messages itself. Otherwise `Game` draws them on top of the screen."""

    @property
    def needs_attention(self) -> bool:
        """True if the game is waiting for the player. A window in the background then flashes in the taskbar."""
        return False

    def __init__(self) -> None:
        self.fields: dict[str, Field] = {}
        """The screen's text fields, keyed by the name of each field's clickable area."""
        self.first_focus = ""
        """Name of the button or field that has keyboard focus when the screen opens."""

    def page(self, frame_context: FrameContext) -> Page:
        """Return a `Page` with the shapes, text and clickable areas of the current frame."""
        raise NotImplementedError

    def act(self, name: str) -> None:
        """Handle a press of the button or other clickable area with this name."""

    def key(self, key: str) -> bool:
        """Handle a key that no text field consumed, and return True if the screen used it."""
        del key
        return False

    def pointed_at(self, x: float, y: float) -> bool:
        """Handle a mouse move, and return True if the screen needs a redraw."""
        del x, y
        return False

    def pressed_at(self, x: float, y: float) -> None:
        """Handle a click that is not on any button, field or other clickable area."""

    def pressed_on(self, name: str, x: float) -> None:
        """Handle a click on an area where the horizontal position matters, such as a progress bar.

        A click on a named area first calls `act` with the name, and then this method with the name and `x`.
        """

    def enter(self, name: str) -> None:
        """Handle a press of the Enter key in the named text field."""

    def step(self, now: float) -> bool:
        """Update the screen for changes that did not come from user input. Return True to request a redraw."""
        del now
        return False


class ScreenContext(Protocol):
    """The state and services that `Game` provides to its screens."""

    saved: Saved
    browser: Browser
    client: Client | None
    dev: bool
    focus: str
    """Name of the button, field or other clickable area that has keyboard focus."""
    hover: str
    """Name of the button, field or other clickable area under the mouse pointer."""
    overlays: list[Screen]
    typed: str
    """The ticket or code from the last join attempt. It is cleared once the join succeeds."""

    @property
    def toast_messages(self) -> tuple[str, ...]:
        """The messages of the visible toasts, oldest first."""

    def sound(self, name: str) -> None:
        """Play a sound effect."""

    def now(self) -> float:
        """Return the monotonic time in seconds."""

    def go(self, name: ScreenName, given: str = "") -> None:
        """Switch to the named screen.

        Args:
            name: The screen's name.
            given: For the menu, an error message to show. For the replay viewer, the path of the replay file.
        """

    def open_overlay(self, overlay: Screen) -> None:
        """Open an overlay on top of the current screen."""

    def back(self) -> None:
        """Close the topmost overlay."""

    def toast(self, message: str) -> None:
        """Show a message for a few seconds."""

    def copy(self, text: str) -> None:
        """Copy text to the clipboard."""

    def open_table(
        self, *, ticket: str | None = None, solo: bool = False, folder: Path | None = None, listed: bool = False
    ) -> None:
        """Create, join or resume a game, and show the loading screen. Anyone can join a `listed` game."""

    def leave_table(self, *, for_good: bool) -> None:
        """Leave the game and show the menu. The player keeps their seat unless `for_good` is True."""

    def end(self) -> None:
        """Close the window."""
