"""A server ends when its game loop fails, but not when a task or a thread that serves one player does."""

import asyncio
import sys
import threading
import time
from contextlib import suppress
from unittest.mock import AsyncMock, Mock

import pytest

from failover.hosting.server import crashes
from failover.hosting.server.crashes import CrashWatch


class ConnectionClosedError(Exception):
    pass


@pytest.fixture
def reported():
    return []


@pytest.fixture
def watch(monkeypatch, reported):
    for module, hook in ((sys, "excepthook"), (sys, "unraisablehook"), (threading, "excepthook")):
        monkeypatch.setattr(module, hook, lambda *_: None)
    monkeypatch.setattr(crashes, "RETRIEVAL_S", 0)
    watch = CrashWatch(lambda error, print_traceback: reported.append(error))
    watch.record_connection(40_000)
    return watch


@pytest.mark.parametrize(
    ("kind", "error", "is_crash"),
    [
        ("loop", ZeroDivisionError(), True),
        ("loop", ConnectionClosedError(), False),
        ("handler", ValueError(), False),
        ("stream handler", ValueError(), False),
        ("reader", TypeError(), False),
        ("awaited", ValueError(), False),
        ("brief", ValueError(), False),
    ],
)
def test_only_a_failed_game_loop_is_a_crash(watch, reported, kind, error, is_crash):
    async def save_and_fail(reader):
        if kind == "handler":
            watch.record_player_lookup()
        for _ in range(1 if kind == "brief" else 100):
            watch.record_save()
        raise error

    async def read_and_fail(websocket):
        for _ in range(100):
            await websocket.receive_json()
            watch.record_save()
        raise error

    async def main():
        if kind == "reader":
            task = asyncio.create_task(read_and_fail(AsyncMock()))
        else:
            task = asyncio.create_task(save_and_fail(asyncio.StreamReader() if kind == "stream handler" else None))
        with suppress(ValueError):
            await (task if kind == "awaited" else asyncio.wait([task]))
        for _ in range(5):
            await asyncio.sleep(0)
        task.exception()

    asyncio.run(main())
    assert reported == [error] * is_crash


def run_match(watch, error):
    for _ in range(100):
        watch.record_save()
        time.sleep(0)
    raise error


def look_up_and_run(watch, error):
    watch.record_player_lookup()
    run_match(watch, error)


def receive_and_run(watch, error):
    Mock().receive_message()
    run_match(watch, error)


def serve_lines(watch, error):
    for _ in ["move"] * 100:
        watch.record_save()
    raise error


@pytest.mark.parametrize(
    ("target", "error", "is_crash"),
    [
        (run_match, IndexError(), True),
        (run_match, OSError(), False),
        (look_up_and_run, ValueError(), False),
        (receive_and_run, ValueError(), False),
        (serve_lines, ValueError(), False),
    ],
)
def test_a_thread_that_starts_with_the_match_can_be_the_game_loop(watch, reported, target, error, is_crash):
    thread = threading.Thread(target=target, args=(watch, error))
    thread.start()
    thread.join()
    assert reported == [error] * is_crash
