"""Detects when a player is certain to win, and when a player has almost no chance left.

The game uses these two checks to cut long endgames short. Their thresholds are positions from which the losing
side almost never recovers in simulated games between bots.
"""

from demo_game.rules import rules
from demo_game.rules.rules import Position

_ROUND_MIN = 3
"""The first round in which a player's position can count as hopeless.

Before this round, territories change hands too quickly to predict the result.
"""


def certain_winner(position: Position) -> int:
    """Return the seat that is certain to win, or -1 if there is none.

    A win counts as certain once a seat holds 70% of the territories and 80% of the dice.
    """
    seat = rules.ranking(position)[0]
    dice = sum(d for d, owner in zip(position.dice, position.owners, strict=True) if owner == seat)
    held, all_dice = dice + position.stock[seat], sum(position.dice) + sum(position.stock)
    is_certain = 10 * position.owners.count(seat) >= 7 * position.size.territories and 5 * held >= 4 * all_dice
    return seat if is_certain else -1


def is_hopeless(position: Position, seat: int) -> bool:
    """Return True if a seat is still in the game but has almost no chance of winning.

    A seat counts as hopeless if it holds at most 10% of the territories in round 3 or later.
    """
    land = position.owners.count(seat)
    return position.round >= _ROUND_MIN and 0 < 10 * land <= position.size.territories
