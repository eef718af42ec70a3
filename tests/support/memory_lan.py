"""An in-memory replacement for the sockets that short codes and listings use."""

from collections import deque

import trio

import failover
from failover.net.addresses import Address


class MemoryLan:
    """An in-memory LAN for the discovery sockets that short codes use."""

    def __init__(self) -> None:
        self.ends: dict[Address, MemoryLanSockets] = {}
        self.said: list[bytes] = []

    def open(self, bind: str, *, hears_calls: bool) -> MemoryLanSockets:
        return MemoryLanSockets(self, Address("10.0.9.1", 1000 + len(self.ends)), hears_calls)


class MemoryLanSockets:
    def __init__(self, lan: MemoryLan, address: Address, hears_calls: bool) -> None:
        self.lan, self.address, self.hears_calls, self.is_open = lan, address, hears_calls, True
        self.queue: deque[tuple[bytes, Address]] = deque()
        self.arrived = trio.Event()
        lan.ends[address] = self

    def send(self, data: bytes, address: Address) -> None:
        self.lan.said.append(data)
        end = self.lan.ends.get(address)
        if end is not None and end.is_open:
            end.queue.append((data, self.address))
            end.arrived.set()

    def call(self, data: bytes) -> None:
        for end in self.lan.ends.values():
            if end.hears_calls:
                self.send(data, end.address)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        return self.queue.popleft() if self.queue else None

    async def wait_readable(self) -> None:
        while not self.queue:
            self.arrived = trio.Event()
            await self.arrived.wait()

    def close(self) -> None:
        self.is_open = False


async def listed(lan: MemoryLan) -> list[tuple[str, str]]:
    """Return the title and the code of each listed game."""
    games = await failover.listed_games(surroundings=failover.Surroundings(clock=trio.current_time))
    return [(game.title, game.code) for game in games]
