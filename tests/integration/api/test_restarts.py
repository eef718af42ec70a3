"""Tests restarts without a ticket: alone, all at once, in any order, at new addresses, and after a long
absence.
"""

from itertools import permutations

import pytest
import trio

import failover
from failover.storage.memory import MemoryStorage
from tests.support.tiers import long, long_after
from tests.support.waiting import until
from tests.support.world import Player, World, settled, voters

SOON = failover.Settings(timing=failover.Timing(snapshot_entries=16, kept_entries=8))
AWAY_S = 60.0
"""Long enough for an absent member to lose its vote and for the log entries that it needs to be compacted."""


class Game:
    """A cluster whose members keep their storages across restarts."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.storages: list[MemoryStorage] = []
        self.players: list[Player] = []

    async def begin(self, size: int) -> None:
        """Create a cluster of `size` members, and commit one command from each."""
        for number in range(size):
            ticket = await self.players[0].member.invite() if number else None
            self.storages.append(MemoryStorage())
            self.players.append(
                await self._world.open(
                    create=not number, ticket=ticket, name=str(number), storage=self.storages[-1], settings=SOON
                )
            )
            await until(lambda: self.players[0].member.is_host)
        await until(lambda: voters(self.players[0]) == size)
        await self.accept("at first")

    async def accept(self, what: str) -> None:
        """Wait for the cluster to settle, then commit one command from each member."""
        await settled(self.players)
        for player in self.players:
            await player.member.request(f"{what} {player.member.status().name}".encode())
        await settled(self.players)

    async def close(self, *numbers: int) -> None:
        """Close these members, in order."""
        for number in numbers:
            await self.players[number].close()

    async def resume(self, *numbers: int, elsewhere: bool = False) -> None:
        """Restart these members in order, without a ticket, at new addresses if `elsewhere` is set."""
        for number in numbers:
            address = None if elsewhere else self.players[number].address
            self.players[number] = await self._world.open(
                name=str(number), storage=self.storages[number], at=address, settings=SOON
            )

    def check(self, *rounds: str) -> None:
        """Assert that every member has applied each committed command once, in the same order."""
        names = [str(number) for number in range(len(self.players))]
        expected = [f"{what} {name}".encode() for what in rounds for name in names]
        for player in self.players:
            assert player.machine.commands == expected


@pytest.fixture
async def game(world):
    return Game(world)


async def test_a_lone_member_resumes_with_its_state(game):
    await game.begin(1)
    await game.close(0)
    await game.resume(0)
    await game.accept("again")
    game.check("at first", "again")


@pytest.mark.parametrize("closing", [(0, 1, 2), *long(*list(permutations(range(3)))[1:])])
@pytest.mark.parametrize("opening", long_after(2, permutations((2, 1, 0))))
async def test_three_members_restart_in_any_order(game, closing, opening):
    await game.begin(3)
    await game.close(*closing)
    await game.resume(*opening)
    await game.accept("again")
    game.check("at first", "again")


@pytest.mark.parametrize("size", long_after(2, [3, 2, 5]))
async def test_all_members_close_and_restart_at_once(game, size):
    await game.begin(size)
    async with trio.open_nursery() as nursery:
        for number in range(size):
            nursery.start_soon(game.close, number)
    async with trio.open_nursery() as nursery:
        for number in range(size):
            nursery.start_soon(game.resume, number)
    await game.accept("again")
    game.check("at first", "again")


async def test_a_rolling_restart_can_move_every_member_to_a_new_address(game):
    await game.begin(3)
    before = {player.address for player in game.players}
    for number in (0, 1, 2):
        await game.close(number)
        await game.resume(number, elsewhere=True)
        await game.accept(f"round {number}")
    assert before.isdisjoint({player.address for player in game.players})
    game.check("at first", "round 0", "round 1", "round 2")


async def test_a_full_restart_works_if_one_member_keeps_its_address(game):
    await game.begin(3)
    await game.close(0, 1, 2)
    await game.resume(0, elsewhere=True)
    await game.resume(1)
    await game.resume(2, elsewhere=True)
    await game.accept("again")
    game.check("at first", "again")


async def test_a_long_absent_member_catches_up_from_a_snapshot(game):
    await game.begin(3)
    missing = game.storages[2].load().entries[-1].index
    await game.close(2)
    for _ in range(24):
        await trio.sleep(AWAY_S / 24)
        for number in range(5):
            await game.players[1].member.request(b"later %d" % number)
    await until(lambda: game.storages[0].load().entries[0].index > missing + 1)
    await game.resume(2)
    own = game.players[2].machine.restored  # 1 if the member had stored a snapshot before it closed
    await settled(game.players)
    assert game.players[2].machine.restored == own + 1, "the member must catch up from a snapshot"
    assert game.players[2].machine.commands == game.players[0].machine.commands
