"""The rules of Hexhold: positions, moves, outcomes and text notation.

Positions are immutable, so applying a move returns a new position. This module does not read a clock or use the
network. All randomness comes from the `luck` module.

A territory can attack an adjacent enemy territory. Both territories roll all their dice, and the attacker wins
only with a strictly higher sum. At the end of a turn, the player gets one die for each territory in their largest
connected region.

The last player left on the map wins. If several players survive the final round, the player with the most
territories wins.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final

from demo_game.rules import luck
from demo_game.rules.coding import U8, U16
from demo_game.rules.land import STANDARD, Land, Size, grow

PLAYERS_MIN, PLAYERS_MAX = 2, 8
DICE_MAX = 8
STOCK_MAX = 32
ROUNDS_MAX = 99
ROUNDS_DEFAULT = 30

_COMPENSATION: Final[dict[tuple[str, int], int]] = {
    ("small", 2): 7,
    ("standard", 2): 12,
    ("small", 3): 2,
    ("standard", 3): 3,
    ("small", 4): 1,
    ("standard", 4): 1,
    ("large", 2): 8,
    ("ring", 2): 8,
    ("continents", 2): 9,
    ("islands", 2): 6,
    ("large", 3): 4,
    ("ring", 3): 1,
    ("continents", 3): 1,
    ("islands", 3): 1,
    ("large", 4): 1,
}
"""Extra starting dice that make up for moving later, by map type and number of players.

With a value of 1, the second seat gets one extra die, the third seat gets two, and so on. The values were measured
with `demo-game sim`; see docs/contributing/hexhold-design.md.
"""


class IllegalMove(ValueError):
    """The move is not allowed in this position. The message explains why and is shown to the player."""


@dataclass(frozen=True, slots=True)
class Attack:
    """A move that attacks the territory `target` from the territory `source`."""

    source: U8
    target: U8


@dataclass(frozen=True, slots=True)
class EndTurn:
    """A move that collects the player's reinforcements and passes the turn."""


Move = Attack | EndTurn


@dataclass(frozen=True, slots=True)
class Battle:
    """The result of one attack, including both sides' rolls."""

    seat: U8
    foe: U8
    source: U8
    target: U8
    attack: bytes
    """The attacker's roll: one byte from 1 to 6 per die."""
    defence: bytes
    captured: bool


@dataclass(frozen=True, slots=True)
class Outcome:
    """The winner of a game and the reason it ended."""

    winner: U8
    reason: str
    """Why the game ended.

    - `conquest`: All other players were eliminated.
    - `rounds`: The round limit was reached.
    - `surrender`: The other players gave up.
    """


@dataclass(frozen=True, slots=True)
class Position:
    """The complete state of a game between two moves.

    Invariants:

    - Every territory has an owner in `range(players)` and holds 1 to 8 dice.
    - The seat whose turn it is owns at least one territory.
    - Each seat has 0 to 32 dice in reserve (`stock`).
    - `round` is between 1 and `rounds`.
    """

    seed: bytes
    size: Size
    players: U8
    rounds: U8
    """The round limit: the game ends after this round."""
    owners: bytes
    """The seat that owns each territory."""
    dice: bytes
    """The number of dice on each territory."""
    stock: bytes
    """Each seat's reserve: reinforcement dice that did not fit on its territories."""
    turn: U16 = 0
    """Number of turns played so far. It is hashed into every dice roll, so each turn gets different rolls."""
    round: U8 = 1
    seat: U8 = 0
    """The seat whose turn it is."""
    attacks: U16 = 0
    """Number of attacks made in the current turn.

    The dice rolls are derived from this number, so that each attack in a turn gets a different roll.
    """
    outcome: Outcome | None = None

    @property
    def land(self) -> Land:
        """The map, which is generated from the seed."""
        return grow(self.seed, self.size)

    @property
    def seal(self) -> bytes:
        """A 4-byte hash that identifies the next attack's dice roll without revealing the numbers rolled."""
        return luck.seal(self.seed, self.turn, self.attacks)


def compensation(size: Size, players: int) -> int:
    """Return how many more starting dice each seat gets than the seat before it in the turn order.

    The extra dice offset the advantage of moving first.
    """
    return _COMPENSATION.get((size.name, players), 0)


def seating(seed: bytes, players: int) -> list[int]:
    """Return the turn order: a permutation of `range(players)` determined by the seed."""
    return luck.shuffled(list(range(players)), seed, "seating")


def deal(
    seed: bytes,
    players: int,
    size: Size = STANDARD,
    rounds: int = ROUNDS_DEFAULT,
    extra: int | None = None,
) -> Position:
    """Distribute territories and dice, and return the starting position.

    Args:
        seed: 32 bytes from `luck.seed_of`.
        players: Number of seats, from 2 to 8.
        size: The map type, one of `SIZES`.
        rounds: The round limit, from 1 to 99.
        extra: How many more starting dice each seat gets than the seat before it. None selects the standard value
            from `compensation`. Other values are for measuring game balance.
    """
    assert PLAYERS_MIN <= players <= PLAYERS_MAX and 1 <= rounds <= ROUNDS_MAX, (
        "the caller must validate players and rounds"
    )
    extra = compensation(size, players) if extra is None else extra
    order = luck.shuffled(list(range(size.territories)), seed, "deal")
    leftovers = size.territories % players
    owners = bytearray(size.territories)
    for place, territory in enumerate(order):
        dealt = place < size.territories - leftovers
        owners[territory] = place % players if dealt else players - size.territories + place
    dice = bytearray(b"\x01" * size.territories)
    draws = luck.Draws(seed, "dice")
    for seat in range(players):
        for _ in range(2 * (size.territories // players) + extra * seat):
            room = [t for t in range(size.territories) if owners[t] == seat and dice[t] < DICE_MAX]
            if room:
                dice[room[draws.below(len(room))]] += 1
    return Position(seed, size, players, rounds, bytes(owners), bytes(dice), bytes(players))


def why_illegal(position: Position, move: Move) -> str | None:
    """Return the reason why a move is illegal, worded for the player, or None if the move is legal."""
    if position.outcome is not None:
        return "the game is over"
    if isinstance(move, EndTurn):
        return None
    count = position.size.territories
    if not (0 <= move.source < count and 0 <= move.target < count):
        return "there is no such territory"
    if position.owners[move.source] != position.seat:
        return "attack from one of your own territories"
    if position.owners[move.target] == position.seat:
        return "you already own that territory"
    if position.dice[move.source] < 2:
        return "an attack needs at least two dice"
    if move.target not in position.land.neighbours[move.source]:
        return "those territories are not adjacent"
    return None


def attacks(position: Position) -> Iterator[Attack]:
    """Yield every legal attack, ordered by source and then by target."""
    if position.outcome is not None:
        return
    neighbours, owners, dice, seat = position.land.neighbours, position.owners, position.dice, position.seat
    for source, owner in enumerate(owners):
        if owner == seat and dice[source] > 1:
            for target in neighbours[source]:
                if owners[target] != seat:
                    yield Attack(source, target)


def play(position: Position, move: Move) -> tuple[Position, Battle | None]:
    """Apply a move. Return the new position and the battle, which is None unless the move is an attack.

    Raises:
        IllegalMove: If the move is not allowed in this position.
    """
    if reason := why_illegal(position, move):
        raise IllegalMove(reason)
    if isinstance(move, Attack):
        return _attack(position, move)
    return _end_turn(position), None


def _attack(position: Position, move: Attack) -> tuple[Position, Battle]:
    """Roll the dice for an attack, and return the new position and the battle.

    One die stays on the attacking territory. The other attacking dice move to the target if the attack succeeds,
    and are lost if it fails.
    """
    key = (position.turn, position.attacks)
    attack = luck.roll(position.seed, "attack", *key, position.dice[move.source])
    defence = luck.roll(position.seed, "defence", *key, position.dice[move.target])
    captured = sum(attack) > sum(defence)
    foe = position.owners[move.target]
    owners, dice = bytearray(position.owners), bytearray(position.dice)
    if captured:
        owners[move.target] = position.seat
        dice[move.target] = dice[move.source] - 1
    dice[move.source] = 1
    battle = Battle(position.seat, foe, move.source, move.target, attack, defence, captured)
    alone = captured and owners.count(position.seat) == len(owners)
    outcome = Outcome(position.seat, "conquest") if alone else None
    after = replace(
        position, owners=bytes(owners), dice=bytes(dice), attacks=position.attacks + 1, outcome=outcome
    )
    return after, battle


def _end_turn(position: Position) -> Position:
    """Place reinforcements and pass the turn to the next surviving seat.

    A new round starts when the turn passes from the last seat back to the first.
    """
    dice, stock = reinforced(position)
    seat, round_ = position.seat, position.round
    while True:
        seat += 1
        if seat == position.players:
            seat, round_ = 0, round_ + 1
        if position.owners.count(seat):
            break
    after = replace(position, dice=dice, stock=stock, turn=position.turn + 1, attacks=0)
    if round_ > position.rounds:
        return replace(after, outcome=Outcome(ranking(after)[0], "rounds"))
    return replace(after, seat=seat, round=round_)


def reinforced(position: Position) -> tuple[bytes, bytes]:
    """Give the current seat its reinforcements, and return the position's new `dice` and `stock`.

    Each die goes to a random territory of the seat that has fewer than 8 dice. Dice that do not fit stay in the
    seat's reserve, `stock`.
    """
    seat = position.seat
    dice, stock = bytearray(position.dice), bytearray(position.stock)
    stock[seat] = min(STOCK_MAX, stock[seat] + income(position, seat))
    room = [t for t, owner in enumerate(position.owners) if owner == seat and dice[t] < DICE_MAX]
    k = 0
    while stock[seat] and room:
        place = room[luck.below(len(room), position.seed, "place", position.turn, k)]
        dice[place] += 1
        stock[seat] -= 1
        k += 1
        if dice[place] == DICE_MAX:
            room.remove(place)
    return bytes(dice), bytes(stock)


def income(position: Position, seat: int) -> int:
    """Return how many dice a seat earns per turn: one per territory in its largest connected region."""
    return max((len(region) for region in regions(position, seat)), default=0)


def regions(position: Position, seat: int) -> list[list[int]]:
    """Return a seat's connected regions as lists of territories, found by flood fill."""
    neighbours = position.land.neighbours
    left = {territory for territory, owner in enumerate(position.owners) if owner == seat}
    found = []
    for start in sorted(left):
        if start not in left:
            continue
        left.discard(start)
        region = [start]
        for territory in region:  # breadth-first search: the list grows during iteration
            for other in neighbours[territory]:
                if other in left:
                    left.discard(other)
                    region.append(other)
        found.append(region)
    return found


def ranking(position: Position) -> list[int]:
    """Return the seats from best to worst, ranked by their number of territories.

    A tie goes to the seat with more dice, and then to the seat that is later in the turn order.
    """

    def worth(seat: int) -> tuple[int, int, int]:
        dice = sum(d for d, owner in zip(position.dice, position.owners, strict=True) if owner == seat)
        return position.owners.count(seat), dice, seat

    return sorted(range(position.players), key=worth, reverse=True)


# --- text notation ------------------------------------------------------------


def territory_name(territory: int) -> str:
    """Return a territory's display name: A1 to A8, then B1 to B8, and so on."""
    return f"{chr(ord('A') + territory // 8)}{territory % 8 + 1}"


def move_text(move: Move) -> str:
    """Format a move in text notation: `B3xC1` for an attack, or `end` to end the turn."""
    if isinstance(move, EndTurn):
        return "end"
    return f"{territory_name(move.source)}x{territory_name(move.target)}"


def parse_move(text: str) -> Move:
    """Parse a move in the notation of `move_text`. Raises ValueError if the text is not a move."""
    if text == "end":
        return EndTurn()
    match = re.fullmatch(r"([A-H])([1-8])x([A-H])([1-8])", text)
    if match is None:
        raise ValueError(f"invalid move {text[:20]!r}: expected an attack such as B3xC1, or 'end'")
    rows, places = match.group(1, 3), match.group(2, 4)
    source, target = (8 * (ord(r) - ord("A")) + int(p) - 1 for r, p in zip(rows, places, strict=True))
    return Attack(source, target)


def position_text(position: Position) -> str:
    """Format a position as one line: map, seed, round limit, territories, reserves, turn and outcome."""
    land = "".join(f"{chr(97 + o)}{d}" for o, d in zip(position.owners, position.dice, strict=True))
    stock = ",".join(map(str, position.stock))
    where = f"{position.turn}.{position.attacks} {position.round} {chr(97 + position.seat)}"
    end = f" {chr(97 + position.outcome.winner)} {position.outcome.reason}" if position.outcome else ""
    head = f"{position.size.name} {position.seed.hex()} {position.rounds}"
    return f"{head} {land} {stock} {where}{end}"


def check(position: Position) -> None:
    """Raise ValueError if a position violates an invariant. Used for untrusted positions and in tests."""
    players = position.players
    fair = (
        PLAYERS_MIN <= players <= PLAYERS_MAX,
        len(position.seed) == luck.SEED_SIZE,
        len(position.owners) == len(position.dice) == position.size.territories,
        len(position.stock) == players and max(position.stock) <= STOCK_MAX,
        max(position.owners) < players and position.seat < players,
        all(1 <= dice <= DICE_MAX for dice in position.dice),
        1 <= position.round <= position.rounds <= ROUNDS_MAX,
        position.outcome is not None or position.owners.count(position.seat) > 0,
        position.outcome is None or position.outcome.winner < players,
    )
    if not all(fair):
        raise ValueError("the position cannot occur in a real game")
