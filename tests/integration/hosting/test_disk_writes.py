"""A small save costs little more than one disk block, whatever the size of the world."""

import random

from failover.hosting import saved_games
from failover.raft.apply_progress import ENTRY_COST
from failover.rooms.session.options import LOOP_TIMING
from failover.storage.sqlite import SqliteStorage
from tests.integration.hosting.support.programs import GAME_ID, host_among

BLOCK_SIZE = 4096


async def test_a_small_save_rarely_touches_a_second_disk_block(arena, rooms_folder):
    (ada,) = await arena.gather(1)
    await ada.save(0)
    (write_ahead_log,) = rooms_folder.rglob("*.db-wal")
    saves = 100
    blocks = 0
    for turn in range(1, saves + 1):
        start = write_ahead_log.stat().st_size
        await ada.save(turn)
        end = write_ahead_log.stat().st_size
        assert end > start
        blocks += (end - 1) // BLOCK_SIZE - start // BLOCK_SIZE + 1
    assert blocks < 1.3 * saves


async def test_a_large_world_with_small_changes_is_rarely_written_and_resumes_whole(arena, monkeypatch):
    monkeypatch.setitem(LOOP_TIMING, "snapshot_entries", 20)
    monkeypatch.setitem(LOOP_TIMING, "kept_entries", 20)
    snapshots = []
    open_writer = SqliteStorage.snapshot_writer
    monkeypatch.setattr(SqliteStorage, "snapshot_writer", lambda self: snapshots.append(1) or open_writer(self))
    (ada,) = await arena.gather(1)
    world = {"turn": 0, "map": random.Random(0).randbytes(100 * ENTRY_COST)}
    for turn in range(250):
        world["turn"] = turn
        await ada.save(world)
    assert len(snapshots) == 3

    await ada.laptop.crash()
    (saved,) = saved_games(GAME_ID)
    assert (await host_among(await arena.open("Ada", saved))).world == world
