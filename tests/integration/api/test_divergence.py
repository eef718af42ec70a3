"""Tests divergence detection, and that an exception in a state machine stops only its own member."""

import logging
from collections.abc import Iterator

import pytest
import trio

import failover
from tests.support.tiers import grid
from tests.support.waiting import until
from tests.support.world import Ledger, Player, World, host_of, settled, voters

OFTEN = failover.Settings(digest_every=8)
ODD = b"odd"


class Odd(Ledger):
    """A state machine that diverges when it applies `ODD`."""

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        if command == ODD:
            self.commands.append(b"%d" % id(self))
        return super().apply(command, context)


async def three(world: World, *odd: int, settings: failover.Settings = OFTEN) -> list[Player]:
    """Open three members, of which those numbered in `odd` can diverge. The first is the host."""
    machines: list[Ledger] = [Odd() if number in odd else Ledger() for number in range(3)]
    first = await world.open(create=True, machine=machines[0], settings=settings)
    await until(lambda: first.member.is_host)
    ticket = await first.member.invite(uses=2)
    players = [first]
    for machine in machines[1:]:
        players.append(await world.open(ticket=ticket, machine=machine, settings=settings))
    await until(lambda: voters(first) == 3)
    await settled(players)
    return players


async def ask(player: Player, count: int) -> None:
    for number in range(count):
        await player.member.request(b"%d" % number)


def diverged(player: Player) -> list[tuple[int, failover.MemberId]]:
    return [(event.index, event.member) for event in player.events(failover.StateDiverged)]


def next_comparison(player: Player) -> int:
    return (player.member.status().applied_index // OFTEN.digest_every + 1) * OFTEN.digest_every


async def test_a_diverged_follower_and_the_host_both_emit_state_diverged(world):
    players = await three(world, 2)
    ids = [player.member.id for player in players]
    index = next_comparison(players[0])
    await players[1].member.request(ODD)
    await ask(players[1], OFTEN.digest_every)
    await trio.sleep(1)
    assert diverged(players[2])[0] == (index, ids[0])
    assert diverged(players[0])[0] == (index, ids[2])
    assert diverged(players[1]) == []


async def test_all_members_emit_state_diverged_when_the_host_diverges(world):
    players = await three(world, 0)
    ids = [player.member.id for player in players]
    index = next_comparison(players[0])
    await players[1].member.request(ODD)
    await ask(players[1], OFTEN.digest_every)
    await trio.sleep(1)
    assert diverged(players[1])[0] == diverged(players[2])[0] == (index, ids[0])
    assert sorted(diverged(players[0])[:2]) == sorted((index, each) for each in ids[1:])


async def test_two_diverged_followers_each_report_the_host(world):
    players = await three(world, 1, 2)
    ids = [player.member.id for player in players]
    index = next_comparison(players[0])
    await players[1].member.request(ODD)
    await ask(players[1], OFTEN.digest_every)
    await trio.sleep(1)
    assert diverged(players[1])[0] == diverged(players[2])[0] == (index, ids[0])
    assert sorted(diverged(players[0])[:2]) == sorted((index, each) for each in ids[1:])


async def test_divergence_is_reported_again_after_a_restart_and_a_host_migration(world):
    storage = failover.MemoryStorage()
    players = await three(world)
    odd = await world.open(ticket=await players[0].member.invite(), machine=Odd(), settings=OFTEN, storage=storage)
    await settled([*players, odd])
    await players[1].member.request(ODD)
    await ask(players[1], OFTEN.digest_every)
    await until(lambda: diverged(odd))
    await odd.close()
    await players[0].member.hand_over()
    await until(lambda: (host_of(players) or players[0]) is not players[0])
    again = await world.open(machine=Odd(), settings=OFTEN, storage=storage)
    index = next_comparison(players[0])
    await ask(players[0], OFTEN.digest_every)
    host = host_of(players)
    assert host is not None
    await until(lambda: diverged(again))
    assert diverged(again)[-1][0] >= index
    assert diverged(again)[-1][1] == host.member.id


async def test_a_member_restored_from_the_hosts_snapshot_does_not_diverge(world):
    """This is the remedy for a diverged member: it joins again and starts from a snapshot."""
    timing = failover.Timing(snapshot_entries=16, kept_entries=0)
    settings = failover.Settings(digest_every=8, timing=timing)
    players = await three(world, 2, settings=settings)
    await players[1].member.request(ODD)
    await ask(players[1], 40)
    await until(lambda: diverged(players[2]))
    await players[2].member.leave()
    newcomer = await world.open(ticket=await players[0].member.invite(), machine=Odd(), settings=settings)
    assert newcomer.machine.restored
    await ask(players[1], 2 * OFTEN.digest_every)
    await settled([*players[:2], newcomer])
    assert diverged(newcomer) == []


class Raising(Ledger):
    """A state machine that raises in the given method once it has received `b"poison"`."""

    def __init__(self, method: str) -> None:
        super().__init__()
        self.method, self.is_bad = method, False

    def _maybe(self, method: str) -> None:
        if self.is_bad and method == self.method:
            raise ValueError("out of order")

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        if command == b"poison":
            self.is_bad = True
        self._maybe("apply")
        return super().apply(command, context)

    def view(self) -> tuple[bytes, ...]:
        self._maybe("view")
        return super().view()

    def snapshot(self) -> Iterator[bytes]:
        self._maybe("snapshot")
        yield from super().snapshot()
        self._maybe("snapshot, later")

    def digest(self) -> bytes:
        self._maybe("digest")
        return super().digest()


SMALL = failover.Settings(digest_every=4, timing=failover.Timing(snapshot_entries=16, kept_entries=4))


@pytest.mark.parametrize(
    ("method", "is_host"),
    grid(
        ["apply", "view", "snapshot", "snapshot, later", "digest"],
        [False, True],
        in_ci=[
            ("apply", True),
            ("view", False),
            ("snapshot", True),
            ("snapshot, later", False),
            ("digest", False),
        ],
    ),
)
async def test_a_state_machine_exception_stops_only_its_own_member(world, method, is_host):
    machines: list[Ledger] = [Ledger(), Ledger(), Ledger()]
    bad = machines[0 if is_host else 2] = Raising(method)
    players = [await world.open(create=True, machine=machines[0], settings=SMALL)]
    await until(lambda: players[0].member.is_host)
    ticket = await players[0].member.invite(uses=2)
    players += [await world.open(ticket=ticket, machine=each, settings=SMALL) for each in machines[1:]]
    await until(lambda: voters(players[0]) == 3)
    await settled(players)
    asker = players[1].member
    await asker.request(b"poison")
    await ask(players[1], 40)
    victim = next(player for player in players if player.machine is bad)
    await until(lambda: victim.events(failover.Stopped))
    error = victim.events(failover.Stopped)[0].error
    assert isinstance(error, failover.MachineFailed)
    assert error.method == method.partition(",")[0]
    assert isinstance(error, failover.ApplyFailed) == (method == "apply")
    assert isinstance(error.__cause__, ValueError)
    assert f" {error.index}: " in str(error)
    others = [player for player in players if player is not victim]
    poisoned = others[0].machine.commands.index(b"poison")
    index = others[0].machine.contexts[poisoned].index
    assert error.index == index if method == "apply" else error.index >= index
    assert await asker.request(b"after") == b"41"
    await settled(others)
    assert others[0].machine.commands == others[1].machine.commands


class Unrestorable(Ledger):
    """A state machine whose `restore` always raises."""

    def restore(self, chunks: object) -> None:
        raise ValueError("another version")


async def test_a_failed_restore_from_a_peer_stops_only_the_joiner(world):
    players = [await world.open(create=True, settings=SMALL)]
    await until(lambda: players[0].member.is_host)
    await ask(players[0], 40)
    ticket = await players[0].member.invite()
    with pytest.raises(failover.MachineFailed, match="restore raised at log index") as caught:
        await world.open(ticket=ticket, machine=Unrestorable(), settings=SMALL)
    assert isinstance(caught.value.__cause__, ValueError)
    assert await players[0].member.request(b"after") == b"40"


async def test_a_failed_restore_at_startup_raises_machine_failed(world):
    storage = failover.MemoryStorage()
    founder = await world.open(create=True, settings=SMALL, storage=storage)
    await until(lambda: founder.member.is_host)
    await ask(founder, 40)
    await founder.close()
    with pytest.raises(failover.MachineFailed, match="restore raised at log index"):
        await world.open(machine=Unrestorable(), settings=SMALL, storage=storage)


class Sluggish(Ledger):
    """A state machine whose snapshot chunks take the given amounts of virtual time."""

    def __init__(self, clock: trio.abc.Clock, pieces_s: list[float]) -> None:
        super().__init__()
        self._clock, self._pieces_s = clock, pieces_s

    def snapshot(self) -> Iterator[bytes]:
        yield from list(super().snapshot())
        for seconds in self._pieces_s:
            self._clock.jump(seconds)  # type: ignore[attr-defined]
            yield b""


@pytest.mark.parametrize(
    ("pieces_ms", "told_ms"),
    [
        ([6] * 5, 6),
        ([6, 6, 6, 6, 4, 6, 6, 6, 6], 0),
        ([1, 51, 1], 51),
        ([49, 1, 49, 1], 0),
        ([5] * 20, 0),
    ],
)
async def test_slow_snapshot_chunks_are_logged_once(world, caplog, pieces_ms, told_ms):
    clock = trio.lowlevel.current_clock()
    machine = Sluggish(clock, [0.0009999 * each for each in pieces_ms])
    founder = await world.open(create=True, machine=machine, settings=SMALL)
    await until(lambda: founder.member.is_host)
    with caplog.at_level(logging.WARNING, logger="failover"):
        for _ in range(3):
            before = founder.member.status().snapshot_index
            await ask(founder, 20)
            await until(lambda before=before: founder.member.status().snapshot_index > before)
    assert founder.member.status().slow_snapshot_ms == pytest.approx(told_ms, abs=0.1)
    assert sum("snapshot stalled the game" in line for line in caplog.messages) == bool(told_ms)
