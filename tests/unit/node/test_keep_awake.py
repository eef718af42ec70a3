"""The calls with which a game keeps Windows and macOS awake. Linux has a test on a real bus."""

import ctypes
import os
import subprocess
import threading
from unittest.mock import MagicMock

import pytest

from failover.node.hosting.keep_awake import keeping_awake
from tests.support.waiting import DEADLINE_S


def hold_and_release(platform: str) -> None:
    others = set(threading.enumerate())
    with keeping_awake(platform):
        (thread,) = (each for each in set(threading.enumerate()) - others if each.name == "keep awake")
    thread.join(DEADLINE_S)


def test_windows_gets_a_continuous_request_which_is_then_withdrawn(monkeypatch):
    monkeypatch.setattr(ctypes, "windll", windll := MagicMock(), raising=False)
    hold_and_release("win32")
    calls = windll.kernel32.SetThreadExecutionState.call_args_list
    assert [call.args[0].value for call in calls] == [0x80000003, 0x80000000]


def test_caffeinate_ends_with_this_process(monkeypatch):
    monkeypatch.setattr(subprocess, "Popen", popen := MagicMock())
    hold_and_release("darwin")
    assert popen.call_args.args[0][-2:] == ["-w", str(os.getpid())]
    popen.return_value.__enter__.return_value.terminate.assert_called_once()


def test_a_failure_is_harmless(monkeypatch):
    monkeypatch.setattr(subprocess, "Popen", MagicMock(side_effect=FileNotFoundError))
    hold_and_release("darwin")


@pytest.mark.parametrize("error", [None, RuntimeError("can't start new thread")])
def test_the_caller_neither_waits_for_the_thread_nor_depends_on_it(monkeypatch, error):
    thread = MagicMock()
    thread.start.side_effect = error
    with monkeypatch.context() as patch:
        patch.setattr(threading, "Thread", lambda **options: thread)
        with keeping_awake():
            pass
    thread.join.assert_not_called()
