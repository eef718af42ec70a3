"""A source port never stands for the wrong player, and no other program can use it while it stands for one."""

import random
import socket
import tracemalloc
from contextlib import closing

import pytest
import trio

from failover.hosting.carrier import ports
from failover.hosting.carrier.ports import Ports


def can_bind(port, kind):
    with socket.socket(type=kind) as stranger:
        try:
            stranger.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


@pytest.mark.slow
async def test_ports_are_held_while_announced_and_are_reused_only_by_their_player(monkeypatch):
    monkeypatch.setattr(ports, "SOURCE_PORTS", range(61_000, 61_300))
    known = {}
    history = {}

    async def announce(port, member):
        await trio.lowlevel.checkpoint()
        if member is None:
            known.pop(port, None)
        else:
            known[port] = member
            assert history.setdefault(port, member) == member

    async def connect_often(member):
        for _ in range(150):
            async with reserved.reserve(member) as pair:
                assert known[pair.port] == member
            for port in rng.sample(sorted(known), min(3, len(known))):
                assert not can_bind(port, socket.SOCK_STREAM)
                assert not can_bind(port, socket.SOCK_DGRAM)

    rng = random.Random(1)
    with closing(Ports(announce, rng.randbytes)) as reserved:
        async with trio.open_nursery() as nursery:
            for member in (b"Ada", b"Ben", b"Cyn"):
                nursery.start_soon(connect_often, member)
    assert len(known) <= ports.RETIRED_MAX + 3
    assert len(history) < 150


@pytest.mark.slow
async def test_a_port_that_cannot_be_reused_yet_takes_a_few_bytes(monkeypatch):
    def bind_in_time_wait(port):
        raise OSError

    async def announce(port, member):
        await trio.lowlevel.checkpoint()

    async def connect(count):
        for _ in range(count):
            async with reserved.reserve(b"Ada"):
                pass

    monkeypatch.setattr(ports, "bind_pair", bind_in_time_wait)
    with closing(Ports(announce, random.Random(1).randbytes)) as reserved:
        tracemalloc.start()
        try:
            await connect(500)
            before, _ = tracemalloc.get_traced_memory()
            await connect(4000)
            after, _ = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert (after - before) / 4000 < 20
