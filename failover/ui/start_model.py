"""Decides what a start screen shows, whichever toolkit draws it. The `Launcher` does all of its I/O."""

from collections.abc import Sequence
from concurrent.futures import Future
from dataclasses import replace
from datetime import datetime
from typing import Literal

from failover import BadSettings, FailoverError, ListedGame, Prompt, Unreachable, UsageError
from failover.hosting import Hosting
from failover.hosting.player.handle import ScriptHosting
from failover.logs import player_logger, remembering
from failover.rooms import MoveRejected, Reply, SavedRoom
from failover.rooms.codes import is_same_name
from failover.ui.launcher import Launcher, OpenGame, Target, room_of

NAME_BYTES_MAX = 64

_KIND_LABELS = {"given up": "Earlier copy, ", "left": "Left ", "damaged": "Damaged, ", "newer": "Needs update, "}

Place = Literal["name", "recent", "host", "code", "listed", "saved"]


class StartModel:
    """The state of a start screen. Assign what the player types to `name` and `code`, and `poll` in each frame."""

    def __init__(self, launcher: Launcher) -> None:
        self._launcher = launcher
        self._opening: Future[OpenGame] | None = None
        self._rejection = ""
        """Why a choice of `prompt` has failed. The game's thread replaces it as a whole."""
        self.name: str = launcher.load_name()
        """The contents of the name field. It starts with the name that the player used last."""
        self.code: str = ""
        """The contents of the field for a code or a ticket."""
        self.saved: list[SavedRoom] = []
        """The games that the player can continue, newest first."""
        self.all_saved: list[SavedRoom] = []
        """Every copy on this computer, newest first, including those that were left, given up or damaged."""
        self.listed: tuple[ListedGame, ...] | None = None
        """With `listed=True`, the games on the local network. It is None until `poll` has searched once."""
        self.search_error: str = ""
        """A sentence on why the latest search has failed, as when macOS denies access to the network, or ""."""
        self.progress: str = ""
        """What the screen is waiting for, such as "Connecting", or "" if no game is being opened."""
        self.prompt: Prompt[Reply[None]] | None = None
        """Why a game with a server script has no server yet, with any choices. Show it in place of the fields."""
        self.has_ended: bool = False
        """Whether `prompt` reports that the game has ended. It stays open meanwhile, for the other players."""
        self.error: str = ""
        """A sentence on why the last attempt has failed, or ""."""
        self.place: Place = "name"
        """The part of the screen to which `progress` and `error` belong."""
        self._search = launcher.start_searching() if launcher.is_listed else None
        self._interrupted: list[SavedRoom] = []
        self._list_saved()

    @property
    def is_listed(self) -> bool:
        """Whether the screen has a list of the games on the local network."""
        return self._search is not None

    @property
    def recent(self) -> SavedRoom | None:
        """The item of `saved` to offer first, if any: the last one played under `name` that `was_interrupted`."""
        return next((each for each in self._interrupted if is_same_name(each.name, self.name)), None)

    def host(self) -> None:
        """Start creating a game."""
        if self.check_name():
            self._open(None, "host", "Starting the game")

    def join(self) -> None:
        """Start joining the game to which `code` leads."""
        if not self.check_name():
            return
        if self.code.strip():
            self._open(self.code.strip(), "code", "Connecting")
        else:
            self._fail("code", "Enter the code that another player's screen shows.")

    def join_listed(self, game: ListedGame) -> None:
        """Start joining an item of `listed`."""
        if self.check_name():
            self._open(game.code, "listed", "Connecting")

    def resume_recent(self) -> None:
        """Start opening `recent`, if there is one."""
        if recent := self.recent:
            self._open(recent, "recent", "Opening the saved game")

    def resume(self, saved: SavedRoom) -> None:
        """Start opening an item of `saved` or `all_saved`, under the name with which it was played."""
        self._open(saved, "saved", "Opening the saved game")

    def delete(self, saved: SavedRoom) -> None:
        """Delete an item of `all_saved`, after you have asked `delete_question`. A failure sets `error`."""
        self.cancel()
        self.error = ""
        try:
            saved.delete()
        except FailoverError as error:
            self._fail("saved", _explain(error))
        self._list_saved()

    def cancel(self) -> None:
        """Stop waiting for the game that is being opened, if any."""
        opening = self._opening
        self._opening = None
        self.progress = ""
        self.prompt = None
        self._rejection = ""
        self.has_ended = False
        if opening is not None and not opening.cancel() and opening.exception() is None:
            opening.result().close()
            self._list_saved()  # the game may have turned out to have ended, or to have no seat for this player

    def poll(self) -> OpenGame | None:
        """Return the game once it is open and has any server. A failure sets `error`, but a bug is raised."""
        opening = self._opening
        if opening is None and self._search is not None and self._search.done():
            problem = self._search.exception()
            self.listed = () if problem else self._search.result()
            self.search_error = f"Cannot search this network: {str(problem).rstrip('.')}." if problem else ""
            self._search = self._launcher.start_searching()
        if opening is None or not opening.done():
            return None
        try:
            game = opening.result()
        except FailoverError as error:
            if type(error) in (UsageError, BadSettings):
                raise
            self._fail(self.place, _explain(error))
            self._list_saved()
            return None
        prompt = game.prompt if self._launcher.has_server else None
        if isinstance(game, ScriptHosting) and game.is_launched and game.intermission:
            prompt = None  # the overlay has the lobby
        # Between two attempts to start a server that crashes, the prompt is not urgent.
        is_early = isinstance(game, ScriptHosting) and game.awaits_first_server
        if prompt is not None and (prompt.is_urgent or is_early):  # a client's first connection would fail
            choices = tuple(each for each in prompt.choices if each.name != "quit")  # `cancel` does that
            text = f"{prompt.text} {self._rejection}".strip()
            self.prompt = replace(prompt, text=text, choices=choices, is_urgent=True)
            self.has_ended = isinstance(game, Hosting) and game.has_ended
            room_of(game)._divert_printing(self._on_unread)
            if room_of(game).is_closed:  # `Hosting.is_closed` would need a poll
                self._fail(self.place, prompt.text)
            return None
        if self.prompt is not None:
            room_of(game)._divert_printing(None)
        self._opening = None
        self.cancel()
        return game

    def check_name(self) -> bool:
        """Return whether `name` can be used. If not, set `error`."""
        name = self.name.strip()
        if not name:
            self._fail("name", "Enter your name.")
        elif len(name.encode(errors="replace")) > NAME_BYTES_MAX:
            self._fail("name", "This name is too long.")
        else:
            return True
        return False

    @staticmethod
    def describe(saved: SavedRoom) -> tuple[str, str]:
        """Return the two labels of a saved game, such as "Ada with Ben, Cyn" and "Mar 7, 21:40"."""
        others = list(saved.players)
        if saved.name in others:
            others.remove(saved.name)
        players = f"{saved.name} with {', '.join(others)}" if others else saved.name
        when = datetime.fromtimestamp(saved.saved_at)
        label = _KIND_LABELS.get(saved.kind, "Ended " if saved.has_ended else "")
        is_this_year = when.year == datetime.now().year
        return players, f"{label}{when:%b} {when.day}, {f'{when:%H:%M}' if is_this_year else when.year}"

    @classmethod
    def delete_question(cls, saved: SavedRoom) -> str:
        """Return the sentences that ask whether to delete a saved game, and say who else may need it."""
        players, when = cls.describe(saved)
        question = f"Delete the game of {players} ({when})? You cannot undo this."
        if saved.kind == "given up":
            question += " This copy may have moves that no other has."
        if saved.may_be_needed:
            return f"{question} The other players may need this copy to continue with all of the moves."
        return f"{question} No other player needs this copy."

    def _on_unread(self, events: Sequence[object], prompt: object) -> None:
        for event in events:
            if isinstance(event, MoveRejected):
                self._rejection = str(event)

    def _list_saved(self) -> None:
        """Keep the order of the previous list, so that a canceled attempt does not change the games' numbers."""
        places = {each.path: place for place, each in enumerate(self.saved)}
        self.saved = sorted(self._launcher.list_saved(), key=lambda each: places.get(each.path, -1))
        self.all_saved = self._launcher.list_all_saved()
        self._interrupted = [each for each in self.saved if each.was_interrupted()]
        self._interrupted.sort(key=lambda each: each.played_at or each.saved_at, reverse=True)

    def _open(self, target: Target, place: Place, progress: str) -> None:
        self.cancel()
        if place != "saved":
            self._launcher.save_name(self.name.strip())
        self._opening = self._launcher.start_opening(self.name.strip(), target)
        self.place = place
        self.progress = progress
        self.error = ""

    def _fail(self, place: Place, sentence: str) -> None:
        self.cancel()
        self.place = place
        self.error = sentence


def _explain(error: FailoverError) -> str:
    if isinstance(error, Unreachable):
        remembering(player_logger()).info("cannot join: %s", error)  # only the message has the addresses
        return error.player_text
    sentence = " ".join(str(error).split()).rstrip(".")
    return f"{sentence[:1].upper()}{sentence[1:]}."
