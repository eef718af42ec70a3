"""Games for the built-in page: one from the examples, and one that uses every kind of input."""

import runpy
from dataclasses import dataclass, field
from typing import Any, Literal

from failover.rooms import Game, InvalidMove, action, lobby_move, move
from tests.support.paths import ROOT

_cards = runpy.run_path(str(ROOT / "docs/examples/cards/eights.py"), run_name=__name__)


class Eights(_cards["Eights"]):
    guests = True

    def actions(self, table, player):
        if player.seat != table.turn:
            return []
        fitting = [card for card in table.hands[player.seat] if card.fits(table.pile[-1])]
        return [*(action(Eights.play, card=card) for card in fitting), action(Eights.draw)]


@dataclass
class Options:
    theme: str = "animals"
    is_timed: bool = False
    wins: dict[bytes, int] = field(default_factory=dict)


@dataclass
class Board:
    grid: list[list[str]]
    note: Any = None


@dataclass
class Wrote:
    player: bytes
    word: str


class Words(Game[Board]):
    """The players fill a grid with words. The word "end" wins."""

    id = "org.example.words"
    guests = True
    min_players, max_players, max_spectators = 2, 3, 1
    lobby_type = Options
    event_type = Wrote | str

    @lobby_move
    def set_options(self, lobby, ctx, theme: Literal["animals", "food"], is_timed: bool):
        lobby.theme, lobby.is_timed = theme, is_timed

    def setup(self, ctx):
        return Board([[""] * 3 for _ in range(3)])

    def actions(self, board, player):
        return [] if board.note == "wait" else [action(Words.write, cell=range(1, 10)), action(Words.knock)]

    @move
    def write(self, board, ctx, word: str, cell: int):
        row, column = divmod(cell - 1, 3)
        if board.grid[row][column]:
            raise InvalidMove("That cell is taken.")
        board.grid[row][column] = word
        ctx.emit(Wrote(ctx.player.id, word))
        if word == "end":
            ctx.lobby.wins[ctx.player.id] = ctx.lobby.wins.get(ctx.player.id, 0) + 1
            ctx.end(f"{ctx.player.name} wins!")
        return f"You wrote {word}."

    @move
    def knock(self, board, ctx):
        ctx.emit(f"{ctx.player.name} knocked.")

    @move
    def set_note(self, board, ctx, note: Any):
        board.note = note

    async def run_on_host(self, host):
        """Defining this method gives the game bots. They never move."""
