"""Kills a client and its descendants. The launcher calls `reap`, and this script does so if the launcher dies.

The client must stay in the terminal's process group, which may also hold the user's shell. Its descendants are
therefore recognized by an environment variable, which they keep after their parent has exited. One that has
started a session of its own is spared, as the browser from `webbrowser` is.

The arguments are the variable's value and the session's ID. The client's process ID follows, either as an argument
or as the input. The script waits for the end of its input.
"""

import itertools
import math
import os
import sys
from collections.abc import Iterable
from contextlib import suppress

import psutil

VARIABLE = "_FAILOVER_CLIENT"
CLIENT_START_S = 10.0
"""A process that has started this long after the script's process is not the client, but has reused its ID."""
_numbers = itertools.count()
UNREADABLE = (OSError, SystemError, psutil.Error)
"""On macOS, psutil 7.2 raises SystemError for some processes (https://github.com/giampaolo/psutil/pull/2854)."""


class Family:
    """In the launcher: the descendants of one client, in any session."""

    def __init__(self) -> None:
        self.mark = {VARIABLE: f"{os.getpid()}-{next(_numbers)}"}
        """The client's environment must include this."""
        self._known: list[psutil.Process] = []

    def count(self) -> int:
        """Return how many are known to be running. This may read the whole process table, so use a thread."""
        self._known = list(filter(self._has_mark, self._known))
        if not self._known:
            with suppress(OSError, IndexError):  # psutil raises these without /proc
                self._known = list(filter(self._has_mark, psutil.process_iter()))
        return len(self._known)

    def _has_mark(self, process: psutil.Process) -> bool:
        with suppress(*UNREADABLE):  # a zombie has no environment
            return process.environ().get(VARIABLE) == self.mark[VARIABLE]
        return False


if sys.platform != "win32":

    def reap(mark: str, session: int, client_ids: Iterable[int], started_by: float = math.inf) -> None:
        """Kill the processes. A client is named, because it can overwrite its environment, as Electron does."""
        stopped: set[psutil.Process] = set()
        clients = set()
        for pid in client_ids:
            with suppress(psutil.Error):
                if (client := psutil.Process(pid)).create_time() < started_by:
                    clients.add(client)
        while running := _find(mark, session, clients | stopped) - stopped:
            for process in running:
                with suppress(psutil.Error):
                    process.suspend()  # so that it starts no further children
            stopped |= running
        for process in stopped:
            with suppress(psutil.Error):
                process.kill()

    def _find(mark: str, session: int, known: set[psutil.Process]) -> set[psutil.Process]:
        found = set()
        for process in psutil.process_iter():
            with suppress(*UNREADABLE):
                if os.getsid(process.pid) != session:
                    continue
                if process in known or process.parent() in known or process.environ().get(VARIABLE) == mark:
                    found.add(process)
        return found

    if __name__ == "__main__":
        words = [*sys.argv[3:], *sys.stdin]
        reap(sys.argv[1], int(sys.argv[2]), map(int, words), psutil.Process().create_time() + CLIENT_START_S)
