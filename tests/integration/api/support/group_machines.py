"""Computers that form a cluster from a `Group`, on the in-memory network."""

from collections import deque
from contextlib import suppress

import trio

import failover
from failover.net.addresses import Address
from failover.node.bootstrap.group import FIRST_BYTES
from failover.storage.memory import MemoryStorage
from tests.support.world import AirTransport, World, host_of

PLACES = tuple(Address(f"10.1.0.{number}", 7700) for number in range(1, 8))


SECRET = b"s" * 16


class GroupAir(AirTransport):
    """Routes bootstrap datagrams to a separate queue, as the real socket does."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.bootstrap_datagrams = deque()

    def receive_nowait(self):
        while (received := super().receive_nowait()) is not None and received[0][:1] in FIRST_BYTES:
            self.bootstrap_datagrams.append(received)
        return received


class Disk(MemoryStorage):
    """Stands in for a durable storage. A subclass is needed because members treat `MemoryStorage` as volatile."""


class Machines:
    """Several computers that share a cluster file and keep their storages across restarts."""

    def __init__(self, world: World, count: int, **group) -> None:
        self.world, self.count = world, count
        world.air.kind = GroupAir
        self.group = failover.Group(**{"addresses": tuple(map(str, PLACES[:count])), "secret": SECRET} | group)
        self.storages = [Disk() for _ in range(count)]
        self.running = {}

    async def start(self, number, **options):
        options = {"group": self.group, "name": f"machine {number}", "at": PLACES[number]} | options
        with trio.fail_after(120):  # a computer waits forever for a cluster that never admits it
            self.running[number] = await self.world.open(
                storage=self.storages[number], settings=failover.Settings.steady(), **options
            )

    async def keep(self, number):
        """Keep a member running, and replace its storage after `FoundedElsewhere`, as `failover run` does."""
        with suppress(failover.FoundedElsewhere):  # an earlier bootstrap was interrupted
            await self.start(number)
            player = self.running[number]
            async for event in player.member.events():
                if isinstance(event, failover.Stopped):
                    assert isinstance(event.error, failover.FoundedElsewhere)
            await player.close()
        self.storages[number] = Disk()
        await self.keep(number)

    async def start_all(self, numbers, pause_s=0.0):
        async with trio.open_nursery() as nursery:
            for number in numbers:
                nursery.start_soon(self.start, number)
                await trio.sleep(pause_s)

    def host(self):
        return host_of(self.running.values())

    def agree(self):
        hosts = {player.member.status().host for player in self.running.values()}
        return len(hosts) == 1 and None not in hosts

    def clusters(self):
        return {storage.identity().cluster for storage in self.storages if storage.identity() is not None}

    def names(self):
        return sorted(each.name for each in self.host().member.status().members)
