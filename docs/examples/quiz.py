"""A terminal quiz built on asyncio. Type an answer and press Enter; the first correct answer scores a point.

Each player runs `python quiz.py`, and can join even in the middle of the quiz.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field

from failover.rooms import Game, GameContext, InvalidMove, Room, StateChanged, move, timer
from failover.ui.terminal import Overlay, start_screen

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


async def send_answers(room: Room[Board], overlay: Overlay) -> None:
    while (line := await overlay.read_line()) is not None:
        if room.view:
            room.send(Quiz.answer, room.view.question, line)


async def play(room: Room[Board]) -> None:
    sender = asyncio.create_task(send_answers(room, Overlay(room, lobby="auto")))
    async for event in room.events():
        if room.phase == "over":
            print("Final score:", room.result)
            break
        if isinstance(event, StateChanged) and room.view:
            seconds = room.time_left(Quiz.next_question) or 0
            print(room.view.points, QUESTIONS[room.view.question][0], f"({seconds:.0f} s left)")
    sender.cancel()


if __name__ == "__main__":
    with suppress(KeyboardInterrupt), start_screen(Quiz) as room:
        asyncio.run(play(room))
