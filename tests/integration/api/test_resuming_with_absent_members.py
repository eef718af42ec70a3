"""Tests which members must return to resume a game that a group of friends plays on separate evenings."""

import random
from collections import Counter
from itertools import combinations, permutations
from typing import Any

import pytest
import trio

import failover
from failover.net.addresses import Address
from failover.state.cluster_info import MEMBERS_MAX
from failover.storage.memory import MemoryStorage
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import Player, World, host_of, settled

ANY_TWO = failover.Settings(timing=failover.Timing(voters_kept=3))
BEGINS_WITHIN_S = 5.0


class Friends:
    """A group of players with one storage each, and the list of all commands committed so far."""

    def __init__(self, world: World, settings: failover.Settings) -> None:
        self.world = world
        self.settings = settings
        self.storages: dict[str, MemoryStorage] = {}
        self.places: dict[str, Address] = {}
        self.here: dict[str, Player] = {}
        self.accepted: list[bytes] = []

    async def come(self, name: str, **options: Any) -> Player:
        """Open a player's member: resume from its storage if it has one, and otherwise join or create the
        cluster.
        """
        if name not in self.storages:
            self.storages[name] = MemoryStorage()
            ticket = await next(iter(self.here.values())).member.invite() if self.here else None
            options |= {"ticket": ticket, "create": ticket is None}
        self.here[name] = await self.world.open(
            name=name, at=self.places.get(name), storage=self.storages[name], settings=self.settings, **options
        )
        self.places[name] = self.here[name].address
        return self.here[name]

    async def play(self, what: str) -> None:
        """Commit one command from each running member."""
        for name, player in self.here.items():
            move = f"{what}: {name}".encode()
            await player.member.request(move)
            self.accepted.append(move)

    async def check(self) -> None:
        """Assert that every running member has applied each committed command exactly once."""
        for player in self.here.values():
            await player.member.read_barrier()
            assert Counter(player.member.state) == Counter(self.accepted)

    async def go(self, *names: str) -> None:
        """Close these members, one after another."""
        for name in names:
            await self.here.pop(name).close()

    async def crash(self, name: str) -> None:
        """Close a member without letting its final messages reach the others."""
        player = self.here.pop(name)
        self.world.air.lose(player.address)
        await player.close()

    async def has_host(self) -> bool:
        """Return whether a host is elected within `BEGINS_WITHIN_S`."""
        with trio.move_on_after(BEGINS_WITHIN_S):
            await until(lambda: host_of(list(self.here.values())))
        return host_of(list(self.here.values())) is not None

    def voters(self) -> set[str]:
        """Return the names of the voters, according to a running member."""
        status = next(iter(self.here.values())).member.status()
        return {info.name for info in status.members if info.kind == "voter"}


async def first_evening(world: World, settings: failover.Settings, order: tuple[str, ...]) -> Friends:
    """Let three members play, then close those named in `order`, one after another."""
    friends = Friends(world, settings)
    for name in "abc":
        await friends.come(name)
        await until(lambda: host_of(list(friends.here.values())))
    await until(lambda: len(friends.voters()) == 3)
    await settled(list(friends.here.values()))
    await friends.play("first")
    for name in order:
        await friends.go(name)
        await trio.sleep(5.0)
    return friends


@pytest.mark.parametrize("order", [tuple("abc"), *long(*list(permutations("abc"))[1:])])
async def test_with_three_voters_kept_any_two_can_resume_whichever_closed_last(world, order):
    for pair in combinations("abc", 2):
        friends = await first_evening(world, ANY_TWO, order)
        for name in pair:
            await friends.come(name)
        assert await friends.has_host(), f"{pair} cannot play: {order[-1]} closed last"
        await friends.play("second")
        await friends.check()
        await friends.go(*pair)


async def test_by_default_the_last_member_continues_alone_and_the_others_wait_for_it(world):
    friends = await first_evening(world, failover.Settings(), ("a", "b"))
    await friends.play("c alone")
    await friends.go("c")
    await friends.come("a")
    await friends.come("b")
    assert not await friends.has_host()
    assert [lost.missing for lost in friends.here["b"].events(failover.QuorumLost)] == [("c",)]
    await friends.come("c")
    assert await friends.has_host()
    await friends.play("second")
    await friends.go("a", "b", "c")


@pytest.mark.parametrize("returning", ["a", "b", "ab"])
async def test_the_counts_and_names_of_a_lost_quorum_agree_after_a_restart(world, returning, caplog):
    friends = await first_evening(world, failover.Settings(), ("a", "b", "c"))
    with caplog.at_level("INFO", "failover.events"):
        for name in returning:
            await friends.come(name)
        assert not await friends.has_host()
    for player in friends.here.values():
        [lost] = player.events(failover.QuorumLost)
        assert "c" in lost.missing
        assert lost.reachable + len(lost.missing) == lost.voters >= 2 * lost.reachable
        assert f"{lost.reachable} of {lost.voters} voters are reachable; missing: " in caplog.text
    await friends.go(*returning)


@pytest.mark.parametrize("evenings", [2, *long(4, 12, 40)])
async def test_a_game_survives_many_sessions_with_crashes_lost_storages_and_visitors(world, evenings):
    dice, friends, names = random.Random(evenings), Friends(world, ANY_TWO), list("abcdef")
    needed = set()  # the voters at the end of the last evening; a majority of them must return
    for evening in range(evenings):
        coming = dice.sample(names, dice.randint(2, 6))
        while needed and len(needed & set(coming)) <= len(needed) // 2:
            coming = dice.sample(names, dice.randint(2, 6))
        # A player that has no storage file needs a ticket from a running member.
        coming.sort(key=lambda name: name not in needed)
        for count, name in enumerate(coming, 1):
            await friends.come(name)
            if count > len(needed) // 2:
                assert await friends.has_host(), f"evening {evening}: {coming[:count]}; needed: {needed}"
        await friends.play(f"evening {evening}")
        await friends.come(f"visitor {evening}")
        await trio.sleep(1.5)  # the visitor may become a voter meanwhile
        crashed = coming.pop(dice.randrange(len(coming))) if len(coming) > 2 and dice.random() < 0.4 else None
        if crashed is not None:
            await friends.crash(crashed)
            assert await friends.has_host()
        await friends.play(f"evening {evening}, later")
        await friends.go(f"visitor {evening}")
        await trio.sleep(1.0)
        status = next(iter(friends.here.values())).member.status()
        assert len(status.members) <= MEMBERS_MAX
        await friends.check()
        dice.shuffle(coming)
        for name in coming:
            needed = friends.voters()
            await friends.go(name)
            await trio.sleep(dice.uniform(0.0, 1.0))
        if crashed is not None and dice.random() < 0.5 and crashed not in needed:
            del friends.storages[crashed]  # the player gets a new laptop
