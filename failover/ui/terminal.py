"""The start screen and the overlay for a game in a terminal."""

from __future__ import annotations

import io
import queue
import re
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, overload

from failover import Prompt
from failover.hosting import Hosting
from failover.rooms import GameTypes, PhaseChanged, Reply, Resumed, Room, is_tryout
from failover.ui.launcher import Launcher, Live, Lobby, OpenGame, View
from failover.ui.overlay_model import LobbyMode, OverlayModel, OverlayState, PlayerRow
from failover.ui.start_model import StartModel

__all__ = ["Overlay", "start_screen"]

POLL_S = 0.05
SAVED_MAX = 9


@overload
def start_screen(game: str, *, title: str = "", **options: Any) -> Hosting: ...
@overload
def start_screen(
    game: type[GameTypes[View, Lobby, Live]], *, title: str = "", **options: Any
) -> Room[View, Lobby, Live]: ...
def start_screen(game: type[Any] | str, *, title: str = "", **options: Any) -> OpenGame:
    """Ask the player for a name and a game, and return that game once it is open. `failover try` skips this.

    Ctrl+C or the end of the input raises `SystemExit`.

    Args:
        game: Your `Game` subclass for a room, or the `game_id` for `share_hosting`.
        title: The heading. The default is made from `game`.
        options: Further arguments for `create_room`, `join_room` and `resume_room`, or for `share_hosting`.
    """
    launcher = Launcher(game, **options)
    if is_tryout():
        return launcher.open("Player", None)
    model = StartModel(launcher)
    try:
        _write(title or launcher.title)
        _ask_for_name(model)
        while (opened := _ask_for_game(model)) is None:
            _write(model.error or "Canceled.")
    except (KeyboardInterrupt, EOFError):
        _write("")
        raise SystemExit from None
    return opened


def _ask_for_name(model: StartModel) -> None:
    default = model.name if model.check_name() else ""
    while True:
        model.name = _keyboard.ask(f"Your name [{default}]: " if default else "Your name: ") or default
        if model.check_name():
            return
        _write(model.error)


def _ask_for_game(model: StartModel) -> OpenGame | None:
    saved = {str(number): each for number, each in enumerate(model.saved[:SAVED_MAX], 1)}
    for number, each in saved.items():
        players, when = model.describe(each)
        _write(f"  Type {number} to continue as {players} ({when}).")
    model.code = _keyboard.ask("Enter a code to join a game, or nothing to host one: ")
    if model.code in saved:
        model.resume(saved[model.code])
    elif model.code:
        model.join()
    else:
        model.host()
    _write(f"{model.progress}...")
    try:
        while (opened := model.poll()) is None and model.progress:
            if model.prompt is not None:
                return _wait_for_server(model)
            time.sleep(POLL_S)
    except KeyboardInterrupt:
        model.cancel()
        return None
    return opened


def _wait_for_server(model: StartModel) -> OpenGame | None:
    lines: queue.SimpleQueue[str | None] = queue.SimpleQueue()
    _keyboard.send_lines_to(lines.put)
    _write(f"The game {'has ended' if model.has_ended else 'has no server yet'}. Press Ctrl+C to go back.")
    printed = ""
    while (opened := model.poll()) is None and model.progress:
        text = _describe_prompt(model.prompt)
        if _without_countdown(text) != printed:
            printed = _without_countdown(text)
            _write(text)
        line = None if lines.empty() else lines.get()
        if line and model.prompt and (choice := model.prompt.find(line.lower().removeprefix("/"))):
            choice.choose()
        time.sleep(POLL_S)
    return opened


class Overlay:
    """Prints the code, the lobby, the prompt and notices whenever the game polls, and reads the keyboard.

    The player answers with commands that begin with a slash, such as `/ready` or `/alone`, so a line that is meant
    for the game never makes a choice. `/help` lists them. All other lines go to `lines` or `read_line`.

    Args:
        game: The open room or `Hosting`.
        lobby: Pass False if the game has its own lobby. With "auto", the player is ready at once, and the lobby
            appears only if the first match has to wait.
        bots: Whether the lobby lets the owner add bots.
    """

    def __init__(
        self, game: Room[Any, Any, Any] | Hosting, *, lobby: LobbyMode = True, bots: bool = False
    ) -> None:
        self._game = game
        self._model = OverlayModel(game, lobby=lobby, bots=bots)
        self._lock = threading.RLock()
        """The polling thread and the keyboard's thread both print, and both use the fields below."""
        self._printed: dict[str, str] = {}
        self._state = self._model.state()
        """What was printed last. A command acts on this, and so never on a choice that the player has not seen."""
        self._lines: list[str] = []
        self._has_input_ended = False
        self._changed: Reply[None] = Reply()
        self._named_host = ""
        self._print_changes()
        game.add_listener(self._print_changes)
        _keyboard.send_lines_to(self._on_line)

    def lines(self) -> list[str]:
        """Return the lines that were typed for the game since the last call, without waiting.

        Once the input has ended, as after Ctrl+D, and all lines have been returned, this closes the game.
        """
        with self._lock:
            lines = self._lines
            self._lines = []
            is_finished = self._has_input_ended and not lines
        if is_finished:
            self._game.close()
        return lines

    async def read_line(self) -> str | None:
        """Wait for the game's next line, under asyncio or trio. Return None once the input or the game ends."""
        while True:
            with self._lock:
                if self._lines:
                    return self._lines.pop(0)
                if self._has_input_ended or self._game.is_closed:
                    return None
                changed = self._changed
            await changed

    def _print_changes(self, events: Sequence[object] = ()) -> None:
        with self._lock:
            state = self._state = self._model.state(with_players=False)
            if not state.is_closed and not state.has_ended:
                self._print_if_new("code", _describe_code(state))
            self._print_notices("" if state.has_ended else state.host_name)
            for event in events:
                if event in (PhaseChanged("playing"), Resumed()):  # in a window, the dialog disappears instead
                    _write(str(event))
            self._print_if_new("prompt", _describe_prompt(state.prompt))
            if state.prompt is None or not state.prompt.is_urgent:
                self._print_if_new("lobby", _describe_lobby(state))
                self._print_if_new("actions", " ".join(_HINTS[each.name] for each in state.lobby_actions))
            if state.is_closed:
                self._wake_reader()

    def _print_notices(self, host_name: str) -> None:
        """A terminal has no badge, and no migration names the host of a game that was resumed or rejoined."""
        notices = self._model.take_notices()
        if host_name and not self._named_host:
            notices.insert(0, f"{host_name} is the host. Type /help for the commands.")
        elif host_name not in ("", self._named_host) and f"{host_name} is now the host" not in " ".join(notices):
            notices.append(f"{host_name} is the host.")
        self._named_host = host_name or self._named_host
        for notice in notices:
            _write(notice)

    def _print_if_new(self, part: str, text: str) -> None:
        if text and _without_countdown(text) != self._printed.get(part):
            _write(text)
        self._printed[part] = _without_countdown(text)

    def _wake_reader(self) -> None:
        changed = self._changed
        self._changed = Reply()
        changed.set_result(None)

    def _on_line(self, line: str | None) -> None:
        with self._lock:
            if line is None:
                self._has_input_ended = True
            elif not self._run_command(line):
                self._lines.append(line)
            self._wake_reader()

    def _run_command(self, line: str) -> bool:
        """Return False if the line is not one of the overlay's commands."""
        word, _, argument = line.partition(" ")
        state = self._state
        commands: dict[str, Callable[[], object]] = {
            "/help": lambda: _write(_HELP),
            "/players": lambda: _write(_describe_players(self._model.state())),
            "/ticket": lambda: _write(state.ticket or "There is no ticket until the game is running."),
            "/kick": lambda: self._kick(argument.strip()),
        }
        commands |= {f"/{each.name}": each.run for each in state.lobby_actions}
        commands |= {f"/{each.name}": each.choose for each in (state.prompt.choices if state.prompt else ())}
        if command := commands.get(word.lower()):
            command()
        elif word.lower() in _SOMETIMES_AVAILABLE:
            _write(f"{word} is not available now.")
        else:
            return False
        return True

    def _kick(self, name: str) -> None:
        if name:
            self._game.kick(name)  # a rejection becomes a notice
        else:
            _write("Add the player's name, as in: /kick Ben")


_HELP = """\
  /players    List the players, with ping, fitness and the next host.
  /kick NAME  Remove a player. Only the owner can do this.
  /ticket     Show a long invitation, for networks on which the code does not work.
  Press Ctrl+C to quit."""
_HINTS = {
    "ready": "Type /ready when you are ready.",
    "unready": "Type /unready if you need more time.",
    "bot": "Type /bot to add a bot.",
    "start": "Type /start to start now.",
}
_SOMETIMES_AVAILABLE = [f"/{name}" for name in ("wait", "alone", "keep", "rejoin", *_HINTS)]


def _describe_code(state: OverlayState) -> str:
    invitation = state.code or state.ticket
    return invitation and f"Code: {invitation}"


def _without_countdown(text: str) -> str:
    return re.sub(r"within \d+ s", "", text)


def _describe_prompt(prompt: Prompt[Any] | None) -> str:
    if prompt is None:
        return ""
    choices = [f"  Type /{each.name}: {each}" for each in prompt.choices]
    return "\n".join([prompt.text, *choices])


def _describe_lobby(state: OverlayState) -> str:
    if not state.lobby_text:
        return ""
    names = [_name_in_lobby(each) for each in state.players if each.is_connected]
    return f"In the lobby: {', '.join(names)}. {state.lobby_text}"


def _name_in_lobby(row: PlayerRow) -> str:
    if "Watching" in row.notes:
        return f"{row.name} (watching)"
    return f"{row.name} (ready)" if row.is_ready else row.name


def _describe_players(state: OverlayState) -> str:
    return "\n".join(f"  {each.name}: {', '.join(_details(each)) or 'connected'}" for each in state.players)


def _details(row: PlayerRow) -> list[str]:
    details = [note.lower() for note in row.notes]
    if row.ping_ms is not None:
        details.append(f"ping {row.ping_ms} ms")
    if row.fitness is not None:
        details.append(f"fitness {row.fitness}")
    return details


def _write(text: str, end: str = "\n") -> None:
    """Print a string, even if the terminal's encoding lacks some of its characters."""
    encoding = getattr(sys.stdout, "encoding", None) or "utf-8"
    print((text + end).encode(encoding, "replace").decode(encoding), end="", flush=True)  # noqa: T201


class _Keyboard:
    """Reads the standard input. A read cannot be canceled, so one thread serves every overlay of the process."""

    def __init__(self) -> None:
        self._receiver: Callable[[str | None], None] | None = None
        self._has_ended = False

    def ask(self, question: str) -> str:
        """Print a question, and wait for the answer. Raise EOFError at the end of the input."""
        if self._receiver is None:
            _write(question, end="")
            line = self._read()
        else:
            answers: queue.SimpleQueue[str | None] = queue.SimpleQueue()
            self.send_lines_to(answers.put)
            _write(question, end="")
            while answers.empty():
                time.sleep(POLL_S)  # on Windows, Ctrl+C cannot interrupt `get`
            line = answers.get()
        if line is None:
            raise EOFError
        return line

    def send_lines_to(self, receiver: Callable[[str | None], None]) -> None:
        """Pass each further line to `receiver`, and then None."""
        is_started = self._receiver is not None
        self._receiver = receiver
        if self._has_ended:
            receiver(None)
        elif not is_started:
            threading.Thread(target=self._run, name="failover keyboard", daemon=True).start()

    def _run(self) -> None:
        while not self._has_ended:
            line = self._read()
            self._has_ended = line is None
            assert self._receiver is not None
            self._receiver(line)

    def _read(self) -> str | None:
        if isinstance(sys.stdin, io.TextIOWrapper) and sys.stdin.errors != "replace":
            with suppress(OSError):  # the program has already read from it
                sys.stdin.reconfigure(errors="replace")
        line = sys.stdin.readline() if sys.stdin else ""
        return line.removeprefix("\ufeff").strip() if line else None


_keyboard = _Keyboard()
