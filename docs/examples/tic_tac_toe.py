"""Tic-tac-toe in the terminal. Each player runs `python tic_tac_toe.py`, and any further ones watch."""

from contextlib import suppress

from failover.rooms import Game, GameContext, InvalidMove, Room, StateChanged, move
from failover.ui.terminal import Overlay, start_screen

LINES = [(0, 1, 2), (3, 4, 5), (6, 7, 8), (0, 3, 6), (1, 4, 7), (2, 5, 8), (0, 4, 8), (2, 4, 6)]


class TicTacToe(Game[list[str]]):
    id = "org.example.tic-tac-toe"
    max_players, max_spectators = 2, 4
    continue_after_s = 5

    def setup(self, ctx: GameContext) -> list[str]:
        return list("123456789")

    @move
    def mark(self, board: list[str], ctx: GameContext, cell: str) -> None:
        if ctx.player.seat != board.count("X") - board.count("O"):
            raise InvalidMove("It is not your turn.")
        if not cell.isdigit() or cell not in board:
            raise InvalidMove("Type the number of a free cell.")
        board[board.index(cell)] = "XO"[ctx.player.seat]
        if any(board[a] == board[b] == board[c] for a, b, c in LINES):
            ctx.end(f"{ctx.player.name} wins.")
        elif board.count("X") == 5:
            ctx.end("It is a draw.")


def play(room: Room[list[str]]) -> None:
    overlay = Overlay(room, lobby="auto")
    while room.phase != "over" and not room.is_closed:
        for line in overlay.lines():
            room.send(TicTacToe.mark, line)
        for event in room.poll(timeout=0.1):
            if isinstance(event, StateChanged) and room.view:
                print("{} {} {}\n{} {} {}\n{} {} {}\n".format(*room.view))
    if room.result:
        print(room.result)


if __name__ == "__main__":
    with suppress(KeyboardInterrupt), start_screen(TicTacToe) as room:
        play(room)
