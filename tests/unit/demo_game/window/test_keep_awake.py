"""The calls with which the party's screen keeps Windows and macOS awake. Linux has a test on a real bus."""

from __future__ import annotations

import ctypes
import os
import subprocess
from unittest.mock import MagicMock

from demo_game.window.party.keep_awake import keeping_awake


def test_windows_gets_a_continuous_request_which_is_then_withdrawn(monkeypatch):
    monkeypatch.setattr(ctypes, "windll", windll := MagicMock(), raising=False)
    with keeping_awake("win32"):
        pass
    calls = windll.kernel32.SetThreadExecutionState.call_args_list
    assert [call.args[0].value for call in calls] == [0x80000003, 0x80000000]


def test_caffeinate_ends_with_this_process(monkeypatch):
    monkeypatch.setattr(subprocess, "Popen", popen := MagicMock())
    with keeping_awake("darwin"):
        pass
    assert popen.call_args.args[0][-2:] == ["-w", str(os.getpid())]
    popen.return_value.__enter__.return_value.terminate.assert_called_once()


def test_a_failure_is_harmless(monkeypatch):
    monkeypatch.setattr(subprocess, "Popen", MagicMock(side_effect=FileNotFoundError))
    with keeping_awake("darwin"):
        pass
