"""Kills the players and deletes their folder when `failover try` or a test ends, even if that is killed.

This file runs as a script in its own process, because a player's program may be stuck, or may not have imported
the library yet. Its argument is the folder. It reads one process id per line, until the pipe is closed.
"""

import os
import shutil
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

import psutil


def reap(folder: Path) -> None:
    """Wait for the end of standard input, and then clean up."""
    players = []
    for line in sys.stdin:
        with suppress(psutil.Error):
            players.append(psutil.Process(int(line)))  # psutil detects a later reuse of the id
    processes = set(players)
    for player in players:
        with suppress(psutil.Error):
            player.suspend()  # so that it starts no further children
            processes.update(player.children(recursive=True))
    for process in filter(_is_alive, processes):
        if sys.platform != "win32":
            with suppress(OSError):  # only the leader of a group has one, which includes its orphans
                os.killpg(process.pid, signal.SIGKILL)
        with suppress(psutil.Error):
            process.kill()
    for _ in range(100):  # a killed process takes a moment to exit, and on Windows to close its files
        are_gone = not any(map(_is_alive, processes))
        shutil.rmtree(folder, ignore_errors=True)
        if are_gone and not folder.exists():
            break
        time.sleep(0.05)


def _is_alive(process: psutil.Process) -> bool:
    with suppress(psutil.Error):
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    return False


if __name__ == "__main__":
    reap(Path(sys.argv[1]))
