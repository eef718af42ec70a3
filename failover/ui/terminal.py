"""The start screen and the overlay for a game in a terminal."""

import queue
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import Any, overload

from failover.hosting import Hosting
from failover.rooms import GameTypes, Room, SavedRoom, is_tryout
from failover.rooms.codes import is_ticket
from failover.ui.console import Console
from failover.ui.keyboard import POLL_S, keyboard, write
from failover.ui.launcher import OpenGame
from failover.ui.network_check import SWITCH
from failover.ui.overlay_model import LobbyMode
from failover.ui.screen_launcher import REPORT_NOTICE, SWITCH_NOTICE, ScreenLauncher
from failover.ui.start_model import StartModel
from failover.ui.transcript import Transcript

__all__ = ["Overlay", "start_screen"]

SAVED_MAX = 9
OPENING_POLL_S = 0.01
"""A game on this computer opens in about 150 ms, to which `POLL_S` would add up to a third."""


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
    launcher = ScreenLauncher(game, **options)
    if is_tryout():
        return launcher.open("Player", None)
    model = StartModel(launcher)
    try:
        write(title or launcher.title)
        _ask_for_name(model)
        while (opened := _ask_for_game(model, launcher)) is None:
            write(model.error or "Canceled.")
    except KeyboardInterrupt, EOFError:
        write("")
        raise SystemExit from None
    return opened


def _ask_for_name(model: StartModel) -> None:
    default = model.name if model.check_name() else ""
    while True:
        model.name = keyboard.ask(f"Your name [{default}]: " if default else "Your name: ") or default
        if model.check_name():
            return
        write(model.error)


def _list_games(model: StartModel, default: SavedRoom | None) -> dict[str, Callable[[], None]]:
    """Print the games other than the default, and return how to open each, by what the player must type."""
    games: dict[str, Callable[[], None]] = {}
    for number, saved in enumerate(model.saved[:SAVED_MAX], 1):
        games[str(number)] = partial(model.resume, saved)
        if saved != default:
            write(f"  Type {number} to {_describe_saved(saved)}.")
    if model.all_saved:
        write("  Type /saved to see all saved games, or to delete one.")
    if model.is_listed:
        write("Searching this network for games...")
        for _ in range(2):  # the first result may be as old as the previous question
            model.listed = None
            while model.poll() is None and model.listed is None:
                time.sleep(POLL_S)
    for game in model.listed or ():
        if sys.stdin.isatty():
            games[str(len(games) + 1)] = partial(model.join_listed, game)
            write(f"  Type {len(games)} to join {game.title}, code {game.code}.")
        else:  # a piped number must not lead into a stranger's game
            write(f"  Type {game.code} to join {game.title}.")
    if model.is_listed:
        failure = "" if model.listed else f"{model.search_error or 'No game was found.'} "
        write(f"  {failure}Type /search to search again.")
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
            write(f"  {number}. {players} ({when})")
        answer = keyboard.ask("Type a number to continue, /delete and a number, or nothing to go back: ").lower()
        if not answer or answer in games:
            return games.get(answer)
        if (chosen := games.get(answer.removeprefix("/delete").strip())) is None:
            write(f"There is no such game. To delete the last one, type: /delete {len(games)}")
        elif keyboard.ask(f"{model.delete_question(chosen)} Type yes to delete it: ").lower() == "yes":
            model.delete(chosen)
            write(model.error or "The game was deleted.")
        else:
            write("The game was kept.")
    write("There are no saved games.")
    return None


def _list_network_commands(launcher: ScreenLauncher) -> dict[str, Callable[[], None]]:
    """Print the commands for the switch and the check, and return them."""
    commands: dict[str, Callable[[], None]] = {}
    if launcher.has_switch:
        commands["/homes"] = launcher.toggle
        if launcher.is_switched_on:
            write(f'  "{SWITCH}" is on. {SWITCH_NOTICE} Type /homes to turn it off.')
        else:
            write(f'  Type /homes to turn on "{SWITCH}". {SWITCH_NOTICE}')
    if launcher.has_check:
        commands["/check"] = partial(_check_network, launcher)
        commands["/report"] = lambda: write(f"\n{launcher.report()}\n")
        write(f"  Type /check to check your network. {launcher.check.notice}".rstrip())
    return commands


def _check_network(launcher: ScreenLauncher) -> None:
    write("Checking...")
    launcher.check.start()
    while launcher.check.is_running:  # on Windows, Ctrl+C cannot interrupt `wait`
        time.sleep(POLL_S)
    write("\n".join(launcher.verdict()))
    write(f"  Type /report to print a report that you can copy for the game's author. {REPORT_NOTICE}")


def _start_game(model: StartModel, launcher: ScreenLauncher) -> bool:
    """Ask for a game, and start opening it. Return False if the question must be asked again."""
    recent = model.recent if sys.stdin.isatty() else None  # a piped answer cannot depend on what was played today
    question = "Enter a code to join a game, or nothing to host one: "
    if recent is not None:
        question = f"Press Enter to {_describe_saved(recent)}.\n"
        question += "Or enter a code to join a game, or /host to host one: "
    answers = {"": model.resume_recent if recent else model.host, "/host": model.host}
    games = _list_games(model, recent)
    commands = _list_network_commands(launcher)
    model.code = keyboard.ask(question)
    if command := commands.get(model.code.lower()):
        command()
        return False
    if model.code.lower() == "/search":
        return False
    if model.code.lower() != "/saved":
        (answers | games).get(model.code.lower(), model.join)()
    elif (saved := _ask_about_saved(model)) is not None:
        model.resume(saved)
    else:
        return False
    return True


def _ask_for_game(model: StartModel, launcher: ScreenLauncher) -> OpenGame | None:
    while not _start_game(model, launcher):
        pass
    write(f"{model.progress}...")
    try:
        while (opened := model.poll()) is None and model.progress:
            if model.prompt is not None:
                return _wait_for_server(model)
            time.sleep(OPENING_POLL_S)
    except KeyboardInterrupt:
        model.cancel()
        keyboard.on_interrupt()
        return None
    return opened


def _wait_for_server(model: StartModel) -> OpenGame | None:
    lines: queue.SimpleQueue[str | None] = queue.SimpleQueue()
    keyboard.send_lines_to(lines.put, lambda: model.progress)
    transcript = Transcript()
    write("\n".join(transcript.follow_prompt(model.prompt, time.monotonic())))
    write(f"{'The game has ended. ' if model.has_ended else ''}Press Ctrl+C to go back.")
    while (opened := model.poll()) is None and model.progress:
        for text in transcript.follow_prompt(model.prompt, time.monotonic()):
            write(text)
        keyboard.ask_in_idle(transcript.prompt, has_choices=bool(transcript.prompt and transcript.prompt.choices))
        if line := None if lines.empty() else lines.get():
            choice = transcript.prompt and transcript.prompt.find(line.lower().removeprefix("/"))
            if choice:
                choice.choose()
            elif is_ticket(line):
                model.code = line
                model.join()
                write(f"{model.progress}...")
            else:
                write(f"{line} is not available now.")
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
        self._console = Console(game, lobby=lobby, bots=bots)

    def lines(self) -> list[str]:
        """Return the lines that were typed for the game since the last call, without waiting.

        Once the input has ended, as after Ctrl+D, and all lines have been returned, this closes the game.
        """
        return self._console.take_lines()

    async def read_line(self) -> str | None:
        """Wait for the game's next line, under asyncio or trio. Return None once the input or the game ends."""
        return await self._console.read_line()
