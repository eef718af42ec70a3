"""Reports how often and how far host migrations move the view of a streamed game back."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass


@dataclass(frozen=True)
class Migration:
    """One host migration, as one player at a computer saw it."""

    events: str
    """How often the game's ticks emit events."""
    was_host: bool
    undone_s: float
    """The game time of the ticks that the player had seen, and that the new host did not continue from."""


def summarize(migrations: Iterable[Migration]) -> Iterator[str]:
    """Yield a line for each kind of game and player."""
    groups = defaultdict(list)
    for each in migrations:
        groups[each.events, "the former host" if each.was_host else "other players"].append(each.undone_s)
    for (events, player), seconds in sorted(groups.items()):
        undone = sorted(filter(None, seconds))
        line = f"{events}, {player}: the view went back in {len(undone)} of {len(seconds)} migrations"
        if undone:
            line += f" ({len(undone) / len(seconds):.0%}), by p50 {undone[len(undone) // 2]:.2f} s,"
            line += f" p95 {undone[len(undone) * 95 // 100]:.2f} s, at most {undone[-1]:.2f} s"
        yield line
