"""The default workload for simulations: members append items to a replicated list and read it.

Every item is unique, so a lost, duplicated or reordered command is visible in the list.
"""

import hashlib
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any

import trio

from failover.errors import Closed, NotHost, OutcomeUnknown, Refused
from failover.ids import MemberId
from failover.member import Member
from failover.node.hosting.host import Host
from failover.state.state_machine import Context
from failover.testing.linearizability.history import History
from failover.testing.linearizability.models import Append, Read
from failover.testing.simulation.world import World

TICK_S = 0.3
FAILS_WITHIN_S = 10.0
READ_FRACTION = 0.2
"""The fraction of a member's operations that are reads."""


class ServeFailed(Exception):
    """Raised deliberately by the example game's server function to simulate an application bug."""


@dataclass(frozen=True, slots=True)
class ListView:
    """An immutable view of the first `length` items of the list `items`.

    The list is not copied. It is append-only, so its first `length` items never change.
    """

    items: list[bytes]
    length: int

    def all(self) -> tuple[bytes, ...]:
        """Return the items that the list held when this view was created."""
        return tuple(self.items[: self.length])


class ItemList:
    """The example game's state machine: an append-only list of byte strings."""

    def __init__(self) -> None:
        self._items: list[bytes] = []
        self._hash = bytes(16)

    def apply(self, command: bytes, context: Context) -> bytes:
        """Append the command to the list and return the new length in decimal."""
        self._items.append(command)
        self._hash = hashlib.blake2s(self._hash + command, digest_size=16).digest()
        return b"%d" % len(self._items)

    def view(self) -> ListView:
        return ListView(self._items, len(self._items))

    def snapshot(self) -> Iterator[bytes]:
        items = self._items[:]
        return iter([self._hash, *(len(item).to_bytes(4, "big") + item for item in items)])

    def restore(self, chunks: Iterable[bytes]) -> None:
        raw = b"".join(chunks)
        self._hash, at = raw[:16], 16
        self._items = []
        while at < len(raw):
            size = int.from_bytes(raw[at : at + 4], "big")
            self._items.append(raw[at + 4 : at + 4 + size])
            at += 4 + size

    def digest(self) -> bytes:
        return self._hash


@dataclass(frozen=True, slots=True, kw_only=True)
class Workload:
    """Parameters of the example game's workload: request rate, item size and server function faults."""

    every_s: float = 0.5
    """Mean delay in seconds between two operations of one client task."""
    concurrency: int = 1
    """Number of concurrent client tasks on each member."""
    size_max: int = 64
    """Upper bound on the random padding of an item, in bytes."""
    refused: float = 0.0
    """The fraction of requests that the server function refuses."""
    fails: float = 0.0
    """The probability that a server function deliberately fails.

    A failing server function either raises an exception within 10 seconds or stops reading requests.
    """
    keyed: float = 0.3
    """The fraction of requests that have an idempotency key.

    These requests are retried, even across restarts, until their outcome is known.
    """
    lingers: float = 0.0
    """The probability that a server function keeps running for up to a second after it is canceled."""

    @classmethod
    def draw(cls, rng: Random) -> Workload:
        """Return randomly chosen workload parameters."""
        return cls(
            every_s=rng.choice((0.2, 0.5, 2.0)),
            concurrency=rng.choice((1, 1, 4)),
            size_max=rng.choice((64, 64, 4_000)),
            refused=rng.choice((0.0, 0.1)),
            fails=rng.choice((0.0, 0.0, 0.3)),
            lingers=rng.choice((0.0, 0.3)),
        )


class ExampleGame:
    """A game for simulations, in which every member reads and appends to a shared list.

    All operations are recorded in a `History`.
    """

    def __init__(self, workload: Workload | None = None) -> None:
        self.history = History()
        self.world: World | None = None
        """The simulation that the game runs in. Must be set before the first member starts."""
        self.is_fault_free = False
        """If True, the server function stops injecting refusals, failures and delays."""
        self._workload = workload or Workload()
        self._number = 0
        self._unresolved: dict[MemberId, dict[bytes, tuple[int, bytes]]] = {}
        """The requests whose outcome is still unknown, by member and then by idempotency key.

        Each value is a pair of the operation number and the item to append. This mapping survives a member's
        restarts, as a game's save file would.
        """

    async def serve(self, host: Host) -> None:
        """Run the game's server function on the host.

        The host proposes the members' requests as commands. It also periodically reads the list and appends items
        of its own.
        """
        rng, workload = Random(host.id + host.epoch.term.to_bytes(8, "big")), self._workload
        fails = not self.is_fault_free and rng.random() < workload.fails
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._read_on_host, host)
                nursery.start_soon(self._tick, host)
                if fails and rng.random() < 0.5:
                    nursery.start_soon(self._fail, rng.uniform(0.0, FAILS_WITHIN_S))
                    fails = False
                await self._take_requests(host, rng, rng.randrange(30) if fails else None)
        finally:
            if not self.is_fault_free and rng.random() < workload.lingers:
                with trio.CancelScope(shield=True):
                    await trio.sleep(rng.choice((0.01, 0.1, 1.0)))

    async def _take_requests(self, host: Host, rng: Random, hangs_after: int | None) -> None:
        taken = 0
        async for request in host.requests():
            if not self.is_fault_free and rng.random() < self._workload.refused:
                request.refuse("refused at random by the simulation")
            else:
                await request.propose()
            taken += 1
            if taken == hangs_after:
                self._count("server function hangs")
                await trio.sleep_forever()

    async def _fail(self, after_s: float) -> None:
        await trio.sleep(after_s)
        self._count("server function fails")
        raise ServeFailed("failure injected by the simulation")

    def _count(self, what: str) -> None:
        assert self.world is not None
        self.world.happened[what] += 1

    async def _read_on_host(self, host: Host) -> None:
        """Periodically read the host's local state, and record the read in the history.

        The linearizability check thereby verifies that the host's local state is up to date. The state should
        never be stale, because no other member can become host while the host's lease is valid.
        """
        while True:
            await trio.sleep(TICK_S)
            with suppress(NotHost):
                seen: Any = host.state
                self.history.replied(self._begin("host", Read()), seen.all(), self._now())

    async def _tick(self, host: Host) -> None:
        """Periodically commit a command from the host itself, as a game's tick loop would."""
        while True:
            await trio.sleep(TICK_S)
            number = self._begin("host", Append(item := self._new_item()))
            await self._record_outcome(number, partial(host.commit, item))

    async def play(self, member: Member, rng: Random) -> None:
        """Run the client tasks of one member."""
        name = member.status().name
        async with trio.open_nursery() as nursery:
            for key in self._unresolved.get(member.id, {}):  # retry requests interrupted by a crash
                self._count("asked again after a restart")
                nursery.start_soon(self._retry_until_resolved, member, key)
            for number in range(self._workload.concurrency):
                nursery.start_soon(self._run_client, member, f"{name}/{number}", rng)

    async def put(self, member: Member) -> None:
        """Append one item through `member` and record the outcome in the history.

        Raises:
            Refused, OutcomeUnknown, Closed: See `Member.request`.
        """
        number = self._begin("at the end", Append(item := self._new_item()))
        await self._record_outcome(number, partial(member.request, item, timeout=5.0), reraise=True)

    async def _run_client(self, member: Member, name: str, rng: Random) -> None:
        await self._read(name, member)  # like a game's loading screen
        while True:
            await trio.sleep(rng.expovariate(1 / self._workload.every_s))
            if rng.random() < READ_FRACTION:
                await self._read(name, member)
            elif rng.random() < self._workload.keyed:
                number = self._begin(name, Append(item := self._new_item(rng.randrange(self._workload.size_max))))
                key = member.new_key()
                self._unresolved.setdefault(member.id, {})[key] = number, item
                await self._retry_until_resolved(member, key)
            else:
                number = self._begin(name, Append(item := self._new_item(rng.randrange(self._workload.size_max))))
                await self._record_outcome(
                    number, partial(member.request, item, timeout=rng.choice((1.0, 5.0, 30.0)))
                )

    async def _retry_until_resolved(self, member: Member, key: bytes) -> None:
        """Retry the request whose idempotency key is `key` until the request's outcome is known.

        If this process dies, the member resumes the retries after it restarts.
        """
        number, item = self._unresolved[member.id][key]
        while True:
            try:
                reply = await member.request(item, timeout=5.0, key=key)
            except Refused:
                self.history.refused(number, self._now())
                break
            except OutcomeUnknown, NotHost:
                await trio.sleep(TICK_S)
            else:
                self.history.replied(number, int(reply), self._now())
                break
        del self._unresolved[member.id][key]

    async def _read(self, name: str, member: Member) -> None:
        number = self._begin(name, Read())
        with trio.move_on_after(5.0) as scope:
            await member.read_barrier()
            seen: Any = member.state
            self.history.replied(number, seen.all(), self._now())
        if scope.cancelled_caught:
            self.history.refused(number, self._now())

    async def _record_outcome(
        self, number: int, ask: Callable[[], Awaitable[bytes]], *, reraise: bool = False
    ) -> None:
        try:
            reply = await ask()
        except (OutcomeUnknown, NotHost, Refused, Closed) as error:
            note = self.history.unknown if isinstance(error, OutcomeUnknown) else self.history.refused
            note(number, self._now())
            if reraise:
                raise
        else:
            self.history.replied(number, int(reply), self._now())

    def _begin(self, caller: str, asked: Append | Read) -> int:
        return self.history.begin(caller, asked, self._now())

    def _now(self) -> float:
        assert self.world is not None
        return self.world.true_time()

    def _new_item(self, size: int = 0) -> bytes:
        self._number += 1
        return b"%d" % self._number + b"." * size
