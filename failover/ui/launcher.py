"""Does the I/O of a start screen: opens games in the background, lists them, and stores the name."""

import re
import threading
import time
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from pathlib import Path
from typing import Any

from failover import ListedGame, UsageError
from failover.hosting import Hosting, list_games, saved_games, share_hosting
from failover.rooms import Room, SavedRoom, create_room, join_room, list_rooms, resume_room, saved_rooms
from failover.rooms.saved import rooms_folder

SEARCH_RETRY_S = 1.0

OpenGame = Room[Any, Any, Any] | Hosting
Target = str | SavedRoom | None
"""A code or a ticket, a saved game, or None for a new game."""


class Launcher:
    """Opens one kind of game for a `StartModel`.

    Args:
        game: Your `Game` subclass for a room, or the `game_id` for `share_hosting`.
        options: Further arguments for `create_room`, `join_room` and `resume_room`, or for `share_hosting`.
    """

    def __init__(self, game: type[Any] | str, **options: Any) -> None:
        if options.keys() & {"name", "code"}:
            raise UsageError("the start screen asks the player for the name and the code; omit name= and code=")
        self._game = game
        self._options = options
        self._threads: dict[Target, threading.Thread] = {}

    @property
    def title(self) -> str:
        """A title that is made from the name of the game's class, or from the end of its ID."""
        if isinstance(self._game, str):
            return re.sub(r"[-_]", " ", self._game.rpartition(".")[2]).title()
        return re.sub(r"(?<=[a-z])(?=[A-Z])", " ", self._game.__name__)

    @property
    def has_server(self) -> bool:
        """Whether the library runs the game's server script."""
        return self._options.get("server") is not None

    @property
    def is_listed(self) -> bool:
        """Whether the options include `listed=True`, so that the screen shows the games on the local network."""
        return bool(getattr(self, "_options", {}).get("listed"))  # a subclass may skip `__init__`

    def start_searching(self) -> Future[tuple[ListedGame, ...]]:
        """Search the local network in a thread, which takes a second."""
        found: Future[tuple[ListedGame, ...]] = Future()

        def run() -> None:
            try:
                found.set_result(list_games(self._game) if isinstance(self._game, str) else list_rooms(self._game))
            except Exception as error:
                time.sleep(SEARCH_RETRY_S)  # the model starts another search at once
                found.set_exception(error)

        threading.Thread(target=run, name="failover search", daemon=True).start()
        return found

    def list_saved(self) -> list[SavedRoom]:
        """Return the games that this computer can resume, newest first."""
        if isinstance(self._game, str):
            return saved_games(self._game, version=self._options.get("version", 1))
        return saved_rooms(self._game)

    def list_all_saved(self) -> list[SavedRoom]:
        """Return every copy on this computer, newest first. If you override `list_saved`, return its list."""
        if type(self).list_saved is not Launcher.list_saved:
            return self.list_saved()
        if isinstance(self._game, str):
            return saved_games(self._game, version=self._options.get("version", 1), everything=True)
        return saved_rooms(self._game, everything=True)

    def load_name(self) -> str:
        """Return the name that the player last used in any game, or ""."""
        try:
            text = _name_file().read_text(encoding="utf-8-sig")
        except OSError, UnicodeError:
            return ""
        return re.sub(r"[\x00-\x1f]", "", text).strip()  # a power cut can leave a file of zeros

    def save_name(self, name: str) -> None:
        """Remember the player's name. If that fails, the player only has to type it again."""
        with suppress(OSError):
            _name_file().parent.mkdir(parents=True, exist_ok=True)
            _name_file().write_text(name, encoding="utf-8")

    def open(self, name: str, target: Target) -> OpenGame:
        """Open a game, and block until it is open."""
        if isinstance(self._game, str):
            return share_hosting(self._game, name=name, code=target, **self._options)
        if target is None:
            return create_room(self._game, name=name, **self._options)
        options = {key: value for key, value in self._options.items() if key != "listed"}
        if isinstance(target, SavedRoom):
            return resume_room(self._game, target, **options)
        return join_room(self._game, target, name=name, **options)

    def start_opening(self, name: str, target: Target) -> Future[OpenGame]:
        """Call `open` in a thread. If the future is canceled first, the game is closed as soon as it opens."""
        opened: Future[OpenGame] = Future()
        earlier = self._threads.get(target)

        def run() -> None:
            if earlier is not None:
                earlier.join()  # a canceled attempt may still hold the saved game, or be taking a seat
            if opened.cancelled():
                return
            try:
                game = self.open(name, target)
            except Exception as error:
                with suppress(InvalidStateError):
                    opened.set_exception(error)
                return
            try:
                opened.set_result(game)
            except InvalidStateError:
                game.close()

        self._threads[target] = threading.Thread(target=run, name="failover launcher", daemon=True)
        self._threads[target].start()
        return opened


def room_of(game: OpenGame) -> Room[Any, Any, Any]:
    """Return the room, or the one beneath a `Hosting`."""
    return game._room if isinstance(game, Hosting) else game


def _name_file() -> Path:
    return rooms_folder() / "player-name.txt"
