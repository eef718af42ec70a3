"""Games whose annotations are evaluated lazily; `test_string_annotations.py` covers the other kind."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import pytest

from failover import UsageError
from failover.node.bootstrap import argument_checks
from failover.rooms import Game, LocalRoom, move, tick
from failover.rooms.game import has_actions

if TYPE_CHECKING:
    from failover import Context, Host
    from failover.rooms import GameContext, Player

NAMES = ["Ada", "Ben"]


@dataclass
class Table[Piece]:
    pieces: list[Piece] = field(default_factory=list)
    top: Card | None = None
    elapsed_s: float = 0.0


class Cards(Game[Table[int]]):
    id = "cards"

    def setup(self, ctx: GameContext) -> Table[int]:
        return Table()

    @move
    def play(self, state: Table[int], ctx, card: Card) -> Card:
        state.top = card
        return card


@dataclass
class Card:
    rank: int


def test_an_annotation_may_name_a_class_that_is_defined_later():
    room = LocalRoom(Cards, NAMES)
    assert room.send(0, Cards.play, Card(7)) == Card(7)
    assert room.state.top == Card(7)


async def test_a_state_machine_and_a_server_may_name_types_that_only_the_type_checker_imports():
    class Echo:
        def apply(self, command: bytes, context: Context) -> bytes:
            return command

        def view(self) -> None: ...

    async def serve(host: Host) -> None: ...

    async def serve_with_port(host: Host, port: int) -> None: ...

    argument_checks.check(Echo(), serve, "Ada", 0, [])
    with pytest.raises(UsageError, match=r"must be callable as serve\(host\)"):
        argument_checks.check(Echo(), serve_with_port, "Ada", 0, [])


def test_a_tick_may_name_a_type_that_only_the_type_checker_imports():
    class Ticking(Cards):
        @tick(10)
        def step(self, state: Table[int], ctx: GameContext, dt: float) -> None:
            state.elapsed_s += dt

    room = LocalRoom(Ticking, NAMES)
    room.advance(1.0)
    assert room.state.elapsed_s == pytest.approx(1.0, abs=0.11)


def test_actions_may_name_a_type_that_only_the_type_checker_imports():
    class Listed(Cards):
        def actions(self, view: Table[int], player: Player) -> list:
            return []

    assert has_actions(Listed)


def test_an_undefined_type_in_a_move_is_explained():
    class Unreadable(Cards):
        @move
        def skip(self, state: Table[int], ctx: GameContext) -> None: ...

    with pytest.raises(UsageError, match=r"cannot read the annotations of .*skip: name 'GameContext' is not"):
        LocalRoom(Unreadable, NAMES)
