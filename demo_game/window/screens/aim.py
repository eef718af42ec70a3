"""Territory selection on the map by mouse and keyboard. This module does no I/O."""

import math
from dataclasses import dataclass

from demo_game.rules import rules
from demo_game.rules.bots import CERTAIN, chance
from demo_game.rules.land import SEA
from demo_game.rules.rules import Position
from demo_game.window.drawing.hexes import MapLayout

_DIRECTIONS = {"left": (-1.0, 0.0), "right": (1.0, 0.0), "up": (0.0, -1.0), "down": (0.0, 1.0)}


@dataclass(slots=True)
class Aim:
    """Tracks which territory is selected, and where the keyboard cursor and the mouse pointer are.

    Each field is a territory index. The special value `SEA` means no territory.
    """

    chosen: int = SEA
    """The territory that the player has selected to attack from."""
    cursor: int = SEA
    """The territory under the keyboard cursor."""
    pointed: int = SEA
    """The territory under the mouse pointer."""

    @property
    def highlighted(self) -> int:
        """The territory under the mouse pointer if there is one, or else the one under the keyboard cursor."""
        return self.pointed if self.pointed != SEA else self.cursor

    def clear_stale_selection(self, position: Position, mine: bool) -> None:
        """Deselect the selected territory if the player can no longer attack from it."""
        if self.chosen != SEA and (not mine or not targets(position, self.chosen)):
            self.chosen = SEA

    def press(self, position: Position, territory: int) -> rules.Attack | str:
        """Handle a click on a territory.

        Returns:
            An `Attack` if the player clicked a valid target.
            An error message for the player if the click is not allowed.
            An empty string if the click only selected or deselected a territory.
        """
        own = position.owners[territory] == position.seat
        if self.chosen == territory:
            self.chosen = SEA
            return ""
        if own:
            if position.dice[territory] < 2:
                return "An attack needs at least two dice."
            if not targets(position, territory):
                return "That territory has no enemy neighbors."
            self.chosen = territory
            return ""
        if self.chosen == SEA:
            return "Select one of your territories first."
        attack = rules.Attack(self.chosen, territory)
        objection = rules.why_illegal(position, attack)
        return attack if objection is None else f"{objection[:1].upper()}{objection[1:]}."

    def step(self, position: Position, chart: MapLayout, direction: str) -> None:
        """Move the keyboard cursor to the nearest territory to the left, to the right, above or below."""
        if self.cursor == SEA:
            self.cursor = next(iter(attackers(position)), 0)
            return
        x, y = chart.label_at(self.cursor)
        dx, dy = _DIRECTIONS[direction]
        best, best_cost = self.cursor, math.inf
        for territory in range(position.size.territories):
            tx, ty = chart.label_at(territory)
            ahead = (tx - x) * dx + (ty - y) * dy
            aside = abs((tx - x) * dy) + abs((ty - y) * dx)
            cost = ahead + 2.2 * aside
            if ahead > 2 and aside < 1.6 * ahead and cost < best_cost:
                best, best_cost = territory, cost
        self.cursor = best

    def tab(self, position: Position, chart: MapLayout, by: int) -> None:
        """Move the keyboard cursor to the next territory if `by` is 1, or to the previous one if `by` is -1.

        While no territory is selected, the cursor visits the territories from which the player can attack. Once a
        territory is selected, the cursor visits that territory's possible targets.
        """
        found = targets(position, self.chosen) if self.chosen != SEA else attackers(position)
        row = sorted(found, key=lambda t: (round(chart.label_at(t)[1] / 40), chart.label_at(t)[0]))
        if row:
            here = row.index(self.cursor) if self.cursor in row else (-1 if by > 0 else 0)
            self.cursor = row[(here + by) % len(row)]


def attackers(position: Position) -> list[int]:
    """Return the territories from which the current player can attack."""
    return sorted({attack.source for attack in rules.attacks(position)})


def targets(position: Position, source: int) -> list[int]:
    """Return the territories that the current player can attack from `source`."""
    return [attack.target for attack in rules.attacks(position) if attack.source == source]


def odds(position: Position, source: int, target: int) -> str:
    """Format the probability of winning an attack as a percentage.

    The result is 0% or 100% only if the outcome is certain. Near-certain outcomes show as `<1%` or `>99%`.
    """
    part = chance(position.dice[source], position.dice[target])
    if 0 < part < CERTAIN // 100:
        return "<1%"
    if CERTAIN * 99 // 100 < part < CERTAIN:
        return ">99%"
    return f"{round(100 * part / CERTAIN)}%"
