"""Kills the showcase's players if the showcase itself is killed.

This takes a separate process, because a player that the showcase has frozen cannot notice that its parent is gone.
The reaper reads the showcase's folder from a pipe, which ends when the showcase exits for any reason.
"""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import pairwise
from pathlib import Path

import psutil

from demo_game.showcase.process_end import game_command, game_environment, group_flags

FOLDER_PREFIX = "hexhold-"


@contextmanager
def reaping(folder: Path) -> Iterator[None]:
    """Kill any players whose data is in `folder` when the block exits, or when this process dies."""
    with subprocess.Popen(  # noqa: S603 - our own program
        [*game_command(), "reap"],
        stdin=subprocess.PIPE,
        bufsize=0,
        env=game_environment(),
        creationflags=group_flags(),
        start_new_session=True,  # Ctrl+C and a closed terminal must not reach the reaper
    ) as reaper:
        assert reaper.stdin is not None
        reaper.stdin.write(os.fsencode(folder))
        yield


def reap_players() -> None:
    """Wait for the end of standard input, and kill the players whose data is in the folder that it names."""
    folder = Path(os.fsdecode(sys.stdin.buffer.read()))
    if not folder.name.startswith(FOLDER_PREFIX):  # the showcase died before it could write the folder
        return
    for process in psutil.process_iter():
        with suppress(psutil.Error, OSError, SystemError):  # the process has exited, or cannot be inspected
            arguments = pairwise(process.cmdline())
            if any(option == "--data" and Path(value).parent == folder for option, value in arguments):
                process.kill()
