"""The rules of a race for coins. See window.py for the movement and the drawing.

The game uses all three kinds of data in a room:

- The state holds the coins and the scores, which must survive a host migration. Only moves change it.
- Live values carry the players' positions. They are never stored, and the next one replaces any that is lost.
- Events announce the pickups, so that every window can animate them.
"""

from dataclasses import dataclass, field

from failover.rooms import Game, GameContext, move, timer

WIDTH, HEIGHT = 800, 500
COINS = 8
ROUND_SECONDS = 45


@dataclass(frozen=True)
class Position:
    x: float
    y: float


@dataclass(frozen=True)
class Coin:
    position: Position
    value: int


@dataclass(frozen=True)
class Pickup:
    seat: int
    coin: Coin


@dataclass
class Round:
    scores: dict[int, int]  # by seat
    coins: dict[int, Coin] = field(default_factory=dict)  # by a number that is never reused within the round
    dropped: int = 0


class Coins(Game[Round]):
    id = "org.example.coins"
    min_players, max_players = 1, 6
    join_in_progress = True
    live_type = Position
    event_type = Pickup

    def setup(self, ctx: GameContext) -> Round:
        state = Round({player.seat: 0 for player in ctx.players})
        for _ in range(COINS):
            self.drop_coin(state, ctx)
        ctx.start_timer(self.end_round, ROUND_SECONDS)
        return state

    def on_join(self, state: Round, ctx: GameContext) -> None:
        state.scores[ctx.player.seat] = 0

    @move
    def take(self, state: Round, ctx: GameContext, number: int) -> None:
        """Give a coin to the first player who claims it. The rules trust that the player has reached it."""
        if coin := state.coins.pop(number, None):
            state.scores[ctx.player.seat] += coin.value
            ctx.emit(Pickup(ctx.player.seat, coin))
            self.drop_coin(state, ctx)

    @timer
    def end_round(self, state: Round, ctx: GameContext) -> None:
        best = max(state.scores.values())
        winners = [player.name for player in ctx.players if state.scores[player.seat] == best]
        ctx.end(f"{winners[0]} wins with {best}!" if len(winners) == 1 else f"A tie at {best}!")

    def drop_coin(self, state: Round, ctx: GameContext) -> None:
        position = Position(ctx.random.randint(30, WIDTH - 30), ctx.random.randint(30, HEIGHT - 30))
        state.coins[state.dropped] = Coin(position, 5 if ctx.random.random() < 0.15 else 1)
        state.dropped += 1
