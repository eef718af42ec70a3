"""Which uncaught exceptions end a server at once, and which are passed on to be judged."""

import asyncio
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from unittest.mock import Mock

import pytest

from failover.hosting.server import crashes
from failover.hosting.server.crashes import CrashWatch


@pytest.fixture
def reported():
    return []


@pytest.fixture
def watch(monkeypatch, reported):
    for module, hook in ((sys, "excepthook"), (sys, "unraisablehook"), (threading, "excepthook")):
        monkeypatch.setattr(module, hook, lambda *_: None)
    monkeypatch.setattr(crashes, "RETRIEVAL_S", 0)
    watch = CrashWatch(
        lambda error, print_traceback: reported.append("crash"),
        lambda report: reported.append((len(report.save_ages_s), report.has_player)),
    )
    yield watch
    sys.monitoring.free_tool_id(watch.tool_id)


def save_and_fail(watch, kind):
    if kind == "handler":
        watch.record_player_lookup()
    for _ in range({"brief": 1, "early and brief": 1, "unsaved": 0}.get(kind, 100)):
        watch.record_save()
        watch.record_connection(40_000)
    raise ValueError


CASES = {
    "early": ["crash"],
    "early and brief": ["crash"],
    "late": [(100, False)],
    "handler": [(100, True)],
    "brief": [(1, False)],
    "unsaved": [(0, False)],
}


@pytest.mark.parametrize(("kind", "expected"), (CASES | {"awaited": []}).items())
def test_a_task_that_crashes_is_reported_unless_another_handles_its_error(watch, reported, kind, expected):
    async def run():
        save_and_fail(watch, kind)

    async def main():
        task = asyncio.create_task(run())
        with suppress(ValueError):
            await (task if kind == "awaited" else asyncio.wait([task]))
        for _ in range(5):
            await asyncio.sleep(0)
        task.exception()

    if "early" not in kind:
        watch.record_connection(40_000)
    asyncio.run(main())
    assert reported == expected


@pytest.mark.parametrize(("kind", "expected"), CASES.items())
def test_a_thread_that_crashes_is_reported(watch, reported, kind, expected):
    if "early" not in kind:
        watch.record_connection(40_000)
    thread = threading.Thread(target=save_and_fail, args=(watch, kind))
    thread.start()
    thread.join()
    assert reported == expected


@pytest.mark.parametrize("catcher", ["framework", "game", "thread"])
@pytest.mark.parametrize("sequel", ["nothing", "a frame", "the same error", "it saved for a pause"])
def test_a_loop_is_reported_once_its_error_has_left_the_game_and_stopped_it(
    watch, reported, monkeypatch, catcher, sequel
):
    def step(has_frame):
        if has_frame:
            watch.record_frame()
        if "pause" in sequel:
            watch.record_save()
        raise ValueError

    def loop(has_frame=True):
        with suppress(ValueError if catcher == "game" else ()):
            step(has_frame)

    clock = Mock(return_value=0.0)
    monkeypatch.setattr(crashes, "time", Mock(monotonic=clock))
    watch.record_connection(40_000)
    with ThreadPoolExecutor() as framework:
        if catcher == "thread":
            thread = threading.Thread(target=loop)
            thread.start()
            thread.join()
            reported.clear()  # the thread's own report
        else:
            framework.submit(loop).exception()
        watch.check_loop()
        assert reported == []
        clock.return_value = crashes.LOOP_STOPPED_S
        if sequel == "the same error":
            framework.submit(loop, False).exception()
    if sequel == "a frame":
        watch.record_frame()
    watch.check_loop()
    watch.check_loop()
    assert reported == [(0, False)] * (catcher == "framework" and sequel in ("nothing", "the same error"))
