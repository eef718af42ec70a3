"""Computes each player's statistics from a replay: attacks, odds, reinforcements and lost territories."""

import math
from dataclasses import dataclass, field

from demo_game.replay.replay import Replay, tables
from demo_game.rules import rules
from demo_game.rules.bots import CERTAIN, chance
from demo_game.rules.rules import Battle, Position
from demo_game.table.commands import Accepted


@dataclass(slots=True)
class SeatStats:
    """The statistics of one seat (a human player or a bot) over a whole game."""

    reinforcements: list[int] = field(default_factory=list)
    """The number of reinforcement dice earned at the end of each of the seat's turns."""
    best: tuple[int, int] = (0, 0)
    """The most territories that the seat held after any of its turns, as (count, round)."""
    attacks: int = 0
    won: int = 0
    expected_wins: float = 0.0
    """The expected number of attacks won: the sum of the win probabilities of all the seat's attacks."""
    lost: dict[int, dict[int, int]] = field(default_factory=dict)
    """How many territories this seat lost, by round and then by attacking seat."""

    @property
    def attack_rate(self) -> float:
        """The average number of attacks per turn."""
        return self.attacks / max(1, len(self.reinforcements))

    @property
    def surprise(self) -> float:
        """How lucky the seat's attacks were, roughly in standard deviations. Positive means lucky.

        The value is `won - expected_wins`, divided by an upper bound on the standard deviation of `won`.
        """
        return (self.won - self.expected_wins) / max(1.0, math.sqrt(self.attacks) / 2)

    @property
    def odds(self) -> float:
        """The average win probability of the seat's attacks, from 0 to 1."""
        return self.expected_wins / max(1, self.attacks)


def seat_stats(replay: Replay) -> list[SeatStats]:
    """Re-run a replay and return each seat's statistics, in turn order.

    Raises:
        BadReplay: If an entry cannot be applied.
    """
    seats = [SeatStats() for _ in replay.names]
    before = replay.start.position
    for _, table, reply in tables(replay):
        after = table.position
        if isinstance(reply, Accepted) and reply.battle is not None and after is not None:
            _count_battle(seats, reply.battle, after)
        if before is not None and after is not None and after.turn != before.turn:
            seat, land = seats[before.seat], before.owners.count(before.seat)
            seat.reinforcements.append(rules.income(before, before.seat))
            seat.best = max(seat.best, (land, before.round), key=lambda best: best[0])
        before = after
    return seats


def _count_battle(seats: list[SeatStats], battle: Battle, after: Position) -> None:
    attacker = seats[battle.seat]
    attacker.attacks += 1
    attacker.won += battle.captured
    attacker.expected_wins += chance(len(battle.attack), len(battle.defence)) / CERTAIN
    if battle.captured:
        by_seat = seats[battle.foe].lost.setdefault(after.round, {})
        by_seat[battle.seat] = by_seat.get(battle.seat, 0) + 1
