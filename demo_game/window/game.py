"""The window's controller: selects the current screen, dispatches input and shows toasts.

This module does not depend on pyglet. The window passes in key names, mouse positions and typed text, and asks for
a `Page`, the list of things to draw in the next frame.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Final

from demo_game.play.relay_setting import relay_error, with_key
from demo_game.rules.palette import TEXT
from demo_game.table.table import Phase
from demo_game.window.data import texts
from demo_game.window.data.browser import Browser
from demo_game.window.data.saved import ANIMATIONS, Saved
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Box, Page
from demo_game.window.screens.screen import Screen, ScreenName

if TYPE_CHECKING:
    from demo_game.client.client import Client
    from demo_game.client.config import SessionConfig

TOAST_S = 4.0
PROBLEM_S = 15.0
"""How long the message about a damaged file is shown. It is long, and includes a path."""
TOASTS_MAX = 3
OVERLAY_LAYERS = 20
TOAST_LAYERS = 60
REMEMBER_S = 1.0
REMEMBER_AGAIN_S = 60.0
"""Seconds after which the menu's entry for the current game is saved again, even if nothing changed.

This keeps the time that the menu shows as "last played" up to date.
"""

Opener = Callable[[str | None, bool, Path | None], "SessionConfig"]
"""A function that prepares to create, join or resume a game.

The function takes three arguments: the ticket to join with, whether the game is a solo game, and the folder of the
game to resume. It returns the settings for that game.
"""

_EDITING: Final = ("backspace", "delete", "left", "right", "home", "end")


@dataclass(frozen=True, slots=True)
class Services:
    """Callbacks that the window provides to `Game`."""

    wake: Callable[[], None]
    """Asks the window's thread to call `Game.step` soon. Safe to call from any thread."""
    sound: Callable[[str], None]
    copy: Callable[[str], None]
    """Copies text to the clipboard."""
    paste: Callable[[], str]
    end: Callable[[], None]
    """Closes the window."""
    clock: Callable[[], float] = time.perf_counter


class Game:
    """The state of one window's user interface.

    The state includes the current screen, its overlays, the keyboard focus, the toast messages and the connection
    to the game being played.

    Args:
        saved: The player's settings and resumable games.
        opener: Builds the options for creating, joining or resuming a game.
        services: Callbacks that the window provides, for example to copy text to the clipboard.
        dev: Enables developer features, such as a button that crashes the host.
    """

    def __init__(self, saved: Saved, opener: Opener, services: Services, *, dev: bool = False) -> None:
        self.saved, self.dev = saved, dev
        self.client: Client | None = None
        self.browser = Browser(services.wake)
        self.focus, self.hover, self.typed = "", "", ""
        self.shows_focus = False
        self.overlays: list[Screen] = []
        self._opener, self._services = opener, services
        self._toasts: list[tuple[str, float]] = []
        self._shown_problems: set[str] = set()
        self._suppress_text = False
        """True if the last key press was a shortcut, so its character must not be typed into a field."""
        self._remembered = ("", 0.0)
        self._page: Page | None = None
        self._last_client: Client | None = None
        """The latest client, which may still be closing."""
        self._summary: object = None
        self.screen: Screen = Screen()

    # --- called by screens; see `screen.ScreenContext` ---

    def now(self) -> float:
        """Return the monotonic time in seconds."""
        return self._services.clock()

    def sound(self, name: str) -> None:
        """Play a sound effect, unless sound is turned off."""
        if self.saved.settings.sound:
            self._services.sound(name)

    def go(self, name: ScreenName, given: str = "") -> None:
        """Switch to the named screen; see `screens.navigation.new_screen`."""
        # Imported lazily so that the menu can appear before the failover library has loaded.
        from demo_game.window.screens.navigation import new_screen  # noqa: PLC0415

        if name == "table":
            self.typed = ""
        screen = new_screen(self, name, given)
        if screen is not None:
            self.show(screen)

    def show(self, screen: Screen) -> None:
        """Switch to `screen`.

        If the player is typing in a text field and the new screen has a field with the same name, the text and the
        focus carry over.
        """
        # Only the menu needs to search for games on the local network. If the new screen is the menu, it restarts
        # the search.
        self.browser.stop()
        typed = self.top.fields.get(self.focus)
        self.screen, self.overlays, self.hover = screen, [], ""
        if typed is not None and self.focus in screen.fields:
            screen.fields[self.focus] = typed
        else:
            self.focus = screen.first_focus

    def open_overlay(self, overlay: Screen) -> None:
        """Open an overlay, replacing any open overlay with the same name."""
        self.overlays = [each for each in self.overlays if each.name != overlay.name] + [overlay]
        self.focus = overlay.first_focus

    def back(self) -> None:
        """Close the topmost overlay."""
        if self.overlays:
            self.overlays.pop()
        self.focus = self.top.first_focus if self.overlays else ""

    def toast(self, message: str, seconds: float = TOAST_S) -> None:
        """Show a message for a few seconds, replacing an identical toast if one is visible."""
        until = self.now() + seconds
        others = [each for each in self._toasts if each[0] != message]
        self._toasts = [*others[-(TOASTS_MAX - 1) :], (message, until)]

    @property
    def toast_messages(self) -> tuple[str, ...]:
        """The messages of the visible toasts, oldest first."""
        return tuple(text for text, _ in self._toasts)

    def copy(self, text: str) -> None:
        """Copy text to the clipboard."""
        self._services.copy(text)

    def open_table(
        self, *, ticket: str | None = None, solo: bool = False, folder: Path | None = None, listed: bool = False
    ) -> None:
        """Create, join or resume a game, and show the loading screen. Anyone can join a `listed` game."""
        from demo_game.client.client import Client  # noqa: PLC0415 - imports the failover library
        from demo_game.client.saved_seat import find_folder  # noqa: PLC0415

        self._close_table(for_good=False)  # a window takes part in only one game at a time
        self.typed = ticket or ""
        if ticket and folder is None:
            own = [each for each in self.saved.games() if self.saved.settings.name in ("", each.name)]
            folder = find_folder(ticket, (Path(each.folder) for each in own))
        config = self._opener(ticket, solo, folder)
        name = self.saved.settings.name or config.name
        config = replace(config, name=name, is_listed=listed, is_in_window=True, dev=self.dev)
        was_solo = any(game.solo and Path(game.folder) == config.data.absolute() for game in self.saved.games())
        config = config.as_solo() if solo or was_solo else self._with_saved_network(config)
        self.client = self._last_client = Client(
            config, self._services.wake, after=self._last_client, clock=self.now
        )
        self.go("opening")

    def _with_saved_network(self, config: SessionConfig) -> SessionConfig:
        """Apply the saved relay and port mapping, unless the command line has set them."""
        settings, relay = self.saved.settings, config.relay
        if relay is None and settings.relay.strip():
            if relay_error(settings.relay, settings.relay_key):
                self.toast("The relay in Settings is invalid, so this game does not use it.")
            else:
                relay = with_key(settings.relay, settings.relay_key) or None
        return replace(config, relay=relay, map_port=config.map_port or settings.map_port)

    def leave_table(self, *, for_good: bool) -> None:
        """Disconnect from the game and return to the menu, which shows any connection error.

        The player keeps their seat and can resume the game later, unless `for_good` is True.
        """
        error = self.client.error if self.client is not None else ""
        self._close_table(for_good=for_good)
        self.go("menu", error)

    def _close_table(self, *, for_good: bool) -> None:
        client, self.client = self.client, None
        if client is None:
            return
        if for_good or client.was_removed or (client.config.solo and client.table.phase is Phase.OVER):
            self.saved.forget(client.config.data)
            client.leave()
        else:
            self._remember(client)
            client.close()

    def end(self) -> None:
        """Close the window."""
        self._services.end()

    # --- called by the window ---

    @property
    def top(self) -> Screen:
        """The screen that receives all input: the topmost overlay, or else the current screen."""
        return self.overlays[-1] if self.overlays else self.screen

    @property
    def is_typing(self) -> bool:
        """True if a text field has focus."""
        return self.focus in self.top.fields

    def close(self) -> None:
        """Disconnect from the game, and wait (with a timeout) for the background threads to finish."""
        self.browser.stop()
        self._close_table(for_good=False)
        if self._last_client is not None:
            self._last_client.wait_closed()

    def step(self) -> bool:
        """Process background events, and return True if the window needs a redraw."""
        now, changed = self.now(), False
        client = self.client
        if client is not None:
            client.is_paused = bool(self.overlays) and client.place >= 0
            changed = client.poll()
            client.pinned_table = client.table  # the screen must draw the state for which it was chosen
            before, self._summary = self._summary, _summary(client, now)
            changed |= before != self._summary
            while client.notices:
                self.toast(client.notices.pop(0))
                self.sound("refused")
                changed = True
            self._remember_periodically(client, now)
        changed |= self.screen.step(now)
        for overlay in self.overlays:
            changed |= overlay.step(now)
        problems = set(self.saved.problems.values())
        for problem in sorted(problems - self._shown_problems):
            self.toast(problem, PROBLEM_S)
            changed = True
        self._shown_problems = problems
        kept = [each for each in self._toasts if each[1] > now]
        changed |= len(kept) != len(self._toasts)
        self._toasts = kept
        return changed

    def _remember_periodically(self, client: Client, now: float) -> None:
        since = now - self._remembered[1]
        if client.is_open and since >= REMEMBER_S:
            names = [seat.name for seat in client.table.seats]
            where = f"{client.config.data} {texts.game_stage(client.table)} {names}"
            if (where != self._remembered[0] or since >= REMEMBER_AGAIN_S) and self._remember(client):
                self._remembered = (where, now)

    def _remember(self, client: Client) -> bool:
        """Add the current game to the menu's list of resumable games, even if the player is only spectating.

        Returns False, without adding the game, if no player has taken a seat yet.
        """
        if not client.is_known or not client.table.seats:
            return False
        config, seats = client.config, client.table.seats
        people = tuple(seat.name for seat in seats if seat.is_person and seat.member != client.me)
        self.saved.remember(
            config.data, config.name, texts.game_stage(client.table), solo=client.config.solo, people=people
        )
        return True

    def page(self, frame_context: FrameContext) -> Page:
        """Build the current frame from the screen, its overlays and any toasts."""
        frame_context = replace(
            frame_context, focus=self.focus, hover=self.hover, shows_focus=self.shows_focus, now=self.now()
        )
        below = frame_context if not self.overlays else replace(frame_context, focus="", hover="")
        page = self.screen.page(below)
        for number, overlay in enumerate(self.overlays):
            shown = overlay.page(frame_context if overlay is self.top else below)
            lift = OVERLAY_LAYERS * (number + 1)
            page.items += [replace(item, layer=item.layer + lift) for item in shown.items]
            page.targets = shown.targets
            if shown.redraw_s is not None:
                page.redraw_in(shown.redraw_s)
        if self.overlays or not self.screen.shows_toasts:
            self._write_toasts(page)
        self._page = page
        return page

    def _write_toasts(self, page: Page) -> None:
        """Draw the toasts near the bottom of the window, or at the very bottom if an overlay is open."""
        page.base = TOAST_LAYERS
        y = page.frame_context.height - (8.0 if self.overlays else 132.0)
        for message, _ in reversed(self._toasts):
            lines = page.wrapped(message, 16.0, 560.0)[:3]
            width = max(page.frame_context.measure(line, 16.0, False) for line in lines) + 40
            height = 20.0 + 22 * len(lines)
            box = Box((page.frame_context.width - width) / 2, y - height, width, height)
            page.panel(box, (66, 52, 22), layer=0)
            for number, line in enumerate(lines):
                middle = box.y + 21 + 22 * number
                page.write(line, box.middle[0], middle, 16.0, TEXT, room=width - 30, anchor="center", layer=1)
            y -= height + 8
        page.base = 0

    # --- input ---

    def pointer(self, x: float, y: float) -> bool:
        """Handle a mouse move, and return True if the window needs a redraw."""
        before, self.hover = self.hover, self._page.target_at(x, y) if self._page else ""
        moved = self.top.pointed_at(x, y) if not self.overlays else False
        return moved or before != self.hover

    def press(self, x: float, y: float) -> None:
        """Handle a mouse click at (x, y), in page units (the pixels of a 1280x720 window)."""
        self.shows_focus = False
        if self._page is None:
            return
        name = self._page.target_at(x, y)
        field = self.top.fields.get(name)
        self.focus = name if field is not None else ""
        if field is not None:
            field.end()
        elif name:
            self.sound("press")
            self.top.act(name)
            self.top.pressed_on(name, x)
        else:
            self.top.pressed_at(x, y)

    def type(self, text: str) -> None:
        """Insert typed text into the focused field."""
        field = self.top.fields.get(self.focus)
        if field is not None and not self._suppress_text:
            field.type(text)

    def released(self) -> None:
        """Handle a key release by accepting typed text again.

        After a keyboard shortcut, typed text is ignored so that the shortcut's character does not end up in a text
        field. Waiting for the next key press to accept text again would be too late. macOS delivers a key's text
        before the key press event, so that key's text would be lost.
        """
        self._suppress_text = False

    def key(self, key: str, *, shift: bool = False, control: bool = False) -> None:
        """Handle a key press."""
        cards = len(self.overlays)
        self._take_key(key, shift=shift, control=control)
        if len(self.overlays) > cards:
            # The key press opened an overlay. Highlight the overlay's default button, because the Enter key works
            # only on a highlighted button.
            self.shows_focus = True

    def _take_key(self, key: str, *, shift: bool, control: bool) -> None:
        field = self.top.fields.get(self.focus)
        self._suppress_text = False
        if control:
            self._clipboard(key)
        elif key == "escape":
            self._escape()
        elif field is not None and key in _EDITING:
            # Leave editing keys to the `edit` method. That method also receives the auto-repeats of a held key,
            # which this method does not.
            pass
        elif field is not None and key == "enter":
            self.top.enter(self.focus)
        elif key == "tab":
            if field is not None or not self.top.key("shift tab" if shift else "tab"):
                self._move_focus(-1 if shift else 1)
        elif key in ("f1", "f2"):
            self._suppress_text = self.top.key(key) or self.screen.key(key)
        elif field is None:
            self._suppress_text = self._command(key)
        elif key in ("up", "down"):
            self._move_focus(-1 if key == "up" else 1)

    def _command(self, key: str) -> bool:
        """Handle a key press while no text field has focus. Return True if the key triggered an action."""
        focused = self.shows_focus and self._page is not None and self._page.box_of(self.focus) is not None
        if self.top.key(key):
            return True
        if key in ("enter", "space") and focused:
            self.sound("press")
            self.top.act(self.focus)
        elif key in ("up", "down", "left", "right"):
            self._move_focus(-1 if key in ("up", "left") else 1)
        elif key == "m":
            self.saved.change(sound=not self.saved.settings.sound)
            self.toast("Sound on." if self.saved.settings.sound else "Sound off.")
        elif key == "a":
            speed = ANIMATIONS[(ANIMATIONS.index(self.saved.settings.animation) + 1) % len(ANIMATIONS)]
            self.saved.change(animation=speed)
            self.toast(f"Animations: {speed}.")
        else:
            return False
        return True

    def _escape(self) -> None:
        if self.top.fields.get(self.focus) is not None and not self.top.key("escape in field"):
            self.focus = ""
        elif self.overlays:
            if not self.top.key("escape"):
                self.back()
        elif self.top.fields.get(self.focus) is None:
            self.screen.key("escape")

    def _clipboard(self, key: str) -> None:
        field = self.top.fields.get(self.focus)
        if key == "v" and field is not None:
            if self.focus == "ticket":  # nothing can be added to a ticket, and the field may hold one that failed
                field.clear()
            field.type(self._services.paste()[:4_000])
        elif key == "c" and not self.top.key("copy") and field is not None:
            self.copy(field.text)
        elif key == "u" and field is not None:
            field.clear()

    def edit(self, key: str) -> None:
        """Handle a press or auto-repeat of an editing key in a text field.

        `key` is `backspace`, `delete`, `left`, `right`, `home` or `end`.
        """
        field = self.top.fields.get(self.focus)
        if field is None:
            return
        match key:
            case "backspace":
                field.backspace()
            case "delete":
                field.delete()
            case "left" | "right":
                field.move(-1 if key == "left" else 1)
            case "home":
                field.home()
            case _:
                field.end()

    def _move_focus(self, by: int) -> None:
        """Move keyboard focus to the next (`by` = 1) or previous (`by` = -1) element in the Tab order."""
        names = [target.name for target in self._page.targets if target.in_tabs] if self._page else []
        self.shows_focus = True
        if names:
            here = names.index(self.focus) if self.focus in names else (-1 if by > 0 else 0)
            self.focus = names[(here + by) % len(names)]
            field = self.top.fields.get(self.focus)
            if field is not None:
                field.end()


def _summary(client: Client, now: float) -> object:
    """Return the displayed values that change without an event. The window redraws when they change."""
    status = texts.status_summary(client.status) if client.status is not None else None
    warnings = client.crash_warning, client.crash_note
    return status, client.agreement.summary(now), client.code, client.ticket, warnings
