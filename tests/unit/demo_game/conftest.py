"""Fixtures that apply commands directly to a game table, with no network and a clock that the test controls."""

from collections.abc import Callable
from dataclasses import dataclass, field

import pytest

from demo_game.play.host_function import bot_move
from demo_game.rules import luck
from demo_game.rules.bots import Skill
from demo_game.table.commands import (
    Accepted,
    Command,
    HostChanged,
    Join,
    Option,
    Order,
    Ready,
    Refused,
    Reply,
    Reveal,
    Start,
)
from demo_game.table.commands import SetOption as Set
from demo_game.table.machine import apply_order
from demo_game.table.table import Phase, Table

MEMBERS = tuple(bytes([number]) * 32 for number in range(1, 9))


@dataclass
class Room:
    """A game table and the current cluster time, with helpers for applying commands."""

    table: Table = field(default_factory=Table)
    now_ms: int = 1_000
    members: tuple[bytes, ...] = MEMBERS

    def ask(self, command: Command, who: int | None = None, number: int = 0) -> Reply:
        """Apply a command from the member at index `who`, or from the host if `who` is None, and return the
        reply.
        """
        sender = None if who is None else self.members[who]
        self.table, reply = apply_order(self.table, Order(command, number), sender, self.now_ms)
        return reply

    def do(self, command: Command, who: int | None = None, number: int = 0) -> Accepted:
        """Apply a command and assert that it is accepted."""
        reply = self.ask(command, who, number)
        assert isinstance(reply, Accepted), reply
        return reply

    def refused(self, command: Command, who: int | None = None, number: int = 0) -> str:
        """Apply a command, assert that it is refused and changes nothing, and return the reason."""
        before = self.table
        reply = self.ask(command, who, number)
        assert isinstance(reply, Refused), reply
        assert self.table is before
        return reply.reason

    def gather(self, people: int, **options: int) -> None:
        """Seat `people` players, set the game options and mark all players as ready."""
        self.do(HostChanged(self.members[0]))
        for who in range(people):
            self.do(Join(f"Player {who}"), who)
        for name, value in options.items():
            self.do(Set(Option[name.upper()], value), 0)
        for who in range(people):
            self.ready(who)

    def ready(self, who: int) -> None:
        self.do(Ready(luck.nonce_hash(bytes([who]) * 16, self.members[who], 0)), who)

    def deal(self, people: int, **options: int) -> None:
        """Seat `people` players and start a game."""
        self.gather(people, **options)
        self.begin(people)

    def begin(self, people: int) -> None:
        self.do(Start(), 0)
        for who in range(people):
            self.do(Reveal(bytes([who]) * 16), who)
        assert self.table.phase is Phase.PLAY

    def on_turn(self) -> int:
        """Return the member index of the player whose turn it is."""
        seat = self.table.on_turn
        assert seat is not None
        return self.members.index(seat.member)

    def play(self, moves: int, skill: Skill = Skill.HARD) -> None:
        """Play `moves` moves as a bot of the given skill would, stopping early if the game ends."""
        for _ in range(moves):
            if self.table.phase is not Phase.PLAY:
                return
            self.now_ms += 10
            self.do(bot_move(self.table, skill), self.on_turn())


@pytest.fixture
def room() -> Room:
    return Room()


@pytest.fixture
def new_room() -> Callable[[], Room]:
    return Room
