"""Measures the CPU cost of the built-in dictionary and queue when they are filled to their size limit."""

import time
from collections import deque
from collections.abc import Callable, Iterator
from functools import partial

import failover
from failover.machines import RAW, DictionaryMachine, QueueMachine
from failover.machines.changes import DONE
from failover.machines.coding import sized
from failover.machines.dictionary_machine import Command
from failover.machines.queue_machine import PUT, encode
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.measures import percentile
from tests.tools.benchmarks.report import Row

SIZES = (50, 1_000, 60_000)
"""The dictionary value sizes to measure, in bytes."""
MORE = 2_000
"""The median `apply` time is taken over this many writes, the last ones before the state machine is full."""
EPOCH = failover.Epoch(failover.Generation(bytes(16)), failover.Term(1))


def full_machines(bench: Bench) -> list[Row]:
    """Measure a dictionary for each value size, and then a queue."""
    rows, size_max = [], bench.sizes.state_bytes
    for size in SIZES:
        keys = iter(range(1 << 40))
        rows += _measured(
            f"dictionary with {size:,}-byte values",
            lambda: DictionaryMachine(RAW, RAW, size_max=size_max),
            lambda size=size, keys=keys: Command((), ((b"%012d" % next(keys), bytes(size)),)).encode(),
        )
    put = encode(PUT, sized(b"jobs", 1), sized(bytes(100)))
    return rows + _measured("queue with 100-byte items", lambda: QueueMachine(RAW, size_max=size_max), lambda: put)


def _measured(name: str, make: Callable[[], failover.StateMachine], command: Callable[[], bytes]) -> list[Row]:
    """Fill a state machine until it rejects a write, then time its snapshot and restore."""
    machine, count, applied = make(), 0, deque[float](maxlen=MORE)
    for context in _contexts():
        given = command()
        reply, seconds = _timed(partial(machine.apply, given, context))
        if reply[0] != DONE:
            break
        count += 1
        applied.append(seconds)
    pieces, slowest = [], 0.0
    for piece, seconds in _timed_pieces(machine.snapshot()):
        pieces.append(piece)
        slowest = max(slowest, seconds)
    _, restored = _timed(lambda: make().restore(iter(pieces)))
    return [
        Row(name=f"{name}: capacity in items", value=count, unit=""),
        Row(name=f"{name}: apply, p50", value=percentile(applied, 0.5) * 1e6, unit="us"),
        Row(name=f"{name}: slowest snapshot chunk", value=slowest * 1e3, unit="ms"),
        Row(name=f"{name}: restore", value=restored, unit="s"),
    ]


def _contexts() -> Iterator[failover.Context]:
    sender = failover.MemberId(bytes(32))
    for index in range(1, 1 << 40):
        yield failover.Context(failover.LogIndex(index), EPOCH, sender, index / 1_000)


def _timed[T](function: Callable[[], T]) -> tuple[T, float]:
    begun = time.process_time()
    return function(), time.process_time() - begun


def _timed_pieces(pieces: Iterator[bytes]) -> Iterator[tuple[bytes, float]]:
    while True:
        piece, seconds = _timed(lambda: next(pieces, None))
        if piece is None:
            return
        yield piece, seconds
