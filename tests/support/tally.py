"""A simple state machine for the node tests, and helpers that open members with it."""

import hashlib
import json
from collections.abc import Iterable, Iterator
from contextlib import AbstractAsyncContextManager
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import trio
from trio.testing import MockClock

import failover
from failover.ids import ClusterId, Generation, LogIndex, MemberId, Term
from failover.net.secrets import Secrets
from failover.raft.messages import Entry
from failover.state.log_records import RECORDS, Founding, MemberInfo
from failover.state.replica import Replica
from tests.support.waiting import until
from tests.support.world import Air, virtual_surroundings

A = MemberId(b"a" * 32)
_air: trio.lowlevel.RunVar[Air] = trio.lowlevel.RunVar("air")


class Tally:
    """A state machine that records every command in order, and raises on `b"boom"`."""

    def __init__(self) -> None:
        self.items: list[str] = []

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        if command == b"boom":
            raise RuntimeError("boom")
        self.items.append(command.decode())
        return str(len(self.items)).encode()

    def view(self) -> tuple[str, ...]:
        return tuple(self.items)

    def snapshot(self) -> Iterator[bytes]:
        yield json.dumps(self.items).encode()

    def restore(self, chunks: Iterable[bytes]) -> None:
        self.items = json.loads(b"".join(chunks))

    def digest(self) -> bytes:
        return hashlib.sha256(repr(self.items).encode()).digest()


def new_replica() -> tuple[Replica, Tally]:
    """Return a replica and its state machine after the first log entry, in which member `A` creates the
    cluster.
    """
    machine = Tally()
    replica = Replica(machine)
    info = MemberInfo(A, "a", ())
    record = Founding(ClusterId(b"c" * 16), Generation(b"g" * 16), info, Secrets(1, bytes(32), bytes(32)))
    replica.apply(Entry(LogIndex(1), Term(1), RECORDS.encode(record)))
    return replica, machine


def member(
    machine: failover.StateMachine | None = None, **options: Any
) -> AbstractAsyncContextManager[failover.Member]:
    """Open a member: on a simulated network if the test runs in virtual time, and on loopback otherwise."""
    if isinstance(trio.lowlevel.current_clock(), MockClock):
        options = {"surroundings": virtual_surroundings(), **options}
        options["transport"] = options.get("transport") or air().transport()
    else:
        options = {"bind": "127.0.0.1", **options}
    return failover.open_member(machine or Tally(), **options)


def air() -> Air:
    """Return the simulated network of the current trio run."""
    if _air.get(None) is None:
        _air.set(Air())
    return _air.get()


async def voters(count: int, *members: failover.Member) -> None:
    """Wait until each of these members reports `count` voters."""
    await until(lambda: all([s.kind for s in m.status().members].count("voter") == count for m in members))


def context_of(**given: object) -> SimpleNamespace:
    """Return a fake `NodeContext` that has the given attributes, and defaults or mocks for the common ones."""
    # A real wall clock would run ahead of the virtual clock, which looks like a paused VM and makes the host step
    # down.
    surroundings = failover.Surroundings(unix_time=trio.current_time)
    return SimpleNamespace(
        settings=failover.Settings(),
        surroundings=surroundings,
        nursery=Mock(),
        events=Mock(),
        exit_notice=Mock(),
        **given,
    )
