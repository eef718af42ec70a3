"""Ties a child process to its parent's lifetime, so that benchmarks and tests leave no processes behind."""

import ctypes
import signal
import sys

_PR_SET_PDEATHSIG = 1


def die_with_parent() -> None:
    """Ask Linux to send SIGKILL when the parent exits. On other systems, children rely on their stdin closing."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
