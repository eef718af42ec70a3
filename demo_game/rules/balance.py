"""Simulates bot games to measure the win rate of each seat and skill level, for `demo-game sim`.

The games are numbered consecutively, and each game's random seed is derived from its number, so every result is
reproducible.
"""

import hashlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from demo_game.rules import rules
from demo_game.rules.bots import Skill, decide
from demo_game.rules.land import Size
from demo_game.rules.rules import EndTurn, Move, Position


@dataclass(frozen=True, slots=True)
class Tally:
    """Aggregate results of a batch of simulated games."""

    games: int
    by_seat: tuple[int, ...]
    """Number of games won by each seat, in turn order."""
    by_skill: dict[Skill, int]
    turns: int
    """Total number of turns across all games."""
    attacks: int
    by_rounds: int
    """Number of games that ended by reaching the round limit."""

    def share(self, seat: int) -> float:
        """Return a seat's win rate divided by the rate that it would have if all seats won equally often.

        With four seats, for example, the result is 1.0 for a seat that wins 25% of the games. The game counts as
        balanced if the result is at most 1.6 for every seat.
        """
        return self.by_seat[seat] * len(self.by_seat) / self.games


def seed_number(number: int) -> bytes:
    """Return the random seed for the simulated game with this number."""
    return hashlib.sha256(b"hexhold sim %d" % number).digest()


def newcomer(position: Position) -> Move:
    """Choose the attack with the largest dice advantage, or end the turn if no attack has an advantage.

    This models a first-time player, who only compares the dice counts shown on the map.
    """
    best, most = None, 0
    for attack in rules.attacks(position):
        more = position.dice[attack.source] - position.dice[attack.target]
        if more > most:
            best, most = attack, more
    return best or EndTurn()


def play_to_end(
    position: Position, skills: Sequence[Skill | None]
) -> Iterator[tuple[Position, rules.Battle | None]]:
    """Play a game to the end. After each move, yield the new position and the battle, if any.

    `skills` holds the skill level of the bot in each seat. A seat whose level is None is played by `newcomer`,
    which simulates a beginner.
    """
    while position.outcome is None:
        skill = skills[position.seat]
        position, battle = rules.play(position, newcomer(position) if skill is None else decide(position, skill))
        yield position, battle


def measure(
    games: int,
    size: Size,
    skills: Sequence[Skill],
    *,
    first: int = 0,
    extra: int | None = None,
    rounds: int = rules.ROUNDS_DEFAULT,
    with_newcomer: bool = False,
) -> Tally:
    """Simulate games between bots and tally the results.

    The bots rotate by one seat after each game, so that each skill level plays in every seat.

    Args:
        games: Number of games. Thousands are needed for reliable percentages.
        size: The map to play on.
        skills: The skill level of each bot, for 2 to 8 bots.
        first: The games are numbered consecutively, starting at this value. Each game's random seed is derived
            from its number.
        extra: How many more starting dice each seat gets than the seat before it. None selects the value from
            `rules.compensation`.
        rounds: The round limit.
        with_newcomer: Whether a simulated beginner (`newcomer`) takes the first seat, like the human in a solo
            game.
    """
    players = len(skills)
    by_seat, by_skill = [0] * players, dict.fromkeys(sorted(set(skills)), 0)
    turns = attacks = by_rounds = 0
    for number in range(first, first + games):
        seated: list[Skill | None] = [skills[(seat + number) % players] for seat in range(players)]
        if with_newcomer:
            seated[0] = None
        position = rules.deal(seed_number(number), players, size, rounds, extra)
        for after, battle in play_to_end(position, seated):
            position = after
            attacks += battle is not None
        assert position.outcome is not None
        turns += position.turn
        by_seat[position.outcome.winner] += 1
        if (winner := seated[position.outcome.winner]) is not None:
            by_skill[winner] += 1
        by_rounds += position.outcome.reason == "rounds"
    return Tally(games, tuple(by_seat), by_skill, turns, attacks, by_rounds)
