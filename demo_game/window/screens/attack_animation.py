"""Animates attacks one at a time, which makes the display lag slightly behind the real game state."""

from collections import deque
from dataclasses import dataclass

from demo_game.rules.rules import Battle, Position
from demo_game.table.table import Table

QUEUED_MAX = 3
"""Maximum number of attacks waiting to be animated.

If the queue grows longer, it is emptied and the display jumps to the current game state.
"""
ROLL_PART = 0.62
"""Fraction of an attack's animation during which the dice roll. The rest of the time shows the result."""


@dataclass(frozen=True, slots=True)
class ShownPosition:
    """The game position and the attack to draw in one frame."""

    position: Position
    """The game position to draw. During an animation, this is the position before the attack."""
    battle: Battle | None
    """The attack being animated, or else the most recent attack."""
    running: bool
    """True while an attack is being animated."""
    rolling: bool
    part: float
    """Progress of the animation, from 0 to 1."""


class AttackAnimation:
    """Queues attacks and plays their animations in order."""

    def __init__(self) -> None:
        self._waiting: deque[Table] = deque()
        self._current: Table | None = None
        self._began = 0.0
        self._before: Position | None = None
        self._last: Battle | None = None
        self.ended: Battle | None = None
        """The attack whose animation just finished. The board plays its sound and then resets this to None."""

    def add(self, tables: list[Table]) -> None:
        """Queue attacks for animation. `tables` holds the game state after each attack, oldest first."""
        self._waiting.extend(tables)

    def shown(self, table: Table, now: float, each_s: float) -> ShownPosition | None:
        """Advance the animation, and return the position and attack to draw.

        Returns None if the game has not started.

        Args:
            table: The current game state.
            now: The current time in seconds.
            each_s: The duration of one attack's animation in seconds, or 0 to turn animation off.
        """
        if table.position is None:
            self._waiting.clear()
            self._current = self._before = self._last = None
            return None
        if each_s <= 0 or len(self._waiting) > QUEUED_MAX:
            if self._waiting or self._current:
                newest = self._waiting[-1] if self._waiting else self._current
                self.ended = newest.battle if newest is not None else None
            self._waiting.clear()
            self._current = None
        if self._current is not None and now - self._began >= each_s:
            self._end()
        if self._current is None and self._waiting:
            self._current, self._began = self._waiting.popleft(), now
        current = self._current
        if current is None or current.battle is None or current.game != table.game:
            self._current, self._before = None, table.position
            return ShownPosition(table.position, table.battle, running=False, rolling=False, part=1.0)
        part = min(1.0, (now - self._began) / each_s)
        before = self._before if self._before is not None else table.position
        return ShownPosition(before, current.battle, running=True, rolling=part < ROLL_PART, part=part)

    def _end(self) -> None:
        current, self._current = self._current, None
        if current is not None:
            self._before, self.ended = current.position, current.battle
