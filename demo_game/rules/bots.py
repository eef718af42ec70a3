"""The easy, medium and hard bots.

Each bot is a pure function from a position to a move, and is cheap to run: a move takes a few hundred additions.
The levels are tuned so that a beginner beats the easy bot and loses to the hard bot. `demo-game sim --newcomer`
measures the win rates.

Probabilities are integers from 0 to 10,000, because floating-point results can differ between computers.
"""

from enum import IntEnum
from functools import lru_cache

from demo_game.rules import rules
from demo_game.rules.rules import DICE_MAX, Attack, EndTurn, Move, Position

CERTAIN = 10_000
EASY_ATTACKS_MAX = 3
"""Maximum number of attacks that the easy bot makes per turn.

Allowing four attacks would make the bot too strong: it would win half of its games against beginners.
"""


class Skill(IntEnum):
    """A bot's difficulty level."""

    EASY = 1
    MEDIUM = 2
    HARD = 3


def decide(position: Position, skill: Skill) -> Move:
    """Return the move that a bot of this skill level makes for the current seat."""
    if skill is Skill.EASY:
        return _easy(position)
    if skill is Skill.MEDIUM:
        return _greedy(position, floor=4_500, full_bonus=1_200)
    return _hard(position)


@lru_cache(maxsize=1)
def _chances() -> tuple[tuple[int, ...], ...]:
    """Return a lookup table of the probabilities, out of 10,000, that an attack succeeds.

    Entry `[a][d]` is the probability that `a` dice roll a higher sum than `d` dice. Both indexes run from 0 to 8.
    """
    ways = [[1]]  # ways[n][s] is the number of ways to roll the sum s with n dice
    for count in range(1, DICE_MAX + 1):
        before = ways[-1]
        ways.append(
            [sum(before[s - f] for f in range(1, 7) if 0 <= s - f < len(before)) for s in range(6 * count + 1)]
        )

    def chance(a: int, d: int) -> int:
        wins: int = sum(n * sum(ways[d][:s]) for s, n in enumerate(ways[a]))
        rolls: int = 6 ** (a + d)
        return wins * CERTAIN // rolls

    return tuple(tuple(chance(a, d) for d in range(DICE_MAX + 1)) for a in range(DICE_MAX + 1))


def chance(attack: int, defence: int) -> int:
    """Return the probability (out of 10,000) that the attacking dice roll higher than the defending dice."""
    return _chances()[attack][defence]


def _easy(position: Position) -> Move:
    """Choose the easy bot's move: the attack that is most likely to succeed.

    The bot ends its turn after three attacks, or as soon as no attack has more than a 45% chance.
    """
    return EndTurn() if position.attacks >= EASY_ATTACKS_MAX else _greedy(position, floor=4_500, full_bonus=0)


def _greedy(position: Position, floor: int, full_bonus: int) -> Move:
    """Choose the attack with the highest score, or end the turn if no score exceeds `floor`.

    An attack's score is its probability of success, out of 10,000. `full_bonus` is added if the attacking
    territory already holds the maximum number of dice, because waiting cannot make that attack stronger.
    """
    best, best_score = None, floor
    for attack in rules.attacks(position):
        own, foe = position.dice[attack.source], position.dice[attack.target]
        score = chance(own, foe) + (full_bonus if own == DICE_MAX else 0)
        if score > best_score:
            best, best_score = attack, score
    return best or EndTurn()


def _hard(position: Position) -> Move:
    """Choose the hard bot's move: the attack with the best expected value, if any is worthwhile.

    The value weighs the reinforcements that the attack would gain against the risk of a counterattack.
    """
    best, best_worth = None, 0
    view = _Analysis(position)
    for attack in rules.attacks(position):
        worth = view.expected_value(attack)
        if worth > best_worth:
            best, best_worth = attack, worth
    return best or EndTurn()


class _Analysis:
    """The hard bot's analysis of a position.

    Each player's connected groups of territories are computed once up front, so that scoring an attack is cheap.
    """

    def __init__(self, position: Position) -> None:
        self.position = position
        self.neighbours = position.land.neighbours
        self.region = [0] * position.size.territories
        self.length = [0]
        for seat in range(position.players):
            for region in rules.regions(position, seat):
                self.length.append(len(region))
                for territory in region:
                    self.region[territory] = len(self.length) - 1
        self.income = [rules.income(position, seat) for seat in range(position.players)]

    def expected_value(self, attack: Attack) -> int:
        """Return an attack's expected value, as an integer score.

        For scale, an attack that is sure to earn one extra die per turn gets 1,000,000 points for that gain.
        """
        position, seat = self.position, self.position.seat
        own, foe_dice = position.dice[attack.source], position.dice[attack.target]
        odds = chance(own, foe_dice)
        if odds < 3_500:
            return 0
        foe = position.owners[attack.target]
        joined = {self.region[t] for t in self.neighbours[attack.target] if position.owners[t] == seat}
        grown = max(0, 1 + sum(self.length[label] for label in joined) - self.income[seat])
        cut = self.length[self.region[attack.target]] == self.income[foe]
        gain = 40 + 100 * grown + (35 if cut else 0) + 12 * foe_dice
        if position.owners.count(foe) == 1:
            gain += 120
        if own == DICE_MAX:
            gain += 60  # the territory cannot hold more dice, so there is no reason to postpone the attack
        won = gain - self.exposure(attack.target, own - 1, {attack.source})
        lost = -12 * (own - 1)
        left_open = self.exposure(attack.source, 1, {attack.target}) - self.exposure(attack.source, own, set())
        return odds * won + (CERTAIN - odds) * lost - CERTAIN * max(0, left_open) // 2

    def exposure(self, territory: int, dice: int, without: set[int]) -> int:
        """Return a risk score for losing a territory to the adjacent enemy with the most dice.

        The score is the probability of losing the territory, multiplied by the cost of that loss. The more dice
        the territory holds, the higher the cost.

        Args:
            territory: The territory at risk.
            dice: The number of dice that the territory is assumed to hold.
            without: Adjacent territories that do not count as threats.
        """
        position = self.position
        foes = [
            position.dice[t]
            for t in self.neighbours[territory]
            if position.owners[t] != position.seat and t not in without
        ]
        if not foes:
            return 0
        return chance(max(foes), dice) * (35 + 6 * dice) // CERTAIN
