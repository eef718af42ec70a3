"""Which signals shut the game down."""

import signal

import pytest

from demo_game.play.ending_signals import shutdown_signals


@pytest.mark.skipif(not hasattr(signal, "SIGHUP"), reason="this system has no SIGHUP")
def test_a_game_under_nohup_outlives_its_terminal(monkeypatch):
    monkeypatch.setattr(signal, "getsignal", lambda _: signal.SIG_DFL)  # the tests may run under nohup, too
    assert {signal.SIGINT, signal.SIGTERM, signal.SIGHUP} <= set(shutdown_signals())
    monkeypatch.setattr(signal, "getsignal", lambda _: signal.SIG_IGN)
    assert signal.SIGHUP not in shutdown_signals() and signal.SIGTERM in shutdown_signals()
