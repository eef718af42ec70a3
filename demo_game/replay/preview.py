"""Summarizes a replay for the list of replays: its players, its result and a state for the thumbnail."""

from dataclasses import dataclass

from demo_game.replay.replay import Replay, tables
from demo_game.table.table import Table


@dataclass(frozen=True, slots=True)
class Preview:
    """The summary of one replay, as shown in the list of replays."""

    middle: Table
    """The game state halfway through the game, from which the thumbnail is drawn.

    The final state would make a poor thumbnail, because the winner often owns the whole map.
    """
    last: Table

    @property
    def winner(self) -> str:
        """The winner's name, or "" if the game was unfinished."""
        position = self.last.position
        outcome = position.outcome if position is not None else None
        return self.last.seats[outcome.winner].name if outcome is not None else ""


def preview_of(replay: Replay) -> Preview:
    """Re-run a replay and return its summary.

    Raises:
        BadReplay: If an entry cannot be applied.
    """
    last, moments = replay.start, [replay.start]
    for _, table, _ in tables(replay):
        if table.position is not None and table.position is not last.position:
            moments.append(table)
        last = table
    return Preview(moments[len(moments) // 2], last)
