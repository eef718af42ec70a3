"""The screens of `launch` in a terminal, whose input belongs to the client unless the player must choose."""

import ctypes
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from failover import UsageError
from failover.hosting import Hosting
from failover.hosting.client.runner import LaunchedClient, Permission, has_plain_input
from failover.hosting.player.handle import ScriptHosting
from failover.hosting.player.matches import Lobby
from failover.rooms import is_tryout
from failover.ui.console import Console
from failover.ui.keyboard import is_in_idle, keyboard, write
from failover.ui.shared_input import SharedInput
from failover.ui.terminal import start_screen

NO_SCREENS = "This game cannot show its screens. Start it in a terminal, or install pygame-ce for a window."


class _SharedConsole(Console):
    """Holds back what the player must read until the client has ended, because it may hide the text."""

    def __init__(self, hosting: Hosting) -> None:
        self._hosting = hosting
        self._is_covered = False
        self._held: list[str] = []
        super().__init__(hosting)

    @property
    def is_asking(self) -> bool:
        """Whether the player has to choose. A prompt that does not last is never printed, and does not count."""
        prompt = self.transcript.prompt
        return prompt is not None and prompt.is_urgent and bool(prompt.choices)

    def set_covered(self, is_covered: bool) -> None:
        """Record whether the client is running, and print what need no longer wait."""
        with self.lock:
            self._is_covered = is_covered
            while self._held and not self._must_hold():
                write(self._held.pop(0))

    def _must_hold(self) -> bool:
        return self._is_covered and (self.is_asking or self._hosting.has_ended or self._hosting.is_closed)

    def show(self, text: str) -> None:
        if self._must_hold() and self._hosting.has_ended:
            write(text)  # the client stays open
            if sys.stdout is not None and sys.stdout.isatty():
                self._held.append(text)
        elif self._must_hold() or self._held:
            self._held.append(text)
        else:
            write(text)


class TerminalScreens:
    def __init__(self, title: str, *, has_program: bool) -> None:
        if sys.stdin is None:  # as under pythonw, where a traceback would be invisible too
            if sys.platform == "win32":
                ctypes.windll.user32.MessageBoxW(None, NO_SCREENS, title, 0)
            raise UsageError(NO_SCREENS)
        self._title = title
        self._hosting: ScriptHosting
        self._console: _SharedConsole
        self.is_interactive = sys.stdin.isatty() and not is_in_idle()
        self.asks_on_interrupt = self.is_interactive
        self._lobby_match = 0
        """The match of the latest lobby that has been introduced."""
        if has_program and has_plain_input() and keyboard.shared is None:
            with suppress(OSError):  # the stream has no descriptor
                keyboard.shared = SharedInput(sys.stdin.fileno(), sys.stdin.encoding)

    def start_screen(self, game: str, **options: Any) -> Hosting:
        return start_screen(game, title=self._title, **options)

    def add_overlay(self, hosting: ScriptHosting, url: Callable[[], str] | None) -> None:
        self._set_reading(False)
        self._hosting = hosting
        self._console = _SharedConsole(hosting)
        if url:
            verb = "opens" if hosting.intermission else "is"
            write(f"The game {verb} in your browser, at {url()}. To quit, press Ctrl+C here.")
        elif len(hosting.computers) == 1 and not is_tryout() and not hosting.intermission:
            state = self._console.model.state(with_players=False)
            if state.code and not state.needs_ticket:  # `/ticket` cannot be typed later
                write(f"If the code fails on this network, try this ticket: {hosting.ticket}")

    def update(self, client: LaunchedClient | None) -> bool:
        is_running = client is not None and client.is_running
        is_asking = self._console.is_asking
        intermission = self._hosting.intermission
        is_in_lobby = isinstance(intermission, Lobby)
        if isinstance(intermission, Lobby):  # piped lines are meant for the client, unless it needs a /start first
            is_asking |= self.is_interactive or intermission.can_start
        if client is not None:
            if not is_asking:
                self._set_reading(False)
            client.permit(Permission.NOTHING if is_asking or is_in_lobby else Permission.RUN)
            self._set_reading(is_asking and not is_running)
        self._console.set_covered(is_running)  # only now, because starting to read discards earlier input
        if isinstance(intermission, Lobby) and not is_running and intermission.match != self._lobby_match:
            self._lobby_match = intermission.match
            write("Until the match starts, you can type /players, /ticket and /quit. The owner can /kick NAME.")
        keyboard.ask_in_idle(self._console.transcript.prompt, has_choices=is_asking and not is_running)
        if self._console.has_input_ended and (self.is_interactive or is_asking or (client and client.offer)):
            return False
        if not self._hosting.is_closed or is_running:
            return True
        if sys.platform == "win32" and self.is_interactive:  # a double-clicked game's console closes with it
            self._set_reading(True)
            with suppress(EOFError):
                keyboard.ask("Press Enter to quit.")
        return False

    def close(self) -> None:
        self._set_reading(False)
        if hasattr(self, "_console"):  # unless the start screen was closed
            self._console.set_covered(False)

    def _set_reading(self, is_reading: bool) -> None:
        if keyboard.shared is not None:
            keyboard.shared.set_reading(is_reading)
