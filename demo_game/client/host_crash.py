"""Simulates a host crash for the "Crash the host" button, which `--dev` enables."""

import os
import signal

CRASH = b"p"
"""The message that asks the host to crash, for testing. It is sent with `send_unreliable`.

The host ignores the message unless it was started with `--dev`.
"""


def crash() -> None:
    """Kill this process immediately, with no leadership transfer and no goodbye to the other members."""
    if hasattr(signal, "SIGKILL"):
        os.kill(os.getpid(), signal.SIGKILL)
    os._exit(1)
