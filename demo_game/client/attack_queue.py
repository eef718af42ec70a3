"""Queues attacks and end-of-turn reinforcements for animation.

`Member.state` holds only the latest game state, and several moves can be applied between two frames. The queues
let the window show each move rather than only the last. If drawing falls behind and a queue fills up, its oldest
moves are dropped.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from demo_game.table.machine import Applied, Observer
from demo_game.table.table import Table

ATTACKS_MAX = 16


@dataclass(frozen=True, slots=True)
class NewDice:
    """The reinforcement dice that a seat received at the end of its turn."""

    seat: int
    dice: tuple[tuple[int, int], ...]
    """Pairs of (territory, number of dice added)."""


class AttackQueue(Observer):
    """Passes attacks and reinforcements from the member's thread to the window's thread.

    Args:
        wake: Called after each change to the game state. Must not block.
    """

    def __init__(self, wake: Callable[[], None]) -> None:
        self._wake = wake
        self._tables: deque[Table] = deque(maxlen=ATTACKS_MAX)
        self._ends: deque[NewDice] = deque(maxlen=ATTACKS_MAX)

    def applied(self, entry: Applied) -> None:
        """If an applied log entry caused an attack or added reinforcement dice, queue that for animation.

        Also wake the window if the entry changed the game state in any way.
        """
        before, after = entry.before, entry.after
        if after.battle is not None and after.battle is not before.battle:
            self._tables.append(after)
        if before.position is not None and after.position is not None and after.turn == before.turn + 1:
            pairs = zip(before.position.dice, after.position.dice, strict=True)
            more = tuple((place, new - old) for place, (old, new) in enumerate(pairs) if new > old)
            self._ends.append(NewDice(before.position.seat, more))
        if after is not before:
            self._wake()

    def restored(self, table: Table) -> None:
        """Wake the window after a snapshot is restored."""
        self._wake()

    def pop_attacks(self) -> list[Table]:
        """Empty the attack queue, and return the game state that followed each attack, oldest first."""
        return _drain(self._tables)

    def pop_new_dice(self) -> list[NewDice]:
        """Remove and return the queued reinforcements, oldest first."""
        return _drain(self._ends)


def _drain[T](queue: deque[T]) -> list[T]:
    taken = []
    while queue:
        taken.append(queue.popleft())
    return taken
