"""Ends a process as a power cut would, without an exit notice from its watchdog."""

import subprocess
from contextlib import suppress
from typing import Any

import psutil


def kill_silently(process: subprocess.Popen[Any]) -> None:
    """Kill the descendants of `process`, and then the process itself."""
    parent = psutil.Process(process.pid)
    parent.suspend()  # so that it cannot start another watchdog
    for child in parent.children(recursive=True):
        with suppress(psutil.NoSuchProcess):
            child.kill()
    process.kill()
    process.wait()
