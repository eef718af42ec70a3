"""Runs several members in one trio event loop, on an in-memory network and in virtual time."""

import hashlib
import math
import random
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import trio
from trio.testing import MockClock

import failover
from failover.net.addresses import Address
from failover.node.runtime.disk_writer import Failed, InlineWriter, OnStorageError, Stored, Writer
from failover.node.runtime.fitness import Computer
from tests.support.waiting import until

DELAY_S = 0.0005
"""The minimum one-way latency, in seconds. Each datagram takes between one and two times this long."""


def in_virtual_time(main: Callable[..., Any], *, clock: object = None, instruments: Any = ()) -> Any:
    """Run `main` with a clock that jumps ahead when all tasks are blocked."""
    return trio.run(main, clock=MockClock(autojump_threshold=0), instruments=instruments)


class Ledger:
    """A state machine that records every command and its context, in the order applied."""

    def __init__(self) -> None:
        self.commands: list[bytes] = []
        self.contexts: list[failover.Context] = []
        self.restored = 0
        self.snapshots = 0
        self.apply_hook: Callable[[bytes], None] = lambda command: None

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Record the command, and reply with the number of commands that preceded it."""
        self.apply_hook(command)
        self.commands.append(command)
        self.contexts.append(context)
        return b"%d" % (len(self.commands) - 1)

    def view(self) -> tuple[bytes, ...]:
        """Return all commands applied so far."""
        return tuple(self.commands)

    def snapshot(self) -> Iterator[bytes]:
        """Return one length-prefixed chunk per command."""
        self.snapshots += 1
        return iter([len(command).to_bytes(4, "big") + command for command in self.commands])

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the commands with those in a snapshot."""
        self.restored += 1
        raw, self.commands = b"".join(chunks), []
        while raw:
            size = int.from_bytes(raw[:4], "big")
            self.commands.append(raw[4 : 4 + size])
            raw = raw[4 + size :]

    def digest(self) -> bytes:
        """Return a hash of the commands that depends on their order."""
        return hashlib.sha256(b"".join(len(c).to_bytes(4, "big") + c for c in self.commands)).digest()


class Air:
    """An in-memory datagram network with fake addresses.

    `loss` and `doubled` are the probabilities that a datagram is dropped or duplicated. To disconnect an address,
    add it to `cut`. To block only the traffic between two addresses, add the pair to `blocked`.
    """

    def __init__(self, loss: float = 0.0, doubled: float = 0.0) -> None:
        self.loss, self.doubled = loss, doubled
        self.cut: set[Address] = set()
        self.blocked: set[frozenset[Address]] = set()
        self.kind = AirTransport
        self.carried = 0
        self._rng = random.Random(1)
        self._ends: dict[Address, AirTransport] = {}
        self._numbers = iter(range(1, 1000))

    def transport(self, at: Address | None = None) -> AirTransport:
        """Create a transport at a new address, or reconnect the address `at` with a new transport."""
        end = self.kind(self, at or Address(f"10.0.0.{next(self._numbers)}", 1))
        self.cut.discard(end.address)
        self._ends[end.address] = end
        return end

    def lose(self, address: Address) -> None:
        """Disconnect `address`, and also drop the datagrams from it that are still in flight."""
        self.cut.add(address)
        for end in self._ends.values():
            end.forget_from(address)

    def carry(self, data: bytes, source: Address, target: Address) -> None:
        """Deliver a datagram after a short delay, unless it is lost or either end is disconnected."""
        assert len(data) <= 1200
        end = self._ends.get(target)
        if end is None or {source, target} & self.cut or self._rng.random() < self.loss:
            return
        if self.blocked and frozenset((source, target)) in self.blocked:
            return
        for _ in range(1 + (self._rng.random() < self.doubled)):
            self.carried += 1
            end.arrive(trio.current_time() + DELAY_S * (1 + self._rng.random()), data, source)


class AirTransport:
    """A custom `failover.Transport` that is attached to an `Air` network."""

    def __init__(self, air: Air, address: Address) -> None:
        self.address = address
        self._air = air
        self._queue: deque[tuple[float, bytes, Address]] = deque()
        self._waiting = trio.CancelScope()

    def send(self, data: bytes, address: Address) -> None:
        """See `Transport.send`."""
        self._air.carry(data, self.address, address)

    def arrive(self, at: float, data: bytes, source: Address) -> None:
        """Queue a datagram that becomes readable at time `at`."""
        self._queue.append((at, data, source))
        self._waiting.deadline = self._queue[0][0]

    def forget_from(self, source: Address) -> None:
        """Drop the queued datagrams that came from `source`."""
        self._queue = deque(each for each in self._queue if each[2] != source)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        """See `Transport.receive_nowait`."""
        if not self._queue or self._queue[0][0] > trio.current_time():
            return None
        _, data, source = self._queue.popleft()
        return data, source

    async def wait_readable(self) -> None:
        """See `Transport.wait_readable`."""
        # `arrive` moves the deadline, so the task wakes up only once per datagram.
        with trio.CancelScope(deadline=self._queue[0][0] if self._queue else math.inf) as self._waiting:
            await trio.sleep_forever()

    def close(self) -> None:
        """Disconnect this transport from the network."""
        self._air.cut.add(self.address)

    @property
    def local_addresses(self) -> tuple[Address, ...]:
        """The transport's single fake address."""
        return (self.address,)


class Player:
    """A test's handle on one member, which runs in its own task."""

    def __init__(self, member: Any, machine: Ledger, address: Address) -> None:
        self.member = member
        self.machine = machine
        self.address = address
        self.heard: list[failover.Event] = []
        self.closing = trio.Event()
        self.closed = trio.Event()

    def events(self, *kinds: type) -> list[Any]:
        """Return the events that the member has emitted so far, filtered by `kinds` if any are given."""
        self.heard += self.member.poll()
        return [event for event in self.heard if not kinds or isinstance(event, kinds)]

    async def close(self) -> None:
        """Close the member and wait until it has shut down."""
        self.closing.set()
        await self.closed.wait()


def virtual_wall_clock() -> float:
    """Return a Unix time that advances with trio's virtual clock."""
    return 1.8e9 + trio.current_time()


async def idle_computer() -> Computer:
    """Return the system load sample of an idle computer."""
    await trio.lowlevel.checkpoint()
    return Computer(busy_s=0.0, total_s=trio.current_time())


def open_inline_writer(
    storage: failover.Storage, stored: Stored, failed: Failed, troubled: OnStorageError
) -> Writer:
    """Return a writer that uses no thread, even for a storage file. Virtual time would race ahead of a thread."""
    return InlineWriter(storage, stored)


def virtual_surroundings(**replaced: Any) -> failover.Surroundings:
    """Return an environment without a real clock, thread or random source."""
    virtual = {
        "clock": trio.current_time,
        "unix_time": virtual_wall_clock,
        "entropy": random.randbytes,  # seeded by tests/conftest.py
        "freeze_gc": False,
        "sample_system": idle_computer,
        "open_writer": open_inline_writer,
    }
    return failover.Surroundings(**virtual | replaced)


class World:
    """Opens members and whole clusters on an `Air` network."""

    def __init__(self, nursery: trio.Nursery, air: Air) -> None:
        self.air = air
        self._nursery = nursery

    async def open(self, *, is_witness: bool = False, **options: Any) -> Player:
        """Open a member or witness at the address `at`, or at a new one. Raises the same errors as
        `open_member`.
        """
        outcome: list[Player | BaseException] = []
        done = trio.Event()

        async def live() -> None:
            machine = options.pop("machine", None) or Ledger()
            transport = self.air.transport(options.pop("at", None))
            replaced = options.keys() & {"clock", "unix_time", "resolve", "open_writer", "level"}
            surroundings = virtual_surroundings(**{name: options.pop(name) for name in replaced})
            opening: Any = (
                failover.open_witness(transport=transport, surroundings=surroundings, **options)
                if is_witness
                else failover.open_member(machine, transport=transport, surroundings=surroundings, **options)
            )
            try:
                async with opening as member:
                    player = Player(member, machine, transport.address)
                    outcome.append(player)
                    done.set()
                    await player.closing.wait()
                player.closed.set()
            except failover.FailoverError as error:
                assert not outcome, "the member raised an error after it had opened"
                outcome.append(error)
                done.set()

        self._nursery.start_soon(live)
        await done.wait()
        if isinstance(outcome[0], BaseException):
            raise outcome[0]
        return outcome[0]

    async def cluster(self, size: int, **options: Any) -> list[Player]:
        """Open a cluster and wait until it has its full number of voters. The first player created it and is the
        host.
        """
        founder = await self.open(create=True, name="member 1", **options)
        await until(lambda: founder.member.is_host)
        ticket = await founder.member.invite(uses=size) if size > 1 else None
        players = [founder]
        for number in range(2, size + 1):
            players.append(await self.open(ticket=ticket, name=f"member {number}", **options))
        await until(lambda: voters(founder) == (size if size < 4 else 3 if size == 4 else 5))
        await settled(players)
        return players


def voters(player: Player) -> int:
    """Return the number of voters according to this player's status."""
    return sum(info.kind == "voter" for info in player.member.status().members)


def host_of(players: Iterable[Player]) -> Player | None:
    """Return the player that is the host, or None. Asserts that there is at most one."""
    hosts = [player for player in players if player.member.is_host]
    assert len(hosts) <= 1, "two hosts at once"
    return hosts[0] if hosts else None


async def settled(players: list[Player]) -> None:
    """Wait until the players have the same state and host, and no membership change is in progress."""

    def is_settled() -> bool:
        statuses = [player.member.status() for player in players]
        same = {(status.applied_index, status.digest, status.host, len(status.members)) for status in statuses}
        return len(same) == 1 and statuses[0].host is not None

    await until(is_settled)
    await trio.sleep(0.2)  # the voter count changes as soon as joint consensus begins, so let it finish
    await until(is_settled)


def move(world: World, player: Player, ip: str) -> None:
    """Give a running member a new address, and make its old one unreachable."""
    transport = world.air._ends.pop(player.address)
    transport.address = player.address = Address(ip, player.address.port)
    world.air._ends[player.address] = transport


async def crash(world: World, player: Player) -> None:
    """Close a member without letting it send anything more."""
    world.air.lose(player.address)
    await player.close()
