"""Tests rolling upgrades: the cluster's version rises once all members support it, and old programs get an
error.
"""

import itertools
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from copy import deepcopy
from typing import Any

import pytest
import trio
from hypothesis import given, settings
from hypothesis import strategies as st

import failover
from failover.encoding.codec import Codec
from failover.events import MemberJoined, Stopped, VersionRaised
from failover.ids import MemberId
from failover.net.addresses import Address
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import (
    ACTIONS,
    FEATURE_LEVEL,
    RECORDS,
    Admit,
    Caller,
    CloseInvite,
    MemberInfo,
    SystemCommand,
)
from failover.state.state_machine import WitnessMachine
from failover.storage.memory import MemoryStorage
from tests.support.tiers import long_after
from tests.support.waiting import until
from tests.support.world import Air, Ledger, Player, World, host_of, in_virtual_time, settled, voters

SHORT_LOG = failover.Settings(timing=failover.Timing(snapshot_entries=20, kept_entries=5))


class Rules(Ledger):
    """The new program, which uppercases commands from rules version 2 on. `Ledger` serves as the old program."""

    oldest_version = 1

    def __init__(self, version: int = 2) -> None:
        super().__init__()
        self.version = version

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        return super().apply(command if context.version < 2 else command.upper(), context)

    def migrate(self, version: int) -> None:
        self.commands.append(b"rules %d" % version)


class Table:
    """Three members that keep their storages while the test replaces their programs."""

    def __init__(self, world: World, options: dict[str, Any]) -> None:
        self.world = world
        self._options = options
        self.storages = [MemoryStorage() for _ in range(3)]
        self.players: dict[int, Player] = {}
        self._places: dict[int, Address] = {}

    async def sit_down(self, machine: Callable[[], Ledger]) -> None:
        """Start all three members with this state machine. The first is the host."""
        await self.open(0, machine(), create=True, name="0")
        await until(lambda: self.players[0].member.is_host)
        ticket = await self.players[0].member.invite(uses=2)
        for number in (1, 2):
            await self.open(number, machine(), ticket=ticket, name=str(number))
        await until(lambda: voters(self.players[0]) == 3)
        await self.settled()

    async def open(self, number: int, machine: Ledger, **options: Any) -> Player:
        """Open a member's storage with this state machine, at its previous address."""
        given = {"machine": machine, "name": str(number), "storage": self.storages[number], **self._options}
        player = await self.world.open(**given | {"at": self._places.get(number)} | options)
        self._places[number] = player.address
        self.players[number] = player
        return player

    async def update(self, number: int, machine: Ledger | None = None, *, crashes: bool = False) -> Player:
        """Close or crash a member, and reopen it with `machine` (by default the new program)."""
        player = self.players.pop(number)
        if crashes:
            await crash(player)
        else:
            await player.close()
        return await self.open(number, machine or Rules())

    async def settled(self) -> None:
        await settled(list(self.players.values()))

    def versions(self) -> set[int]:
        """Return the rules versions that the running members report."""
        return {player.member.status().version for player in self.players.values()}

    def everybody(self) -> list[Player]:
        return list(self.players.values())

    def states(self) -> list[list[bytes]]:
        """Return the distinct states of the running members."""
        found = [player.machine.commands for player in self.everybody()]
        return [state for number, state in enumerate(found) if state not in found[:number]]

    async def close(self) -> None:
        for player in self.everybody():
            await player.close()


async def crash(player: Player) -> None:
    """Close a member without letting it send anything."""
    player.member._parts.engine._peers._context.transmit = lambda data, address: None
    await player.close()


@asynccontextmanager
async def table(
    *, options: dict[str, Any] | None = None, machine: Callable[[], Ledger] = Ledger
) -> AsyncIterator[Table]:
    """Yield a cluster of three members, which run the old program by default."""
    async with trio.open_nursery() as nursery:
        players = Table(World(nursery, Air()), options or {})
        await players.sit_down(machine)
        yield players
        await players.close()


# --- upgrading the rules version ---


async def test_the_version_is_upgraded_when_the_last_member_updates() -> None:
    async with table() as players:
        for number in (2, 0, 1):
            assert players.versions() == {1}
            await players.players[1].member.request(b"by old rules")
            await players.update(number)
            await players.settled()
        await until(lambda: players.versions() == {2})
        await players.players[0].member.request(b"by new rules")
        await players.settled()
        assert players.states() == [[b"by old rules"] * 3 + [b"rules 2", b"BY NEW RULES"]]
        for player in players.everybody():
            assert player.events(VersionRaised) == [VersionRaised(2)]
            assert player.machine.contexts[-1].version == 2
            for info in player.member.status().members:
                assert (info.versions.newest, info.versions.oldest) == (2, 1)


async def test_old_and_new_programs_use_the_old_rules_until_the_last_member_updates() -> None:
    async with table(options={"settings": failover.Settings(digest_every=1)}) as players:
        await players.update(0)
        await players.update(1)
        for number in range(9):
            await players.players[number % 3].member.request(b"move")
        await players.settled()
        assert players.states() == [[b"move"] * 9]
        for player in players.everybody():
            assert not player.events(failover.StateDiverged) and not player.events(VersionRaised)
        assert {info.name: info.versions.newest for info in players.players[0].member.status().members} == {
            "0": 2, "1": 2, "2": 1,
        }  # fmt: skip


@pytest.mark.parametrize("after_ms", long_after(2, [0, 1, 0.1, 2, 5]))
async def test_a_host_crash_during_a_version_upgrade_leaves_a_consistent_state(after_ms: float) -> None:
    """The host crashes after appending the upgrade entry, which no peer has at 0 ms and every peer has at 5 ms."""
    async with table() as players:
        for number in (0, 1):
            await players.update(number)
            await until(lambda: voters(players.players[0]) == 3)
            await players.settled()
        host = players.players[0]
        if not host.member.is_host:
            await hosts(players.everybody(), host)
        appended_at = cut_off_when_it_raises(host, after_ms / 1_000)
        await players.update(2, crashes=True)  # a clean close would give up its vote
        await until(lambda: appended_at)
        await crash(players.players.pop(0))
        await until(lambda: host_of(players.everybody()))
        await players.everybody()[0].member.request(b"without it")
        await until(lambda: players.versions() == {2})
        await players.open(0, Rules())
        await until(lambda: players.versions() == {2})
        await players.players[0].member.request(b"all again")
        await players.settled()
        [state] = players.states()
        raised_at = state.index(b"rules 2")
        assert [each.lower() for each in state if each != b"rules 2"] == [b"without it", b"all again"]
        assert all(each.isupper() == (at > raised_at) for at, each in enumerate(state) if at != raised_at)


async def hosts(players: list[Player], chosen: Player) -> None:
    """Hand the host role over to `chosen`."""
    host = host_of(players)
    assert host is not None
    await host.member.hand_over(chosen.member.id)
    await until(lambda: chosen.member.is_host)
    await settled(players)


async def test_a_joiner_during_an_upgrade_is_checked_against_the_new_version() -> None:
    async with table() as players:
        for number in (0, 1):
            await players.update(number)
        await until(lambda: voters(players.players[0]) == 3)
        host = players.players[0]
        if not host.member.is_host:
            await hosts(players.everybody(), host)
        await host.member.invite()
        changing, asked = host.member._parts.server.changes, list[MemberId]()
        raise_it, invite = changing._upgrade_version, host.member.invites()[-1].id

        def raise_and_be_asked(cluster_info: ClusterInfo) -> None:
            raise_it(cluster_info)
            if changing._upgrade_index > 0 and not asked:
                asked.append(MemberId(b"n" * 32))
                action = Admit(MemberInfo(asked[0], "late", ()), invite)
                changing.on_request(Caller(host.member.id, 2**62, 1, 1), ACTIONS.encode(action))

        changing._upgrade_version = raise_and_be_asked  # type: ignore[method-assign]
        await players.update(2, crashes=True)
        await until(lambda: players.versions() == {2})
        await players.settled()
        assert asked
        assert asked[0] not in {info.member for info in host.member.status().members}
        assert not changing._changes, "the join request must have been answered"


def cut_off_when_it_raises(host: Player, after_s: float) -> list[float]:
    """Drop all that the host sends from `after_s` after it appends the upgrade. The returned list receives the
    append time.
    """
    changing, context = host.member._parts.server.changes, host.member._parts.engine._peers._context
    raise_it, transmit, appended_at = changing._upgrade_version, context.transmit, list[float]()

    def watched(cluster_info: ClusterInfo) -> None:
        raise_it(cluster_info)
        if changing._upgrade_index > 0 and not appended_at:
            appended_at.append(trio.current_time())

    def watched_transmit(data: bytes, address: Any) -> None:
        if not appended_at or trio.current_time() < appended_at[0] + after_s:
            transmit(data, address)

    changing._upgrade_version, context.transmit = watched, watched_transmit  # type: ignore[method-assign]
    return appended_at


@pytest.mark.parametrize("has_snapshot", [False, True])
async def test_a_member_absent_during_an_upgrade_catches_up_from_the_log_or_a_snapshot(
    has_snapshot: bool,
) -> None:
    async with table(options={"settings": SHORT_LOG} if has_snapshot else {}) as players:
        await players.update(2)
        await players.settled()
        await players.players.pop(2).close()
        await players.update(0)
        await players.update(1)
        await until(lambda: players.versions() == {2})
        for number in range(60):
            await players.players[1].member.request(b"%d x" % number)
        if has_snapshot:
            await until(lambda: players.players[1].member.status().snapshot_index > 40)
        back = await players.open(2, Rules())
        await players.settled()
        assert bool(back.machine.restored) == has_snapshot
        assert back.events(VersionRaised) == [VersionRaised(2)]
        assert players.states() == [[b"rules 2", *(b"%d X" % number for number in range(60))]]


async def test_version_raised_is_not_emitted_again_after_a_restart() -> None:
    async with table() as players:
        for number in range(3):
            await players.update(number)
        await until(lambda: players.versions() == {2})
        again = await players.update(2)
        await players.settled()
        assert again.events(VersionRaised) == [] and again.machine.commands == [b"rules 2"]


async def test_the_version_is_upgraded_when_the_last_outdated_member_is_removed() -> None:
    async with table() as players:
        await players.update(0)
        await players.update(1)
        gone = players.players.pop(2)
        await gone.close()
        await trio.sleep(5)
        assert players.versions() == {1}, "an absent member blocks the upgrade, because it may return"
        await players.players[0].member.remove(gone.member.id)
        await until(lambda: players.versions() == {2})


async def test_skipping_versions_runs_every_migration_step() -> None:
    async with table() as players:
        for number in range(3):
            await players.update(number, Rules(4))
        await until(lambda: players.versions() == {4})
        await players.settled()
        assert players.states() == [[b"rules 2", b"rules 3", b"rules 4"]]


@settings(max_examples=3)
@given(steps=st.lists(st.tuples(st.integers(0, 2), st.sampled_from([1, 2, 3]), st.booleans()), max_size=3))
def test_any_order_of_updates_leads_to_equal_states(steps: list[tuple[int, int, bool]]) -> None:
    """This includes downgrades to an older program that still supports the cluster's version."""
    in_virtual_time(lambda: check_updates(steps))  # pytest-trio would run each example on the real clock


async def check_updates(steps: list[tuple[int, int, bool]]) -> None:
    async with table(options={"settings": SHORT_LOG}, machine=lambda: Rules(1)) as players:
        numbers = itertools.count()
        for who, newest, crashes in steps:
            played = max(players.versions())
            await players.update(who, Rules(max(newest, played)), crashes=crashes)
            await until(lambda: host_of(players.everybody()))
            for player in players.everybody():
                await player.member.request(b"move %d" % next(numbers))
        for who in range(3):
            await players.update(who, Rules(3))
        await until(lambda: players.versions() == {3}, 30)
        await players.settled()
        [state] = players.states()
        assert {b"rules 2", b"rules 3"} == {each for each in state if each.startswith(b"rules")}
        moves = [each.lower() for each in state if not each.startswith(b"rules")]
        assert moves == [b"move %d" % number for number in range(next(numbers))]
        for player in players.everybody():
            assert not player.events(failover.StateDiverged) and not player.events(Stopped)


async def test_a_witness_does_not_block_a_version_upgrade() -> None:
    async with trio.open_nursery() as nursery:
        world, storage = World(nursery, Air()), MemoryStorage()
        players = [await world.open(create=True, storage=storage)]
        await until(lambda: players[0].member.is_host)
        witness = await world.open(machine=WitnessMachine(), ticket=await players[0].member.invite())
        await until(lambda: [info.kind for info in players[0].member.status().members].count("witness") == 1)
        await players[0].close()
        players[0] = await world.open(machine=Rules(7), storage=storage, at=players[0].address)
        await until(lambda: players[0].member.status().version == witness.member.status().version == 7)
        await players[0].close()
        await witness.close()


# --- incompatible programs ---


async def test_an_old_program_is_rejected_after_an_upgrade_and_its_storage_is_unchanged() -> None:
    async with table() as players:
        for number in range(3):
            await players.update(number)
        await until(lambda: players.versions() == {2})
        await players.settled()
        await players.players.pop(2).close()
        before = deepcopy(vars(players.storages[2]))
        with pytest.raises(failover.WrongVersion, match="this program supports version 1; update"):
            await players.open(2, Ledger())
        assert vars(players.storages[2]) == before
        await players.players[0].member.request(b"meanwhile")
        back = await players.open(2, Rules())
        await players.settled()
        assert back.machine.commands == [b"rules 2", b"MEANWHILE"] == players.players[0].machine.commands


@pytest.mark.parametrize("has_snapshot", [False, True])
async def test_an_old_program_stops_when_it_learns_of_an_upgrade_and_loses_no_data(
    has_snapshot: bool,
) -> None:
    async with table(options={"settings": SHORT_LOG} if has_snapshot else {}) as players:
        for number in (2, 0):
            await players.update(number)
        await players.players[1].member.request(b"before")
        await players.settled()
        await players.players.pop(2).close()
        await players.update(1)
        await until(lambda: players.versions() == {2})
        for _ in range(60 if has_snapshot else 1):
            await players.players[0].member.request(b"after")
        if has_snapshot:
            await until(lambda: players.players[1].member.status().snapshot_index > 40)
        old = await players.open(2, Ledger())
        await until(lambda: old.events(Stopped))
        [stopped] = old.events(Stopped)
        assert isinstance(stopped.error, failover.WrongVersion) and "update the game" in str(stopped.error)
        assert old.machine.commands in ([], [b"before"]), "no command may be applied under unsupported rules"
        await old.close()
        back = await players.open(2, Rules())
        await players.settled()
        assert back.machine.commands == players.players[0].machine.commands
        assert back.machine.commands[:3] == [b"before", b"rules 2", b"AFTER"]


async def test_a_downgrade_before_the_upgrade_delays_it() -> None:
    async with table() as players:
        await players.update(2)
        await players.settled()
        await players.update(2, Ledger())
        await players.settled()
        await players.update(0)
        await players.update(1)
        await players.settled()
        await trio.sleep(5)
        assert players.versions() == {1}
        await players.update(2)
        await until(lambda: players.versions() == {2})


async def test_an_incompatible_joiner_is_rejected_with_both_versions_in_the_error() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        founder = await world.open(create=True, machine=Rules(2))
        await until(lambda: founder.member.is_host)
        ticket = await founder.member.invite()
        storage = MemoryStorage()
        with pytest.raises(
            failover.NotAdmitted, match="uses rules version 2, but this program supports version 1"
        ):
            await world.open(ticket=ticket, storage=storage)
        assert len(founder.member.status().members) == 1
        too_new = Rules(4)
        too_new.oldest_version = 3
        with pytest.raises(failover.NotAdmitted, match="supports versions 3 to 4; use an older release until"):
            await world.open(ticket=ticket, machine=too_new)
        joined = await world.open(ticket=ticket, storage=storage, machine=Rules(3))
        assert founder.events(MemberJoined)[0].member == joined.member.id, "the invite is not used up by a refusal"
        assert joined.member.status().version == 2 and joined.events(VersionRaised) == []
        await joined.close()
        await founder.close()


async def test_an_invalid_state_machine_version_creates_no_cluster() -> None:
    async with trio.open_nursery() as nursery:
        storage = MemoryStorage()
        with pytest.raises(failover.UsageError, match="must be integers"):
            await World(nursery, Air()).open(create=True, machine=Rules(0), storage=storage)
        assert storage.identity() is None


# --- library feature levels ---


async def cluster_of(world: World, *levels: int, **options: Any) -> tuple[list[Player], list[MemoryStorage]]:
    """Open a member for each feature level. The first is the host."""
    storages = [MemoryStorage() for _ in levels]
    players = [await world.open(create=True, level=levels[0], storage=storages[0], **options)]
    await until(lambda: players[0].member.is_host)
    ticket = await players[0].member.invite(uses=3)
    for level, storage in zip(levels[1:], storages[1:], strict=True):
        players.append(await world.open(ticket=ticket, level=level, storage=storage, **options))
    await until(lambda: voters(players[0]) == len(levels))
    await settled(players)
    return players, storages


async def test_a_cluster_of_current_members_admits_the_previous_release_but_no_older_one(world) -> None:
    players, _ = await cluster_of(world, *[FEATURE_LEVEL] * 3)
    await hosts(players, players[1])
    await trio.sleep(10)
    status = players[1].member.status()
    assert {each.versions.level for each in status.members} == {FEATURE_LEVEL}
    assert status.level == FEATURE_LEVEL - 1
    ticket = await players[1].member.invite(uses=2)
    with pytest.raises(failover.NotAdmitted, match=f"this program has level {FEATURE_LEVEL - 2}; update the game"):
        await world.open(ticket=ticket, level=FEATURE_LEVEL - 2)
    previous = await world.open(ticket=ticket, level=FEATURE_LEVEL - 1)
    assert await previous.member.request(b"move") == b"0"


@pytest.mark.parametrize("has_snapshot", [False, True])
async def test_the_next_release_refuses_an_unsupported_member_that_was_absent(world, has_snapshot) -> None:
    players, storages = await cluster_of(
        world, FEATURE_LEVEL, FEATURE_LEVEL + 1, FEATURE_LEVEL - 1, settings=SHORT_LOG
    )
    await players[2].member.request(b"before")
    await players.pop().close()
    await hosts(players, players[1])
    for _ in range(60 if has_snapshot else 1):
        await players[0].member.request(b"after")
    with pytest.raises(failover.NotAdmitted, match="update the game"):
        await world.open(ticket=await players[1].member.invite(), level=FEATURE_LEVEL - 1)

    old = await world.open(storage=storages[2], level=FEATURE_LEVEL - 1)
    await until(lambda: old.events(Stopped))
    assert "update the game" in str(old.events(Stopped)[0].error)
    assert b"after" not in old.machine.commands
    await old.close()
    players.append(await world.open(storage=storages[2]))
    await settled(players)
    assert players[2].machine.commands == players[0].machine.commands


async def test_the_next_release_stops_an_unsupported_member_that_is_running(world) -> None:
    players, _ = await cluster_of(world, FEATURE_LEVEL, FEATURE_LEVEL + 1, FEATURE_LEVEL - 1)
    await players[0].member.hand_over(players[1].member.id)
    await until(lambda: players[2].events(Stopped))
    assert isinstance(players[2].events(Stopped)[0].error, failover.WrongVersion)
    assert await players[0].member.request(b"move") == b"0"


async def test_a_feature_waits_for_a_host_whose_cluster_has_its_level(world) -> None:
    """A host with level 1 runs a cluster of level 0, which can neither close an invite nor replace its secrets."""
    players, _ = await cluster_of(world, 1, 2, 1)
    [invite] = players[1].member.invites()
    with pytest.raises(failover.Refused, match="needs library feature level 1, but the cluster has 0"):
        await players[1].member.close_invite(invite.id)
    with pytest.raises(failover.Refused, match="needs library feature level 1"):
        await players[1].member.request(b"buy", key=b"order 7")
    await players[2].member.leave()
    del players[2]
    await trio.sleep(3)
    assert secret_versions(players) == {1}

    await players[0].member.hand_over(players[1].member.id)
    await until(lambda: secret_versions(players) == {2})
    await players[0].member.close_invite(invite.id)
    await players[0].member.request(b"buy", key=b"order 7")


def secret_versions(players: list[Player]) -> set[int]:
    """Return the versions of the newest secrets that these members hold."""
    return {player.member._parts.replica.cluster_info.secrets[0].version for player in players}


async def test_an_unsupported_entry_stops_an_older_library_with_a_clear_error(world) -> None:
    """The test bypasses the host's feature gate, to show what the gate prevents."""
    players, storages = await cluster_of(world, *[FEATURE_LEVEL] * 3)
    action = SystemCommand(0, None, Codec({999: CloseInvite}).encode(CloseInvite(b"i" * 16)))
    players[0].member._parts.loop.propose(RECORDS.encode(action), trio.current_time())
    await until(lambda: players[0].events(Stopped))
    error = players[0].events(Stopped)[0].error
    assert isinstance(error, failover.WrongVersion) and "update the game" in str(error)
    await players[0].close()
    with pytest.raises(failover.WrongVersion, match="a record that this program does not support"):
        await world.open(storage=storages[0])
