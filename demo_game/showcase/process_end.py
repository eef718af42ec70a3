"""Cross-platform helpers for starting and stopping the showcase's player processes.

On Windows, stopping a process reliably depends on how it was started. The process needs its own process group, and
must bypass the virtual environment's launcher.
"""

import os
import signal
import subprocess
import sys
from pathlib import Path


def interpreter() -> str:
    """Return the path of the Python executable for player processes.

    Start the executable with the environment variables from `interpreter_environment`.

    In a virtual environment on Windows, `sys.executable` is a launcher that runs the real interpreter as a child
    process. If the launcher is killed, the child briefly keeps acting as the host and keeps its storage file open.
    This function therefore returns the real interpreter. `multiprocessing` uses the same workaround.
    """
    return str(getattr(sys, "_base_executable", sys.executable)) if sys.platform == "win32" else sys.executable


def game_command() -> list[str]:
    """Return the command that starts another instance of this game, whether or not the game is packed."""
    return [sys.executable] if getattr(sys, "frozen", False) else [interpreter(), "-m", "demo_game"]


def interpreter_environment() -> dict[str, str]:
    """Return the environment variables that a player process needs to use the current virtual environment.

    The variables are needed only if `interpreter()` returns an executable other than `sys.executable`.
    """
    return {} if interpreter() == sys.executable else {"__PYVENV_LAUNCHER__": sys.executable}


def game_environment() -> dict[str, str]:
    """Return the environment for `game_command`, in which PYTHONPATH includes the `demo_game` package."""
    root = str(Path(__file__).resolve().parents[2])
    path = os.pathsep.join(part for part in (root, os.environ.get("PYTHONPATH", "")) if part)
    return {**os.environ, **interpreter_environment(), "PYTHONPATH": path, "PYTHONUNBUFFERED": "1"}


def group_flags() -> int:
    """Return the `creationflags` for starting a player process with `Popen`.

    On Windows, each player gets its own process group, because Ctrl+Break is delivered to a whole group.
    """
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
    except OSError, SystemError:  # some versions of CPython wrap the OSError in a SystemError
        return False
    return True
