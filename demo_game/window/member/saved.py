"""What the window remembers between two runs: settings, and the games that one can return to. JSON files.

Whatever is wrong with such a file, the game starts: what cannot be read counts as not set.
"""

from __future__ import annotations

import json
import secrets
import time
from contextlib import suppress
from dataclasses import asdict, dataclass, fields, replace
from pathlib import Path
from typing import Any

from demo_game.play.home_folder import has_game, home
from demo_game.portability import replace_file
from demo_game.rules.land import SIZES

GAMES_MAX = 20
ANIMATIONS = ("slow", "fast", "off")
ANIMATION_S = {"slow": 0.450, "fast": 0.180, "off": 0.0}


@dataclass(frozen=True, slots=True)
class Settings:
    """What a player chose."""

    name: str = ""
    """Empty: the name of the system's user."""
    sound: bool = True
    volume: int = 7
    """Of sounds, 1 to 10."""
    animation: str = "slow"
    """`slow` (450 ms), `fast` (180 ms) or `off`."""
    low_motion: bool = False
    """No rolling dice, no pulses, nothing that moves by itself."""
    fullscreen: bool = False
    bots: int = 3
    """For playing alone."""
    skill: int = 1
    map: int = 1
    learned: int = 0
    """What the player has done in a first game, so that no hint is needed for it; see `advice`."""

    @property
    def animation_s(self) -> float:
        """How long an attack is shown."""
        return ANIMATION_S[self.animation]


@dataclass(frozen=True, slots=True)
class SavedGame:
    """A game that one can return to."""

    folder: str
    name: str
    words: str
    """What it was when it was last seen: `round 7`, `lobby`."""
    at: float
    """Seconds since 1970."""
    solo: bool = False
    """Against bots alone: nobody is invited when it is opened again."""
    people: tuple[str, ...] = ()
    """Who else sits there; read in the order of their names, since seats are drawn for each game."""

    @property
    def is_running(self) -> bool:
        """Whether it was being played, and not waited for in the lobby, or looked at after its end."""
        return self.words.startswith("round ")


class Saved:
    """The two files, in a folder."""

    def __init__(self, folder: Path | None = None) -> None:
        self.folder = folder or home()
        self.settings = self._settings()

    def read(self, name: str) -> Any:
        """Return what is in a file of JSON; None if there is none that can be read."""
        try:
            return json.loads((self.folder / name).read_bytes())  # detects a byte order mark and UTF-16
        except (OSError, ValueError):
            return None

    def write(self, name: str, content: object) -> None:
        """Replace a file as a whole; a disk that is full costs the memory, not the game."""
        beside = self.folder / f"{name}.{secrets.token_hex(4)}"
        try:
            self.folder.mkdir(parents=True, exist_ok=True)
            beside.write_text(json.dumps(content, ensure_ascii=False, indent=1), encoding="utf-8")
            replace_file(beside, self.folder / name)
        except OSError:
            with suppress(OSError):
                beside.unlink()

    def _settings(self) -> Settings:
        read = self.read("settings.json")
        known = {each.name: type(getattr(Settings(), each.name)) for each in fields(Settings)}
        taken = {k: v for k, v in read.items() if type(v) is known.get(k)} if isinstance(read, dict) else {}
        settings = Settings(**taken)
        if settings.animation not in ANIMATIONS:
            settings = replace(settings, animation="slow")
        if not 1 <= settings.volume <= 10:
            settings = replace(settings, volume=Settings().volume)
        within = 1 <= settings.bots <= 7 and 1 <= settings.skill <= 3 and settings.map in range(len(SIZES))
        return settings if within else replace(settings, bots=3, skill=1, map=1)

    def change(self, **what: Any) -> None:
        """Change settings and keep them."""
        self.settings = replace(self.settings, **what)
        self.write("settings.json", asdict(self.settings))

    def games(self) -> list[SavedGame]:
        """Return the games that one can return to: those being played first, of each kind the newest."""
        read = self.read("games.json")
        found = []
        for each in read if isinstance(read, list) else []:
            try:
                folder, name, words = (str(each[key]) for key in ("folder", "name", "words"))
                people = tuple(sorted(map(str, each.get("people", ())), key=str.casefold))
                game = SavedGame(folder, name, words, float(each["at"]), each.get("solo") is True, people)
                if has_game(Path(game.folder)):
                    found.append(game)
            except (TypeError, KeyError, ValueError, AttributeError):
                continue
        return sorted(found, key=lambda game: (not game.is_running, -game.at))[:GAMES_MAX]

    def remember(
        self, folder: Path, name: str, words: str, *, solo: bool = False, people: tuple[str, ...] = ()
    ) -> None:
        """Note a game, in place of what was noted of it before."""
        game = SavedGame(str(folder.absolute()), name, words, time.time(), solo, people)
        others = [each for each in self.games() if each.folder != game.folder]
        self.write("games.json", [asdict(each) for each in [game, *others][:GAMES_MAX]])

    def forget(self, folder: Path) -> None:
        """Do not offer a game any more."""
        left = [asdict(each) for each in self.games() if each.folder != str(folder.absolute())]
        self.write("games.json", left)
