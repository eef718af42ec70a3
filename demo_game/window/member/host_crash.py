"""Simulates a host crash for the "Pull the plug on the host" button, which `--dev` enables."""

from __future__ import annotations

import os
import signal

CRASH = b"p"
"""The unreliable message that makes a host crash, provided that the host runs with `--dev`."""


def crash() -> None:
    """Kill this process immediately, without handing over or notifying the other members."""
    if hasattr(signal, "SIGKILL"):
        os.kill(os.getpid(), signal.SIGKILL)
    os._exit(1)
