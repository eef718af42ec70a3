"""The start screen and the overlay for a game in a terminal."""

import difflib
import io
import logging
import queue
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, overload

from failover import Prompt
from failover.hosting import Hosting
from failover.logs import lacks_notice
from failover.rooms import GameTypes, Reply, Room, SavedRoom, is_tryout
from failover.rooms.codes import is_ticket
from failover.ui.launcher import Launcher, OpenGame, room_of
from failover.ui.overlay_model import LobbyMode, OverlayModel, OverlayState, PlayerRow
from failover.ui.shared_input import SharedInput
from failover.ui.start_model import StartModel
from failover.ui.transcript import HINTS, HOLD_S, Transcript, describe_prompt

__all__ = ["Overlay", "start_screen"]

POLL_S = 0.05
SAVED_MAX = 9
INTERRUPTED_READ_S = 0.3
"""Windows takes up to 0.1 s to end a read after Ctrl+C."""


@overload
def start_screen(game: str, *, title: str = "", **options: Any) -> Hosting: ...
@overload
def start_screen[View, Lobby, Live](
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
    except KeyboardInterrupt, EOFError:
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


def _list_games(model: StartModel, default: SavedRoom | None) -> dict[str, Callable[[], None]]:
    """Print the games other than the default, and return how to open each, by what the player must type."""
    games: dict[str, Callable[[], None]] = {}
    for number, saved in enumerate(model.saved[:SAVED_MAX], 1):
        games[str(number)] = partial(model.resume, saved)
        if saved != default:
            _write(f"  Type {number} to {_describe_saved(saved)}.")
    if model.all_saved:
        _write("  Type /saved to see all saved games, or to delete one.")
    if model.is_listed:
        _write("Searching this network for games...")
        for _ in range(2):  # the first result may be as old as the previous question
            model.listed = None
            while model.poll() is None and model.listed is None:
                time.sleep(POLL_S)
    for game in model.listed or ():
        if sys.stdin.isatty():
            games[str(len(games) + 1)] = partial(model.join_listed, game)
            _write(f"  Type {len(games)} to join {game.title}, code {game.code}.")
        else:  # a piped number must not lead into a stranger's game
            _write(f"  Type {game.code} to join {game.title}.")
    if model.is_listed:
        failure = "" if model.listed else f"{model.search_error or 'No game was found.'} "
        _write(f"  {failure}Type /search to search again.")
    return games


def _describe_saved(saved: SavedRoom) -> str:
    players, when = StartModel.describe(saved)
    return f"continue as {players} ({when})"


def _ask_about_saved(model: StartModel) -> SavedRoom | None:
    """List all saved games, and delete some. Return the one that the player wants to continue, if any."""
    while model.all_saved:
        games = {str(number): each for number, each in enumerate(model.all_saved, 1)}
        for number, saved in games.items():
            players, when = model.describe(saved)
            _write(f"  {number}. {players} ({when})")
        answer = _keyboard.ask("Type a number to continue, /delete and a number, or nothing to go back: ").lower()
        if not answer or answer in games:
            return games.get(answer)
        if (chosen := games.get(answer.removeprefix("/delete").strip())) is None:
            _write(f"There is no such game. To delete the last one, type: /delete {len(games)}")
        elif _keyboard.ask(f"{model.delete_question(chosen)} Type yes to delete it: ").lower() == "yes":
            model.delete(chosen)
            _write(model.error or "The game was deleted.")
        else:
            _write("The game was kept.")
    _write("There are no saved games.")
    return None


def _start_game(model: StartModel) -> bool:
    """Ask for a game, and start opening it. Return False if the question must be asked again."""
    recent = model.recent if sys.stdin.isatty() else None  # a piped answer cannot depend on what was played today
    question = "Enter a code to join a game, or nothing to host one: "
    if recent is not None:
        question = f"Press Enter to {_describe_saved(recent)}.\n"
        question += "Or enter a code to join a game, or /host to host one: "
    answers = {"": model.resume_recent if recent else model.host, "/host": model.host}
    games = _list_games(model, recent)
    model.code = _keyboard.ask(question)
    if model.code.lower() == "/search":
        return False
    if model.code.lower() != "/saved":
        (answers | games).get(model.code.lower(), model.join)()
    elif (saved := _ask_about_saved(model)) is not None:
        model.resume(saved)
    else:
        return False
    return True


def _ask_for_game(model: StartModel) -> OpenGame | None:
    while not _start_game(model):
        pass
    _write(f"{model.progress}...")
    try:
        while (opened := model.poll()) is None and model.progress:
            if model.prompt is not None:
                return _wait_for_server(model)
            time.sleep(POLL_S)
    except KeyboardInterrupt:
        model.cancel()
        _keyboard.on_interrupt()
        return None
    return opened


def _wait_for_server(model: StartModel) -> OpenGame | None:
    lines: queue.SimpleQueue[str | None] = queue.SimpleQueue()
    _keyboard.send_lines_to(lines.put)
    transcript = Transcript()
    _write("\n".join(transcript.follow_prompt(model.prompt, time.monotonic())))
    _write(f"{'The game has ended. ' if model.has_ended else ''}Press Ctrl+C to go back.")
    while (opened := model.poll()) is None and model.progress:
        for text in transcript.follow_prompt(model.prompt, time.monotonic()):
            _write(text)
        if line := None if lines.empty() else lines.get():
            choice = transcript.prompt and transcript.prompt.find(line.lower().removeprefix("/"))
            if choice:
                choice.choose()
            elif is_ticket(line):
                model.code = line
                model.join()
                _write(f"{model.progress}...")
            else:
                _write(f"{line} is not available now.")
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
        """The polling thread, the keyboard's thread and timers all print, and all use the fields below."""
        self._transcript = Transcript(has_host_events=isinstance(game, Hosting))
        self._transcript.has_keyboard = _keyboard.shared is None
        self._update_at: float | None = None
        self._lines: list[str] = []
        self._has_reader = False
        self._has_input_ended = False
        self._changed: Reply[None] = Reply()
        if logging.lastResort is not None:  # it prints the warnings of a program that has not set up logging
            logging.lastResort.addFilter(lacks_notice)
        self._print_changes()
        game.add_listener(self._print_changes)
        room_of(game)._divert_printing(partial(_call_later, 0, self._print_unread))
        _keyboard.send_lines_to(self._on_line)

    def lines(self) -> list[str]:
        """Return the lines that were typed for the game since the last call, without waiting.

        Once the input has ended, as after Ctrl+D, and all lines have been returned, this closes the game.
        """
        with self._lock:
            self._has_reader = True
            lines = self._lines
            self._lines = []
            is_finished = self._has_input_ended and not lines
        if is_finished:
            self._game.close()
        return lines

    async def read_line(self) -> str | None:
        """Wait for the game's next line, under asyncio or trio. Return None once the input or the game ends."""
        self._has_reader = True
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
            now = time.monotonic()
            state = self._model.state(with_players=False)
            for text in self._transcript.update(state, self._model.take_notices(), events, now):
                self._print(text)
            update_at = self._transcript.next_update(now)
            if update_at is not None and update_at != self._update_at:  # the game may poll only for events
                _call_later(update_at - now + POLL_S, self._print_changes)
            self._update_at = update_at
            if state.is_closed:
                self._wake_reader()

    def _print_unread(self, events: Sequence[object], prompt: Prompt[Any] | None) -> None:
        """Show a pause, a split or a rejection to the player of a game that is blocked, and so cannot poll."""
        with self._lock:
            for text in self._transcript.update_blocked(prompt, events, time.monotonic()):
                self._print(text)

    def _print(self, text: str) -> None:
        _write(text)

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
        prompt = self._transcript.prompt
        state = self._model.state()
        ticket = state.ticket or (prompt.ticket if prompt else "")
        offers: dict[str, Callable[[], object]] = {f"/{each.name}": each.run for each in state.lobby_actions}
        offers |= {f"/{each.name}": each.choose for each in (prompt.choices if prompt else ())}
        commands: dict[str, Callable[[], object]] = {
            "/help": lambda: _write(f"{_HELP}\n{describe_prompt(prompt)}".rstrip()),
            "/players": lambda: _write(_describe_players(state)),
            "/ticket": lambda: _write(ticket or "There is no ticket until the game is running."),
            "/kick": lambda: self._kick(argument.strip()),
        }
        if command := (commands | offers).get(word.lower()):
            command()
        elif word.lower() in _SOMETIMES_AVAILABLE:
            _write(f"{word} is not available now.")
        else:
            if similar := difflib.get_close_matches(word.lower()[:20], offers, n=1, cutoff=0.8):
                _write(f"Did you mean {similar[0]}?")
            elif word.startswith("/"):
                _call_later(HOLD_S, self._reject_unless_read, word)  # the game's loop may be yet to start
            return False
        return True

    def _reject_unless_read(self, word: str) -> None:
        with self._lock:
            if not self._has_reader:
                _write(f"{word} is not a command. Type /help to list them.")

    def _kick(self, name: str) -> None:
        if name:
            self._game.kick(name)  # a rejection becomes a notice
        else:
            _write("Add the player's name, as in: /kick Ben")


_HELP = """\
  /players    List the players, with ping, fitness and the next host.
  /kick NAME  Remove a player. Only the owner can do this.
  /ticket     Show a long invitation, for friends whom the code does not reach.
  Press Ctrl+C to quit."""
_SOMETIMES_AVAILABLE = [f"/{name}" for name in ("wait", "alone", "keep", "rejoin", *HINTS)]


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


def _write(text: str, end: str = "\n") -> None:
    """Print a string, even if the terminal's encoding lacks some of its characters."""
    encoding = getattr(sys.stdout, "encoding", None) or "utf-8"
    print((text + end).encode(encoding, "replace").decode(encoding), end="", flush=True)  # noqa: T201


class _Keyboard:
    """Reads the standard input. A read cannot be canceled, so one thread serves every overlay of the process."""

    def __init__(self) -> None:
        self.shared: SharedInput | None = None
        """Replaces `sys.stdin` if a child process will read it too."""
        self._receiver: Callable[[str | None], None] | None = None
        self._thread: threading.Thread
        self._has_ended = False

    def ask(self, question: str) -> str:
        """Print a question, and wait for the answer. Raise EOFError at the end of the input."""
        if self._receiver is None:
            _write(question, end="")
            is_typed = sys.stdin is not None and sys.stdin.isatty()  # a terminal returns one line at a time
            line = self._read(None if is_typed else self.shared)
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
        if type(sys.stdin).__module__.startswith("idlelib"):  # it holds back all output while a thread reads
            _write("IDLE cannot read what you type during the game. To use commands, run the game in a terminal.")
            return
        is_started = self._receiver is not None
        self._receiver = receiver
        if self._has_ended:
            receiver(None)
        elif not is_started:
            self._thread = threading.Thread(target=self._run, name="failover keyboard", daemon=True)
            self._thread.start()

    def on_interrupt(self) -> None:
        """Recover from Ctrl+C. On Windows, it also ends the thread's read, as if the input had ended."""
        if self._receiver is not None:
            self._thread.join(INTERRUPTED_READ_S)
            if not self._thread.is_alive():
                self._receiver = None
                self._has_ended = False

    def _run(self) -> None:
        while not self._has_ended:
            line = self._read(self.shared)
            self._has_ended = line is None
            assert self._receiver is not None
            self._receiver(line)

    def _read(self, shared: SharedInput | None) -> str | None:
        if isinstance(sys.stdin, io.TextIOWrapper) and sys.stdin.errors != "replace":
            with suppress(OSError):  # the program has already read from it
                sys.stdin.reconfigure(errors="replace")
        source = shared or sys.stdin
        line = source.readline() if source else ""
        return line.removeprefix("\ufeff").strip() if line else None


_keyboard = _Keyboard()
