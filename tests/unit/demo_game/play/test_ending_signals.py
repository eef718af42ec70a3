"""Which signals shut the game down."""

import signal
import subprocess
import sys

import pytest

from demo_game.play.ending_signals import shutdown_signals
from tests.support.waiting import DEADLINE_S


@pytest.mark.skipif(not hasattr(signal, "SIGHUP"), reason="this system has no SIGHUP")
def test_a_game_under_nohup_outlives_its_terminal(monkeypatch):
    monkeypatch.setattr(signal, "getsignal", lambda _: signal.SIG_DFL)  # the tests may run under nohup, too
    assert {signal.SIGINT, signal.SIGTERM, signal.SIGHUP} <= set(shutdown_signals())
    monkeypatch.setattr(signal, "getsignal", lambda _: signal.SIG_IGN)
    assert signal.SIGHUP not in shutdown_signals() and signal.SIGTERM in shutdown_signals()


CLOSED_CONSOLE = """
import ctypes, os, threading, time
from demo_game.cli import main
from demo_game.play.ending_signals import handling_shutdown_signals

def close_console():  # Windows runs the handlers in a new thread, and then ends the process
    ctypes.windll.kernelbase.CtrlRoutine(2)
    os._exit(1)

main.callback()
signals = []
with handling_shutdown_signals(lambda: signals.append(True)):
    threading.Thread(target=close_console, daemon=True).start()
    while not signals:
        time.sleep(0.01)
time.sleep(0.1)  # stands in for the handover
os._exit(42)
"""


@pytest.mark.only_on("win32", reason="other systems send SIGHUP")
def test_closing_the_windows_console_leaves_time_for_a_clean_shutdown():
    assert subprocess.run([sys.executable, "-c", CLOSED_CONSOLE], timeout=DEADLINE_S, check=False).returncode == 42
