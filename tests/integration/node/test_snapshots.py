"""Tests taking, storing, transferring and restoring snapshots, with every command applied exactly once."""

import errno
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

import pytest
import trio

import failover
from failover.ids import MemberId
from failover.net.transfers.protocol import MemorySource, SnapshotSource
from failover.node.recovery import snapshots
from failover.node.recovery.replay import replay_storage
from failover.storage.memory import MemoryStorage
from tests.support.tally import Tally, member
from tests.support.waiting import until

SOON = failover.Settings(timing=failover.Timing(snapshot_entries=16, kept_entries=8))


@pytest.mark.parametrize("where", ["memory", "disk"])
async def test_a_restart_from_a_snapshot_applies_what_followed_it_exactly_once(where: str, tmp_path: Path) -> None:
    """Related bugs: etcd-io/etcd#13766, #13967."""
    storage = MemoryStorage() if where == "memory" else tmp_path / "a.db"
    async with member(create=True, storage=storage, settings=SOON) as alone, trio.open_nursery() as nursery:
        for number in range(100):
            nursery.start_soon(alone.request, str(number).encode())
        await until(lambda: alone.status().snapshot_index >= 16)  # the snapshot is stored while requests continue
    before = alone.state
    async with member(storage=storage, settings=SOON) as again:
        assert again.status().snapshot_index >= 16
        await again.read_barrier()
        assert again.state == before
        assert sorted(again.state) == sorted(map(str, range(100)))  # type: ignore[call-overload]


async def test_a_joiner_starts_from_the_snapshot_and_the_entries_after_it() -> None:
    async with member(create=True, settings=SOON) as founder:
        for number in range(50):
            await founder.request(str(number).encode())
        async with member(ticket=await founder.invite(), settings=SOON) as newcomer:
            assert newcomer.state == founder.state == tuple(map(str, range(50)))
            await founder.request(b"50")
            await newcomer.read_barrier()
            assert newcomer.state == founder.state


async def test_a_replaced_snapshot_is_never_sent_under_the_old_index() -> None:
    """Otherwise the joiner would apply the entries between the two snapshots a second time."""
    storage = MemoryStorage()
    async with member(create=True, storage=storage, settings=SOON) as founder:
        stored, newest = [None], storage.snapshot_meta
        while len(stored) < 4:
            await founder.request(b"move")
            if newest() != stored[-1]:
                stored.append(newest())
        just_before = [stored[-2]]
        storage.snapshot_meta = lambda: just_before.pop() if just_before else newest()
        peers = founder._parts.engine._peers
        with patch.object(peers, "send_snapshot", wraps=peers.send_snapshot) as send:
            async with member(ticket=await founder.invite(), settings=SOON) as newcomer:
                assert not just_before and newcomer.state == founder.state
        assert {call.args[1].last_index for call in send.call_args_list} == {stored[-1].last_index}


async def test_an_unreadable_snapshot_is_dropped_and_the_retry_is_installed() -> None:
    async with member(create=True, settings=SOON) as founder:
        for number in range(50):
            await founder.request(str(number).encode())
        peers, sent = founder._parts.engine._peers, list[object]()
        send = peers.send_snapshot

        def spoilt_once(to: MemberId, header: object, source: SnapshotSource, now: float) -> None:
            sent.append(to)
            send(to, header, source if len(sent) > 1 else MemorySource(bytes(source.size)), now)

        peers.send_snapshot = spoilt_once  # type: ignore[method-assign]
        async with member(ticket=await founder.invite(), settings=SOON) as newcomer:
            assert newcomer.state == founder.state
            assert newcomer.status().dropped["message: snapshot that cannot be read"] == 1


class Choosy(Tally):
    """Rejects every snapshot with `MalformedBytes`, the error that the built-in state machines use."""

    def restore(self, chunks: Iterable[bytes]) -> None:
        raise failover.errors.MalformedBytes("not in this form")


async def test_a_failed_restore_leaves_the_storage_unchanged() -> None:
    storage = MemoryStorage()
    async with member(create=True, settings=SOON) as founder:
        for number in range(50):
            await founder.request(str(number).encode())
        with pytest.raises(failover.MachineFailed, match="restore raised"):
            async with member(Choosy(), ticket=await founder.invite(), storage=storage, settings=SOON):
                pass
        assert storage.snapshot_meta() is None
        async with member(storage=storage, settings=SOON) as repaired:
            await until(lambda: repaired.state == founder.state)


async def test_an_unreadable_stored_snapshot_raises_storage_corrupt() -> None:
    storage = MemoryStorage()
    async with member(create=True, storage=storage, settings=SOON) as alone:
        for _ in range(40):
            await alone.request(b"a")
        await until(lambda: storage.snapshot_meta() is not None)
    meta = storage.snapshot_meta()
    assert meta is not None
    storage.save_snapshot(meta, [b"\1\0\0\0\x80"], replaces_log=False)  # older versions stored such data unchecked
    with pytest.raises(failover.StorageCorrupt, match="cannot read the storage's snapshot"):
        async with member(storage=storage):
            pass


async def test_a_renamed_member_without_a_quorum_closes_cleanly() -> None:
    storage = MemoryStorage()
    async with (
        member(create=True, settings=SOON) as founder,
        member(ticket=await founder.invite(), storage=storage, settings=SOON) as other,
    ):
        for _ in range(40):
            await other.request(b"a")
        assert other.status().snapshot_index
    async with member(storage=storage, settings=SOON, name="new") as alone:
        assert len(alone.status().members) == 2
        await trio.sleep(0.05)


async def test_calls_that_need_a_host_time_out_without_one() -> None:
    storage = MemoryStorage()
    patient = failover.Settings(request_timeout_s=0.1)
    async with member(create=True) as founder, member(ticket=await founder.invite(), storage=storage) as other:
        await other.request(b"a")
    async with member(storage=storage, settings=patient) as alone:
        for call in (alone.leave, alone.invite, lambda: alone.remove(founder.id)):
            with trio.fail_after(2), pytest.raises(failover.OutcomeUnknown):
                await call()


async def fill_log(host):
    """Commit so many commands that a joiner needs a snapshot."""
    for number in range(50):
        await host.request(str(number).encode())
    await trio.sleep(1)


def replaced_snapshot(storage):
    yield b"the start"
    raise failover.StorageFailed("the snapshot was replaced")


@pytest.mark.parametrize(
    ("fault", "warning"),
    [
        (patch("failover.net.peers.SNAPSHOT_SIZE_MAX", 1), "cannot send the snapshot"),
        (patch.object(snapshots.Spool, "write", side_effect=OSError(errno.ENOSPC, "Disk full")), "Disk full"),
        (patch.object(MemoryStorage, "read_snapshot", replaced_snapshot), None),
        (patch.object(MemoryStorage, "snapshot_meta", return_value=None), None),
    ],
    ids=["too large", "full disk", "replaced", "missing"],
)
async def test_a_host_that_cannot_send_its_snapshot_keeps_running_and_retries(fault, warning, caplog) -> None:
    joined = []

    async def join(ticket):
        async with member(ticket=ticket, settings=SOON) as newcomer:
            joined.append(newcomer.state)

    async with member(create=True, settings=SOON) as founder, trio.open_nursery() as nursery:
        await fill_log(founder)
        with fault:
            nursery.start_soon(join, await founder.invite())
            await trio.sleep(2)
            await founder.request(b"meanwhile")
            assert not joined
            assert warning is None or warning in caplog.text
        assert await until(lambda: joined) == [founder.state]


async def test_each_copy_of_a_sent_snapshot_is_kept_for_its_full_time_and_then_dropped(monkeypatch) -> None:
    monkeypatch.setattr(snapshots, "COPY_KEPT_S", 4.0)
    async with member(create=True, settings=SOON) as founder:
        sender = founder._parts.snapshots
        for _ in range(2):
            await fill_log(founder)
            newest = await sender._get_copy()
        await trio.sleep(3.9)  # the time of the first copy has passed
        assert await sender._get_copy() is newest
        await trio.sleep(0.2)
        assert sender._copy is None


async def test_a_received_snapshot_supersedes_one_that_is_still_being_taken() -> None:
    storage = MemoryStorage()
    async with member(create=True, storage=storage, settings=SOON) as alone:
        await fill_log(alone)
        received = storage.snapshot_meta()
        content = snapshots.Spool(storage)
        content.writelines(storage.read_snapshot())
        with patch.object(
            alone._parts.replica, "snapshot", return_value=iter([bytes(snapshots.CHUNK_SIZE)] * 100)
        ) as taken:
            alone._parts.snapshots.take()
            await trio.lowlevel.checkpoint()
            await trio.lowlevel.checkpoint()
            alone._parts.snapshots.keep(received, content)
            await until(lambda: content.closed)
        assert list(taken.return_value), "the superseded snapshot was serialized to its end"
        assert storage.snapshot_meta() == received


async def test_a_replay_skips_an_empty_or_foreign_storage_and_reports_an_unreadable_snapshot(tmp_path) -> None:
    path = tmp_path / "a.db"
    assert replay_storage(Tally(), path) is None
    async with member(create=True, storage=path, settings=SOON) as alone, member(create=True) as stranger:
        await fill_log(alone)
        own_ticket = await alone.invite()
        foreign_ticket = await stranger.invite()
    assert replay_storage(Tally(), path, own_ticket) == 1
    assert replay_storage(Tally(), path, foreign_ticket) is None

    with closing(failover.SqliteStorage(path)) as storage:
        storage.save_snapshot(storage.snapshot_meta(), [b"\1\0\0\0\x80"], replaces_log=False)
    with pytest.raises(failover.StorageCorrupt, match="cannot read the storage's snapshot"):
        replay_storage(Tally(), path)
