"""The local game history: results for the statistics screen, and replays of recent games.

Results and replays are saved automatically, and only the most recent ones are kept. Replays that the player
chooses to save are stored separately and are never deleted.
"""

import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import TYPE_CHECKING

from demo_game.table.ranking import ranked
from demo_game.table.table import Standing
from demo_game.window.data.saved import Saved

if TYPE_CHECKING:
    from demo_game.replay.replay import Replay
    from demo_game.table.table import Table

GAMES_MAX = 1_000
REPLAYS_MAX = 60
_FILE = "played.json"


@dataclass(frozen=True, slots=True)
class PlayedGame:
    """The local player's result in one game."""

    game: str
    """A unique game ID, taken from the game's seed."""
    at: float
    """When the game ended, as a Unix timestamp."""
    rank: int
    """The player's finishing position, where 1 is a win.

    A player who gave up ranks last, no matter how well the bot that took over the seat played.
    """
    players: int
    skill: int
    """The skill level of the strongest bot in the game, or 0 if any opponent was human."""


@dataclass(frozen=True, slots=True)
class Statistics:
    """Totals over the local player's game history."""

    games: int
    wins: int
    streak: int
    """The current winning streak, in games."""
    best_streak: int
    by_skill: dict[int, tuple[int, int]]
    """The player's results by opponent strength, as {skill level: (games played, games won)}.

    The key is the skill level of the strongest bot in the game, or 0 if any opponent was human.
    """
    last: tuple[int, ...]
    """The player's ranks in the most recent games, oldest first."""


class PlayedGames:
    """Reads and writes the results file and the replay folders."""

    def __init__(self, saved: Saved) -> None:
        self._saved = saved
        self.replays = saved.folder / "replays"
        """The folder for replays that the player saved. Automatically saved ones go in its `latest` subfolder."""

    def games(self) -> list[PlayedGame]:
        """Return the recorded games, oldest first, skipping malformed records."""
        kinds = {"game": str, "at": float, "rank": int, "players": int, "skill": int}
        names = [each.name for each in fields(PlayedGame)]
        found = []
        for number, each in enumerate(self._saved.read(_FILE, list), 1):
            if isinstance(each, dict) and all(type(each.get(name)) is kinds[name] for name in names):
                found.append(PlayedGame(**{name: each[name] for name in names}))
            else:
                self._saved.mark_damaged(_FILE, f"entry {number} is invalid")
        return found

    def record_result(self, table: Table, place: int) -> None:
        """Add a finished game to the history, unless it is already there.

        `place` is the index of the local player's seat.
        """
        position, seat = table.position, table.seats[place]
        assert position is not None and position.outcome is not None
        games, game = self.games(), position.seed.hex()[:16]
        if any(each.game == game for each in games):
            return
        gave_up = seat.standing is not Standing.PLAYING
        rank = position.players if gave_up else ranked(table).index(place) + 1
        people = sum(seat.is_person for seat in table.seats)
        skill = max((seat.skill for seat in table.seats), default=0) if people == 1 else 0
        played = PlayedGame(game, time.time(), rank, position.players, skill)
        self._saved.write(_FILE, [asdict(each) for each in [*games, played][-GAMES_MAX:]])

    def save_replay(self, replay: Replay, game: bytes) -> None:
        """Save a finished game's replay in the folder for automatic replays, unless it is already there.

        If the folder then holds more than `REPLAYS_MAX` replays, the oldest are deleted. Safe to call from any
        thread.

        Args:
            replay: The whole game, or the part that this member saw.
            game: The game's seed.

        Raises:
            OSError: If the replay cannot be written.
        """
        folder = self.replays / "latest"
        folder.mkdir(parents=True, exist_ok=True)
        if any(folder.glob(f"*-{game.hex()[:8]}.hexhold")):
            return
        replay.save(folder / time.strftime(f"%Y%m%d-%H%M%S-{game.hex()[:8]}.hexhold"))
        for old in sorted(folder.glob("[!.]*.hexhold"))[:-REPLAYS_MAX]:
            old.unlink(missing_ok=True)

    def files(self) -> list[Path]:
        """Return the paths of all replays, newest first."""
        return sorted(self._files(), key=lambda path: path.name, reverse=True)

    def _files(self) -> Iterator[Path]:
        for folder in (self.replays, self.replays / "latest"):
            with suppress(OSError):
                yield from folder.glob("[!.]*.hexhold")


def statistics(games: list[PlayedGame]) -> Statistics:
    """Compute the statistics for a list of games, given oldest first."""
    won = [game.rank == 1 for game in games]
    streak = best = 0
    for each in won:
        streak = streak + 1 if each else 0
        best = max(best, streak)
    by_skill: dict[int, tuple[int, int]] = {}
    for game in games:
        played, wins = by_skill.get(game.skill, (0, 0))
        by_skill[game.skill] = played + 1, wins + (game.rank == 1)
    return Statistics(len(games), sum(won), streak, best, by_skill, tuple(game.rank for game in games[-20:]))
