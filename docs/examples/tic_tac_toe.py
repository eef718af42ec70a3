"""Tic-tac-toe in the terminal. Run `python tic_tac_toe.py Ada`, and then `python tic_tac_toe.py Ben CODE`."""

import sys
import threading

from failover.rooms import (
    FailoverError,
    Game,
    GameContext,
    InvalidMove,
    Paused,
    Room,
    Split,
    StateChanged,
    create_room,
    join_room,
    move,
)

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


def read_moves(room: Room[list[str]]) -> None:
    for line in sys.stdin:
        text = line.strip().lower()
        if (prompt := room.prompt) and (choice := prompt.find(text)):
            choice.choose()
        else:
            room.send(TicTacToe.mark, text)


def main(name: str, code: str = "") -> None:
    with join_room(TicTacToe, code, name=name) if code else create_room(TicTacToe, name=name) as room:
        print("Room code:", room.code)
        room.ready()
        threading.Thread(target=read_moves, args=[room], daemon=True).start()
        while room.phase != "over" and not room.is_closed:
            for event in room.poll(timeout=1):
                if isinstance(event, Paused | Split):
                    print(room.prompt or event)
                elif not isinstance(event, StateChanged):
                    print(event)
                elif room.view:
                    print("Host:", room.host_name or "none")
                    print("{} {} {}\n{} {} {}\n{} {} {}\n".format(*room.view))
        print(room.result)


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit("Usage: python tic_tac_toe.py NAME [CODE]")
    try:
        main(*sys.argv[1:])
    except (FailoverError, KeyboardInterrupt) as error:  # such as a mistyped code
        sys.exit(str(error) or "Stopped.")
