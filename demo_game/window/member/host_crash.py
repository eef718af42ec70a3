"""Simulates a host crash for the "Pull the plug on the host" button, which `--dev` enables."""

from __future__ import annotations

import os
import signal

CRASH = b"p"
"""Body of the unreliable message that asks the host to crash. Only a host started with `--dev` obeys."""


def crash() -> None:
    """Kill this process immediately, with no leadership transfer and no goodbye to the other members."""
    if hasattr(signal, "SIGKILL"):
        os.kill(os.getpid(), signal.SIGKILL)
    os._exit(1)
