"""Tests that a copied storage or an old backup is detected before it takes part in the cluster."""

from copy import deepcopy

import pytest
import trio

import failover
from failover.node.bootstrap.storage_copies import (
    NOTE_COPIED,
    NOTE_INCARNATIONS,
    NOTE_RUNS,
    NOTE_SEEN_BY,
    read_incarnations,
)
from failover.raft.core import Core
from failover.storage.memory import MemoryStorage
from tests.support.waiting import until
from tests.support.world import Player, World, settled, voters


class Trio:
    """Three members, their storages, and a backup of the third member's storage that has become stale."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.storages = [MemoryStorage() for _ in range(3)]
        self.players: list[Player] = []
        self.backup = MemoryStorage()

    async def begin(self) -> None:
        """Start the cluster, back up the third member, then restart that member and commit another command."""
        founder = await self.world.open(create=True, name="0", storage=self.storages[0])
        await until(lambda: founder.member.is_host)
        ticket = await founder.member.invite(uses=2)
        self.players = [founder]
        for number in (1, 2):
            storage = self.storages[number]
            self.players.append(await self.world.open(ticket=ticket, name=str(number), storage=storage))
        await until(lambda: voters(founder) == 3)
        await settled(self.players)
        await self.players[2].close()
        self.backup = deepcopy(self.storages[2])
        self.players[2] = await self.open(2)
        await settled(self.players)
        await self.players[2].member.request(b"forgotten by the backup")
        await settled(self.players)

    async def open(self, number: int) -> Player:
        """Restart a member at its previous address."""
        address = self.players[number].address
        return await self.world.open(name=str(number), storage=self.storages[number], at=address)

    async def close(self, *numbers: int) -> None:
        """Close these members, in order."""
        for number in numbers:
            await self.players[number].close()

    async def find_out(self) -> failover.StorageCopied:
        """Open the backup, check that its only event is `Stopped`, and return the error."""
        backup = await self.world.open(name="backup", storage=self.backup)
        await until(lambda: backup.events(failover.Stopped))
        (stopped,) = backup.events(failover.Stopped)
        assert backup.events() == [stopped], "the backup emitted an event other than Stopped"
        with pytest.raises(failover.Closed):
            await backup.member.request(b"of the backup")
        await backup.close()
        assert isinstance(stopped.error, failover.StorageCopied)
        return stopped.error


@pytest.fixture
async def three(world):
    made = Trio(world)
    await made.begin()
    return made


@pytest.fixture
def heard_of(monkeypatch):
    """Record a (receiver, sender) pair for each message that reaches any Raft core."""
    senders = []
    receive = Core.receive

    def noting(core, sender, message, now):
        senders.append((core.me, sender))
        receive(core, sender, message, now)

    monkeypatch.setattr(Core, "receive", noting)
    return senders


async def test_running_members_stop_a_backup_and_it_is_marked_as_a_copy(three, heard_of):
    await three.close(2)
    await trio.sleep(0.1)  # let its last messages arrive
    heard_of.clear()
    error = await three.find_out()
    await trio.sleep(1)
    assert "move the file elsewhere and join again as a new member" in str(error) and "\n" not in str(error)
    third = three.backup.identity().member
    assert heard_of and not [pair for pair in heard_of if third in pair]
    assert three.backup.get_note(NOTE_COPIED) is not None
    with pytest.raises(failover.StorageCopied):
        await three.world.open(storage=three.backup)
    await settled(three.players[:2])


@pytest.mark.parametrize("is_from_older_release", [False, True])
async def test_a_backup_is_detected_although_it_has_been_opened_without_its_peers(three, is_from_older_release):
    await three.close(2, 1, 0)
    if is_from_older_release:
        three.backup.set_note(NOTE_RUNS, b"")
        three.backup.set_note(NOTE_INCARNATIONS, three.storages[2].get_note(NOTE_INCARNATIONS))
    for _ in range(3):
        await trio.sleep(60)
        await (await three.world.open(name="backup", storage=three.backup)).close()
    three.players[:2] = [await three.open(0), await three.open(1)]
    await settled(three.players[:2])
    await three.find_out()


async def test_a_member_that_has_not_stored_its_last_meetings_is_not_taken_for_a_backup(three):
    await three.close(2)
    three.storages[2].set_note(NOTE_SEEN_BY, three.backup.get_note(NOTE_SEEN_BY))
    three.players[2] = await three.open(2)
    await three.players[2].member.request(b"after a crash")
    assert not three.players[2].events(failover.Stopped)


async def test_a_backup_is_detected_after_all_peers_have_restarted(three, heard_of):
    await three.close(2, 1, 0)
    three.players[:2] = [await three.open(0), await three.open(1)]
    await settled(three.players[:2])
    heard_of.clear()
    await three.find_out()
    third = three.backup.identity().member
    assert not [pair for pair in heard_of if third in pair]


async def test_one_restarted_peer_that_saw_the_later_incarnation_detects_a_backup(three, heard_of):
    """Otherwise the two would form a quorum, and the backup could lead with a log that lacks committed entries.

    Related bugs: Vanlightly/raft-tlaplus, openraft's FAQ.
    """
    await three.close(2, 1, 0)
    three.players[1] = await three.open(1)
    heard_of.clear()
    await three.find_out()
    assert heard_of == []


async def test_a_backup_is_detected_when_all_members_start_at_once(three, heard_of):
    await three.close(2, 1, 0)
    heard_of.clear()
    found: list[failover.StorageCopied] = []

    async def find_out() -> None:
        found.append(await three.find_out())

    async with trio.open_nursery() as nursery:
        nursery.start_soon(find_out)
        for number in (0, 1):
            three.players[number] = await three.open(number)
    assert len(found) == 1
    await settled(three.players[:2])
    third = three.backup.identity().member
    assert not [pair for pair in heard_of if third in pair]


async def test_a_backup_without_peers_commits_nothing(three):
    await three.close(2, 1, 0)
    backup = await three.world.open(name="backup", storage=three.backup)
    with pytest.raises(failover.NotHost):
        await backup.member.request(b"alone", 30)
    assert not backup.events(failover.BecomeHost)


async def test_the_original_keeps_running_and_the_copy_must_join_with_a_new_storage(three):
    """When two storages have the same key, the one that peers see first keeps running and the other stops."""
    await three.find_out()
    await three.players[2].member.request(b"the original is unharmed")
    await settled(three.players)
    ticket = await three.players[0].member.invite()
    anew = await three.world.open(ticket=ticket, name="anew", storage=MemoryStorage())
    await settled([*three.players, anew])


async def test_an_up_to_date_copy_replaces_the_original_which_then_stops(three):
    copy = deepcopy(three.storages[2])
    taken = await three.world.open(name="copy", storage=copy)
    original = three.players[2]
    await until(lambda: original.events(failover.Stopped), 120)
    assert isinstance(original.events(failover.Stopped)[0].error, failover.StorageCopied)
    await settled([*three.players[:2], taken])
    await original.close()
    with pytest.raises(failover.StorageCopied):
        await three.open(2)


async def test_a_backup_is_rejected_even_with_a_new_ticket(three):
    """A ticket only refreshes the secrets of an existing member, and this member must not run."""
    await three.close(2)
    player, error = None, None
    try:
        player = await three.world.open(storage=three.backup, ticket=await three.players[0].member.invite())
    except failover.StorageCopied as raised:
        error = raised
    if player is not None:
        await until(lambda: player.events(failover.Stopped))
        error = player.events(failover.Stopped)[0].error
    assert isinstance(error, failover.StorageCopied)
    assert three.backup.get_note(NOTE_COPIED) is not None


async def test_a_member_stores_the_latest_incarnation_of_each_peer(three):
    third = three.storages[2].identity().member
    before = read_incarnations(three.storages[0].get_note(NOTE_INCARNATIONS))[third]
    await three.close(2)
    three.players[2] = await three.open(2)
    await settled(three.players)
    after = read_incarnations(three.storages[0].get_note(NOTE_INCARNATIONS))
    assert after[third].incarnation > before.incarnation and len(after) == 2


async def test_restarts_in_any_order_are_not_mistaken_for_copies(three):
    for order in ((0, 1, 2), (2, 1, 0), (1, 2, 0)):
        await three.close(*order)
        for number in order[::-1]:
            three.players[number] = await three.open(number)
        await settled(three.players)
        await three.players[0].member.request(b"%d%d%d" % order)
    assert not [player for player in three.players if player.events(failover.Stopped)]


async def test_a_corrupt_incarnation_record_raises_storage_corrupt(three):
    await three.close(1)
    three.storages[1].set_note(NOTE_INCARNATIONS, b"x" * 65)
    with pytest.raises(failover.StorageCorrupt, match="last started is corrupt"):
        await three.open(1)


async def test_a_member_keeps_its_commands_from_an_undetected_backup_until_it_continues_alone(world, caplog):
    storage = MemoryStorage()
    own_storage = MemoryStorage()
    founder = await world.open(create=True, name="founder", storage=storage)
    await until(lambda: founder.member.is_host)
    ticket = await founder.member.invite()
    await (await world.open(ticket=ticket, storage=own_storage)).close()
    await until(lambda: voters(founder) == 1)
    backup = deepcopy(storage)
    intact = await world.open(storage=own_storage)
    await intact.member.request(b"forgotten by the backup")
    await intact.close()
    await founder.close()
    await world.open(storage=backup, at=founder.address)
    intact = await world.open(storage=own_storage)
    await until(lambda: "ignoring founder" in caplog.text and intact.events(failover.QuorumLost))
    await trio.sleep(10)
    assert not intact.events(failover.GenerationBegan)
    await intact.member.continue_alone()
    await until(lambda: any(each.is_split for each in intact.events(failover.GenerationMet)))
    assert intact.member.state == (b"forgotten by the backup",)
