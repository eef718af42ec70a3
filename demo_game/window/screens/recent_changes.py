"""Tracks recent reinforcements and lost territories so that the map can highlight them."""

from collections.abc import Sequence
from dataclasses import dataclass

from demo_game.client.attack_queue import NewDice
from demo_game.rules.rules import Battle
from demo_game.table.table import Table

OWN_DICE_S, OTHERS_DICE_S = 5.0, 1.6
"""Seconds for which reinforcements stay highlighted: first the player's own, then an opponent's."""


@dataclass(slots=True)
class _Marked:
    is_own: bool
    until: float
    dice: dict[int, int]


class RecentChanges:
    """The recent map changes to highlight for one player."""

    def __init__(self) -> None:
        self.taken: dict[int, int] = {}
        """Maps each territory lost since the player's last turn to the seat that captured it."""
        self._marked: list[_Marked] = []

    def update(self, attacks: Sequence[Table], ends: Sequence[NewDice], place: int, now: float) -> None:
        """Record the attacks and reinforcements since the previous call.

        Args:
            attacks: The game state after each attack.
            ends: The reinforcements from each finished turn.
            place: The player's seat index, or -1 for a spectator.
            now: The current time in seconds.
        """
        for end in ends:
            # Keep at most two sets of highlights: the player's latest reinforcements, and those of the opponent
            # who moved last. Otherwise, bots that play quickly would fill the map with highlights.
            is_own = end.seat == place
            self._marked = [each for each in self._marked if each.is_own != is_own]
            self._marked.append(_Marked(is_own, now + (OWN_DICE_S if is_own else OTHERS_DICE_S), dict(end.dice)))
            if is_own:
                self.taken = {}
        for table in attacks:
            battle = table.battle
            if battle is not None:
                self._record_battle(battle, place)

    def _record_battle(self, battle: Battle, place: int) -> None:
        if battle.seat == place:
            # The player is attacking, and so has had time to see which territories they lost. Stop highlighting
            # those territories.
            self.taken = {}
        elif battle.captured and battle.foe == place:
            self.taken[battle.target] = battle.seat

    def new_dice(self, now: float) -> dict[int, int]:
        """Return the recent reinforcements to highlight, as {territory: number of dice added}."""
        self._marked = [each for each in self._marked if each.until > now]
        found: dict[int, int] = {}
        for each in self._marked:
            for territory, count in each.dice.items():
                found[territory] = found.get(territory, 0) + count
        return found

    def next_expiry_s(self, now: float) -> float | None:
        """Return the seconds until the next highlight expires, or None if there are no highlights."""
        return min((each.until - now for each in self._marked), default=None)
