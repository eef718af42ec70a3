"""Interrupts a sequence of operations at every step, with a kill before each statement or a power failure that
tears writes.

Every acknowledged call must survive, and the interrupted call must take effect completely or not at all.
"""

import os
import random
import signal
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from failover.storage.sqlite import SqliteStorage
from tests.support.tiers import long
from tests.unit.storage.support.operation_sequence import chunk_steps, held_by, steps

SECTOR = 512
WAL_HEADER_SIZE = 32
TEARS = 4
"""The number of random torn writes tried at each step."""


def looked_at(path: Path) -> tuple[object, ...]:
    storage = SqliteStorage(path, machine=lambda: None)
    found = held_by(storage)
    storage.close()
    return found


@pytest.fixture(params=[4096, 512])
def page_size(request):
    return request.param


@pytest.fixture
def held(tmp_path):
    """Return the expected contents before the first step and after each step."""
    storage = SqliteStorage(tmp_path / "whole.db")
    found = [held_by(storage)]
    for step in steps():
        step(storage)
        found.append(held_by(storage))
    storage.close()
    return found


# Kills.


def live_until_statement(path: Path, number: int, told: int, page_size: int) -> None:
    """Run the steps in a child process, report each finished one to the pipe `told`, and die before statement
    `number`.
    """
    count, before = 0, ""

    def about_to(statement: str) -> None:
        nonlocal count, before
        kind = statement[:15]
        count += kind != before  # a run of similar statements counts as one
        before = kind
        if count == number:
            os.kill(os.getpid(), signal.SIGKILL)

    storage = SqliteStorage(path, page_size=page_size)
    storage._connection().execute("PRAGMA synchronous = OFF")  # a kill does not lose the operating system's cache
    storage._connection().set_trace_callback(about_to)
    for step in steps():
        step(storage)
        os.write(told, b".")
    os.write(told, b"!")


def lives(path: Path, number: int, page_size: int) -> bytes:
    """Run the child and return its output: a dot for each finished step, and "!" if it finished all of them."""
    reads, writes = os.pipe()
    child = os.fork()
    if child == 0:
        with suppress(BaseException):
            live_until_statement(path, number, writes, page_size)
        os._exit(0)
    os.close(writes)
    with os.fdopen(reads, "rb") as pipe:
        told = pipe.read()
    os.waitpid(child, 0)
    return told


@pytest.mark.slow
@pytest.mark.skipif(sys.platform == "win32", reason="fork and SIGKILL require POSIX")
@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")  # pytest-xdist has a thread
def test_a_kill_before_any_statement_loses_no_acknowledged_write(tmp_path, held, page_size):
    number, told, torn = 0, b"", 0
    while not told.endswith(b"!"):
        number += 1
        path = tmp_path / f"{number}.db"
        told = lives(path, number, page_size)
        done = told.count(b".")
        found = looked_at(path)
        assert found in held[done : done + 2], f"statement {number}, after {done} steps"
        torn += found != held[done]
        path.unlink()
    assert number > 3 * len(held), "most steps have several statements"
    assert torn < number / 4, "a step must not be visible before its COMMIT"


# Power failures.


def torn(before: bytes, after: bytes, dice: random.Random) -> bytes:
    """Simulate a torn write: return a file with a random mix of old and new sectors, possibly truncated."""
    size = len(after) if dice.random() < 0.5 else dice.randint(min(len(before), len(after)), len(after))
    share = dice.random()
    mixed = bytearray(after[:size])
    for start in range(0, size, SECTOR):
        if dice.random() < share:
            end = min(start + SECTOR, size)
            mixed[start:end] = before[start:end].ljust(end - start, b"\0")
    return bytes(mixed)


def torn_log(before: bytes, after: bytes, dice: random.Random) -> bytes:
    """Like `torn`, but for a write-ahead log, which syncs its new header first when it restarts."""
    if before[:WAL_HEADER_SIZE] != after[:WAL_HEADER_SIZE]:
        if dice.random() < 0.2:
            return before
        before = after[:WAL_HEADER_SIZE] + before[WAL_HEADER_SIZE:]
    return torn(before, after, dice)


class Files:
    """A copy of the on-disk bytes of a database and its write-ahead log."""

    def __init__(self, path: Path) -> None:
        log = path.with_name(path.name + "-wal")
        self.main, self.log = path.read_bytes(), log.read_bytes() if log.exists() else b""

    def lie_at(self, path: Path, *, main: bytes | None = None, log: bytes | None = None) -> None:
        path.write_bytes(self.main if main is None else main)
        path.with_name(path.name + "-wal").write_bytes(self.log if log is None else log)


@pytest.mark.slow
@pytest.mark.parametrize("checkpoint_every", [1000, 5], ids=["one log", "many checkpoints"])
@pytest.mark.parametrize("seed", [0, *long(1, 2)])
def test_a_power_failure_loses_nothing_that_was_acknowledged(tmp_path, held, seed, checkpoint_every, page_size):
    """A call writes and syncs the write-ahead log before any checkpoint, so only one of the two files can be
    torn.
    """
    dice, path, crashed = random.Random(seed), tmp_path / "live.db", tmp_path / "crashed.db"
    life = steps()
    storage = SqliteStorage(path, page_size=page_size)
    storage._connection().execute(f"PRAGMA wal_autocheckpoint = {checkpoint_every}")
    synced, tears, unsynced = Files(path), 0, chunk_steps(life)
    for number, step in enumerate(life, 1):
        step(storage)
        after = Files(path)
        for _ in range(TEARS):
            synced.lie_at(crashed, log=torn_log(synced.log, after.log, dice))
            assert looked_at(crashed) in held[number - 1 : number + 1]
            after.lie_at(crashed, main=torn(synced.main, after.main, dice).ljust(len(synced.main), b"\0"))
            assert looked_at(crashed) == held[number]
            tears += after.log != synced.log
        if step not in unsynced or after.main != synced.main:  # A checkpoint syncs the write-ahead log first.
            synced = after
    assert tears > 20
    storage.close()
