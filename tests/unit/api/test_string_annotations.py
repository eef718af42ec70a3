"""Games whose annotations are strings, because their files have `from __future__ import annotations`."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple, NotRequired, TypedDict

import pytest

from failover.rooms import Game, GameContext, InvalidMove, LocalRoom, move

NAMES = ["Ada", "Ben"]


@dataclass
class Table[Piece]:
    SIZE: ClassVar[int] = 8
    pieces: list[Piece] = field(default_factory=list)
    top: Card | None = None
    bids: dict[str, Bid] = field(default_factory=dict)


class Bid(TypedDict):
    amount: int
    suit: NotRequired[Suit]


class Card(NamedTuple):
    rank: int
    suit: Suit


class Suit(enum.Enum):
    CLUBS = 1
    HEARTS = 2


class Cards(Game[Table[Card]]):
    id = "cards"

    def setup(self, ctx: GameContext) -> Table[Card]:
        return Table()

    @move
    def play(self, state: Table[Card], ctx: GameContext, card: Card, bid: Bid) -> Suit:
        state.pieces.append(card)
        state.top = card
        state.bids[ctx.player.name] = bid
        return card.suit


class CardsWithObjects(Cards):
    state_types = (Table, Card, Suit)


@pytest.mark.parametrize("game", [Cards, CardsWithObjects])
def test_the_state_and_the_arguments_keep_their_types(game):
    room = LocalRoom(game, NAMES)
    card = Card(7, Suit.HEARTS)
    assert room.send(0, Cards.play, card, {"amount": 3}) is Suit.HEARTS
    assert room.state == Table([card], card, {"Ada": {"amount": 3}})
    assert type(room.state.pieces[0]) is Card


def test_a_required_key_is_enforced():
    with pytest.raises(InvalidMove, match="amount"):
        LocalRoom(Cards, NAMES).send(0, Cards.play, Card(7, Suit.HEARTS), {"suit": Suit.CLUBS})
