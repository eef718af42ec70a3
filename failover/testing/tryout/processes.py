"""Starts and kills the players of `failover try` and `run_script`. `failover.rooms.tryout` is their side."""

import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import psutil

from failover.rooms.tryout import player_environment
from failover.rooms.tryout_folder import Tryout
from failover.testing.tryout import reaper

NAMES = ("Ada", "Ben", "Cyn", "Dev", "Eve", "Fay", "Gus", "Hal")

Process = subprocess.Popen[bytes]


class Processes:
    """Owns a temporary folder and the players' processes. Neither outlives `close`, or this process."""

    def __init__(self, wait_s: float) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="failover-try-"))
        self._wait_s = wait_s
        self._reaper = _start_python(["-P", reaper.__file__, str(self.folder)], {}, has_console=False)

    def start(
        self, player: Tryout, order: Sequence[str], command: Sequence[str], variables: dict[str, str], output: Any
    ) -> Process:
        """Start a player, who resumes any saved room. `order` lists the players who start together."""
        variables = variables | player_environment(player, order, self._wait_s)
        variables |= {"PYTHONUNBUFFERED": "1", "PYTHONIOENCODING": "utf-8:backslashreplace"}
        process = _start_python(command, variables, stdout=output, stderr=subprocess.STDOUT)
        write_line(self._reaper, process.pid)
        return process

    def kill(self, *processes: Process) -> None:
        """Kill players, but not yet their watchdogs, which report the crash to the other players."""
        for process in processes:
            if process.poll() is not None:
                continue
            with suppress(psutil.Error):
                for child in psutil.Process(process.pid).children(recursive=True):
                    write_line(self._reaper, child.pid)  # the reaper could not find an orphan
            if sys.platform != "win32":
                with suppress(OSError):
                    os.killpg(process.pid, signal.SIGKILL)
            process.kill()
        for process in processes:
            process.wait()

    def close(self) -> None:
        """Kill the players and their descendants, and delete the folder."""
        self._reaper.communicate()


def write_line(process: Process, line: object) -> None:
    """Write to a process's standard input, unless the process has exited."""
    assert process.stdin is not None
    with suppress(OSError):
        process.stdin.write(f"{line}\n".encode())


def _start_python(
    arguments: Sequence[str], variables: dict[str, str], *, has_console: bool = True, **options: Any
) -> Process:
    """Start this Python with a pipe as its input, in a process group that Ctrl+C does not reach."""
    python, environment = sys.executable, {**os.environ, **variables}
    if sys.platform == "win32":
        # A virtual environment's python.exe only launches the interpreter, and killing it would not be a crash of
        # the game. `multiprocessing` bypasses the launcher in the same way.
        if (base := getattr(sys, "_base_executable", python)) != python:
            python, environment["__PYVENV_LAUNCHER__"] = base, python
        console = 0 if has_console else subprocess.DETACHED_PROCESS
        options["creationflags"] = subprocess.CREATE_NEW_PROCESS_GROUP | console
    return subprocess.Popen(  # noqa: S603 - running the user's program is the purpose
        [python, *arguments], stdin=subprocess.PIPE, bufsize=0, env=environment, start_new_session=True, **options
    )
