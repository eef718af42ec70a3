"""Stores the player's settings and resumable games in JSON files.

A damaged file never prevents the game from starting. The game uses what it can read, reports the problem, and
does not write to that file, because the player may want to repair it.
"""

import json
import secrets
import time
from collections.abc import Container
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from demo_game.play.home_folder import has_game, home
from demo_game.portability import replace_file
from demo_game.rules.land import SIZES

GAMES_MAX = 20
"""How many games that are over or have not started are listed. A game in progress never drops out."""
ANIMATIONS = ("slow", "fast", "off")
ANIMATION_S = {"slow": 0.450, "fast": 0.180, "off": 0.0}


@dataclass(frozen=True, slots=True)
class Settings:
    """The player's preferences."""

    name: str = ""
    """The player's name. If it is empty, the game uses the operating system's user name."""
    sound: bool = True
    volume: int = 7
    """Sound volume, from 1 to 10."""
    animation: str = "slow"
    """Attack animation speed: `slow` (450 ms), `fast` (180 ms) or `off`."""
    low_motion: bool = False
    """Reduced motion: turns off rolling dice, pulsing and other decorative animation."""
    fullscreen: bool = False
    bots: int = 3
    """Number of bots in a solo game."""
    skill: int = 1
    map: int = 1
    learned: int = 0
    """The player's progress through the hints that are shown to beginners; see `screens.advice`."""
    relay: str = field(default="", repr=False)
    """The relay as the player entered it, which may be invalid if the file was edited. Empty if there is none."""
    relay_key: str = field(default="", repr=False)
    map_port: bool = False
    """Whether to ask the router to forward the game's port."""

    @property
    def animation_s(self) -> float:
        """Duration of an attack animation, in seconds."""
        return ANIMATION_S[self.animation]


_DEFAULTS = asdict(Settings())
_CHOICES: dict[str, Container[object]] = {
    "animation": ANIMATIONS,
    "volume": range(1, 11),
    "bots": range(1, 8),
    "skill": range(1, 4),
    "map": range(len(SIZES)),
}


@dataclass(frozen=True, slots=True)
class SavedGame:
    """A game that the player can resume."""

    folder: str
    name: str
    words: str
    """The game's last known stage, such as `round 7` or `lobby`."""
    at: float
    """When the player was last in the game, as a Unix timestamp."""
    solo: bool = False
    """True for a solo game against bots, which creates no invites when it is resumed."""
    people: tuple[str, ...] = ()
    """The names of the other human players.

    The names are sorted alphabetically, so that the list stays the same when the turn order changes.
    """

    @property
    def is_running(self) -> bool:
        """True if the game was in progress when it was saved. False if it had not started or was over."""
        return self.words.startswith("round ")


class Saved:
    """Reads and writes `settings.json` and `games.json` in one folder."""

    def __init__(self, folder: Path | None = None) -> None:
        self.folder = folder or home()
        self.problems: dict[str, str] = {}
        """A message for the player about each file that was damaged when it was last read, by file name."""
        self.settings = self._settings()
        self.given_relay: str | None = None
        """The value of --relay, which takes precedence over the saved relay in this run."""
        self.given_map_port = False
        """Whether --map-port has turned on port mapping for this run."""

    def read[Contents](self, name: str, kind: type[Contents]) -> Contents:
        """Return the `dict` or the `list` in a JSON file, or an empty one if the file is missing or damaged."""
        self.problems.pop(name, None)
        try:
            # Pass bytes rather than a string, so that `json.loads` also accepts UTF-16 and files with a byte order
            # mark.
            contents = json.loads((self.folder / name).read_bytes())
        except FileNotFoundError, NotADirectoryError:
            pass
        except OSError as error:
            self.mark_damaged(name, str(error.strerror))
        except json.JSONDecodeError as error:
            self.mark_damaged(name, f"invalid JSON in line {error.lineno}")
        except ValueError:
            self.mark_damaged(name, "it is not JSON in UTF-8")
        else:
            if isinstance(contents, kind):
                return contents
            self.mark_damaged(name, f"it does not start with {json.dumps(kind())[0]}")
        return kind()

    def mark_damaged(self, name: str, cause: str) -> None:
        """Report a file to the player, and protect it from `write` until it has been read without a problem."""
        remedy = f"Nothing is saved there until you fix or delete it in {self.folder}"
        self.problems.setdefault(name, f"Cannot read {name}: {cause}. {remedy}")

    def write(self, name: str, content: object) -> None:
        """Replace a JSON file atomically, unless it is damaged. Read it first, because it may have been edited.

        Write errors, such as a full disk, are ignored so that they do not interrupt the game.
        """
        if name in self.problems:
            return
        beside = self.folder / f"{name}.{secrets.token_hex(4)}"
        try:
            self.folder.mkdir(parents=True, exist_ok=True)
            beside.touch(0o600)  # the settings can hold a relay's access key
            beside.write_text(json.dumps(content, ensure_ascii=False, indent=1), encoding="utf-8")
            replace_file(beside, self.folder / name)
        except OSError:
            with suppress(OSError):
                beside.unlink()

    def _settings(self) -> Settings:
        valid = {}
        for name, value in self.read("settings.json", dict).items():
            if name not in _DEFAULTS:
                self.mark_damaged("settings.json", f"there is no setting {name!r:.40}")
            elif type(value) is type(_DEFAULTS[name]) and value in _CHOICES.get(name, [value]):
                valid[name] = value
            else:
                self.mark_damaged("settings.json", f"{name} cannot be {json.dumps(value):.40}")
        return Settings(**valid)

    def change(self, **what: Any) -> None:
        """Update the given settings and save them."""
        was_damaged = "settings.json" in self.problems
        stored = self._settings()
        if was_damaged and "settings.json" not in self.problems:
            self.settings = stored  # the player has repaired the file, whose values must not be lost now
        self.settings = replace(self.settings, **what)
        self.write("settings.json", asdict(self.settings))

    def games(self) -> list[SavedGame]:
        """Return the resumable games.

        Games in progress come first, followed by all other games. Each of the two groups is sorted newest first.
        """
        found = []
        for number, each in enumerate(self.read("games.json", list), 1):
            try:
                folder, name, stage = (str(each[key]) for key in ("folder", "name", "words"))
                people = tuple(sorted(map(str, each.get("people", ())), key=str.casefold))
                game = SavedGame(folder, name, stage, float(each["at"]), each.get("solo") is True, people)
                if has_game(Path(game.folder)):
                    found.append(game)
            except TypeError, KeyError, ValueError, AttributeError:
                self.mark_damaged("games.json", f"entry {number} is invalid")
        found.sort(key=lambda game: (not game.is_running, -game.at))
        return found[: sum(game.is_running for game in found) + GAMES_MAX]

    def remember(
        self, folder: Path, name: str, stage: str, *, solo: bool = False, people: tuple[str, ...] = ()
    ) -> None:
        """Add or update a game in the list of resumable games."""
        game = SavedGame(str(folder.absolute()), name, stage, time.time(), solo, people)
        others = [each for each in self.games() if each.folder != game.folder]
        self.write("games.json", [asdict(each) for each in [game, *others]])

    def forget(self, folder: Path) -> None:
        """Remove a game from the list of resumable games."""
        left = [asdict(each) for each in self.games() if each.folder != str(folder.absolute())]
        self.write("games.json", left)
