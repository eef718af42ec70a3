"""The output and the commands that `terminal.py` and `launch_terminal.py` share."""

import difflib
import logging
import threading
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from failover import Prompt
from failover.hosting import Hosting
from failover.logs import lacks_notice
from failover.rooms import Reply, Room
from failover.ui.keyboard import POLL_S, keyboard, write
from failover.ui.launcher import room_of
from failover.ui.overlay_model import LobbyMode, OverlayModel, OverlayState, PlayerRow
from failover.ui.transcript import HINTS, HOLD_S, Transcript, describe_prompt


class Console:
    """Prints a game's transcript, and runs the player's commands. `terminal.Overlay` documents the behavior."""

    def __init__(
        self, game: Room[Any, Any, Any] | Hosting, *, lobby: LobbyMode = True, bots: bool = False
    ) -> None:
        self._game = game
        self.model = OverlayModel(game, lobby=lobby, bots=bots)
        self.lock = threading.RLock()
        """The polling thread, the keyboard's thread and timers all print, and all use the fields below."""
        self.transcript = Transcript(has_host_events=isinstance(game, Hosting))
        self.transcript.has_keyboard = keyboard.shared is None
        self._update_at: float | None = None
        self._lines: list[str] = []
        self._has_reader = False
        self.has_input_ended = False
        self._changed: Reply[None] = Reply()
        if logging.lastResort is not None:  # it prints the warnings of a program that has not set up logging
            logging.lastResort.addFilter(lacks_notice)
        self._print_changes()
        game.add_listener(self._print_changes)
        room_of(game)._divert_printing(partial(_call_later, 0, self._print_unread))
        keyboard.send_lines_to(self._on_line, lambda: not game.is_closed)

    def take_lines(self) -> list[str]:
        """Return the lines for the game. Once the input has ended and none is left, close the game."""
        with self.lock:
            self._has_reader = True
            lines = self._lines
            self._lines = []
            is_finished = self.has_input_ended and not lines
        if is_finished:
            self._game.close()
        return lines

    async def read_line(self) -> str | None:
        """Wait for the game's next line. Return None once the input or the game ends."""
        self._has_reader = True
        while True:
            with self.lock:
                if self._lines:
                    return self._lines.pop(0)
                if self.has_input_ended or self._game.is_closed:
                    return None
                changed = self._changed
            await changed

    def _print_changes(self, events: Sequence[object] = ()) -> None:
        with self.lock:
            now = time.monotonic()
            state = self.model.state(with_players=False)
            for text in self.transcript.update(state, self.model.take_notices(), events, now):
                self.show(text)
            update_at = self.transcript.next_update(now)
            if update_at is not None and update_at != self._update_at:  # the game may poll only for events
                _call_later(update_at - now + POLL_S, self._print_changes)
            self._update_at = update_at
            if state.is_closed:
                self._wake_reader()

    def _print_unread(self, events: Sequence[object], prompt: Prompt[Any] | None) -> None:
        """Show a pause, a split or a rejection to the player of a game that is blocked, and so cannot poll."""
        with self.lock:
            for text in self.transcript.update_blocked(prompt, events, time.monotonic()):
                self.show(text)

    def show(self, text: str) -> None:
        """Print a line of the transcript. The caller holds `lock`."""
        write(text)

    def _wake_reader(self) -> None:
        changed = self._changed
        self._changed = Reply()
        changed.set_result(None)

    def _on_line(self, line: str | None) -> None:
        with self.lock:
            if line is None:
                self.has_input_ended = True
            elif not self._run_command(line):
                self._lines.append(line)
            self._wake_reader()

    def _run_command(self, line: str) -> bool:
        """Return False if the line is not one of the overlay's commands."""
        word, _, argument = line.partition(" ")
        prompt = self.transcript.prompt
        state = self.model.state()
        ticket = state.ticket or (prompt.ticket if prompt else "")
        offers: dict[str, Callable[[], object]] = {f"/{each.name}": each.run for each in state.lobby_actions}
        offers |= {f"/{each.name}": each.choose for each in (prompt.choices if prompt else ())}
        help_text = _HELP.format(_RESTART_HELP if state.restart else "")
        commands: dict[str, Callable[[], object]] = {
            "/help": lambda: write(f"{help_text}\n{describe_prompt(prompt)}".rstrip()),
            "/players": lambda: write(_describe_players(state)),
            "/ticket": lambda: write(ticket or "There is no ticket until the game is running."),
            "/kick": lambda: self._kick(argument.strip()),
        }
        if state.restart:
            commands["/restart"] = state.restart
        if state.lobby_text and isinstance(self._game, Hosting):  # the result before this lobby has offered it
            commands["/quit"] = self._game.close
        if command := (commands | offers).get(word.lower()):
            command()
        elif word.lower() in _SOMETIMES_AVAILABLE:
            write(f"{word} is not available now.")
        else:
            if similar := difflib.get_close_matches(word.lower()[:20], offers, n=1, cutoff=0.8):
                write(f"Did you mean {similar[0]}?")
            elif word.startswith("/"):
                _call_later(HOLD_S, self._reject_unless_read, word)  # the game's loop may be yet to start
            return False
        return True

    def _reject_unless_read(self, word: str) -> None:
        with self.lock:
            if not self._has_reader:
                write(f"{word} is not a command. Type /help to list them.")

    def _kick(self, name: str) -> None:
        if name:
            self._game.kick(name)  # a rejection becomes a notice
        else:
            write("Add the player's name, as in: /kick Ben")


_HELP = """\
  /players    List the players, with ping, fitness and the next host.
  /kick NAME  Remove a player. Only the owner can do this.
  /ticket     Show a long invitation, for friends whom the code does not reach.{}
  Press Ctrl+C to quit."""
_RESTART_HELP = "\n  /restart    Restart a server that is stuck. Every player loses whatever it has not saved."
_SOMETIMES_AVAILABLE = [f"/{name}" for name in ("wait", "alone", "keep", "rejoin", "again", *HINTS)]


def _call_later(delay_s: float, function: Callable[..., None], *arguments: object) -> None:
    timer = threading.Timer(delay_s, function, arguments)
    timer.daemon = True
    timer.start()


def _describe_players(state: OverlayState) -> str:
    rows = [f"  {each.name}: {', '.join(_details(each)) or 'connected'}" for each in state.players]
    return "\n".join([*rows, state.warning]).rstrip()


def _details(row: PlayerRow) -> list[str]:
    details = [note.lower() for note in row.notes]
    if row.ping_ms is not None:
        details.append(f"ping {row.ping_ms} ms")
    if row.fitness is not None:
        details.append(f"fitness {row.fitness}")
    return details
