"""Explains a win or loss from the game's statistics, for the results dialog."""

import math

from demo_game.replay.account import SeatStats
from demo_game.table.ranking import ranked
from demo_game.table.table import Seat, Table

SHOWN = 2
WEIGHT_MIN = 0.3
"""The results dialog lists reasons for a win or loss. This is the weight that a reason must exceed.

A reason's weight is an estimate of how much it contributed to the result. All reasons use the same scale.
"""
LUCK_MIN = 0.5
"""The threshold for calling a player lucky or unlucky, in standard deviations.

The number of attacks that the player won must differ from the expected number by more than this threshold.
"""
NAME_MAX = 18
Reason = tuple[float, str]
_VARIANCE = 35 / 12
"""Variance of one roll of a six-sided die."""
_LUCK = ((-2.0, "Very bad"), (-1.0, "Bad"), (1.0, "Average"), (2.0, "Good"), (math.inf, "Very good"))
"""The labels that rate a player's luck, as (upper limit of the luck score, label) pairs.

The luck score compares the total of the player's rolls with the expected total. It is the difference between the
two, in standard deviations. A player is rated "Average" in about two thirds of games.
"""


def luck(seat: Seat) -> str:
    """Rate a player's luck with the dice over the whole game, with a label such as "Good" or "Very bad"."""
    if not seat.dice_thrown:
        return "–"
    off = (seat.pips - 3.5 * seat.dice_thrown) / math.sqrt(_VARIANCE * seat.dice_thrown)
    return next(text for limit, text in _LUCK if off < limit)


def reasons(table: Table, place: int, seats: list[SeatStats]) -> list[str]:
    """Return sentences that explain why a seat won or lost, most important first.

    Args:
        table: The state at the end of the game.
        place: The viewer's seat index.
        seats: The statistics of every seat.
    """
    assert table.position is not None and table.position.outcome is not None
    winner, mine = table.position.outcome.winner, seats[place]
    has_won = winner == place
    rival = next(other for other in ranked(table) if other != place) if has_won else winner
    found = _compared(mine, seats[rival], _short_name(table.seats[rival]), has_won)
    found += _won(mine) if has_won else _lost(table, place, mine)
    return [text for weight, text in sorted(found, key=lambda each: -each[0])[:SHOWN] if weight > WEIGHT_MIN]


def _compared(mine: SeatStats, theirs: SeatStats, name: str, has_won: bool) -> list[Reason]:
    """Compare a seat with its main rival, and return possible reasons why the seat won or lost.

    The comparison covers reinforcements per turn and attacks per turn.
    """
    sign = 1 if has_won else -1
    # Compare the same number of turns for both players, by ignoring the extra turns of the player who had more.
    # The winner receives the most dice in those final turns. By then the game is already decided, so those dice do
    # not explain the win.
    turns = max(1, min(len(mine.reinforcements), len(theirs.reinforcements)))
    ours, others = sum(mine.reinforcements[:turns]) / turns, sum(theirs.reinforcements[:turns]) / turns
    brought = (
        f"You got {_number(ours)} dice per turn to {name}'s {_number(others)}. Your largest connected "
        "region is what counts."
    )
    attacked = f"You attacked {_times(mine.attack_rate)} per turn; {name}, {_times(theirs.attack_rate)}."
    return [
        (sign * math.log((ours + 0.5) / (others + 0.5)), brought),
        (0.7 * sign * math.log((mine.attack_rate + 0.5) / (theirs.attack_rate + 0.5)), attacked),
    ]


def _won(mine: SeatStats) -> list[Reason]:
    wins = f"You won {mine.won} of {mine.attacks} attacks"
    chosen = f"{wins} by picking good fights, with average odds of {_percent(mine.odds)}."
    helped = f"{wins}, with {mine.expected_wins:.0f} wins expected. The dice were on your side."
    return [max((2 * (mine.odds - 0.45), chosen), (mine.surprise - LUCK_MIN, helped))]


def _lost(table: Table, place: int, mine: SeatStats) -> list[Reason]:
    unlucky = (
        f"You won {mine.won} of {mine.attacks} attacks, with {mine.expected_wins:.0f} wins expected. Bad luck!"
    )
    daring = f"Your attacks had average odds of {_percent(mine.odds)}. Try waiting for better chances."
    found = [(-mine.surprise - LUCK_MIN, unlucky), (6 * (0.6 - mine.odds) if mine.attacks > 2 else 0.0, daring)]
    if mine.lost:
        worst = max(mine.lost, key=lambda number: sum(mine.lost[number].values()))
        taken = mine.lost[worst]
        count, conqueror = sum(taken.values()), max(taken, key=lambda seat: taken[seat])
        who = _short_name(table.seats[conqueror]) + (" and others" if len(taken) > 1 else "")
        weight = 3 * count / table.options.size.territories
        found.append((weight, f"In round {worst}, {who} took {count} of your territories."))
    return found


def _short_name(seat: Seat) -> str:
    """Return a seat's name, truncated to `NAME_MAX` characters."""
    return seat.name if len(seat.name) <= NAME_MAX else f"{seat.name[: NAME_MAX - 1].rstrip()}…"


def _times(count: float) -> str:
    return {0: "less than once", 1: "once", 2: "twice"}.get(round(count), f"{count:.0f} times")


def _number(count: float) -> str:
    """Format a number. Numbers below 5 are rounded to the nearest 0.5, and all others to an integer."""
    return f"{round(2 * count) / 2:g}" if count < 5 else f"{count:.0f}"


def _percent(part: float) -> str:
    return f"{100 * part:.0f}%"


def best_moment(mine: SeatStats) -> str:
    """Return a sentence such as "You peaked at 14 territories in round 6."

    Returns "" if the player never held more territories than in the first round.
    """
    most, number = mine.best
    return f"You peaked at {most} territories in round {number}." if number > 1 else ""
