"""Starts player processes so that they can be killed instantly or asked to shut down, on every platform."""

from __future__ import annotations

import signal
import subprocess
import sys


def interpreter() -> str:
    """Return the Python executable for players; start it with `interpreter_environment`.

    In a virtual environment on Windows, `sys.executable` is a launcher that runs the real interpreter as a child.
    That child outlives a killed launcher for a moment, still hosting and with its storage open, so the launcher is
    bypassed in the same way as `multiprocessing` does it.
    """
    return str(getattr(sys, "_base_executable", sys.executable)) if sys.platform == "win32" else sys.executable


def interpreter_environment() -> dict[str, str]:
    """Return the variables that make `interpreter` use the current virtual environment."""
    return {} if interpreter() == sys.executable else {"__PYVENV_LAUNCHER__": sys.executable}


def group_flags() -> int:
    """Return flags for `Popen`. On Windows, Ctrl+Break goes to a process group, so each player needs its own."""
    return int(getattr(subprocess, "CREATE_NEW_PROCESS_GROUP", 0x200)) if sys.platform == "win32" else 0


def ask_to_end(process: subprocess.Popen[bytes]) -> bool:
    """Request an orderly shutdown. Return False if that is impossible, as on Windows without a console.

    On Windows, SIGTERM terminates a process immediately, so Ctrl+Break is sent instead.
    """
    if sys.platform != "win32":
        process.send_signal(signal.SIGTERM)
        return True
    try:
        process.send_signal(getattr(signal, "CTRL_BREAK_EVENT", 1))
    except (OSError, SystemError):  # some versions of CPython wrap the OSError in a SystemError
        return False
    return True
