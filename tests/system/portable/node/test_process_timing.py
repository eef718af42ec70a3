"""Tests the Windows and macOS calls that keep a member's timers accurate. The system libraries are mocks."""

import ctypes
import sys
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any

import pytest

import failover
from failover.node import node
from failover.util import loop_thread
from failover.util.process_timing import punctual_timers, switch_interval_s, switch_threads_quickly
from tests.support.tally import Tally


class Library:
    """A mock system library that records every call and returns 7."""

    def __init__(self, calls: list[tuple[Any, ...]]) -> None:
        self._calls = calls

    def __getattr__(self, name: str) -> Any:
        def function(*values: Any) -> int:
            self._calls.append((name, *(value for value in values if isinstance(value, int | bytes))))
            return 7

        setattr(self, name, function)
        return function


def test_the_switch_interval_is_one_millisecond_on_windows_to_avoid_a_busy_loop(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    before = sys.getswitchinterval()
    try:
        sys.setswitchinterval(0.005)
        monkeypatch.setattr(sys, "platform", "win32")
        switch_threads_quickly()
        assert sys.getswitchinterval() == pytest.approx(0.001)
        monkeypatch.setattr(sys, "platform", "linux")
        assert switch_interval_s() == 0.0001
    finally:
        sys.setswitchinterval(before)


def test_millisecond_timers_are_requested_and_released_on_windows(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    calls: list[tuple[Any, ...]] = []
    monkeypatch.setattr(ctypes, "WinDLL", lambda name: Library(calls), raising=False)
    monkeypatch.setattr(sys, "platform", "win32")
    with pytest.raises(KeyError), punctual_timers():
        assert calls[-1] == ("timeBeginPeriod", 1)
        assert "SetProcessInformation" in [name for name, *_ in calls]
        raise KeyError
    assert calls[-1] == ("timeEndPeriod", 1)


def test_a_hidden_game_opts_out_of_slow_cores_and_coarse_timers_on_windows(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    library, states = Library([]), []
    library.SetProcessInformation = lambda process, kind, state, size: states.append(list(state._obj))
    monkeypatch.setattr(ctypes, "WinDLL", lambda name: library, raising=False)
    monkeypatch.setattr(sys, "platform", "win32")
    with punctual_timers():
        assert states == [[1, 0b101, 0]]


def test_a_macos_activity_is_held_until_the_member_closes(monkeypatch: pytest.MonkeyPatch) -> None:
    calls: list[tuple[Any, ...]] = []
    selectors: list[bytes] = []

    def prototype(*kinds: Any) -> Any:
        def method(of: tuple[str, Library]) -> Any:
            assert of[0] == "objc_msgSend"

            def send(receiver: int, selector: int, *values: Any) -> int:
                assert [type(value) for value in values] == list(kinds[3:])
                selectors.append(calls[-1][1])
                return 9

            return send

        return method

    monkeypatch.setattr(ctypes, "CDLL", lambda name: Library(calls))
    monkeypatch.setattr(ctypes, "CFUNCTYPE", prototype)
    monkeypatch.setattr(sys, "platform", "darwin")
    with punctual_timers():
        assert selectors[-2:] == [b"beginActivityWithOptions:reason:", b"retain"]
    assert selectors[-2:] == [b"endActivity:", b"release"]


@pytest.mark.parametrize("platform", ["win32", "darwin"])
def test_missing_system_functions_are_ignored(platform: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "platform", platform)
    with punctual_timers():
        pass


def test_accurate_timers_are_enabled_while_a_member_is_open(monkeypatch: pytest.MonkeyPatch) -> None:
    seen = []

    @contextmanager
    def noted() -> Iterator[None]:
        seen.append("begun")
        try:
            yield
        finally:
            seen.append("ended")

    monkeypatch.setattr(node, "punctual_timers", noted)
    with failover.start_member(Tally(), create=True, bind="127.0.0.1"):
        assert seen == ["begun"]
    assert seen == ["begun", "ended"]


def test_ctrl_c_interrupts_start_member_on_windows(monkeypatch: pytest.MonkeyPatch) -> None:
    """Ctrl+C cannot interrupt a lock wait on Windows, so each wait must be short."""
    waits: list[float] = []

    def wait(futures: tuple[Future[int]], timeout: float) -> None:
        waits.append(timeout)
        if len(waits) == 3:
            futures[0].set_result(5)

    monkeypatch.setattr(sys, "platform", "win32")
    monkeypatch.setattr(loop_thread, "wait", wait)
    assert loop_thread.LoopThread("member", None).wait_until_open() == 5
    assert waits == [0.1, 0.1, 0.1]
