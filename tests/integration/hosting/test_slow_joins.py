"""A joiner gets a compressed world, as log entries or as a snapshot, if its library can read that."""

import random
import zlib
from functools import partial

import pytest
import trio

from failover.messages import WIRE, CompressedAppend
from failover.net import compression
from failover.net.crypto import handshake
from failover.net.peer import initiator
from failover.node.recovery.snapshots import CHUNK_SIZE, Snapshots
from failover.raft.messages import Heartbeat
from failover.rooms.session.options import LOOP_TIMING
from tests.integration.hosting.support.programs import host_among
from tests.integration.rooms.support.links import limit_upload

SIZE = 300_000
UNCOMPRESSED_S = 8 * SIZE / 1e6
TEXT = " ".join(random.Random(0).choices(["grass", "water", "rock", "forest", "sand"], k=SIZE))[:SIZE]
NOISE = random.Random(0).randbytes(SIZE)


def parts_of(program):
    return program.hosting._room._link.member._parts


@pytest.fixture(params=["entries", "snapshot"])
def route(request, monkeypatch):
    if request.param == "snapshot":
        monkeypatch.setitem(LOOP_TIMING, "snapshot_entries", 1)
        monkeypatch.setitem(LOOP_TIMING, "kept_entries", 0)
        monkeypatch.setattr("failover.rooms.session.options.LOOP_SNAPSHOT_STRETCH", 1)
    else:
        monkeypatch.setitem(LOOP_TIMING, "snapshot_replay_s", float("inf"))
    return request.param


async def time_join(arena, world, route):
    """Return how long a join takes at 1 Mbit/s, after checking that the joiner can host the same world."""
    (ada,) = await arena.gather(1)
    await ada.save(world)
    await trio.sleep(1)
    limit_upload(arena.party, ada.laptop, 1)
    began = trio.current_time()
    ben = await arena.open("Ben", ada.hosting.ticket)
    took_s = trio.current_time() - began
    assert bool(parts_of(ben).snapshots.received_count) == (route == "snapshot")
    assert not parts_of(ben).engine.counters["message: malformed"]
    await trio.sleep(3)
    await ada.laptop.close()
    assert (await host_among(ben)).world == world
    return took_s


async def test_a_compressible_world_arrives_in_less_than_half_the_time(arena, route):
    assert await time_join(arena, TEXT, route) < 0.5 * UNCOMPRESSED_S


async def test_an_incompressible_world_is_only_sampled(arena, route, monkeypatch):
    monkeypatch.delattr(compression, "level_for")
    assert await time_join(arena, NOISE, route) < 1.5 * UNCOMPRESSED_S


async def test_a_peer_that_offers_only_version_1_gets_the_world_uncompressed(arena, route, monkeypatch):
    monkeypatch.setattr(initiator, "VERSION_2", 1)
    monkeypatch.setattr(handshake, "VERSION_2", 1)
    assert await time_join(arena, TEXT, route) > UNCOMPRESSED_S


@pytest.mark.parametrize("route", ["snapshot"], indirect=True)
async def test_a_snapshot_is_compressed_in_short_disk_jobs(arena, route, monkeypatch):
    sizes = []
    on_disk = Snapshots._on_disk

    async def record(self, job):
        if isinstance(job, partial) and job.func.__name__ == "add":
            sizes.append(len(job.args[0]))
        return await on_disk(self, job)

    monkeypatch.setattr(Snapshots, "_on_disk", record)
    await time_join(arena, TEXT * 3, route)
    assert sum(sizes) > 3 * SIZE
    assert max(sizes) <= CHUNK_SIZE


@pytest.mark.parametrize("route", ["snapshot"], indirect=True)
async def test_a_snapshot_that_does_not_expand_is_ignored_and_sent_again(arena, route, monkeypatch):
    expand = compression.expand_untrusted

    def expand_with_wrong_size(chunks, size):
        monkeypatch.setattr(compression, "expand_untrusted", expand)
        return expand(chunks, size - 1)

    monkeypatch.setattr(compression, "expand_untrusted", expand_with_wrong_size)
    await time_join(arena, TEXT, route)
    counters = arena.party.laptops[-1].room._room._link.member._parts.engine.counters
    assert counters["message: snapshot that cannot be read"] == 1


async def test_a_compressed_message_that_is_no_append_is_dropped(arena):
    ada, ben = await arena.gather(2)
    term = parts_of(ben).engine.view.term
    heartbeat = WIRE.encode(Heartbeat(term + 1, 1, 0.0, 0))
    for data in (zlib.compress(heartbeat), zlib.compress(bytes(1_000_000)), b"garbage"):
        parts_of(ada).loop.send(parts_of(ben).context.me, CompressedAppend(len(heartbeat), data))
    await trio.sleep(1)
    assert parts_of(ben).engine.counters["message: malformed"] == 3
    assert parts_of(ben).engine.view.term == term
