"""Kills the players of `failover try` and deletes their folder when the command ends, even if it is killed.

This file runs as a script in its own process, because a player's program may be stuck, or may not have imported
the library yet. Its argument is the folder. It reads one process id per line, until the command's exit closes the
pipe.
"""

import shutil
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
    for player in players:
        with suppress(psutil.Error):
            for process in (player, *player.children(recursive=True)):
                with suppress(psutil.Error):
                    process.kill()
    for _ in range(100):  # on Windows, a killed process keeps its files open for a moment
        shutil.rmtree(folder, ignore_errors=True)
        if not folder.exists():
            break
        time.sleep(0.05)


if __name__ == "__main__":
    reap(Path(sys.argv[1]))
