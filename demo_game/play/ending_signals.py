"""The signals that request a shutdown: Ctrl+C, SIGTERM and a closed terminal."""

from __future__ import annotations

import signal


def shutdown_signals() -> list[signal.Signals]:
    """Return this platform's shutdown signals, leaving out SIGHUP if it is ignored, as under `nohup`."""
    names = ("SIGINT", "SIGTERM", "SIGHUP", "SIGBREAK")
    found = [getattr(signal, name) for name in names if hasattr(signal, name)]
    return [each for each in found if each.name != "SIGHUP" or signal.getsignal(each) is not signal.SIG_IGN]
