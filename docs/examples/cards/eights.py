"""The rules of a simplified Crazy Eights. They contain no drawing and no networking; see window.py.

Play a card that matches the suit or rank of the top card, or any eight. Otherwise, draw a card. The first player
with an empty hand wins.
"""

import random
from dataclasses import dataclass

from failover.rooms import Game, GameContext, InvalidMove, Player, RoomHost, move, timer

SUITS = ["hearts", "diamonds", "clubs", "spades"]
HAND_SIZE = 5
TURN_SECONDS = 20


@dataclass(frozen=True)
class Card:
    rank: int
    suit: str

    def fits(self, top: Card) -> bool:
        return self.rank in (8, top.rank) or self.suit == top.suit


@dataclass
class Table:
    hands: list[list[Card]]
    deck: list[Card]
    pile: list[Card]
    turn: int = 0


@dataclass
class Seen:
    """What one player sees. Every computer still stores the whole table, so a modified program could cheat."""

    hand: list[Card]
    hand_sizes: list[int]
    top: Card
    turn: int


class Eights(Game[Table]):
    id = "org.example.eights"
    min_players, max_players = 2, 4
    continue_after_s = 5

    def setup(self, ctx: GameContext) -> Table:
        deck = [Card(rank, suit) for suit in SUITS for rank in range(1, 14)]
        ctx.random.shuffle(deck)
        hands = [[deck.pop() for _ in range(HAND_SIZE)] for _ in ctx.players]
        top = deck.pop()
        ctx.start_timer(self.out_of_time, TURN_SECONDS)
        return Table(hands, deck, [top])

    def view(self, table: Table, player: Player) -> Seen:
        return Seen(table.hands[player.seat], [len(hand) for hand in table.hands], table.pile[-1], table.turn)

    @move
    def play(self, table: Table, ctx: GameContext, card: Card) -> None:
        self.check_turn(table, ctx)
        hand = table.hands[table.turn]
        if card not in hand or not card.fits(table.pile[-1]):
            raise InvalidMove("That card does not match the pile.")
        hand.remove(card)
        table.pile.append(card)
        if hand:
            self.next_turn(table, ctx)
        else:
            ctx.end(f"{ctx.player.name} wins!")

    @move
    def draw(self, table: Table, ctx: GameContext) -> None:
        self.check_turn(table, ctx)
        self.draw_and_pass(table, ctx)

    @timer
    def out_of_time(self, table: Table, ctx: GameContext) -> None:
        self.draw_and_pass(table, ctx)

    async def run_on_host(self, host: RoomHost[Table]) -> None:
        """Play for the bots, and for players who are disconnected or have left."""
        while True:
            await host.sleep(1)
            table = host.state
            player = host.players[table.turn]
            if player.is_bot or not player.is_connected:
                fitting = [card for card in table.hands[player.seat] if card.fits(table.pile[-1])]
                if fitting:
                    await host.send(player.seat, Eights.play, random.choice(fitting))
                else:
                    await host.send(player.seat, Eights.draw)

    def check_turn(self, table: Table, ctx: GameContext) -> None:
        if ctx.player.seat != table.turn:
            raise InvalidMove("It is not your turn.")

    def draw_and_pass(self, table: Table, ctx: GameContext) -> None:
        if not table.deck:
            table.deck, table.pile = table.pile[:-1], table.pile[-1:]
            ctx.random.shuffle(table.deck)
        if table.deck:
            table.hands[table.turn].append(table.deck.pop())
        self.next_turn(table, ctx)

    def next_turn(self, table: Table, ctx: GameContext) -> None:
        table.turn = (table.turn + 1) % len(table.hands)
        ctx.start_timer(self.out_of_time, TURN_SECONDS)
