"""A terminal quiz built on asyncio. Type an answer and press Enter; the first correct answer scores a point.

python quiz.py Ada          creates a room and prints its code
python quiz.py Ben CODE     joins, even in the middle of the quiz
"""

import asyncio
import sys
import threading
from dataclasses import dataclass, field

from failover.rooms import (
    FailoverError,
    Game,
    GameContext,
    InvalidMove,
    Paused,
    Room,
    Split,
    StateChanged,
    move,
    open_room,
    timer,
)

SECONDS_PER_QUESTION = 30
QUESTIONS = [
    ("What is 7 * 8?", "56"),
    ("Which planet is the largest?", "jupiter"),
    ("How many bits are in a byte?", "8"),
    ("What is the capital of Peru?", "lima"),
    ("Which metal is liquid at room temperature?", "mercury"),
]


@dataclass
class Board:
    question: int = 0
    points: dict[str, int] = field(default_factory=dict)


class Quiz(Game[Board]):
    id = "org.example.quiz"
    min_players = 1
    join_in_progress = True
    continue_after_s = 5

    def setup(self, ctx: GameContext) -> Board:
        ctx.start_timer(self.next_question, SECONDS_PER_QUESTION)
        return Board()

    @move
    def answer(self, board: Board, ctx: GameContext, question: int, text: str) -> None:
        if question != board.question:
            raise InvalidMove("Too late.")
        if text.strip().casefold() != QUESTIONS[question][1]:
            raise InvalidMove("No.")
        board.points[ctx.player.name] = board.points.get(ctx.player.name, 0) + 1
        self.next_question(board, ctx)

    @timer
    def next_question(self, board: Board, ctx: GameContext) -> None:
        """Move on. The timer is part of the replicated state, so it keeps running when the host changes."""
        if board.question + 1 == len(QUESTIONS):
            ctx.end(board.points)
        else:
            board.question += 1
            ctx.start_timer(self.next_question, SECONDS_PER_QUESTION)


def read_answers(room: Room[Board]) -> None:
    for line in sys.stdin:
        text = line.strip().lower()
        if (prompt := room.prompt) and (choice := prompt.find(text)):
            choice.choose()
        elif room.view:
            room.send(Quiz.answer, room.view.question, text)


async def main(name: str, code: str | None = None) -> None:
    async with open_room(Quiz, code, name=name) as room:
        print("Room code:", room.code)
        if room.phase == "lobby":
            await room.ready()
        threading.Thread(target=read_answers, args=[room], daemon=True).start()
        async for event in room.events():
            if room.phase == "over":
                print("Final score:", room.result)
                break
            if isinstance(event, Paused | Split):
                print(room.prompt or event)
            elif not isinstance(event, StateChanged):
                print(event)
            elif room.view:
                seconds = room.time_left(Quiz.next_question) or 0
                status = f"({seconds:.0f} s left) Host: {room.host_name or 'none'}"
                print(room.view.points, QUESTIONS[room.view.question][0], status)


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit("Usage: python quiz.py NAME [CODE]")
    try:
        asyncio.run(main(*sys.argv[1:]))
    except (FailoverError, KeyboardInterrupt) as error:  # such as a mistyped code
        sys.exit(str(error) or "Stopped.")
